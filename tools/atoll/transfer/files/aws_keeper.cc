#include "tools/atoll/transfer/files/aws_keeper.h"

#include <algorithm>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/transfer/files/aws_process.h"
#include "tools/atoll/transfer/files/aws_roles.h"

namespace atolldb::tools::backup {
namespace {

// EC2 offers a role's next credentials five minutes before the present credentials expire.
constexpr Duration kCredentialsRenewedAhead = Duration::seconds(240);
constexpr Duration kKeyFilesReadEvery = Duration::seconds(60), kRenewalRepeatedAfter = Duration::seconds(10),
                   kRenewalPauseMin = Duration::seconds(1);

Result<AwsCredentials> credentials_of_variables() {
  for (const char* name : {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"})
    if (variable_text(name).empty())
      return {Errc::invalid, std::string("found only half of an access key in the variables; set ") + name};
  return AwsCredentials::checked({variable_text("AWS_ACCESS_KEY_ID"), variable_text("AWS_SECRET_ACCESS_KEY"),
                                  variable_text("AWS_SESSION_TOKEN"), 0, "the AWS_* variables"});
}

Result<AwsCredentials> credentials_of_key_file() {
  auto profile = AwsProfile::read();
  if (!profile) return profile.error();
  AwsProfile::Values& keys = profile->keys;
  return AwsCredentials::checked({keys["aws_access_key_id"], keys["aws_secret_access_key"],
                                  keys["aws_session_token"], 0, profile->text()});
}

Result<AwsCredentials> credentials_of_process(const AwsProfile& profile) {
  const std::string origin = "the credential_process of " + profile.text();
  auto words = split_words(profile.value("credential_process"));
  if (words && !words->empty()) return run_credential_program(std::move(*words), origin);
  return {Errc::invalid, "found an open quote or no command in " + origin};
}

// Single sign-on and chains of roles need prompts and caches, which the AWS CLI has.
Result<AwsCredentials> credentials_of_aws_cli(const AwsProfile& profile) {
  auto found = run_credential_program(
      {"aws", "configure", "export-credentials", "--profile", profile.name, "--format", "process"},
      "`aws configure export-credentials` for " + profile.text());
  if (found || found.error().code != Errc::invalid) return found;
  return {Errc::invalid,
          found.error().message + "; single sign-on and role_arn need the AWS CLI 2.9 or later"};
}

Result<AwsCredentials> credentials_of_machine(const AwsProfile& profile) {
  auto found = fetch_machine_role(profile);
  if (found || found.error().code != Errc::not_found) return found;
  return {Errc::invalid, "found no credentials in the variables or in " + profile.text() + " of " +
                             profile.files + ", and " + found.error().message +
                             "; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"};
}

Duration credentials_time_left(const AwsCredentials& credentials) {
  constexpr int64_t kYearMs = 365 * int64_t{86'400'000};
  return Duration::millis(std::clamp(
      static_cast<int64_t>(credentials.expires_ms) - static_cast<int64_t>(wall_now_ms()), -kYearMs, kYearMs));
}

}  // namespace

bool has_key_in_variables() {
  return !variable_text("AWS_ACCESS_KEY_ID").empty() || !variable_text("AWS_SECRET_ACCESS_KEY").empty();
}

CredentialKeeper::CredentialKeeper(const AwsProfile& profile, const StoreSettings& settings) {
  const auto has = [&](const char* key) { return profile.values.contains(key); };
  const bool assumes_role = has("role_arn") && !has("web_identity_token_file");
  if (has_key_in_variables()) {
    fetch_ = credentials_of_variables;
  } else if (!assumes_role &&
             !profile.value("AWS_WEB_IDENTITY_TOKEN_FILE", "web_identity_token_file").empty()) {
    fetch_ = [=] { return assume_web_identity(profile, settings); };
  } else if (assumes_role || has("sso_session") || has("sso_start_url") || has("login_session")) {
    fetch_ = [=] { return credentials_of_aws_cli(profile); };
    runs_program_ = true;
  } else if (has("credential_process") && !profile.keys_precede_process) {
    fetch_ = [=] { return credentials_of_process(profile); };
    runs_program_ = true;
  } else if (has("aws_access_key_id") || has("aws_secret_access_key")) {
    fetch_ = credentials_of_key_file;
  } else if (has_container_role()) {
    fetch_ = [=] { return fetch_container_role(settings); };
  } else {
    fetch_ = [=] { return credentials_of_machine(profile); };
  }
}

Result<AwsCredentials> CredentialKeeper::get() {
  // One thread renews the credentials, and the other threads wait only if they have none to use.
  std::unique_lock renewal(renewal_mutex_, std::try_to_lock);
  std::unique_lock state(mutex_);
  if (!renewal) {
    if (const auto held = usable()) return *held;
    state.unlock();
    renewal.lock();
    state.lock();
  }
  const Instant now = monotonic_now();
  if (now >= due_ || (!usable() && now >= asked_at_ + kRenewalPauseMin)) {
    state.unlock();
    renew();
    state.lock();
  }
  // The store's clock decides on the expiry, so the source's latest reply is always worth a try.
  if (usable() || !failure_) return *held_;
  // A source that has worked before may work again.
  return {held_ ? Errc::unavailable : failure_->code,
          (held_ ? "cannot renew the credentials: " : "") + failure_->message};
}

void CredentialKeeper::note_refusal(const AwsCredentials& refused) {
  const std::lock_guard guard(mutex_);
  if (held_ == refused) is_refused_ = true;
}

std::optional<AwsCredentials> CredentialKeeper::usable() const {
  const bool has_expired = held_ && held_->expires_ms != 0 && held_->expires_ms <= wall_now_ms();
  return is_refused_ || has_expired ? std::nullopt : held_;
}

// A program may ask for a password, so it runs again only for credentials that expire or are refused.
void CredentialKeeper::renew() {
  Result<AwsCredentials> found = fetch_();
  const std::lock_guard guard(mutex_);
  asked_at_ = monotonic_now();
  if (!found) {
    failure_ = found.error();
    due_ = asked_at_ + kRenewalRepeatedAfter;
    return;
  }
  if (found->expires_ms != 0) {
    const Duration left = credentials_time_left(*found);
    due_ = asked_at_ + std::max({left - kCredentialsRenewedAhead, Duration{left.ns / 2}, kRenewalPauseMin});
  } else {
    due_ = runs_program_ ? Instant{INT64_MAX} : asked_at_ + kKeyFilesReadEvery;
  }
  held_ = std::move(*found);
  failure_.reset();
  is_refused_ = false;
}

}  // namespace atolldb::tools::backup
