// RENAME, RENAMENX, COPY and MOVE. They read and write with ordinary requests, and always run on drafts of
// their keys: at the coordinator within a group, and under locks across groups (locked_groups.h).

#include <algorithm>

#include "crdt/deltas/extent_items.h"
#include "region/request/request_backup.h"
#include "region/resp/commands/item_pages.h"
#include "region/resp/commands/result_store.h"
#include "region/resp/commands/whole_writes.h"
#include "region/resp/dispatch/commands.h"

namespace atolldb::resp {
namespace {

// The values of a page of `read` are the arguments of `add`.
struct CopiedType {
  BytesView name;
  Op read, add;
};
constexpr CopiedType kCopiedTypes[] = {{"set", Op::smembers, Op::sadd},
                                       {"map", Op::hgetall, Op::hset},
                                       {"zset", Op::zscan, Op::zadd},
                                       {"list", Op::lrange, Op::rpush},
                                       {region::kCopiedInPieces, Op::pieces, Op::add_piece}};

// A longer string is copied into extents, because a whole value is in memory several times on its way to
// disk.
constexpr size_t kCopiedWholeBytesMax = 4U << 20, kBytesOfCopiedPiece = 256U << 10;

struct Copying {
  uint8_t database = 0;  // of the destination
  size_t name_at = 2;    // the argument that names the destination
  bool renames = false, replaces = false;
  std::optional<Failure> fault = {};
};

const char* read_database(BytesView word, Copying& how) {
  const std::optional<int64_t> database = parse_number(word);
  if (!database) return kNotANumber;
  if (*database < INT32_MIN || *database > INT32_MAX)
    return "ERR value is out of range, value must between -2147483648 and 2147483647";
  if (*database < 0 || *database >= kDatabases) return "ERR DB index is out of range";
  how.database = static_cast<uint8_t>(*database);
  return nullptr;
}

std::optional<Failure> fault_of_destination(const Conversation& c, const Copying& how) {
  if (how.database == c.database && c.words[1] == c.words[how.name_at])
    return "ERR source and destination objects are the same";
  if (how.database != c.database && c.is_at_coordinator())
    return Failure(ErrorCode::cross_slot,
                   "a script cannot copy a key to another database; send the command outside the script");
  return std::nullopt;
}

Copying options_of_copy(const Conversation& c) {
  Copying how{.database = c.database};
  for (size_t at = 3; at < c.words.size(); ++at) {
    if (equals(c.words[at], "replace")) {
      how.replaces = true;
      continue;
    }
    if (!equals(c.words[at], "db") || at + 1 == c.words.size()) return {.fault = kSyntax};
    if (const char* fault = read_database(c.words[++at], how)) return {.fault = fault};
  }
  how.fault = fault_of_destination(c, how);
  return how;
}

Request request_on(Op op, KeyView key) { return {.op = op, .key = Key(key)}; }

Request request_for_part(KeyView key, size_t offset) {
  Request request = request_on(Op::getrange, key);
  request.args = {std::to_string(offset), std::to_string(offset + kCopiedWholeBytesMax - 1)};
  return request;
}

// `part` answers the request_for_part() that includes the byte `offset`. A piece of zeros has no items.
crdt::Piece piece_of_part(const Response& part, size_t offset) {
  crdt::Piece piece{.kind = crdt::Piece::Kind::extents};
  if (offset == 0) piece.items.push_back(crdt::length_item(static_cast<uint64_t>(part.number)));
  const size_t first = std::min(offset % kCopiedWholeBytesMax, part.value.size());
  crdt::append_extent_items(piece.items, offset, BytesView(part.value).substr(first, kBytesOfCopiedPiece));
  return piece;
}

// A hash without field TTLs is written with `hset`, which the coordinator of any version knows.
Request request_to_copy(Op add, KeyView destination, std::vector<Bytes>&& page) {
  Request request{.op = add, .args = std::move(page)};
  if (add == Op::add_piece && request.args.size() == 1)
    if (auto piece = region::decode_piece(request.args.front()))
      request = region::request_to_add(std::move(*piece));
  request.key = Key(destination);
  return request;
}

void add_page(KeySize& size, Op read, const Response& page) {
  if (read != Op::pieces) {
    size.items += page.values.size() / (read == Op::hgetall || read == Op::zscan ? 2 : 1);
    size.bytes += bytes_of_values(page);
    return;
  }
  for (const Bytes& encoded : page.values) {
    const auto piece = region::decode_piece(encoded);
    if (!piece) continue;
    size.items += piece->items.size();
    for (const crdt::PieceItem& item : piece->items)
      size.bytes += item.name.size() + (item.values.empty() ? 0 : item.values.front().value.size());
  }
}

// The two keys' coordinators may have different leads, so a translation to real times could shift a TTL.
Request with_times(bool are_stored, Request&& request) {
  if (!are_stored) return std::move(request);
  if (region::arg::StoredTimes::belongs_to(request.op)) region::arg::StoredTimes::set(request, true);
  if (request.expiry.gives_deadline()) request.expiry.kind = region::Expiry::Kind::stored;
  return std::move(request);
}

region::Expiry expiry_of(const Response& type) {
  if (type.values.empty()) return {};
  return {region::Expiry::Kind::at, static_cast<uint64_t>(parse_number(type.values.front()).value_or(1))};
}

Request write_of_copy(const Copying& how, Request&& write) {
  return how.replaces ? std::move(write) : sparing_expired(std::move(write));
}

void reply_after_copy(Conversation& c, const Copying& how, bool is_copied) {
  how.renames&& how.replaces ? c.reply.ok() : c.reply.integer(is_copied ? 1 : 0);
}

// The source is deleted last, so it stays if any earlier request fails.
// NOLINTNEXTLINE(performance-unnecessary-value-param): a coroutine outlives the arguments of its call.
Task<> copy_key(Conversation& c, const Node& node, const Copying how) {
  if (how.fault) co_return c.reply.error(*how.fault);
  const bool stored_times = node.cluster_has(Ability::format_15);
  c.names_databases = true;
  const KeyView source(c.words[1], c.database), destination(c.words[how.name_at], how.database);
  std::vector<Request> requests{with_times(stored_times, request_on(Op::type, source)),
                                request_on(Op::type, destination)};
  requests.front().args.emplace_back(region::kCopiedInPieces);
  const std::vector<Response> types = co_await c.ask_all(std::exchange(requests, {}));
  if (c.any_failed(types)) co_return;
  if (!types[0].found && how.renames && how.database == c.database)
    co_return c.reply.error("ERR no such key");
  if (!types[0].found || source == destination || (types[1].found && !how.replaces))
    co_return reply_after_copy(c, how, false);
  const auto* type = std::ranges::find(kCopiedTypes, BytesView(types[0].value), &CopiedType::name);
  Request last = request_on(type == std::end(kCopiedTypes) ? Op::set : Op::expire, destination);
  last.expiry = expiry_of(types[0]);
  const bool is_sum = types[0].value == region::kCopiedSum, reads_parts = stored_times && !is_sum;
  Response part;
  if (last.op == Op::set) {
    Request read = reads_parts ? request_for_part(source, 0) : request_on(Op::get, source);
    part = co_await c.ask(std::move(read));
    if (c.failed(part)) co_return;
  }
  if (const auto length = static_cast<size_t>(part.number); reads_parts && length > kCopiedWholeBytesMax) {
    last.op = Op::expire;
    const Response gone =
        co_await c.ask(write_of_copy(how, before_rewrite(request_on(Op::del, destination))));
    if (c.failed(gone)) co_return;
    for (size_t offset = 0; offset < length; offset += kBytesOfCopiedPiece) {
      if (offset > 0 && offset % kCopiedWholeBytesMax == 0)
        part = co_await c.ask(request_for_part(source, offset));
      if (c.failed(part)) co_return;
      crdt::Piece piece = piece_of_part(part, offset);
      if (piece.items.empty()) continue;
      Request add = write_of_copy(how, region::request_to_add(std::move(piece)));
      add.key = Key(destination);
      if (const Response added = co_await c.ask(std::move(add)); c.failed(added)) co_return;
    }
  } else if (last.op == Op::set) {
    last.value = std::move(part.value);
    region::arg::OfCopiedSum::set(last, is_sum);
  } else {
    // Even an absent key is deleted, because the pushes after a delete write a whole list (rule 68).
    bool must_delete = true;
    for (ItemPages pages(c, type->read, source); !pages.has_ended();) {
      Response page = co_await c.ask(with_times(stored_times, pages.next()));
      if (c.failed(page)) co_return;
      pages.advance(page);
      // A source of several pages is measured first, so that a refusal needs no memory.
      if (KeySize size; must_delete && !pages.has_ended()) {
        add_page(size, type->read, page);
        for (ItemPages rest = pages; !rest.has_ended();) {
          const Response later = co_await c.ask(rest.next());
          if (c.failed(later)) co_return;
          rest.advance(later);
          add_page(size, type->read, later);
          if (const auto fault = size.fault(source.bytes())) co_return c.reply.error(*fault);
        }
      }
      if (std::exchange(must_delete, false))
        if (const Response gone =
                co_await c.ask(write_of_copy(how, before_rewrite(request_on(Op::del, destination))));
            c.failed(gone))
          co_return;
      if (page.values.empty()) continue;
      Request add = write_of_copy(how, request_to_copy(type->add, destination, std::move(page.values)));
      mark_as_copy(add, node);
      if (const Response added = co_await c.ask(with_times(stored_times, std::move(add))); c.failed(added))
        co_return;
    }
  }
  if (last.op == Op::set || last.expiry.gives_deadline())
    requests.push_back(write_of_copy(how, with_times(stored_times, std::move(last))));
  if (how.renames)
    region::arg::OfRenamedKey::set(requests.emplace_back(sparing_expired(request_on(Op::del, source))), true);
  for (Request& request : requests)
    if (const Response done = co_await c.ask(std::move(request)); c.failed(done)) co_return;
  reply_after_copy(c, how, true);
}

Task<> copy_with_options(Conversation& c, const Node& node) { return copy_key(c, node, options_of_copy(c)); }

Task<> move_to_database(Conversation& c, const Node& node) {
  Copying how{.name_at = 1, .renames = true};
  if (const char* fault = read_database(c.words[2], how)) how.fault = fault;
  if (!how.fault) how.fault = fault_of_destination(c, how);
  return copy_key(c, node, how);
}

template <bool kReplaces>
Task<> rename_key(Conversation& c, const Node& node) {
  return copy_key(c, node, {.database = c.database, .renames = true, .replaces = kReplaces});
}

constexpr uint64_t kIsolatedWrite = kWrite | kIsolated;

constexpr Command kCopyCommands[] = {
    {"copy", -3, kIsolatedWrite | kOtherDatabase, key_at(kReads, 1) + key_at(kReplaces, 2), "generic",
     "Copies a key: DB, REPLACE.", nullptr, copy_with_options},
    {"move", 3, kFast | kIsolatedWrite | kMoves | kOtherDatabase, one_key(kChanges), "generic",
     "Moves a key to another database.", nullptr, move_to_database},
    {"rename", 3, kIsolatedWrite | kMoves, key_at(kTakes, 1) + key_at(kReplaces, 2), "generic",
     "Renames a key, and replaces the destination.", nullptr, rename_key<true>},
    {"renamenx", 3, kFast | kIsolatedWrite | kMoves, key_at(kTakes, 1) + key_at(kCreates, 2), "generic",
     "Renames a key if the destination does not exist.", nullptr, rename_key<false>},
};

}  // namespace

std::span<const Command> copy_commands() { return kCopyCommands; }

}  // namespace atolldb::resp
