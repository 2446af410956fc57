#include "tools/atoll/transfer/files/s3_request.h"

#include <algorithm>
#include <atomic>
#include <cstdlib>

#include "crdt/base/base64.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/remote_path.h"
#include "tools/atoll/transfer/files/aws_keeper.h"
#include "tools/atoll/transfer/files/s3_failure.h"
#include "tools/atoll/transfer/files/s3_signature.h"

namespace atolldb::tools::backup {
namespace {

constexpr Duration kStoreSilenceMax = Duration::seconds(30), kUnretriedSilenceMax = Duration::seconds(10);
// If the store has never answered, its address is probably wrong.
constexpr uint32_t kFirstContactSeconds = 5;
// A store that is starting may refuse a valid key for a moment.
constexpr Duration kRefusalIsFinalAfter = Duration::seconds(10);

std::atomic<uint32_t> store_retry_seconds = 60;
std::atomic<bool> variables_are_outdated = false;

std::string canonical_target(const S3Request& request, const std::string& key) {
  std::string target = "/" + (request.is_listing ? "" : uri_encoded(key, true));
  char separator = '?';
  for (const auto& [name, value] : request.query)
    target.append(1, std::exchange(separator, '&')).append(name).append("=").append(uri_encoded(value));
  return target;
}

bool has_method(const S3Request& request, std::string_view method) { return request.method == method; }
bool puts_whole_object(const S3Request& request) {
  return has_method(request, "PUT") && request.query.empty();
}

bool makes_object_appear(const S3Request& request) {
  return puts_whole_object(request) || (has_method(request, "POST") && request.query.contains("uploadId"));
}

// A store reports a late failure with the status 200, and any web server may answer with that status.
bool is_store_success(const S3Request& request, const HttpReply& reply) {
  if (!reply.transfer || reply.status / 100 != 2) return false;
  if (has_method(request, "PUT")) return !reply.header("etag").empty();
  return request.root.empty() || reply.body.contains("</" + std::string(request.root) + ">");
}

S3Reply store_reply_of(HttpReply&& reply) {
  const std::string range = reply.header("content-range");
  const uint64_t object_bytes =
      range.empty() ? reply.body.size() : std::strtoull(&range[range.rfind('/') + 1], nullptr, 10);
  return {std::move(reply.body), reply.header("etag"), object_bytes};
}

class StoreClient {
 public:
  StoreClient(const AwsProfile& profile, const StoreSettings& settings)
      : settings_(settings), keeper_(profile, settings) {}

  const StoreSettings& settings() const { return settings_; }
  Result<AwsCredentials> credentials() { return keeper_.get(); }

  Result<S3Reply> send(const S3Request& request) {
    const auto place = parse_bucket_path(request.path);
    if (!place) return place.error();
    const UrlParts bucket = settings_.url_of(place->bucket);
    const std::string url =
        bucket.scheme + bucket.authority + bucket.path + canonical_target(request, place->key);
    const Duration repeated_for = patience(request);
    int64_t until_ns = INT64_MAX;
    for (int64_t pause_ms = 100;; pause_ms = std::min<int64_t>(2 * pause_ms, 2'000)) {
      Attempt attempt = try_once(request, url);
      if (!attempt.failure) return store_reply_of(std::move(attempt.reply));
      const StoreFailure& failure = *attempt.failure;
      // If only a reply was lost, the store now refuses to replace the object. That can happen in the
      // first attempt too, because libcurl repeats a request when a connection breaks.
      if (puts_whole_object(request) && !failure.may_pass && attempt.reply.status / 100 == 4)
        if (auto stored = send({.path = request.path, .is_retried = request.is_retried});
            stored && stored->body == request.body)
          return stored;
      // A slow transfer does not use up the time for repeating it.
      until_ns = std::min(until_ns, (attempt.reply.moved_at + repeated_for).ns);
      if (!failure.may_pass || monotonic_now().ns >= until_ns) {
        if (failure.may_pass && request.is_retried) gave_up_ns_ = monotonic_now().ns;
        return {failure.may_pass && request.is_probe ? Errc::unavailable : failure.code, failure.cause};
      }
      sleep_for(Duration::millis(pause_ms));
    }
  }

 private:
  struct Attempt {
    HttpReply reply;
    std::optional<StoreFailure> failure = {};
  };

  // The requests that directly follow a lost cause do not each wait again.
  Duration patience(const S3Request& request) const {
    if (!request.is_retried || monotonic_now().ns - gave_up_ns_ < Duration::millis(500).ns) return {};
    const uint32_t seconds = store_retry_seconds;
    return Duration::seconds(has_answered_ ? seconds : std::min(seconds, kFirstContactSeconds));
  }

  Attempt try_once(const S3Request& request, const std::string& url) {
    const auto signer = keeper_.get();
    if (!signer)
      return {{.moved_at = monotonic_now()},
              StoreFailure{signer.error().code, signer.error().message,
                           signer.error().code == Errc::unavailable}};
    const bool is_conditional = makes_object_appear(request) && has_conditional_writes_;
    HttpReply reply = exchange(request, url, *signer, is_conditional);
    if (is_conditional && may_refuse_condition(request, reply, *signer)) {
      reply = exchange(request, url, *signer, false);
      if (is_store_success(request, reply)) has_conditional_writes_ = false;
    }
    if (reply.status != 0) has_answered_ = true;
    const bool is_empty_object = reply.status == 416 && request.range.starts_with("0-");
    if (is_empty_object || is_store_success(request, reply)) {
      has_accepted_ = true;
      refused_since_ns_ = 0;
      variables_are_outdated = false;
      return {is_empty_object ? HttpReply() : std::move(reply)};
    }
    StoreFailure failure = store_failure_of(request, reply, *signer);
    if (failure.blames_credentials) failure.may_pass = handle_refusal(*signer, failure.blames_expiry);
    return {std::move(reply), std::move(failure)};
  }

  // The stores without conditional writes have no common code for saying so.
  static bool may_refuse_condition(const S3Request& request, const HttpReply& reply,
                                   const AwsCredentials& signer) {
    return (reply.status == 400 || reply.status == 501) &&
           store_failure_of(request, reply, signer).code == Errc::invalid;
  }

  // Returns whether the source may soon have other credentials.
  bool handle_refusal(const AwsCredentials& refused, bool has_expired) {
    if (!has_key_in_variables()) {
      keeper_.note_refusal(refused);
      return has_accepted_;
    }
    int64_t none = 0;
    refused_since_ns_.compare_exchange_strong(none, monotonic_now().ns);
    variables_are_outdated = has_expired || monotonic_now().ns - refused_since_ns_ > kRefusalIsFinalAfter.ns;
    return false;
  }

  // The store checks both digests before it confirms an upload. A bucket with Object Lock demands the MD5.
  HttpReply exchange(const S3Request& request, const std::string& url, const AwsCredentials& signer,
                     bool is_conditional) const {
    HttpRequest http{.method = request.method,
                     .url = url,
                     .body = request.body,
                     .authorities = settings_.authorities,
                     .silence_max = request.is_retried ? kStoreSilenceMax : kUnretriedSilenceMax};
    const auto add = [&http](const char* name, const std::string& value) {
      if (!value.empty()) http.headers[name] = value;
    };
    if (puts_whole_object(request) || request.query.contains("uploads")) {
      add("x-amz-server-side-encryption", settings_.encryption);
      add("x-amz-server-side-encryption-aws-kms-key-id", settings_.encryption_key);
    }
    if (has_method(request, "PUT")) add("content-md5", base64(md5_of_body(request.body)));
    if (has_method(request, "PUT") || has_method(request, "POST"))
      add("content-type", "application/octet-stream");
    sign_for_s3(http, signer, settings_.region, wall_now_ms());
    // Proxies may change these headers, so they are not signed.
    if (is_conditional) add("if-none-match", "*");
    if (!request.range.empty()) add("range", "bytes=" + request.range);
    return exchange_http(http);
  }

  const StoreSettings settings_;
  CredentialKeeper keeper_;
  std::atomic<bool> has_answered_ = false, has_accepted_ = false, has_conditional_writes_ = true;
  std::atomic<int64_t> gave_up_ns_ = 0, refused_since_ns_ = 0;
};

// A key in the variables belongs to the store that the variables name, so it never goes to the store of a
// profile. The client is never destroyed, because other threads may use it while the process exits.
Result<StoreClient*> store_client() {
  static const auto* const client = new Result<StoreClient*>([]() -> Result<StoreClient*> {
    const auto profile = has_key_in_variables() ? AwsProfile() : AwsProfile::read();
    const auto settings = profile ? StoreSettings::read(*profile) : profile.error();
    if (!settings) return settings.error();
    return new StoreClient(*profile, *settings);
  }());
  return *client;
}

}  // namespace

Result<std::vector<std::pair<std::string, std::string>>> portable_store_variables() {
  auto client = store_client();
  const auto credentials = client ? (*client)->credentials() : client.error();
  if (!credentials) return credentials.error();
  const StoreSettings& settings = (*client)->settings();
  std::vector<std::pair<std::string, std::string>> variables{
      {"AWS_REGION", settings.region},
      {"AWS_ENDPOINT_URL_S3", settings.endpoint},
      {"ATOLL_S3_ADDRESSING_STYLE", settings.addressing},
      {"ATOLL_S3_SSE", settings.encryption},
      {"ATOLL_S3_SSE_KMS_KEY_ID", settings.encryption_key},
      {"ATOLL_S3_PART_MIB", settings.part_mib}};
  std::erase_if(variables, [](const auto& variable) { return variable.second.empty(); });
  if (credentials->is_temporary()) return variables;
  variables.emplace_back("AWS_ACCESS_KEY_ID", credentials->key_id);
  variables.emplace_back("AWS_SECRET_ACCESS_KEY", credentials->secret);
  return variables;
}

void set_store_retry_limit(uint32_t seconds) { store_retry_seconds = seconds; }

bool store_needs_restart() { return variables_are_outdated; }

uint64_t chosen_upload_part_bytes() {
  auto client = store_client();
  return client ? (*client)->settings().part_bytes() : 0;
}

Result<S3Reply> send_to_store(const S3Request& request) {
  auto client = store_client();
  auto reply = client ? (*client)->send(request) : client.error();
  if (reply) return reply;
  const std::string verb = has_method(request, "GET")      ? "read "
                           : has_method(request, "DELETE") ? "remove "
                                                           : "write ";
  return {reply.error().code, "cannot " + verb + request.path + ": " + reply.error().message};
}

}  // namespace atolldb::tools::backup
