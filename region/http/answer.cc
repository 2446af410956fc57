// Routes an HTTP call to its handler, and applies the checks that all paths share.

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "region/http/paths/console.h"
#include "region/http/protocol/call.h"
#include "region/http/protocol/checked_calls.h"
#include "region/http/protocol/exchange.h"
#include "region/http/protocol/names.h"
#include "region/request/request_own_keys.h"
#include "topology/wording.h"

namespace atolldb::http {
namespace {

constexpr int64_t kDeadlineMaxMs = 60'000;  // A waiting HTTP call occupies a thread.
constexpr std::array<const char*, 8> kKeyParameters{"r",           "w",         "sloppy",   "local",
                                                    "deadline_ms", "on_behind", "database", "regions"};

std::vector<BytesView> parts_of(BytesView pattern) {
  std::vector<BytesView> out;
  for (pattern.remove_prefix(1);;) {
    const size_t at = pattern.find('/');
    out.push_back(pattern.substr(0, at));
    if (at == BytesView::npos) return out;
    pattern.remove_prefix(at + 1);
  }
}

bool is_any(BytesView part) { return part.front() == '{'; }

bool matches(const Path& path, const Target& target) {
  const std::vector<BytesView> parts = parts_of(path.pattern);
  return std::equal(
      parts.begin(), parts.end(), target.path.begin(), target.path.end(),
      [](BytesView part, const Bytes& found) { return is_any(part) ? !found.empty() : part == found; });
}

const Path* find_path(const Target& target) {
  for (const auto& paths :
       {value_paths(), expiry_paths(), collection_paths(), sorted_set_paths(), list_paths(), redis_paths(),
        conflict_paths(), feed_paths(), browsing_paths(), node_paths()})
    for (const Path& path : paths)
      if (matches(path, target)) return &path;
  return nullptr;
}

// Returns whether the path is public. Unauthenticated callers cannot even learn that other paths exist.
bool is_for_anybody(const Path* path) {
  return path != nullptr && std::ranges::any_of(path->methods, [](const Path::Method& method) {
           return method.need == region::Need::nothing;
         });
}

// Answers OPTIONS, or a method that the path does not support, with the list of allowed methods.
Answer methods_of(const Path& path, const std::string& found) {
  std::string names;
  for (const auto& method : path.methods) {
    names += (names.empty() ? "" : ", ") + std::string(method.name);
    if (method.name == BytesView("GET")) names += ", HEAD";
  }
  Answer out = found == "OPTIONS"
                   ? no_content()
                   : failure(405, "method_not_allowed", "found " + found + ", expected one of " + names);
  out.headers.emplace_back("Allow", names);
  return out;
}

// Detects an OPTIONS request for the whole server, which some load balancers use as a health check.
bool asks_for_server(const Call& call) {
  return call.method == "OPTIONS" && (call.target == "*" || call.target == "/");
}

// Rejects unknown query parameters, and repeated parameters other than `member` and `field`.
Status check_parameters(const Path::Method& method, const Target& target) {
  std::vector<std::string> known(method.parameters.begin(), method.parameters.end());
  known.insert(known.end(), kKeyParameters.begin(), kKeyParameters.end());
  for (const auto& [name, value] : target.query) {
    if (std::find(known.begin(), known.end(), name) != known.end()) {
      const bool several = name == "member" || name == "field";
      if (several || target.query.count(name) == 1) continue;
      return {Errc::invalid, "found " + name + " twice, expected each parameter once"};
    }
    return {Errc::invalid,
            "found the parameter \"" + name.substr(0, 80) + "\", expected " + "one of " + joined(known)};
  }
  return ok();
}

Result<region::Request> common_of(const Path& path, const Target& target) {
  region::Request out;
  const std::vector<BytesView> parts = parts_of(path.pattern);
  if (const auto key = std::ranges::find(parts, "{key}"); key != parts.end())
    out.key = target.path[static_cast<size_t>(key - parts.begin())];
  const auto database = number(target, "database", 0, kDatabases - 1, 0);
  if (!database) return database.error();
  out.key.move_to(static_cast<uint8_t>(*database));
  const auto r = number(target, "r", 0, 255, 0), w = number(target, "w", 0, region::kSloppy - 1, 0);
  if (!r || !w) return r ? w.error() : r.error();
  const auto local = flag(target, "local");
  if (!local) return local.error();
  const auto sloppy = flag(target, "sloppy");
  if (!sloppy) return sloppy.error();
  const auto deadline = number(target, "deadline_ms", 1, kDeadlineMaxMs, 0);  // 0: the port's default
  if (!deadline) return deadline.error();
  if (const auto choice = target.query.find("on_behind"); choice != target.query.end()) {
    constexpr std::array<const char*, 3> kNames{"wait", "stale", "fail"};
    const auto at = std::find(kNames.begin(), kNames.end(), choice->second);
    if (at == kNames.end())
      return {Errc::invalid, "found another value of on_behind, expected wait, stale or fail"};
    out.on_behind = static_cast<region::OnBehind>(at - kNames.begin());
  }
  const auto regions = number(target, "regions", 1, UINT8_MAX, 0);
  if (!regions) return regions.error();
  out.regions = static_cast<uint8_t>(*regions);
  out.by_user = true;
  out.r = static_cast<uint8_t>(*r);
  out.w = static_cast<uint8_t>(*w + (*sloppy ? region::kSloppy : 0));
  out.local = *local;
  out.deadline_ms = static_cast<uint32_t>(*deadline);
  return out;
}

// Returns whether the call has a precondition that its handler would ignore. A GET may have If-None-Match
// with an entity tag. It then gets the full response, because its path has no tag that could match.
bool is_condition_ignored(const Path& path, const Path::Method& method, const Call& call) {
  if (path.has_entity_tag && method.name != BytesView("POST")) return false;
  if (method.conditional || (!call.if_match && !call.if_none_match)) return false;
  return method.name != BytesView("GET") || call.if_match || call.if_none_match == "*";
}

// Sends a call's requests within a session, and merges the token of each response into the session's token.
class SessionDoor {
 public:
  SessionDoor(const Door& door, Bytes&& token) : token_(std::move(token)), door_(door) {
    door_.ask = [this, &door](region::Request&& request) {
      request.session = true;
      request.token = token_;
      region::Response response = door.ask(std::move(request));
      if (auto joined = region::join_tokens(token_, response.token)) token_ = std::move(*joined);
      if (response.behind) behind_ = response.behind;
      return response;
    };
  }
  const Door& door() const { return door_; }

  Answer finish(Answer&& answer) {
    answer.headers.emplace_back("Atoll-Session", region::token_text(token_));
    if (!behind_) return std::move(answer);
    const std::string name = door_.region_name(behind_->region);
    const bool known = behind_->ms != 0;
    answer.headers.emplace_back("Atoll-Behind", known ? name + ";ms=" + std::to_string(behind_->ms) : name);
    if (answer.status != 503) return std::move(answer);
    auto body = nlohmann::json::parse(answer.body, nullptr, false);
    if (!body.is_object() || body["code"] != name_of(Errc::behind)) return std::move(answer);
    body["region"] = name;
    body["behind_ms"] = known ? nlohmann::json(behind_->ms) : nlohmann::json();
    answer.body = body.dump();
    return std::move(answer);
  }

 private:
  Bytes token_;
  std::optional<region::Behind> behind_;
  Door door_;
};

// Parses the Atoll-Session header. The value "new" or an empty value begins a session.
Result<Bytes> token_of(const std::string& header) {
  if (header.empty() || header == "new") return Bytes();
  auto token = region::token_from_text(header);
  if (!token || token->empty())
    return {
        Errc::invalid,
        "found an Atoll-Session that is not a token, expected the token of an earlier response, or \"new\""};
  if (const auto pieces = region::parse_token(*token); !pieces) return pieces.error();
  return std::move(*token);
}

// Runs the handler of a key or conflict path, after the parsing and checks that these paths share.
Answer answer_of_data(const Path& path, const Path::Method& method, const Target& target, const Call& call,
                      const Door& door) {
  auto common = common_of(path, target);
  if (!common) return invalid(common.error().message);
  if (region::is_own(common->key)) return failure(403, name_of(Errc::refused), region::kWhyOwn);
  const bool reads = method.name == BytesView("GET");
  if (!common->key.empty() && !door.may(reads ? region::Need::read : region::Need::write, common->key))
    return forbidden(door);
  if (auto known = check_parameters(method, target); !known) return invalid(known.error().message);
  common->needs_quorum = !reads;
  if (!call.session) return answer_checked(path, method, {call, target, door, std::move(*common)});
  auto token = token_of(*call.session);
  if (!token) return failure(400, name_of(token.error().code), token.error().message);
  SessionDoor session(door, std::move(*token));
  return session.finish(answer_checked(path, method, {call, target, session.door(), std::move(*common)}));
}

}  // namespace

Answer answer(const Call& call, const Door& door) {
  if (asks_for_server(call)) return no_content();
  // The page's links are relative, so its URL must not end with a slash.
  if (call.target == "/console/" && door.has_console) return {308, {}, {}, {{"Location", "../console"}}};
  const auto target = parse_target(call.target);
  if (!target) return invalid(target.error().message);
  const Path* path = find_path(*target);
  const bool asks_for_methods = call.method == "OPTIONS";  // Browsers send OPTIONS without a password.
  if (!asks_for_methods && !door.may(region::Need::user, {}) && !is_for_anybody(path)) return forbidden(door);
  if (path == nullptr)
    return failure(
        404, "no_such_path",
        "there is no such path; a slash inside of a key or member is written %2F, and neither is empty");
  const std::string name = call.method == "HEAD" ? "GET" : call.method;
  const auto method = std::find_if(path->methods.begin(), path->methods.end(),
                                   [&](const Path::Method& one) { return one.name == name; });
  if (method == path->methods.end()) return methods_of(*path, call.method);
  if (!door.may(method->need, {})) return forbidden(door);
  if (is_condition_ignored(*path, *method, call))
    return invalid("found If-Match or If-None-Match, expected none: " + name + " of " + path->pattern +
                   " has no condition");
  if (call.expires_in && !method->expires)
    return invalid("found Atoll-Expires-In, expected none: " + name + " of " + path->pattern +
                   " sets no TTL; PUT /v1/expiry/{key} does");
  const auto paths = node_paths();
  if (path >= paths.data() && path < paths.data() + paths.size())
    return method->handler({call, *target, door, {}});
  return answer_of_data(*path, *method, *target, call, door);
}

}  // namespace atolldb::http
