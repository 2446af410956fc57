#include "tools/atoll/transfer/files/s3_request.h"

#include <curl/curl.h>
#include <dlfcn.h>
#include <openssl/evp.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cctype>
#include <cstdlib>
#include <memory>
#include <mutex>
#include <type_traits>
#include <vector>

#include "crdt/base/base64.h"
#include "crdt/base/printable.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/remote_path.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kStoreReplyBytesMax = 16U << 20, kStoreMessageBytesMax = 300;
constexpr long kStoreConnectSeconds = 10, kStoreSilenceSeconds = 30;
// If the store has never answered, its address is probably wrong.
constexpr uint32_t kFirstContactSeconds = 5;

std::atomic<uint32_t> store_retry_seconds = 60;

struct CurlLibrary {
  decltype(&curl_global_init) global_init = nullptr;
  decltype(&curl_easy_init) init = nullptr;
  decltype(&curl_easy_reset) reset = nullptr;
  decltype(&curl_easy_setopt) setopt = nullptr;
  decltype(&curl_easy_perform) perform = nullptr;
  decltype(&curl_easy_getinfo) getinfo = nullptr;
  decltype(&curl_easy_header) header = nullptr;
  decltype(&curl_easy_strerror) strerror = nullptr;

  Status load() {
    void* const library = ::dlopen("libcurl.so.4", RTLD_NOW);
    const auto find = [library](auto& function, const char* name) {
      function = reinterpret_cast<std::remove_reference_t<decltype(function)>>(::dlsym(library, name));
      return function != nullptr;
    };
    if (library == nullptr || !find(global_init, "curl_global_init") || !find(init, "curl_easy_init") ||
        !find(reset, "curl_easy_reset") || !find(setopt, "curl_easy_setopt") ||
        !find(perform, "curl_easy_perform") || !find(getinfo, "curl_easy_getinfo") ||
        !find(header, "curl_easy_header") || !find(strerror, "curl_easy_strerror"))
      return {Errc::invalid, std::string(::dlerror()) + "; install libcurl 7.88 or later"};
    if (global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) return {Errc::io, "libcurl cannot start"};
    return ok();
  }
};

struct StoreSettings {
  std::string key_id, secret, token, region = "us-east-1", endpoint, authorities;

  Status read() {
    // Of two variables for one setting, the later one counts.
    for (const auto& [name, value] :
         {std::pair("AWS_ACCESS_KEY_ID", &key_id), std::pair("AWS_SECRET_ACCESS_KEY", &secret),
          std::pair("AWS_SESSION_TOKEN", &token), std::pair("AWS_DEFAULT_REGION", &region),
          std::pair("AWS_REGION", &region), std::pair("AWS_ENDPOINT_URL", &endpoint),
          std::pair("AWS_ENDPOINT_URL_S3", &endpoint), std::pair("SSL_CERT_FILE", &authorities),
          std::pair("AWS_CA_BUNDLE", &authorities)}) {
      const char* const text = std::getenv(name);
      if (text == nullptr || (*text == '\0' && value != &endpoint)) continue;
      *value = text;
      if (std::ranges::any_of(*value, [](unsigned char c) { return c < ' '; }))
        return {Errc::invalid, std::string("found a line break or control character in ") + name};
      if (value == &endpoint && !has_valid_endpoint())
        return {Errc::invalid,
                std::string("found another form in ") + name +
                    ", expected https://HOST[:PORT] or http://HOST[:PORT] without credentials"};
    }
    if (key_id.empty() || secret.empty())
      return {Errc::invalid, "found no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"};
    if (!std::ranges::all_of(region, [](unsigned char c) { return std::isalnum(c) || c == '-' || c == '_'; }))
      return {Errc::invalid, "found another form in AWS_REGION, expected a name such as eu-west-1"};
    while (endpoint.ends_with('/')) endpoint.pop_back();
    // The libcurl of the release archive knows only Debian's path.
    for (const char* bundle : {"/etc/ssl/certs/ca-certificates.crt",
                               "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/ca-bundle.pem"})
      if (authorities.empty() && ::access(bundle, R_OK) == 0) authorities = bundle;
    return ok();
  }

  bool has_valid_endpoint() const {
    return (endpoint.starts_with("http://") || endpoint.starts_with("https://")) &&
           endpoint.find_first_not_of(":/", endpoint.find(':')) != std::string::npos &&
           endpoint.find_first_of("@?# ") == std::string::npos;
  }

  // Amazon's certificates do not cover a bucket that has a dot in its name.
  std::string url_of(const std::string& bucket) const {
    if (!endpoint.empty()) return endpoint + "/" + bucket;
    const std::string host = "s3." + region + ".amazonaws.com" + (region.starts_with("cn-") ? ".cn" : "");
    return "https://" + (bucket.find('.') == std::string::npos ? bucket + "." + host : host + "/" + bucket);
  }

  std::string without_secrets(std::string text) const {
    for (const std::string* hidden : {&secret, &token})
      for (size_t at = 0; !hidden->empty() && (at = text.find(*hidden, at)) != std::string::npos; at += 3)
        text.replace(at, hidden->size(), "***");
    return printable(text.substr(0, kStoreMessageBytesMax));
  }
};

std::string uri_encoded(std::string_view text, bool keeps_slashes) {
  constexpr std::string_view kDigits = "0123456789ABCDEF", kUnreserved = "-._~";
  std::string out;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if ((byte < 128 && std::isalnum(byte) != 0) || kUnreserved.find(c) != std::string_view::npos ||
        (keeps_slashes && c == '/'))
      out += c;
    else
      out += {'%', kDigits[byte >> 4], kDigits[byte & 15]};
  }
  return out;
}

// libcurl 7.88 signs a URL as it is, so the URL must be canonical: encoded, sorted, and with every "=".
std::string canonical_target(const S3Request& request, const std::string& key) {
  std::string target = "/" + (request.is_listing ? "" : uri_encoded(key, true));
  char separator = '?';
  for (const auto& [name, value] : request.query)
    target.append(1, std::exchange(separator, '&'))
        .append(name)
        .append("=")
        .append(uri_encoded(value, false));
  return target;
}

// The result is empty if the system forbids the algorithm.
Bytes body_digest(BytesView body, const EVP_MD* algorithm) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned bytes = 0;
  if (EVP_Digest(body.data(), body.size(), digest.data(), &bytes, algorithm, nullptr) != 1) return {};
  return {digest.begin(), digest.begin() + bytes};
}

size_t collect_store_reply(char* data, size_t, size_t bytes, void* target) {
  Bytes& body = *static_cast<Bytes*>(target);
  if (body.size() + bytes > kStoreReplyBytesMax) return 0;
  body.append(data, bytes);
  return bytes;
}

struct StoreAttempt {
  CURLcode result = CURLE_OK;
  std::array<char, CURL_ERROR_SIZE> trouble{};
  long status = 0;
  std::string bucket_region;
  S3Reply reply;
  Duration silence_max;
  Instant moved_at = monotonic_now();
  curl_off_t moved_bytes = 0;
};

// While Amazon completes a large upload, it sends only an occasional space, which is less than the lowest
// speed limit of libcurl.
int is_store_silent(void* target, curl_off_t, curl_off_t received, curl_off_t, curl_off_t sent) {
  StoreAttempt& attempt = *static_cast<StoreAttempt*>(target);
  if (std::exchange(attempt.moved_bytes, received + sent) != received + sent)
    attempt.moved_at = monotonic_now();
  return monotonic_now() - attempt.moved_at > attempt.silence_max ? 1 : 0;
}

struct StoreFailure {
  Errc code = Errc::io;
  std::string cause;
  bool may_pass = false;
};

// A store reports a late failure with the status 200, and any web server may answer with that status.
bool is_store_success(const S3Request& request, const StoreAttempt& attempt) {
  if (attempt.result != CURLE_OK || attempt.status / 100 != 2) return false;
  if (std::string_view(request.method) == "PUT") return !attempt.reply.etag.empty();
  return request.root.empty() ||
         attempt.reply.body.find("</" + std::string(request.root) + ">") != Bytes::npos;
}

StoreFailure store_refusal(const S3Request& request, const StoreAttempt& attempt, const std::string& code) {
  const long status = attempt.status;
  const auto has = [&code](const char* word) { return code.find(word) != std::string::npos; };
  if (code == "NoSuchBucket") return {Errc::invalid, "the bucket does not exist; create it first"};
  if (code == "NoSuchKey" || code == "NoSuchUpload") return {Errc::not_found, "the store does not have it"};
  if (status == 507 || has("Quota") || has("StorageFull") || has("InsufficientCapacity"))
    return {Errc::full, "the store is full; free some space, or raise its quota"};
  if (code == "RequestTimeTooSkewed")
    return {Errc::forbidden, "the clocks of this machine and of the store differ; run NTP on both"};
  if (status / 100 == 3 || code == "AuthorizationHeaderMalformed")
    return {Errc::invalid, attempt.bucket_region.empty()
                               ? "the bucket is in another place; check AWS_REGION and AWS_ENDPOINT_URL"
                               : "the bucket is in another region; set AWS_REGION=" + attempt.bucket_region};
  if (has("AccessKey") || has("Signature") || has("Token") || status == 401)
    return {Errc::forbidden,
            "the store refuses the credentials; check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and "
            "AWS_SESSION_TOKEN"};
  if (code == "InvalidObjectState") return {Errc::io, "the object is archived; have the store bring it back"};
  if (status == 403)
    return {Errc::forbidden,
            "access is denied; check the bucket's name and quota, and that the credentials may list, read, "
            "write and delete there"};
  if (status == 500 || code == "InternalError")
    return {Errc::io,
            request.body.empty() ? "the store has failed; see its log"
                                 : "the store has failed or is full; check its free space and its log",
            true};
  if (status > 501 || status == 408 || status == 429 || code == "RequestTimeout" || code == "SlowDown" ||
      code == "OperationAborted")
    return {Errc::unavailable, "the store is unavailable or overloaded", true};
  if (code == "BadDigest" || has("SHA256Mismatch"))
    return {Errc::io, "the data was damaged on its way", true};
  return {Errc::invalid, code.empty() ? "found no S3 reply; check AWS_ENDPOINT_URL" : "the store refuses it"};
}

class StoreConnections {
 public:
  StoreConnections() : usable_(settings_.read()) {
    if (usable_) usable_ = curl_.load();
  }

  Result<S3Reply> send(const S3Request& request) {
    const auto place = usable_ ? parse_bucket_path(request.path) : usable_.error();
    if (!place) return place.error();
    const std::string url = settings_.url_of(place->bucket) + canonical_target(request, place->key);
    const Duration repeated_for = patience(request);
    int64_t until_ns = INT64_MAX;
    for (int64_t pause_ms = 100;; pause_ms = std::min<int64_t>(2 * pause_ms, 2'000)) {
      StoreAttempt attempt = try_once(request, url);
      if (attempt.status != 0) has_answered_ = true;
      if (attempt.status == 416 && request.range.starts_with("0-")) return S3Reply();  // The object is empty.
      if (is_store_success(request, attempt)) return std::move(attempt.reply);
      const StoreFailure failure = failure_of(request, attempt);
      // A slow transfer does not use up the time for repeating it.
      until_ns = std::min(until_ns, (attempt.moved_at + repeated_for).ns);
      if (!failure.may_pass || monotonic_now().ns >= until_ns) {
        if (failure.may_pass && request.is_retried) gave_up_ns_ = monotonic_now().ns;
        return {failure.code, failure.cause};
      }
      sleep_for(Duration::millis(pause_ms));
    }
  }

 private:
  // The requests that directly follow a lost cause do not each wait again.
  Duration patience(const S3Request& request) const {
    if (!request.is_retried || monotonic_now().ns - gave_up_ns_ < Duration::millis(500).ns) return {};
    const uint32_t seconds = store_retry_seconds;
    return Duration::seconds(has_answered_ ? seconds : std::min(seconds, kFirstContactSeconds));
  }

  StoreFailure failure_of(const S3Request& request, const StoreAttempt& attempt) const {
    if (attempt.result == CURLE_ABORTED_BY_CALLBACK)
      return {Errc::unavailable, "the store does not answer (the transfer has stalled)", true};
    if (attempt.result != CURLE_OK) {
      const std::string trouble =
          attempt.trouble[0] != '\0' ? attempt.trouble.data() : curl_.strerror(attempt.result);
      if (attempt.result == CURLE_PEER_FAILED_VERIFICATION || attempt.result == CURLE_SSL_CACERT_BADFILE)
        return {
            Errc::forbidden,
            "the store's certificate is not trusted; AWS_CA_BUNDLE names its authority (" + trouble + ")"};
      return {Errc::unavailable, "the store does not answer (" + trouble + ")", true};
    }
    const std::string code = element_text(attempt.reply.body, "Code");
    StoreFailure failure = store_refusal(request, attempt, code);
    const std::string said =
        code.empty() ? "" : " " + code + ": " + element_text(attempt.reply.body, "Message");
    failure.cause += " (HTTP " + std::to_string(attempt.status) + settings_.without_secrets(said) + ")";
    return failure;
  }

  // The store checks both digests before it confirms an upload. A bucket with Object Lock demands the MD5.
  std::vector<std::string> headers_of(const S3Request& request) const {
    std::vector<std::string> lines{"x-amz-content-sha256: " +
                                   hex_digits_of(body_digest(request.body, EVP_sha256()))};
    if (!settings_.token.empty()) lines.push_back("x-amz-security-token: " + settings_.token);
    if (!has_body(request)) return lines;
    lines.emplace_back("Content-Type: application/octet-stream");
    if (const Bytes md5 = body_digest(request.body, EVP_md5()); !md5.empty() && request.root.empty())
      lines.push_back("Content-MD5: " + base64(md5));
    return lines;
  }

  static bool has_body(const S3Request& request) {
    return std::string_view(request.method) == "PUT" || std::string_view(request.method) == "POST";
  }

  StoreAttempt try_once(const S3Request& request, const std::string& url) {
    StoreAttempt attempt;
    std::vector<std::string> lines = headers_of(request);
    std::vector<curl_slist> headers(lines.size());
    for (size_t i = 0; i < lines.size(); ++i)
      headers[i] = {lines[i].data(), i + 1 < lines.size() ? &headers[i + 1] : nullptr};
    CURL* const handle = take_handle();
    const auto set = [&](CURLoption option, auto value) {
      if (attempt.result == CURLE_OK) attempt.result = curl_.setopt(handle, option, value);
    };
    set(CURLOPT_URL, url.c_str());
    set(CURLOPT_CUSTOMREQUEST, request.method);
    set(CURLOPT_HTTPHEADER, headers.data());
    set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
    set(CURLOPT_AWS_SIGV4, ("aws:amz:" + settings_.region + ":s3").c_str());
    set(CURLOPT_USERNAME, settings_.key_id.c_str());
    set(CURLOPT_PASSWORD, settings_.secret.c_str());
    if (!settings_.authorities.empty()) set(CURLOPT_CAINFO, settings_.authorities.c_str());
    if (!request.range.empty()) set(CURLOPT_RANGE, request.range.c_str());
    if (has_body(request)) {
      set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
      set(CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
    }
    set(CURLOPT_NOSIGNAL, 1L);
    set(CURLOPT_CONNECTTIMEOUT, kStoreConnectSeconds);
    attempt.silence_max = Duration::seconds(request.is_retried ? kStoreSilenceSeconds : kStoreConnectSeconds);
    set(CURLOPT_NOPROGRESS, 0L);
    set(CURLOPT_XFERINFOFUNCTION, is_store_silent);
    set(CURLOPT_XFERINFODATA, &attempt);
    set(CURLOPT_ERRORBUFFER, attempt.trouble.data());
    set(CURLOPT_WRITEFUNCTION, collect_store_reply);
    set(CURLOPT_WRITEDATA, &attempt.reply.body);
    if (attempt.result == CURLE_OK) attempt.result = curl_.perform(handle);
    read_head(handle, attempt);
    curl_.reset(handle);
    const std::lock_guard guard(mutex_);
    idle_.push_back(handle);
    return attempt;
  }

  void read_head(CURL* handle, StoreAttempt& attempt) const {
    const auto value_of = [&](const char* name) -> std::string {
      curl_header* found = nullptr;
      return curl_.header(handle, name, 0, CURLH_HEADER, -1, &found) == CURLHE_OK ? found->value : "";
    };
    curl_.getinfo(handle, CURLINFO_RESPONSE_CODE, &attempt.status);
    attempt.bucket_region = printable(value_of("x-amz-bucket-region"));
    attempt.reply.etag = value_of("ETag");
    const std::string range = value_of("Content-Range");
    attempt.reply.object_bytes =
        range.empty() ? attempt.reply.body.size() : std::strtoull(&range[range.rfind('/') + 1], nullptr, 10);
  }

  CURL* take_handle() {
    const std::lock_guard guard(mutex_);
    if (idle_.empty()) idle_.push_back(curl_.init());
    CURL* const handle = idle_.back();
    idle_.pop_back();
    ensure(handle != nullptr, "libcurl has memory for a handle");
    return handle;
  }

  StoreSettings settings_;
  Status usable_;
  CurlLibrary curl_;
  std::mutex mutex_;
  std::vector<CURL*> idle_;  // Each handle keeps its connection open. There is at most one for each thread.
  std::atomic<bool> has_answered_ = false;
  std::atomic<int64_t> gave_up_ns_ = 0;
};

}  // namespace

Result<std::vector<std::pair<std::string, std::string>>> portable_store_variables() {
  StoreSettings settings;
  if (Status read = settings.read(); !read) return read.error();
  std::vector<std::pair<std::string, std::string>> variables{{"AWS_REGION", settings.region}};
  if (!settings.endpoint.empty()) variables.emplace_back("AWS_ENDPOINT_URL_S3", settings.endpoint);
  if (!settings.token.empty()) return variables;
  variables.emplace_back("AWS_ACCESS_KEY_ID", settings.key_id);
  variables.emplace_back("AWS_SECRET_ACCESS_KEY", settings.secret);
  return variables;
}

void set_store_retry_limit(uint32_t seconds) { store_retry_seconds = seconds; }

Result<S3Reply> send_to_store(const S3Request& request) {
  // The connections are never closed, because OpenSSL may have shut down before a destructor would run.
  static auto* const connections = new StoreConnections;
  auto reply = connections->send(request);
  if (reply) return reply;
  const std::string_view method = request.method;
  const std::string verb = method == "GET" ? "read " : method == "DELETE" ? "remove " : "write ";
  return {reply.error().code, "cannot " + verb + request.path + ": " + reply.error().message};
}

std::string_view take_element(std::string_view& xml, std::string_view name) {
  const std::string opening = "<" + std::string(name) + ">", closing = "</" + std::string(name) + ">";
  const size_t begin = xml.find(opening), end = xml.find(closing, begin);
  if (end == std::string_view::npos) return xml = {};
  const std::string_view content = xml.substr(begin + opening.size(), end - begin - opening.size());
  xml.remove_prefix(end + closing.size());
  return content;
}

std::string element_text(std::string_view xml, std::string_view name) {
  using Entity = std::pair<std::string_view, const char*>;
  std::string text(take_element(xml, name));
  for (const auto& [entity, character] :
       {Entity("&lt;", "<"), Entity("&gt;", ">"), Entity("&quot;", "\""), Entity("&#34;", "\""),
        Entity("&apos;", "'"), Entity("&#39;", "'"), Entity("&amp;", "&")})
    for (size_t at = 0; (at = text.find(entity, at)) != std::string::npos; ++at)
      text.replace(at, entity.size(), character);
  return text;
}

}  // namespace atolldb::tools::backup
