#include "region/io/net/tls_files.h"

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <utility>

#include "region/io/log/log_line.h"
#include "region/io/security/access_rules.h"

namespace atolldb::region {
namespace {

constexpr int64_t kDay = 86'400, kSoon = 14 * kDay;
constexpr int64_t kTryFilesAgainS = 2;

// Empty if the chain is valid now.
std::string why_not_valid(const Validity& validity, int64_t now_s) {
  if (now_s < validity.begins_s)
    return "a certificate that is valid only from " + utc_text(validity.begins_s);
  if (now_s >= validity.ends_s) return "a certificate that expired at " + utc_text(validity.ends_s);
  return "";
}

std::string first_names(const std::vector<std::string>& names) {
  constexpr size_t kNamesShown = 4;
  std::string text = names.empty() ? "no name" : "";
  for (size_t i = 0; i < std::min(names.size(), kNamesShown); ++i) text += (i > 0 ? ", " : "") + names[i];
  return names.size() > kNamesShown ? text + " and more" : text;
}

}  // namespace

TlsFiles::TlsFiles(std::string chain, std::string key, TlsVersion oldest, Owner owner, EventLog& log)
    : chain_(std::move(chain)),
      key_(std::move(key)),
      node_(std::move(owner.node)),
      host_(std::move(owner.host)),
      oldest_(oldest),
      log_(log),
      watch_({chain_, key_}) {}

Result<std::unique_ptr<TlsFiles>> TlsFiles::open(const std::string& chain, const std::string& key,
                                                 TlsVersion oldest, Owner owner, EventLog& log) {
  std::unique_ptr<TlsFiles> files(new TlsFiles(chain, key, oldest, std::move(owner), log));
  auto certificate = read_certificate(chain, key, oldest);
  if (!certificate) return certificate.error();
  files->certificate_ = *std::move(certificate);
  files->warn_of_end(std::time(nullptr));
  files->watch_.start("certificate", [raw = files.get()](bool changed) { raw->look(changed); });
  return files;
}

int64_t TlsFiles::ends_s() const {
  const std::lock_guard lock(mutex_);
  return certificate_.validity.ends_s;
}

bool TlsFiles::has_expired() const { return std::time(nullptr) >= ends_s(); }

bool TlsFiles::is_valid() const {
  const std::lock_guard lock(mutex_);
  return why_not_valid(certificate_.validity, std::time(nullptr)).empty();
}

std::shared_ptr<ssl_ctx_st> TlsFiles::context(TlsDoor door) const {
  const std::lock_guard lock(mutex_);
  return certificate_.of(door);
}

std::string TlsFiles::fault() const {
  const std::lock_guard lock(mutex_);
  const std::string why = why_not_valid(certificate_.validity, std::time(nullptr));
  if (refusal_.empty()) return why.empty() ? "" : "TLS clients refuse it, because " + chain_ + " has " + why;
  return (why.empty() ? "it keeps its previous certificate, because"
                      : "TLS clients refuse it, because it has " + why + ", and") +
         " the new files cannot be used: " + refusal_;
}

void TlsFiles::look(bool changed) {
  const int64_t now_s = std::time(nullptr);
  if (changed || (!refusal_.empty() && std::abs(now_s - tried_s_) >= kTryFilesAgainS))
    read_again(changed, now_s);
  warn_of_end(now_s);
}

void TlsFiles::warn_of_end(int64_t now_s) {
  const Validity& validity = certificate_.validity;
  const bool valid = validity.begins_s <= now_s && now_s < validity.ends_s;
  if ((valid && validity.ends_s - now_s > kSoon) || now_s - warned_s_ < kDay) return;
  warned_s_ = now_s;
  log_.write(valid ? LogLevel::warn : LogLevel::error,
             std::string(valid ? "the certificate ends soon"
                               : "the certificate is not valid now, and clients refuse it") +
                 " node=" + node_ + log_field("file", chain_) + " begins=" + utc_text(validity.begins_s) +
                 " ends=" + utc_text(validity.ends_s));
}

// Returns an empty string if the certificate may replace the one in use.
std::string TlsFiles::why_refused(const Certificate& next, int64_t now_s) const {
  if (const std::string why = why_not_valid(next.validity, now_s); !why.empty())
    return chain_ + ": found " + why + ", expected a chain that is valid now";
  const std::vector<std::string>& names = certificate_.names;
  if (names.empty() || share_a_name(next.names, names) || share_a_name(next.names, {host_})) return "";
  return chain_ + ": found a certificate for " + first_names(next.names) +
         ", expected one with a present name (" + first_names(names) +
         "); to change all names on purpose, restart the node";
}

void TlsFiles::read_again(bool changed, int64_t now_s) {
  tried_s_ = now_s;
  auto next = read_certificate(chain_, key_, oldest_);
  const std::string refusal = next ? why_refused(*next, now_s) : next.error().message;
  const bool is_news = changed || refusal != refusal_;
  {
    const std::lock_guard lock(mutex_);
    refusal_ = refusal;
    if (refusal.empty()) certificate_ = *std::move(next);
  }
  if (refusal.empty()) {
    warned_s_ = 0;
    log_.write(LogLevel::info, "certificate read node=" + node_ + log_field("file", chain_) +
                                   " ends=" + utc_text(certificate_.validity.ends_s));
  } else if (is_news) {
    log_.write(LogLevel::warn, "the changed certificate is not used: the one from before stays node=" +
                                   node_ + log_field("reason", refusal));
  }
}

}  // namespace atolldb::region
