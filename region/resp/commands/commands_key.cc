// Keys of any type.

#include <algorithm>

#include "crdt/base/size_limits.h"
#include "region/request/arguments.h"
#include "region/resp/cluster/redirects.h"
#include "region/resp/commands/string_ranges.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/conflicts.h"
#include "region/resp/dispatch/each_group.h"
#include "region/resp/dispatch/key_walk.h"
#include "region/resp/dispatch/repeated_reads.h"
#include "region/resp/dispatch/scan.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

// Returns the Redis name of a type.
BytesView redis_type(BytesView type) { return type == "map" ? BytesView("hash") : type; }

std::vector<Request> one_each(Op op, const Words<Bytes>& words) {
  std::vector<Request> requests;
  for (size_t i = 1; i < words.size(); ++i) requests.push_back(request_of(op, words[i]));
  return requests;
}

Task<> del(Conversation& c, const Node& node) {
  const std::vector<Response> done = co_await ask_each_group(c, node, one_each(Op::del, c.words));
  if (c.any_write_failed(done)) co_return;
  int64_t deleted = 0;
  for (const Response& one : done) deleted += one.number;
  c.reply.integer(deleted);
}

Task<> exists(Conversation& c, const Node& node) {
  std::vector<Request> requests = one_each(Op::type, c.words);
  const auto copies = static_cast<int64_t>(merge_repeated_reads(requests));
  const std::vector<Response> found = co_await ask_each_group(c, node, std::move(requests));
  if (c.any_failed(found)) co_return;
  c.reply.integer(copies * std::ranges::count_if(found, &Response::found));
}

void type(Call& call) {
  call.ask(request_of(Op::type, call.words[1]), [](Writer& reply, Response&& response, int64_t) {
    reply.simple(response.found ? redis_type(response.value) : BytesView("none"));
  });
}

// Cluster clients add up the replies of all nodes, so each node lists only its share of the keys. Within a
// transaction, a command covers the whole region.
bool lists_share(const Conversation& c, const Node& node) {
  return is_at_cluster_port(c) && !c.is_in_transaction() && !node.slot_map->is_down;
}

WalkedPartitions own_share(const Node& node) {
  WalkedPartitions partitions(node.placement, 0);
  for (const auto& route : node.slot_map->routes) partitions.skipped.push_back(route.owner != 0);
  return partitions;
}

WalkedPartitions listed_partitions(const Conversation& c, const Node& node) {
  return lists_share(c, node) ? own_share(node) : WalkedPartitions(node.placement, c.database);
}

bool is_lost_unnoticed(const topology::SlotMap::Route& route, uint64_t map_version) {
  return route.owner != 0 && route.last_owned >= map_version;
}

// KEYS lists a key twice rather than not at all.
WalkedPartitions listed_or_lost(const Conversation& c, const Node& node) {
  WalkedPartitions partitions = listed_partitions(c, node);
  for (size_t i = 0; i < partitions.skipped.size(); ++i)
    if (has_just_lost_slots(node) || is_lost_unnoticed(node.slot_map->routes[i], c.session->map_version))
      partitions.skipped[i] = false;
  return partitions;
}

// Returns the bits that identify this node's share in a cursor, which stays below 2^53. Returns 0 if the scan
// covers all partitions. It does so once the share has shrunk, because the new owner's scan may be over.
uint64_t share_mark(const Conversation& c, const Node& node, uint64_t cursor) {
  constexpr uint64_t kMarks = 31;
  if (!lists_share(c, node)) return 0;
  // The client may not know the new owner. Only the cursor can record that, because the client may learn of
  // the owner, or change its connection, without adding the owner to its scan.
  const auto is_lost = [&](const auto& route) { return is_lost_unnoticed(route, c.session->map_version); };
  if (cursor == 0 && (has_just_lost_slots(node) || has_outdated_machine(*c.session, node) ||
                      std::ranges::any_of(node.slot_map->routes, is_lost)))
    return 0;
  const uint64_t mark = (1 + node.slot_map->losses % kMarks) * (kKeyCursorMax + 1);
  return cursor == 0 || (cursor & ~kKeyCursorMax) == mark ? mark : 0;
}

// One SCAN returns at most kScanShownMax keys, whatever its COUNT. The other two constants govern how many
// keys and partitions it examines when few keys match.
constexpr size_t kScanShownMax = 10'000, kScanLooksMin = 1000, kScanPartitionsMax = 1024;
// Each page is a quorum read, so smaller pages would multiply the duration of a whole iteration.
constexpr size_t kScanPageKeysMin = 100;

Task<> scan(Conversation& c, const Node& node) {
  const auto options = scan_options(c, 1, Op::keys);
  if (!options) co_return;
  const auto wanted = std::min<size_t>(options->count, kScanShownMax);
  std::vector<Bytes> shown;
  size_t weight = 0;  // of the keys that were examined
  const uint64_t mark = share_mark(c, node, options->cursor);
  const WalkedPartitions partitions =
      mark != 0 ? own_share(node) : WalkedPartitions(node.placement, c.database);
  KeyWalk walk(options->cursor & kKeyCursorMax, partitions, true);
  const bool filters = options->type || options->pattern.value_or("*") != "*";
  const auto page_keys = static_cast<uint16_t>(filters ? 0 : std::max(wanted, kScanPageKeysMin));
  do {
    std::vector<Request> requests = walk.ask(wanted - shown.size());
    for (Request& request : requests) region::arg::PageKeys::set(request, page_keys);
    std::vector<Response> pages = co_await c.ask_all(std::move(requests));
    if (c.any_failed(pages)) co_return;
    std::vector<Bytes> keys = walk.take(std::move(pages));
    for (size_t i = 0; i < keys.size(); i += 2) weight += key_weight(keys[i]);
    for (size_t i = 0; i + 1 < keys.size(); i += 2)
      if (options->takes(keys[i]) && (!options->type || *options->type == redis_type(keys[i + 1])))
        shown.push_back(std::move(keys[i]));
  } while (walk.cursor() != 0 && shown.size() < wanted && walk.found() < std::max(wanted, kScanLooksMin) &&
           walk.asked() < kScanPartitionsMax && weight < kScanShownMax);
  c.reply.array(2);
  c.reply.bulk(std::to_string(walk.cursor() == 0 ? 0 : walk.cursor() | mark));
  c.reply.strings(shown);
}

constexpr size_t kKeysBytesMax = 64u << 20;

Task<> keys(Conversation& c, const Node& node) {
  std::vector<Bytes> shown;
  size_t bytes = 0;
  WholeWalk walk(listed_or_lost(c, node));
  do {
    std::vector<Response> pages = co_await c.ask_all(walk.ask());
    if (c.any_failed(pages)) co_return;
    std::vector<Bytes> found = walk.take(std::move(pages));
    for (size_t i = 0; i + 1 < found.size(); i += 2) {
      if (!matches(c.words[1], found[i])) continue;
      bytes += sizeof(Bytes) + found[i].size();
      c.keep(found[i].size(), 1);
      shown.push_back(std::move(found[i]));
    }
    if (bytes <= limit_of(SizeLimit::listed_key_bytes, kKeysBytesMax)) continue;
    c.reply.error(Failure(ErrorCode::too_large, "the keys have more than " + std::to_string(kKeysBytesMax) +
                                                    " bytes together; use SCAN"));
    co_return;
  } while (!walk.ended());
  c.reply.strings(shown);
}

constexpr size_t kPickedAmong = 1000;

// Picks among all keys of a small store. In a large store, it picks among consecutive keys from a random
// position, and reads enough keys to even out the gaps between their hashes.
Task<> randomkey(Conversation& c, const Node& node) {
  const WalkedPartitions partitions(node.placement, c.database);
  const uint64_t begin = partitions.cursor_at(c.random.next());
  std::vector<Bytes> names;
  KeyWalk walk(begin, partitions, false);
  size_t weight = 0;
  for (bool round = false; names.size() < kPickedAmong && weight < kScanShownMax;) {
    std::vector<Response> pages = co_await c.ask_all(walk.ask(kPickedAmong - names.size()));
    if (c.any_failed(pages)) co_return;
    std::vector<Bytes> keys = walk.take(std::move(pages));
    for (size_t i = 0; i + 1 < keys.size() && names.size() < kPickedAmong; i += 2)
      weight += key_weight(names.emplace_back(std::move(keys[i])));
    if (round && (walk.cursor() == 0 || walk.cursor() > begin)) break;
    if (walk.cursor() != 0) continue;
    walk = KeyWalk(0, partitions, true);
    round = true;
  }
  // After wrapping around, the last pages may repeat keys of the first pages.
  std::sort(names.begin(), names.end());
  names.erase(std::unique(names.begin(), names.end()), names.end());
  if (names.empty())
    c.reply.null();
  else
    c.reply.bulk(std::move(names[c.random.below(names.size())]));
}

bool may_lack_new_owner(const Session& session, const Node& node) {
  const uint64_t known = has_just_lost_slots(node) ? session.map_version_read : session.map_version;
  const size_t last = raw(topology::partition_for_slot(node.placement, kSlots - 1));
  for (size_t i = raw(topology::partition_for_slot(node.placement, 0)); i <= last; ++i)
    if (is_lost_unnoticed(node.slot_map->routes[i], known)) return true;
  return false;
}

// A count cannot cover the slots of other nodes to be safe, as a list of keys can.
Task<> dbsize(Conversation& c, const Node& node) {
  if (lists_share(c, node) && may_lack_new_owner(*c.session, node))
    co_return c.reply.error(
        Failure(ErrorCode::not_offered,
                "slots have moved, so the sum of DBSIZE may lack a node; send CLUSTER SLOTS on this "
                "connection first, or send DBSIZE to the standalone port"));
  WholeWalk walk(listed_partitions(c, node));
  do {
    std::vector<Request> requests = walk.ask();
    for (Request& request : requests) region::arg::MayCount::set(request, c.left_out.empty());
    std::vector<Response> pages = co_await c.ask_all(std::move(requests));
    if (c.any_failed(pages)) co_return;
    walk.take(std::move(pages));
  } while (!walk.ended());
  c.reply.integer(static_cast<int64_t>(walk.found()));
}

std::vector<Request> in_database(std::vector<Request>&& requests, uint8_t database) {
  for (Request& request : requests) request.key.move_to(database);
  return std::move(requests);
}

// A flush also deletes the expired keys, because another region may have extended their TTL.
std::vector<Request> with_expired(std::vector<Request> listings) {
  for (Request& listing : listings) region::arg::WithExpired::set(listing, true);
  return listings;
}

// Deletes every key that a scan finds, so updates that no local replica has seen survive. FLUSHALL continues
// with the other databases that the scan of the first database has encountered.
Task<> flush(Conversation& c, const Node& node) {
  const bool with_journals = is_flush_with_journals({c.words.begin(), c.words.end()});
  if (!with_journals && !is_flush({c.words.begin(), c.words.end()})) co_return c.reply.error(kSyntax);
  if (with_journals && c.is_in_transaction())
    co_return c.reply.error(Failure(ErrorCode::not_offered,
                                    "found JOURNAL in a transaction or script; send this flush by itself"));
  const bool all = c.names_databases = equals(c.words.front(), "flushall");
  WholeWalk first(all ? WalkedPartitions(node.placement) : WalkedPartitions(node.placement, c.database));
  bool some_gone = false;
  const uint8_t end = all ? kDatabases : 1;
  for (uint8_t database = 0; database < end; ++database) {
    if (database > 0 && !first.has_met(database)) continue;
    const bool is_left_out = node.placement.is_whole(database) && all &&
                             std::ranges::binary_search(c.left_out, KeyView({}, database), KeyLess());
    WholeWalk others({node.placement, database});
    WholeWalk& walk = database == 0 ? first : others;
    do {
      std::vector<Response> pages = co_await c.ask_all(in_database(with_expired(walk.ask()), database));
      for (Response& page : pages) {
        if (!some_gone || page.outcome != region::Outcome::rejected) continue;
        page.outcome = region::Outcome::unknown;
        page.message = "some keys are deleted, and then: " + page.message;
      }
      if (c.any_failed(pages)) co_return;
      const std::vector<Bytes> keys = walk.take(std::move(pages));
      std::vector<Request> deletes;
      for (size_t i = 0; i + 1 < keys.size() && !is_left_out; i += 2)
        deletes.push_back(request_of(Op::del, keys[i]));
      const std::vector<Response> done = co_await c.ask_all(in_database(std::move(deletes), database));
      if (c.any_write_failed(done, some_gone)) co_return;
      some_gone = some_gone || !done.empty();
    } while (!walk.ended());
  }
  // The deletes have journalled the keys' siblings, so the journals go last.
  if (with_journals)
    if (const bool dropped =
            co_await drop_flushed_journals(c, all ? std::nullopt : std::optional(c.database));
        !dropped)
      co_return;
  c.reply.ok();
}

constexpr size_t kEmbeddedBytesMax = 44;  // Redis reports strings up to this size as "embstr".

const char* string_encoding(BytesView value) {
  if (parse_number(value)) return "int";
  return value.size() <= kEmbeddedBytesMax ? "embstr" : "raw";
}

constexpr Subcommand kOfObject[] = {{"encoding", 3, "<key>", nullptr}};

// OBJECT ENCODING replies with a Redis name for the in-memory encoding of a value of this type and size.
Task<> object(Conversation& c, const Node& node) {
  if (c.words.size() == 2) {
    write_help(c.reply, *find_command(c.words[0]));
    co_return;
  }
  const Response type = co_await c.ask(request_of(Op::type, c.words[2]));
  if (c.failed(type)) co_return;
  if (!type.found || type.value != "string") {
    if (type.found)
      c.reply.bulk(BytesView(type.value == "zset"     ? "skiplist"
                             : type.value == "list"   ? "quicklist"
                             : type.value == "stream" ? "stream"
                                                      : "hashtable"));
    else
      c.reply.null();
    co_return;
  }
  StringRange beginning{0, UINT8_MAX};  // All longer strings have the same encoding.
  const Response value = co_await c.ask(beginning.request(node, c.words[2]));
  if (!c.failed(value)) c.reply.bulk(BytesView(string_encoding(value.value)));
}

constexpr uint64_t kFlush = kAllKeys | kWrite | kDangerous;

constexpr Command kKeyCommands[] = {
    {"dbsize", 1, kRead | kWalksDatabase | kPerNode, kKeyless, "server", "Counts the keys of the region.",
     nullptr, dbsize},
    {"del", -2, kWrite | kOneStep | kReadsValues | kEachKey | kClears, key_range(kDeletes, 1, -1), "generic",
     "Deletes keys.", nullptr, del},
    {"exists", -2, kRead | kOneStep | kEachKey, key_range(kInspects, 1, -1), "generic",
     "Returns how many of the keys exist.", nullptr, exists},
    {"flushall", -1, kFlush, kKeyless, "server",
     "Deletes every key that the region has seen, of all databases.", nullptr, flush},
    {"flushdb", -1, kFlush | kWalksDatabase, kKeyless, "server",
     "Deletes every key of the database that the region has seen.", nullptr, flush},
    {"keys", 2, kReadOnly | kDangerous | kWalksDatabase | kPerNode | kMatches, kKeyless, "generic",
     "Returns all keys that match a pattern.", nullptr, keys},
    {"object", -2, kReadOnly, key_at(kInspects, 2), "generic", "Looks at a key: ENCODING.", nullptr, object,
     kOfObject},
    {"randomkey", 1, kReadOnly | kWalksDatabase, kKeyless, "generic", "Returns a key at random.", nullptr,
     randomkey},
    {"scan", -2, kReadOnly | kWalksDatabase | kMatches, kKeyless, "generic", "Iterates over all keys.",
     nullptr, scan},
    {"touch", -2, kRead | kOneStep | kEachKey, key_range(kInspects, 1, -1), "generic",
     "Returns how many of the keys exist.", nullptr, exists},
    {"type", 2, kRead, one_key(kInspects), "generic", "Returns the type of a key.", type},
    {"unlink", -2, kFastWrite | kOneStep | kReadsValues | kEachKey | kClears, key_range(kDeletes, 1, -1),
     "generic", "Deletes keys.", nullptr, del},
};

}  // namespace

std::span<const Command> key_commands() { return kKeyCommands; }

}  // namespace atolldb::resp
