#include "tools/atoll/transfer/files/http_exchange.h"

#include <curl/curl.h>
#include <dlfcn.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <mutex>
#include <type_traits>
#include <utility>
#include <vector>

#include "crdt/base/printable.h"
#include "tools/atoll/base/clock.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kHttpReplyBytesMax = 16U << 20;
constexpr Duration kHttpConnectsWithin = Duration::seconds(10);

struct HttpTransfer {
  HttpReply reply;
  Duration silence_max;
  curl_off_t moved_bytes = 0;
};

size_t collect_http_body(char* data, size_t, size_t bytes, void* target) {
  Bytes& body = *static_cast<Bytes*>(target);
  if (body.size() + bytes > kHttpReplyBytesMax) return 0;
  body.append(data, bytes);
  return bytes;
}

// While Amazon completes a large upload, it sends only an occasional space, which is less than the lowest
// speed limit of libcurl.
int is_server_silent(void* target, curl_off_t, curl_off_t received, curl_off_t, curl_off_t sent) {
  HttpTransfer& transfer = *static_cast<HttpTransfer*>(target);
  if (std::exchange(transfer.moved_bytes, received + sent) != received + sent)
    transfer.reply.moved_at = monotonic_now();
  return monotonic_now() - transfer.reply.moved_at > transfer.silence_max ? 1 : 0;
}

class CurlLibrary {
 public:
  HttpReply exchange(const HttpRequest& request) {
    if (!loaded_) return {loaded_};
    HttpTransfer transfer{{.moved_at = monotonic_now()}, request.silence_max};
    CURL* const handle = take_handle();
    transfer.reply.transfer = perform(handle, request, transfer);
    getinfo_(handle, CURLINFO_RESPONSE_CODE, &transfer.reply.status);
    for (curl_header* at = nullptr; (at = next_header_(handle, CURLH_HEADER, -1, at)) != nullptr;) {
      std::string name = at->name;
      for (char& c : name) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
      transfer.reply.headers.emplace(std::move(name), at->value);
    }
    reset_(handle);
    const std::lock_guard guard(mutex_);
    idle_.push_back(handle);
    return std::move(transfer.reply);
  }

 private:
  Status load() {
    void* const library = ::dlopen("libcurl.so.4", RTLD_NOW);
    const auto find = [library](auto& function, const char* name) {
      function = reinterpret_cast<std::remove_reference_t<decltype(function)>>(::dlsym(library, name));
      return function != nullptr;
    };
    decltype(&curl_global_init) global_init = nullptr;
    if (library == nullptr || !find(global_init, "curl_global_init") || !find(init_, "curl_easy_init") ||
        !find(reset_, "curl_easy_reset") || !find(setopt_, "curl_easy_setopt") ||
        !find(perform_, "curl_easy_perform") || !find(getinfo_, "curl_easy_getinfo") ||
        !find(next_header_, "curl_easy_nextheader") || !find(strerror_, "curl_easy_strerror"))
      return {Errc::invalid, std::string(::dlerror()) + "; install libcurl 7.88 or later"};
    if (global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) return {Errc::invalid, "libcurl cannot start"};
    return ok();
  }

  Status perform(CURL* handle, const HttpRequest& request, HttpTransfer& transfer) const {
    std::vector<std::string> lines;
    lines.reserve(request.headers.size());
    for (const auto& [name, value] : request.headers) lines.push_back(name + ": " + value);
    std::vector<curl_slist> headers(lines.size());
    for (size_t i = 0; i < lines.size(); ++i)
      headers[i] = {lines[i].data(), i + 1 < lines.size() ? &headers[i + 1] : nullptr};
    std::array<char, CURL_ERROR_SIZE> trouble{};
    CURLcode result = CURLE_OK;
    const auto set = [&](CURLoption option, auto value) {
      if (result == CURLE_OK) result = setopt_(handle, option, value);
    };
    set(CURLOPT_URL, request.url.c_str());
    set(CURLOPT_CUSTOMREQUEST, request.method);
    if (!headers.empty()) set(CURLOPT_HTTPHEADER, headers.data());
    set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
    if (!request.authorities.empty()) set(CURLOPT_CAINFO, request.authorities.c_str());
    if (!request.may_use_proxy) set(CURLOPT_PROXY, "");
    if (const std::string_view method = request.method; method == "PUT" || method == "POST") {
      set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
      set(CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
    }
    set(CURLOPT_NOSIGNAL, 1L);
    set(CURLOPT_CONNECTTIMEOUT_MS, long{std::min(kHttpConnectsWithin, request.silence_max).as_millis()});
    set(CURLOPT_NOPROGRESS, 0L);
    set(CURLOPT_XFERINFOFUNCTION, is_server_silent);
    set(CURLOPT_XFERINFODATA, &transfer);
    set(CURLOPT_ERRORBUFFER, trouble.data());
    set(CURLOPT_WRITEFUNCTION, collect_http_body);
    set(CURLOPT_WRITEDATA, &transfer.reply.body);
    if (result == CURLE_OK) result = perform_(handle);
    setopt_(handle, CURLOPT_ERRORBUFFER, static_cast<char*>(nullptr));
    if (result == CURLE_OK) return ok();
    if (result == CURLE_ABORTED_BY_CALLBACK) return {Errc::unavailable, "the transfer has stalled"};
    const bool is_untrusted = result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CACERT_BADFILE;
    return {is_untrusted ? Errc::forbidden : Errc::unavailable,
            trouble[0] != '\0' ? trouble.data() : strerror_(result)};
  }

  CURL* take_handle() {
    const std::lock_guard guard(mutex_);
    if (idle_.empty()) idle_.push_back(init_());
    CURL* const handle = idle_.back();
    idle_.pop_back();
    ensure(handle != nullptr, "libcurl has memory for a handle");
    return handle;
  }

  decltype(&curl_easy_init) init_ = nullptr;
  decltype(&curl_easy_reset) reset_ = nullptr;
  decltype(&curl_easy_setopt) setopt_ = nullptr;
  decltype(&curl_easy_perform) perform_ = nullptr;
  decltype(&curl_easy_getinfo) getinfo_ = nullptr;
  decltype(&curl_easy_nextheader) next_header_ = nullptr;
  decltype(&curl_easy_strerror) strerror_ = nullptr;
  const Status loaded_ = load();
  std::mutex mutex_;
  std::vector<CURL*> idle_;  // Each handle keeps its connections open. There is at most one for each thread.
};

}  // namespace

HttpReply exchange_http(const HttpRequest& request) {
  // The connections are never closed, because OpenSSL may have shut down before a destructor would run.
  static auto* const library = new CurlLibrary;
  return library->exchange(request);
}

Result<UrlParts> UrlParts::parse(const std::string& url, const std::string& name) {
  if (url.starts_with("http://") || url.starts_with("https://")) {
    const size_t begin = url.find("://") + 3, end = std::min(url.find('/', begin), url.size());
    const UrlParts parts{url.substr(0, begin), url.substr(begin, end - begin), url.substr(end)};
    if (!parts.host().empty() && !parts.authority.contains('?') && !has_control(url) &&
        url.find_first_of("@# ") == std::string::npos)
      return parts;
  }
  return {Errc::invalid, "found another form in " + name +
                             ", expected https://HOST[:PORT] or http://HOST[:PORT] without credentials"};
}

std::string UrlParts::host() const {
  return authority.substr(0, authority.ends_with(']') ? std::string::npos : authority.rfind(':'));
}

std::string uri_encoded(std::string_view text, bool keeps_slashes) {
  constexpr std::string_view kDigits = "0123456789ABCDEF", kUnreserved = "-._~";
  std::string out;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if ((byte < 128 && std::isalnum(byte) != 0) || kUnreserved.contains(c) || (keeps_slashes && c == '/'))
      out += c;
    else
      out += {'%', kDigits[byte >> 4], kDigits[byte & 15]};
  }
  return out;
}

}  // namespace atolldb::tools::backup
