#include "tools/atoll/transfer/redis/address.h"

#include <charconv>

#include "crdt/base/key.h"

namespace atolldb::tools::migration {
namespace {

constexpr BytesView kAfterScheme = "://";

Error url_mistake(const std::string& found) {
  return {Errc::invalid,
          "found a URL with " + found +
              ", expected redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], rediss://... for TLS, "
              "or unix://PATH"};
}

// A percent sign without two hexadecimal digits stands for itself.
std::string percent_decoded(BytesView text) {
  std::string out;
  for (size_t at = 0; at < text.size(); ++at) {
    uint8_t code = 0;
    const char* const digits = text.data() + at + 1;
    const bool is_escape = text[at] == '%' && at + 2 < text.size() &&
                           std::from_chars(digits, digits + 2, code, 16).ptr == digits + 2;
    out += is_escape ? static_cast<char>(code) : text[at];
    at += is_escape ? 2 : 0;
  }
  return out;
}

Status take_credentials(BytesView text, Address& address) {
  const size_t colon = text.find(':');
  if (colon == BytesView::npos && !address.password) {
    address.password = percent_decoded(text);
    return ok();
  }
  address.user = percent_decoded(text.substr(0, colon));
  if (colon == BytesView::npos || (address.password && colon + 1 == text.size())) return ok();
  if (address.password)
    return {Errc::invalid, "found a password in the URL and --password-from, expected one"};
  address.password = percent_decoded(text.substr(colon + 1));
  return ok();
}

Status take_location(BytesView text, Address& address) {
  if (text.find_first_of("?#") != BytesView::npos) return url_mistake("options after ? or #");
  if (const size_t slash = text.find('/'); slash != BytesView::npos) {
    const int64_t database = parse_integer(text.substr(slash + 1)).value_or(-1);
    if (database >= 0 && database < kDatabases)
      address.database = static_cast<uint8_t>(database);
    else if (slash + 1 < text.size())
      return url_mistake("a database other than 0 to 15");
    text = text.substr(0, slash);
  }
  if (const size_t colon = text.rfind(':'); colon != BytesView::npos && !text.ends_with(']')) {
    const int64_t port = parse_integer(text.substr(colon + 1)).value_or(0);
    if (port < 1 || port > UINT16_MAX) return url_mistake("a port other than 1 to 65535");
    address.port = static_cast<uint16_t>(port);
    text = text.substr(0, colon);
  }
  const bool has_brackets = text.starts_with('[') && text.ends_with(']');
  address.host = has_brackets ? text.substr(1, text.size() - 2) : text;
  return address.host.empty() ? url_mistake("no host") : ok();
}

}  // namespace

std::string Address::text() const {
  if (host.empty()) return socket_path;
  return (host.find(':') == std::string::npos ? host : "[" + host + "]") + ":" + std::to_string(port);
}

Address Address::at(const std::string& other_host, const std::string& other_port) const {
  Address other = *this;
  other.host = other_host;
  other.port = static_cast<uint16_t>(parse_integer(other_port).value_or(0));
  return other;
}

Address Address::impatient() const {
  Address address = *this;
  address.connect_limit = Duration::seconds(2);
  return address;
}

bool is_url(const std::string& argument) {
  const size_t end = argument.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789+-");
  return end > 0 && end != std::string::npos && argument.compare(end, kAfterScheme.size(), kAfterScheme) == 0;
}

Result<Address> parse_address(const std::string& url, const std::optional<std::string>& password) {
  const std::string scheme = url.substr(0, url.find(kAfterScheme));
  BytesView rest = BytesView(url).substr(scheme.size() + kAfterScheme.size());
  Address address{.uses_tls = scheme == "rediss" || scheme == "valkeys", .password = password};
  if (!address.uses_tls && scheme != "redis" && scheme != "valkey" && scheme != "unix")
    return url_mistake("the scheme " + scheme);
  // A password may contain any character, so the last "@" ends it.
  const size_t at = scheme == "unix" ? rest.find("@/") : rest.rfind('@');
  if (at != BytesView::npos) {
    if (Status taken = take_credentials(rest.substr(0, at), address); !taken) return taken.error();
    rest.remove_prefix(at + 1);
  }
  if (scheme == "unix") {
    if (rest.empty()) return url_mistake("no path");
    address.socket_path = rest;
  } else if (Status taken = take_location(rest, address); !taken) {
    return taken.error();
  }
  return address;
}

std::optional<int64_t> parse_integer(std::string_view text) {
  int64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return number;
}

}  // namespace atolldb::tools::migration
