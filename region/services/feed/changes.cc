#include "region/services/feed/changes.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/digest.h"
#include "crdt/encoding/fields.h"
#include "crdt/replica/piece_type.h"
#include "region/request/request_backup.h"

namespace atolldb::region {

namespace {

constexpr uint8_t kFeedVersion = 1;
constexpr size_t kFeedChecksumBytes = sizeof(uint64_t);
constexpr size_t kFeedCursorBytesMax = 1U << 20;

struct ChangeOptions {
  uint8_t database_plus_one = 0;
  bool names_only = false;
  uint32_t page_size = kChangesMax;
  crdt::Hlc cut = {};
  bool skips_expiries = false, borrows_index = false;
  uint16_t skipped_databases = 0;
  HoldStep hold = {};
  bool has_hold() const { return hold.begins_ms != 0 || hold.ends != 0; }
  void fields(auto& io) {
    const bool is_of_backup = borrows_index || skipped_databases != 0 || has_hold();
    io(database_plus_one, names_only, page_size);
    io.behind(cut != crdt::Hlc{} || skips_expiries || is_of_backup, cut, skips_expiries);
    io.behind(is_of_backup, borrows_index, skipped_databases);
    io.behind(has_hold(), hold.begins_ms, hold.ends);
  }
};

struct EncodedChange {
  Change::Kind kind = Change::Kind::deleted;
  bool continues = false;
  Bytes piece, removed;
  bool is_uniform = false;
  void fields(auto& io) {
    io(kind, continues, piece, removed);
    io.behind(is_uniform, is_uniform);
  }
};

struct EncodedChangePage {
  BytesView cursor;
  ResetCause reset = ResetCause::none;
  bool behind = false, complete = false;
  uint64_t time_ms = 0;
  std::vector<EncodedChange> changes = {};
  bool has_all_shown = false;
  void fields(auto& io) {
    io(cursor, reset, behind, complete, time_ms, changes);
    io.behind(has_all_shown, has_all_shown);
  }
};

template <typename Message>
Status decode_feed_message(BytesView bytes, const char* what, Message& message) {
  crdt::Reader reader(bytes);
  const size_t elements = reader.array();
  if (const uint64_t version = reader.uint(); reader.ok() && version != kFeedVersion)
    return {Errc::version, std::string(what) + ": version " + std::to_string(version) + ", expected 1"};
  if (!crdt::decode_typed(reader, elements, message) || !reader.done()) return reader.error(what);
  return ok();
}

Result<Change> decode_change(const EncodedChange& encoded) {
  if (encoded.kind > Change::Kind::named || encoded.removed.size() % sizeof(crdt::RowId) != 0)
    return {Errc::version, "the node has sent a change that this program does not know: upgrade it"};
  auto piece = decode_piece(encoded.piece);
  if (!piece) return piece.error();
  Change change{.kind = encoded.kind,
                .piece = std::move(*piece),
                .continues = encoded.continues,
                .is_uniform = encoded.is_uniform};
  for (size_t at = 0; at < encoded.removed.size(); at += sizeof(crdt::RowId))
    encoded.removed.copy(change.removed.emplace_back().data(), sizeof(crdt::RowId), at);
  return change;
}

}  // namespace

crdt::RowId row_id_of(crdt::Piece::Kind kind, BytesView item_name) {
  return crdt::piece_type(static_cast<crdt::Type>(kind)).row_of(item_name).id;
}

const char* to_string(ResetCause cause) {
  switch (cause) {
    case ResetCause::none:
      return "none";
    case ResetCause::start:
      return "start";
    case ResetCause::trimmed:
      return "trimmed";
    case ResetCause::synced:
      return "synced";
    case ResetCause::repaired:
      return "repaired";
    case ResetCause::clock:
      return "clock";
  }
  return "other";
}

uint64_t feed_scope(BytesView cluster_digest, PartitionId partition, BytesView prefix,
                    std::optional<uint8_t> database) {
  Bytes scope(cluster_digest);
  append_big_endian(scope, raw(partition), 2);
  append_big_endian(scope, database.value_or(kDatabases), 1);
  return crdt::hash_of(scope.append(prefix), {}).low;
}

Bytes encode(const FeedCursor& cursor) {
  Bytes out;
  crdt::encode_typed(kFeedVersion, cursor, out, crdt::DotForm::packed);
  append_big_endian(out, crdt::hash_of(out, {}).low);
  return out;
}

Result<FeedCursor> decode_feed_cursor(BytesView bytes) {
  const Error damaged{Errc::invalid, "the cursor is damaged, or is not from the change feed"};
  if (bytes.size() <= kFeedChecksumBytes || bytes.size() > kFeedCursorBytesMax) return damaged;
  const BytesView content = bytes.substr(0, bytes.size() - kFeedChecksumBytes);
  if (crdt::hash_of(content, {}).low != read_big_endian(bytes.substr(content.size()))) return damaged;
  FeedCursor cursor;
  if (const Status read = decode_feed_message(content, "the cursor", cursor); !read)
    return {Errc::invalid, read.error().message};
  return cursor;
}

Request changes_request(const Key& routing_key, const ChangeQuery& query) {
  Request request{.op = Op::changes, .key = routing_key, .value = query.prefix, .args = {query.cursor}};
  const ChangeOptions options{static_cast<uint8_t>(query.database ? *query.database + 1 : 0),
                              query.names_only,
                              query.page_size,
                              query.cut,
                              query.skips_expiries,
                              query.borrows_index,
                              query.skipped_databases,
                              query.hold};
  crdt::encode_typed(kFeedVersion, options, request.args.emplace_back());
  return request;
}

Result<ChangeQuery> change_query_of(const Request& request) {
  ChangeOptions options;
  if (request.args.size() != 2 || !decode_feed_message(request.args[1], "options", options))
    return {Errc::invalid, "a page of changes takes two arguments, its cursor and its encoded options"};
  if (options.database_plus_one > kDatabases)
    return {Errc::invalid, "the change feed selects one of the databases 0 to 15, or all of them"};
  if (options.page_size == 0) return {Errc::invalid, "found a page size of 0, expected at least 1"};
  ChangeQuery query{.cursor = request.args[0],
                    .prefix = request.value,
                    .names_only = options.names_only,
                    .page_size = std::min(options.page_size, kChangesMax),
                    .cut = options.cut,
                    .skips_expiries = options.skips_expiries,
                    .borrows_index = options.borrows_index,
                    .skipped_databases = options.skipped_databases,
                    .hold = options.hold};
  if (options.database_plus_one > 0) query.database = static_cast<uint8_t>(options.database_plus_one - 1);
  return query;
}

bool is_of_barrier(const Request& request) {
  if (request.op != Op::changes || request.args.size() != 2) return false;
  ChangeOptions options;
  return decode_feed_message(request.args[1], "options", options) && options.has_hold();
}

Response response_of(const ChangePage& page) {
  EncodedChangePage encoded{page.cursor, page.reset, page.behind, page.complete, page.time_ms};
  encoded.has_all_shown = page.has_all_shown;
  encoded.changes.reserve(page.changes.size());
  for (const Change& change : page.changes) {
    encoded.changes.push_back({change.kind, change.continues, encode(change.piece), {}, change.is_uniform});
    for (const crdt::RowId& id : change.removed) encoded.changes.back().removed.append(id.data(), id.size());
  }
  Response response{.token = page.token};
  crdt::encode_typed(kFeedVersion, encoded, response.values.emplace_back());
  return response;
}

namespace {
Result<ChangePage> decode_page_head(const Response& response, EncodedChangePage& encoded) {
  const BytesView bytes = response.values.empty() ? BytesView() : response.values.front();
  if (const Status read = decode_feed_message(bytes, "page of changes", encoded); !read) return read.error();
  return ChangePage{.cursor = Bytes(encoded.cursor),
                    .reset = encoded.reset,
                    .behind = encoded.behind,
                    .complete = encoded.complete,
                    .time_ms = encoded.time_ms,
                    .token = response.token,
                    .has_all_shown = encoded.has_all_shown};
}
}  // namespace

Result<ChangePage> change_page_head_of(const Response& response) {
  EncodedChangePage encoded;
  return decode_page_head(response, encoded);
}

Result<ChangePage> change_page_of(const Response& response) {
  EncodedChangePage encoded;
  Result<ChangePage> page = decode_page_head(response, encoded);
  if (!page) return page;
  page->changes.reserve(encoded.changes.size());
  for (const EncodedChange& one : encoded.changes) {
    auto change = decode_change(one);
    if (!change) return change.error();
    page->changes.push_back(std::move(*change));
  }
  return page;
}

std::vector<Response> split_pages(Response&& response) {
  std::vector<Bytes> pages = std::exchange(response.values, {});
  std::vector<Response> responses(std::max<size_t>(pages.size(), 1), response);
  for (size_t i = 0; i < pages.size(); ++i) responses[i].values.push_back(std::move(pages[i]));
  return responses;
}

void put_cut_state(const CutState& state, Response& response) {
  crdt::encode_typed(kFeedVersion, state, response.value);
}

CutState cut_state_of(const Response& response) {
  CutState state;
  return !response.value.empty() && decode_feed_message(response.value, "a cut", state) ? state : CutState();
}

}  // namespace atolldb::region
