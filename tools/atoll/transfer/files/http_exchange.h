#pragma once
// Sends one HTTP request with libcurl. That library is loaded at the first request, because its thirty
// dependencies would slow the start of every command. Any thread may send requests. No redirect is followed.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "crdt/base/time.h"

namespace atolldb::tools::backup {

// The names are in lowercase.
using HttpHeaders = std::map<std::string, std::string>;

struct HttpRequest {
  const char* method = "GET";
  std::string url;
  HttpHeaders headers = {};
  BytesView body = {};
  std::string authorities = {};  // This file replaces libcurl's list of certificate authorities.
  Duration silence_max = Duration::seconds(10);
  bool may_use_proxy = true;
};

struct HttpReply {
  // Errc::unavailable: no whole reply has arrived. Errc::forbidden: the certificate is not trusted.
  // Errc::invalid: libcurl is missing.
  Status transfer = ok();
  long status = 0;
  HttpHeaders headers = {};
  Bytes body = {};
  Instant moved_at = {};  // The last byte was sent or received at this time.

  std::string header(const std::string& name) const { return headers.contains(name) ? headers.at(name) : ""; }
};

HttpReply exchange_http(const HttpRequest& request);

struct UrlParts {
  std::string scheme, authority, path;  // The scheme includes "://", and the authority may include a port.

  // Errc::invalid: `url` is no HTTP or HTTPS address, or has credentials. The error calls the URL `name`.
  static Result<UrlParts> parse(const std::string& url, const std::string& name);
  std::string host() const;
};

std::string uri_encoded(std::string_view text, bool keeps_slashes = false);

}  // namespace atolldb::tools::backup
