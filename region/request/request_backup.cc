#include "region/request/request_backup.h"

#include <algorithm>
#include <charconv>
#include <string>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/codec.h"
#include "crdt/encoding/fields.h"
#include "crdt/rows/row_key.h"
#include "region/request/arguments.h"

namespace atolldb::region {

namespace {

// Older programs would skip the TTLs of fields, so only pieces with such TTLs have version 2. Version 3
// protects the expiry times of single values in the same way.
constexpr uint8_t kPieceVersion = 1, kPieceVersionWithFieldTtls = 2, kExactPieceVersion = 3;
constexpr size_t kPageKeysBytes = 2;
// Nodes of version 0.4 treat this value as the largest page size.
constexpr uint64_t kOneKeyWithCounters = 0x8001;
constexpr uint64_t kAtOneMomentBit = 0x4000;
// This tag differs from 1, with which an encoded context begins.
constexpr uint64_t kCounterTag = 2;
constexpr size_t kValueFields = 3, kTotalFields = 5;

template <typename Message>
Status decode_with_piece(BytesView bytes, const char* what, Message& message) {
  crdt::Reader reader(bytes);
  const size_t elements = reader.array();
  if (const uint64_t version = reader.uint();
      reader.ok() && (version < kPieceVersion || version > kExactPieceVersion))
    return {Errc::version, std::string(what) + ": version " + std::to_string(version) + ", expected 1 to 3"};
  if (!crdt::decode_typed(reader, elements, message) || !reader.done()) return reader.error(what);
  return ok();
}

uint8_t version_of_piece(const crdt::Piece& piece) {
  if (needs_exact_form(piece)) return kExactPieceVersion;
  return has_field_ttls(piece) ? kPieceVersionWithFieldTtls : kPieceVersion;
}

bool is_of_known_kind(const crdt::Piece& piece) {
  return piece.kind >= crdt::Piece::Kind::string &&
         static_cast<crdt::Type>(piece.kind) <= crdt::kCollections.back().type &&
         piece.state <= crdt::Piece::State::lost;
}

// Returns 0 if nothing in the piece expires.
uint64_t latest_expiry_of(const crdt::Piece& piece) {
  uint64_t latest = piece.until_ms;
  for (const crdt::PieceItem& item : piece.items) {
    latest = std::max(latest, item.until_ms);
    for (const crdt::PieceValue& value : item.values) latest = std::max(latest, value.until_ms);
    for (const crdt::PieceExpiry& one : item.expiries) latest = std::max({latest, one.key_ms, one.field_ms});
  }
  return latest;
}

}  // namespace

std::vector<Key> keys_of_partitions(const Placement& placement, const Bytes& prefix, uint64_t first_number) {
  uint8_t spread = 0;  // the first database that is not whole
  while (spread < kDatabases && placement.is_whole(spread)) ++spread;
  const bool all_whole = spread == kDatabases;
  std::vector<Key> keys(all_whole ? std::min<uint32_t>(placement.partitions, kDatabases)
                                  : placement.partitions);
  for (uint64_t number = first_number, missing = keys.size(); missing > 0; ++number) {
    Key key(prefix + std::to_string(number), all_whole ? static_cast<uint8_t>(number % kDatabases) : spread);
    Key& of_partition = keys[raw(placement.place(key).partition)];
    if (!of_partition.empty()) continue;
    of_partition = std::move(key);
    --missing;
  }
  return keys;
}

// The hexadecimal f tells nodes that this program reads the long keys and the extents of format 15.
std::vector<Key> routing_keys(const Placement& placement, uint64_t reader, bool whole_strings, bool exact) {
  if (exact) return keys_of_partitions(placement, Bytes(kExactReader), reader);
  return keys_of_partitions(placement, whole_strings ? "atoll:dump9:" : "atoll:dumpf:", reader);
}

// A cursor is a key's prefix in the store without the partition, followed by a position within the key.
// A long key follows its prefix, because its snapshot may outlive its name entry.
Bytes dump_cursor_at(const Placement& placement, KeyView key) {
  Bytes cursor = crdt::key_prefix(placement.place(key), key).substr(sizeof(uint16_t));
  if (is_long(key)) cursor += key.bytes();
  return cursor;
}

std::optional<std::pair<KeyView, BytesView>> split_dump_cursor(BytesView cursor) {
  constexpr size_t kBeforeKeyBytes = sizeof(uint64_t) + sizeof(uint16_t);
  if (cursor.size() < kBeforeKeyBytes) return std::nullopt;
  const uint64_t database_and_size = read_big_endian(cursor.substr(sizeof(uint64_t), sizeof(uint16_t)));
  cursor.remove_prefix(kBeforeKeyBytes);
  size_t size = database_and_size & 0xfff;
  if (size > std::min(cursor.size(), crdt::kLongKeyMark)) return std::nullopt;
  if (size == crdt::kLongKeyMark) {
    size = crdt::size_in_fingerprint(cursor);
    cursor.remove_prefix(crdt::kFingerprintBytes);
    if (size > std::min(cursor.size(), kKeyBytesMax)) return std::nullopt;
  }
  return std::pair(KeyView(cursor.substr(0, size), static_cast<uint8_t>(database_and_size >> 12)),
                   cursor.substr(size));
}

bool DumpPage::ends_within_key() const {
  const auto parts = split_dump_cursor(next);
  return parts && !parts->second.empty();
}

Request dump_request(const Key& routing_key, const DumpQuery& query) {
  Request request;
  request.op = Op::dump;
  request.key = routing_key;
  request.value = query.prefix;
  const bool is_smaller = query.page_keys < kDumpKeysMax || query.shows_counters || query.at_one_moment;
  if (!query.cursor.empty() || is_smaller) request.args = {query.cursor};
  if (is_smaller)
    append_big_endian(request.args.emplace_back(),
                      query.shows_counters ? kOneKeyWithCounters
                                           : query.page_keys | (query.at_one_moment ? kAtOneMomentBit : 0),
                      kPageKeysBytes);
  if (query.database) arg::DatabasePlusOne::set(request, *query.database + 1);
  return request;
}

Result<DumpQuery> dump_query_of(const Request& request) {
  if (request.args.size() > 2)
    return {Errc::invalid, "a dump takes a cursor and a page size; found " +
                               std::to_string(request.args.size()) + " arguments"};
  const int64_t selected = arg::DatabasePlusOne::of(request);
  if (selected < 0 || selected > kDatabases)
    return {Errc::invalid, "a dump selects one of the databases 0 to 15, or all of them"};
  DumpQuery query;
  query.prefix = request.value;
  if (!request.args.empty()) query.cursor = request.args.front();
  if (request.args.size() == 2) {
    uint64_t keys = request.args[1].size() == kPageKeysBytes ? read_big_endian(request.args[1]) : 0;
    query.at_one_moment = keys > kAtOneMomentBit && keys <= kAtOneMomentBit + kDumpKeysMax;
    if (query.at_one_moment) keys -= kAtOneMomentBit;
    if (keys == 0) return {Errc::invalid, "the page size of a dump has 2 bytes, and is at least 1"};
    query.shows_counters = keys == kOneKeyWithCounters;
    query.page_keys =
        query.shows_counters ? 1 : static_cast<uint32_t>(std::min<uint64_t>(keys, kDumpKeysMax));
  }
  if (selected > 0) query.database = static_cast<uint8_t>(selected - 1);
  return query;
}

Result<DumpPage> dump_page_of(const Response& response) {
  DumpPage page;
  page.next = response.value;
  if (response.found)
    page.snapshot = static_cast<uint64_t>(response.number);
  else if (response.number != 0)
    page.updates = static_cast<uint64_t>(response.number);
  page.pieces.reserve(response.values.size());
  for (const Bytes& bytes : response.values) {
    auto piece = decode_piece(bytes);
    if (!piece) return piece.error();
    page.pieces.push_back(std::move(*piece));
  }
  return page;
}

// Request::expiry makes every node refuse the request for as long as the cluster cannot store TTLs.
Request put_back_request(const crdt::PutBack& put_back) {
  Request request;
  request.op = Op::put_back;
  request.key = put_back.piece.key;
  crdt::encode_typed(version_of_piece(put_back.piece), put_back, request.value);
  if (const uint64_t latest = latest_expiry_of(put_back.piece); latest > 0)
    request.expiry = {Expiry::Kind::at, std::min(latest, kExpiryMsMax)};
  return request;
}

Result<crdt::PutBack> put_back_of(const Request& request) {
  crdt::PutBack put;
  if (Status read = decode_with_piece(request.value, "put-back", put); !read) return read.error();
  if (!is_of_known_kind(put.piece) || put.mode > crdt::PutBackMode::same_list)
    return {Errc::version, "the put-back has a type or mode that this node does not know: upgrade the node"};
  const uint64_t latest = latest_expiry_of(put.piece);
  if (latest > kExpiryMsMax)
    return {Errc::invalid, "the expiry time " + std::to_string(latest) + " is after the latest possible, " +
                               std::to_string(kExpiryMsMax)};
  if (request.expiry != (latest > 0 ? Expiry{Expiry::Kind::at, latest} : Expiry{}))
    return {Errc::invalid, "the expiry of a put-back must be the latest expiry time of its values"};
  put.piece.key = request.key;
  return put;
}

Result<crdt::PutBackResult> put_back_result_of(const Response& response) {
  if (response.number < 0 || response.number > static_cast<int64_t>(crdt::PutBackResult::other_list))
    return {Errc::version, "a put-back has the result " + std::to_string(response.number) +
                               ", which this program does not know: upgrade it"};
  return static_cast<crdt::PutBackResult>(response.number);
}

std::optional<uint64_t> collection_size_of(const Response& response) {
  uint64_t size = 0;
  const Bytes& text = response.value;
  const bool is_number = std::from_chars(text.data(), text.data() + text.size(), size).ec == std::errc();
  return is_number ? std::optional(size) : std::nullopt;
}

Bytes encode_counter(const crdt::Row& row) {
  Bytes out;
  crdt::Writer writer(out);
  writer.array(1 + row.live.size());
  writer.uint(kCounterTag);
  for (const crdt::Live& live : row.live) {
    const crdt::Baseline baseline = row.baseline_of(live.dot.actor).value_or(crdt::Baseline{});
    writer.array(!live.is_total() ? kValueFields : kTotalFields + (baseline.is_folded() ? 1 : 0));
    write(writer, live.dot);
    if (!live.is_total()) {
      writer.uint(live.hlc.value);
      writer.bin(live.value);
      continue;
    }
    writer.uint(live.started);
    writer.int128(live.sum);
    writer.uint(baseline.counter);
    writer.int128(baseline.sum);
    if (baseline.is_folded()) write(writer, baseline.since);
  }
  return out;
}

std::optional<crdt::Row> decode_counter(BytesView bytes) {
  crdt::Reader reader(bytes);
  const size_t elements = reader.array();
  if (reader.uint() != kCounterTag) return std::nullopt;
  crdt::Row row;
  for (size_t i = 1; i < elements && reader.ok(); ++i) {
    const size_t fields = reader.array();
    crdt::Live& live = row.live.emplace_back(crdt::Live{.dot = crdt::read_dot(reader)});
    if (fields == kValueFields) {
      live.hlc = {reader.uint()};
      live.value = reader.bin();
      continue;
    }
    live.started = reader.uint();
    live.sum = reader.int128();
    const crdt::Baseline baseline{reader.uint(), reader.int128(),
                                  fields > kTotalFields ? crdt::read_dot(reader) : Dot{}};
    if (baseline.counter > 0) crdt::join_baseline(row.baselines, live.dot.actor, baseline);
  }
  return reader.done() ? std::optional(std::move(row)) : std::nullopt;
}

Request request_to_add(crdt::Piece&& piece) {
  using enum crdt::Piece::Kind;
  const auto kind = piece.kind;
  if (kind == string) return {.op = Op::set, .value = std::move(piece.items.front().values.front().value)};
  if (kind == stream || kind == extents || has_field_ttls(piece))
    return {.op = Op::add_piece, .args = {encode(piece)}};
  Request request{.op = kind == set    ? Op::sadd
                        : kind == map  ? Op::hset
                        : kind == zset ? Op::zadd
                                       : Op::rpush};
  for (crdt::PieceItem& item : piece.items) {
    if (kind != list) request.args.push_back(std::move(item.name));
    if (kind != set) request.args.push_back(std::move(item.values.front().value));
  }
  return request;
}

Result<crdt::Piece> decode_piece(BytesView bytes) {
  crdt::Piece piece;
  if (Status read = decode_with_piece(bytes, "dumped key", piece); !read) return read.error();
  if (!is_of_known_kind(piece))
    return {Errc::version, "the node has dumped a type that this program does not know: upgrade it"};
  return piece;
}

Bytes encode(const crdt::Piece& piece) {
  constexpr size_t kFixedBytes = 48, kValueFixedBytes = 24;
  size_t size = kFixedBytes + piece.key.size();
  for (const crdt::PieceItem& item : piece.items) {
    size += kValueFixedBytes + item.name.size() + item.context.size();
    for (const crdt::PieceValue& value : item.values) size += kValueFixedBytes + value.value.size();
  }
  Bytes out;
  out.reserve(size);
  crdt::encode_typed(version_of_piece(piece), piece, out);
  return out;
}

}  // namespace atolldb::region
