// GET /console and GET /v1/me. Both are public: the page holds no data, and it has to learn whether to ask
// for a password. GET /v1/duration lets the page read durations as all commands do.

#include "region/http/paths/console.h"

#include <array>
#include <nlohmann/json.hpp>

#include "region/http/paths/embedded.h"
#include "region/http/protocol/encoding.h"
#include "topology/durations.h"

namespace atolldb::http {
namespace {

using nlohmann::json;

json patterns_json(const std::vector<region::KeyPattern>& patterns) {
  json out = json::array();
  for (const region::KeyPattern& pattern : patterns)
    out.push_back({{pattern.all_that_begin_so ? "prefix" : "key", json_of(BytesView(pattern.text))}});
  return out;
}

constexpr std::array<const char*, 3> kKeysParameters{"cursor", "limit", "prefix"};
constexpr std::array<const char*, 1> kInspectParameters{"key"};
constexpr Path::Method kKeysMethods[] = {{"GET", list_keys, kKeysParameters}};
constexpr Path::Method kInspectMethods[] = {{"GET", inspect_key, kInspectParameters}};
constexpr Path kBrowsingPaths[] = {{"/v1/keys", kKeysMethods}, {"/v1/inspect", kInspectMethods}};

}  // namespace

std::span<const Path> browsing_paths() { return kBrowsingPaths; }

Answer get_console(const Exchange& exchange) {
  if (!exchange.door.has_console)
    return failure(404, "no_such_path",
                   "the console is turned off by `console` under [http] in the node's settings");
  Answer out = content("text/html; charset=utf-8", Bytes(kConsolePage));
  out.headers = {{"Content-Security-Policy", std::string(kConsolePolicy)},
                 {"Cross-Origin-Opener-Policy", "same-origin"},
                 {"Referrer-Policy", "same-origin"},
                 {"X-Frame-Options", "DENY"}};
  return out;
}

Answer get_me(const Exchange& exchange) {
  const Door& door = exchange.door;
  region::User rights;
  if (door.user != nullptr) rights = *door.user;
  if (!door.has_users) rights.write = {{"", true}};
  rights.read.insert(rights.read.begin(), rights.write.begin(), rights.write.end());
  return json_answer({{"user", door.user == nullptr ? json() : json(rights.name)},
                      {"has_users", door.has_users},
                      {"status", door.may(region::Need::status, {})},
                      {"operate", door.may(region::Need::operate, {})},
                      {"read", patterns_json(rights.read)},
                      {"write", patterns_json(rights.write)}});
}

Answer get_duration(const Exchange& exchange) {
  const auto given = exchange.target.query.find("text");
  if (given == exchange.target.query.end()) return invalid("found no parameter text, expected a duration");
  const uint64_t ms = topology::parse_duration(given->second).value_or(0);
  return ms > 0 ? json_answer({{"ms", ms}}) : invalid(topology::duration_refusal(given->second));
}

}  // namespace atolldb::http
