// /v1/conflicts serves the values that concurrent writes have hidden as siblings, or overwritten unseen.

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "region/http/paths/items.h"
#include "region/http/paths/listed_conflicts.h"
#include "region/http/protocol/encoding.h"
#include "region/http/protocol/exchange.h"
#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/request/request_resolve.h"
#include "region/request/request_settlement.h"

namespace atolldb::http {
namespace {

using nlohmann::json;
using region::ConflictEntry;

constexpr size_t kIdAt = 2;  // the index of {id} in /v1/conflicts/{id}
constexpr int64_t kLimitDefault = 100, kLimitMax = 1000;
constexpr int kPagesMax = 256;  // This limits the pages scanned per call, since most keys have no conflict.

void with_listed(const Door& door, const std::function<void(ListedConflicts&)>& use) {
  if (door.with_listed) door.with_listed(use);
}

// Shows a conflict to the caller, and remembers what was shown.
json object_of(const ConflictEntry& entry, const Door& door, bool to_settle = false) {
  json out{{"id", entry.id},
           {"database", entry.key.database()},
           {"key", json_of(entry.key.bytes())},
           {"state", entry.lost ? "lost" : "open"},
           {"type", kind_of(entry)},
           {"field", entry.in_field ? json_of(entry.field) : json()},
           {"time_ms", entry.wall_ms == 0 ? json() : json(entry.wall_ms)},
           {"regions", region::regions_of(entry, door.region_of)},
           {"region", door.region_of(entry.dot.actor.node)},
           {"shown_region",
            entry.shown_dot.counter > 0 ? json(door.region_of(entry.shown_dot.actor.node)) : json()},
           {"shown_time_ms", entry.shown_ms == 0 ? json() : json(entry.shown_ms)},
           {"value", json_of(entry.value)},
           {"value_bytes", entry.value_bytes},
           {"shown", json_of(entry.shown)},
           {"shown_bytes", entry.shown_bytes}};
  if (const crdt::Type shown = shown_collection(entry); shown != crdt::Type::none)
    out["shown_type"] = name_of(shown);
  if (to_settle) out["seen"] = base64(entry.context);
  if (to_settle || entry.context.empty()) return out;
  out["context"] = base64(entry.context);
  with_listed(door, [&](ListedConflicts& listed) { listed.note(entry.id, entry.context); });
  return out;
}

// The filter that the query applies to conflicts.
struct Wanted {
  Bytes prefix;
  bool open = true, lost = true;
  std::optional<uint8_t> database;
  bool takes(const ConflictEntry& entry) const {
    return (entry.lost ? lost : open) && entry.key.starts_with(prefix) &&
           entry.key.database() == database.value_or(entry.key.database());
  }
};

// Conflicts of all databases are found, unless the query names one.
std::optional<uint8_t> database_of(const Exchange& exchange) {
  if (!exchange.target.query.contains("database")) return std::nullopt;
  return exchange.common.key.database();
}

Result<Wanted> wanted_of(const Exchange& exchange) {
  const Target& target = exchange.target;
  Wanted out;
  out.database = database_of(exchange);
  if (const auto prefix = target.query.find("prefix"); prefix != target.query.end())
    out.prefix = prefix->second;
  const auto state = target.query.find("state");
  if (state == target.query.end()) return out;
  out.open = state->second == "open";
  out.lost = state->second == "lost";
  if (out.open || out.lost) return out;
  return {Errc::invalid, "found another value of state, expected open or lost"};
}

// The node's pages are never split, so a response may have somewhat more than `limit` conflicts.
Answer list(const Exchange& exchange) {
  const auto wanted = wanted_of(exchange);
  if (!wanted) return invalid(wanted.error().message);
  const auto limit = number(exchange.target, "limit", 1, kLimitMax, kLimitDefault);
  if (!limit) return invalid(limit.error().message);
  const auto to_settle = flag(exchange.target, "settle");
  if (!to_settle) return invalid(to_settle.error().message);
  Bytes place;
  if (const auto cursor = exchange.target.query.find("cursor"); cursor != exchange.target.query.end()) {
    auto decoded = base64_decoded(cursor->second);
    if (!decoded || decoded->empty())
      return invalid("found a cursor that is not base64, expected the cursor of the previous page");
    place = std::move(*decoded);
  }
  json out{{"conflicts", json::array()}, {"cursor", nullptr}, {"complete", true}};
  Response last;
  constexpr size_t kReadBytesEnough = 8U << 20;
  size_t read_bytes = 0;
  for (int pages = 0; pages < kPagesMax && read_bytes < kReadBytesEnough; ++pages) {
    Request request = exchange.request(Op::conflicts);
    if (!place.empty()) request.args = {place};
    region::arg::ToSettle::set(request, *to_settle);
    const Response page = exchange.door.ask(std::move(request));
    if (failed(page)) return failure(page);
    if (const Status known = region::check_can_settle(page); *to_settle && !known)
      return failure(region::rejected(known.error()));
    if (!page.found) out["complete"] = false;
    for (const Bytes& value : page.values) {
      const auto entry = region::decode_conflict(value);
      if (!entry) return failure(500, "corrupt", entry.error().message);
      read_bytes += value.size();
      if (wanted->takes(*entry)) out["conflicts"].push_back(object_of(*entry, exchange.door, *to_settle));
    }
    last.stale = last.stale || page.stale;
    place = page.value;
    if (place.empty() || out["conflicts"].size() >= static_cast<size_t>(*limit)) break;
  }
  if (!place.empty()) out["cursor"] = base64(place);
  return marked(json_answer(out), last);
}

// The conflict that the path names, or the answer that says why there is none.
struct Found {
  std::optional<ConflictEntry> entry;
  Answer instead;
  Response read;  // This tells whether the lookup was stale.
};

Found find(const Exchange& exchange) {
  const Bytes& id = exchange.target.path[kIdAt];
  auto request = region::find_conflict(id);
  if (!request) return {{}, invalid(request.error().message), {}};
  Response last;
  std::vector<ConflictEntry> found;
  for (Bytes next = request->args[0]; !next.empty();) {
    Response page = exchange.ask(Op::conflicts, {std::move(next), id});
    if (failed(page)) return {{}, failure(page), {}};
    last.stale = last.stale || page.stale;
    for (const Bytes& value : page.values) {
      auto entry = region::decode_conflict(value);
      if (!entry) return {{}, failure(500, "corrupt", entry.error().message), {}};
      if (entry->key.database() != database_of(exchange).value_or(entry->key.database())) continue;
      found.push_back(std::move(*entry));
    }
    next = std::move(page.value);
  }
  if (found.empty()) return {{}, marked(not_found("conflict"), last), {}};
  if (found.size() > 1)
    return {{}, invalid("several conflicts have this id prefix, expected a longer prefix"), {}};
  return {std::move(found.front()), {}, std::move(last)};
}

Answer one(const Exchange& exchange) {
  const Found found = find(exchange);
  if (!found.entry) return found.instead;
  return marked(json_answer(object_of(*found.entry, exchange.door)), found.read);
}

// Repeating a restore is harmless: the conflict no longer exists, so the answer is 404.
Answer restore(const Exchange& exchange) {
  if (!exchange.call.body.empty()) return invalid("found a body, expected none");
  const Found found = find(exchange);
  if (!found.entry) return found.instead;
  Request request = exchange.request(Op::restore);
  request.key = found.entry->key;
  request.args = region::restore(*found.entry, false).args;
  return change_existing(exchange, std::move(request), "conflict");
}

// Returns the value that a read would return, and which of the winner and the increments it includes.
std::pair<Bytes, region::Kept> shown_of(const Response& siblings) {
  std::optional<Bytes> value, added;
  for (const Bytes& one : siblings.values) {
    if (const auto set = region::after_letter(region::kSibling, one); set && !value) value = *set;
    if (const auto sum = region::after_letter(region::kAdded, one)) added = *sum;
  }
  const Bytes winner = std::move(value).value_or("0");
  return {region::with_added(winner, added), region::kept_by_shown(winner, added)};
}

// What the caller of `resolve` has sent.
struct Choice {
  std::optional<Bytes> value;    // If this is unset, the winning value stays.
  std::optional<Bytes> context;  // the conflict's context, as it was listed
};

Result<Choice> choice_of(const Call& call) {
  Choice out;
  if (call.context) out.context = base64_decoded(*call.context);
  if (call.context && !out.context)
    return {Errc::invalid, "found an Atoll-Context that is not base64, expected the conflict's context"};
  if (call.body.empty()) return out;
  const json body = parse_body(call.body);
  if (body.is_object() && body.size() == 1 && body.contains("value")) out.value = bytes_of(body["value"]);
  if (out.value) return out;
  return {Errc::invalid,
          "found another body, expected {\"value\": a string or {\"base64\": ...}}, or no body to keep the "
          "winning value"};
}

// Says how this node knows which values the caller has seen.
enum class Basis : uint8_t { context, listing, id };

// Replaces the values in the resolution's context with `value`. The key keeps its TTL.
Answer write_resolution(const Exchange& exchange, const ConflictEntry& conflict, const Response& siblings,
                        Bytes&& value, const region::Resolution& resolution, Basis basis) {
  Request write = exchange.request(Op::set_context);
  write.key = conflict.key;
  write.value = std::move(value);
  write.args = {resolution.context};
  write.expiry.kind = region::Expiry::Kind::keep;
  if (conflict.in_field) write.args.push_back(conflict.field);
  Request over_types = write;
  region::arg::JournalLaterValues::set(write, basis != Basis::context);
  region::arg::JournalWinner::set(write, basis == Basis::id);
  region::set_type_of_field(write, conflict.item_of);
  const Response response = exchange.door.ask(std::move(write));
  if (failed(response)) return failure(response);
  with_listed(exchange.door, [&](ListedConflicts& listed) { listed.forget(conflict.id); });
  const bool types = std::ranges::any_of(
      siblings.values, [](const Bytes& one) { return one.starts_with(region::kTypeBehind); });
  // Only a plain SET removes a hidden collection, which it journals. It would replace newer values, too.
  if (!types || !resolution.replaces_all) return no_content();
  over_types.op = Op::set;
  over_types.args.clear();
  Response over = exchange.door.ask(std::move(over_types));
  if (over.outcome ==
      region::Outcome::rejected) {  // A rejection would tell the caller that nothing has changed.
    over.outcome = region::Outcome::unknown;
    over.message = "the value was written, but the key's hidden collection was not removed: " + over.message;
  }
  return failed(over) ? failure(over) : no_content();
}

// Replaces the values that the caller has seen: those that its Atoll-Context names, or else those that this
// node has listed under the id, or else those that the id implies. Other values stay as siblings.
// Without a context this is a guess, so the coordinator journals the values that the caller may not have
// seen.
Answer resolve(const Exchange& exchange) {
  auto choice = choice_of(exchange.call);
  if (!choice) return invalid(choice.error().message);
  const Found found = find(exchange);
  if (!found.entry) return found.instead;
  const ConflictEntry& conflict = *found.entry;
  if (conflict.lost) return failure(409, "wrong_type", "the value was overwritten: restore or delete it");
  Request read = exchange.request(Op::siblings);
  read.key = conflict.key;
  if (conflict.in_field) read.args = {conflict.field};
  const Response siblings = exchange.door.ask(std::move(read));
  if (failed(siblings)) return failure(siblings);
  if (siblings.values.empty()) return not_found("conflict");

  std::optional<ListedConflicts::Listed> seen;
  if (choice->context)
    seen = {*choice->context};
  else
    with_listed(exchange.door, [&](ListedConflicts& listed) { seen = listed.find(conflict.id); });
  const bool is_new = choice->value.has_value();
  auto [value, kept] =
      is_new ? std::pair(std::move(*choice->value), region::Kept::nothing) : shown_of(siblings);
  const auto resolution =
      region::resolution(conflict.key, siblings.value,
                         seen ? seen->context : region::assumed_context(conflict, siblings.value), kept);
  if (!resolution) return invalid(resolution.error().message);
  // Remaining increments are added to the new value, which is right only if the caller has not seen them. All
  // conflicts of a key's sum share one id, so the remembered listing may describe an earlier conflict.
  const bool may_have_seen = !seen || (!choice->context && conflict.what == crdt::Hidden::added);
  if (is_new && ((seen && seen->changed) || (may_have_seen && resolution->leaves_increments))) {
    with_listed(exchange.door, [&](ListedConflicts& listed) { listed.forget(conflict.id); });
    return failure(409, "refused",
                   "this node cannot tell which values you have seen: GET the conflict again, and send its "
                   "context as Atoll-Context");
  }
  const Basis basis = choice->context ? Basis::context : seen ? Basis::listing : Basis::id;
  return write_resolution(exchange, conflict, siblings, std::move(value), *resolution, basis);
}

// Keeps the winning or the losing value of an open conflict, and moves the other one to the journal.
Answer settle(const Exchange& exchange) {
  using enum region::ConflictSettlement::Action;
  const json body = parse_body(exchange.call.body);
  const auto text_of = [&](const char* name) {
    return body.is_object() && body.size() == 2 && body.contains(name) && body[name].is_string()
               ? body[name].get<std::string>()
               : std::string();
  };
  const std::string keep = text_of("keep");
  const std::optional<Bytes> seen = base64_decoded(text_of("seen"));
  if ((keep != "winner" && keep != "loser") || !seen || seen->empty())
    return invalid(
        "found another body, expected {\"keep\": \"winner\" or \"loser\", \"seen\": the conflict's field "
        "from a "
        "listing with settle=true}");
  const Found found = find(exchange);
  if (!found.entry) return found.instead;
  if (found.entry->lost) return failure(409, "wrong_type", "the value was overwritten: restore or delete it");
  Request request = exchange.request(Op::restore);
  request.key = found.entry->key;
  request.args =
      region::request_on_conflicts(keep == "winner" ? keep_winner : take_loser, {&*found.entry, 1}, *seen)
          .args;
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  if (response.number > 0) return no_content();
  return response.found
             ? failure(409, "refused", "a write has arrived since the listing: list the conflict again")
             : not_found("conflict");
}

Answer drop(const Exchange& exchange) {
  const Found found = find(exchange);
  if (!found.entry) return found.instead;
  if (!found.entry->lost)
    return failure(409, "wrong_type",
                   "the value is an open sibling, not a journal record: resolve or restore it");
  Request request = exchange.request(Op::drop_lost);
  request.key = found.entry->key;
  request.args = {found.entry->id};
  return change_existing(exchange, std::move(request), "conflict");
}

constexpr std::array<const char*, 5> kListParameters{"cursor", "limit", "prefix", "settle", "state"};
constexpr Path::Method kList[] = {{"GET", list, kListParameters}};
constexpr Path::Method kOne[] = {{"GET", one, {}}, {"DELETE", drop, {}}};
constexpr Path::Method kRestore[] = {{"POST", restore, {}}};
constexpr Path::Method kResolve[] = {{"POST", resolve, {}}};
constexpr Path::Method kSettle[] = {{"POST", settle, {}}};
constexpr Path kConflictPaths[] = {{"/v1/conflicts", kList},
                                   {"/v1/conflicts/{id}", kOne},
                                   {"/v1/conflicts/{id}/restore", kRestore},
                                   {"/v1/conflicts/{id}/resolve", kResolve},
                                   {"/v1/conflicts/{id}/settle", kSettle}};

}  // namespace

std::span<const Path> conflict_paths() { return kConflictPaths; }

}  // namespace atolldb::http
