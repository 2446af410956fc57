#include "region/http/protocol/sites.h"

#include <algorithm>

#include "region/http/protocol/exchange.h"
#include "topology/wording.h"

namespace atolldb::http {
namespace {

// Returns the host of a header value such as "name:8001" or "[::1]:8001", in lower case and without the port.
std::string name_of_host(BytesView host) {
  const size_t port = host.rfind(':');
  if (port != BytesView::npos && host.find(']', port) == BytesView::npos) host = host.substr(0, port);
  if (host.ends_with('.')) host.remove_suffix(1);
  return lowercase(host);
}

// Accepts IP addresses and names outside the public DNS, because no outsider can point those at this node.
bool is_private(BytesView name) {
  if (name.starts_with('[') || name.find_first_not_of("0123456789.") == BytesView::npos) return true;
  const size_t dot = name.rfind('.');
  if (dot == BytesView::npos) return true;
  const BytesView last = name.substr(dot + 1);
  return last == "localhost" || last == "local" || last == "internal" || last == "test";
}

bool contains(const std::vector<std::string>& names, BytesView found) {
  return std::any_of(names.begin(), names.end(),
                     [&](const std::string& name) { return lowercase(name) == found; });
}

bool writes(const Call& call) {
  return call.method != "GET" && call.method != "HEAD" && call.method != "OPTIONS";
}

// Returns whether this is a cross-site request from a browser. Sec-Fetch-Site is preferred to comparing
// Origin with Host, because a proxy may have changed the Host header.
bool is_foreign(const Call& call) {
  if (call.fetch_site) {
    // Another host of the same domain may have another owner, and browsers add this host's saved password.
    return *call.fetch_site == "cross-site" || (call.authorization && *call.fetch_site == "same-site");
  }
  if (!call.origin) return false;
  const size_t scheme = call.origin->find("://");
  return scheme == std::string::npos ||
         name_of_host(BytesView(*call.origin).substr(scheme + 3)) != name_of_host(call.host);
}

}  // namespace

std::optional<Answer> Sites::refuse(const Call& call) const {
  const std::string name = name_of_host(call.host);
  if (hosts && !is_private(name) && !contains(*hosts, name))
    return failure(
        421, "wrong_host",
        "found the Host \"" + name +
            "\", which is not a name of this node; add it to hosts under [http] in the node's settings");
  if (writes(call) && is_foreign(call) && !contains(origins, lowercase(call.origin.value_or(""))))
    return failure(403, "wrong_origin",
                   "found a page of " + call.origin.value_or("another site") +
                       ", which may not write here; origins in [http] of the node's settings can allow it");
  return std::nullopt;
}

void Sites::share(const Call& call, Answer& answer) const {
  if (!call.origin || !contains(origins, lowercase(*call.origin))) return;
  const auto add = [&](const char* name, const std::string& value) {
    answer.headers.emplace_back(name, value);
  };
  add("Access-Control-Allow-Origin", *call.origin);
  add("Vary", "Origin");
  add("Access-Control-Expose-Headers",
      "Atoll-Behind, Atoll-Context, Atoll-Expires-In, Atoll-Session, Atoll-Siblings, Atoll-Stale, Date, "
      "Retry-After, Atoll-Idempotency, ETag");
  if (call.method != "OPTIONS") return;
  add("Access-Control-Allow-Methods", "GET, HEAD, PUT, POST, DELETE");
  std::string headers = "Content-Type, Authorization";
  for (const char* name : kCallHeaders) headers += std::string(", ") + name;
  add("Access-Control-Allow-Headers", headers);
}

}  // namespace atolldb::http
