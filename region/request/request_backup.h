#pragma once
// The two operations behind backups: `dump` reads a page of a partition's content, and `put_back` writes one
// piece of a key (docs/internals/backup.md; the bytes are in docs/internals/formats/client.md).

#include <optional>
#include <vector>

#include "crdt/base/placement.h"
#include "crdt/deltas/piece.h"
#include "crdt/rows/row.h"
#include "region/request/request.h"

namespace atolldb::region {

// Other clients wait while a page is read, so a page of a dump is much shorter than a page of `keys`.
inline constexpr uint32_t kDumpKeysMax = 170;

struct DumpQuery {
  Bytes cursor;  // DumpPage::next of the page before; empty: the beginning of the partition
  Bytes prefix;  // of the keys; the user must have the right to read every key that begins with it
  std::optional<uint8_t> database;    // nothing: all databases
  uint32_t page_keys = kDumpKeysMax;  // A page takes the work of this many plain strings.
  // Asks for a page of one key, in which each sum has encode_counter() in place of its context. Nodes of
  // version 0.4 send an ordinary page.
  bool shows_counters = false;
  // All pages show the partition as it was at the first page, and name that snapshot. If the coordinator
  // lacks the snapshot, it answers Errc::not_found. Requires: placement by slots, and not `shows_counters`.
  bool at_one_moment = false;
};

// Pieces ascend by hash, database, length of the key and key. The pieces of one key are consecutive, also
// across pages, and no item comes twice. A page may be empty and not the last.
struct DumpPage {
  std::vector<crdt::Piece> pieces;
  Bytes next;  // empty: the partition ends here
  // Names the snapshot of the key that the page continues, or leaves unfinished. The pages of a key show one
  // state if they all name the same snapshot. It is 0 in other pages, and from nodes of version 0.4.
  uint64_t snapshot = 0;
  // Grows by at least 1 with every update of the partition, and may wrap around. It is absent in pages that
  // name a snapshot, and from nodes of version 0.4.
  std::optional<uint64_t> updates;

  // Whether the next page continues the key of the last piece.
  bool ends_within_key() const;
};

// Returns a key for each partition, except for the last partitions if no database has keys there. Each key is
// `prefix` followed by a number from `first_number` on. Requires: with slots, the prefix has no hash tag.
std::vector<Key> keys_of_partitions(const Placement& placement, const Bytes& prefix, uint64_t first_number);
// Returns keys_of_partitions(). A dump carries such a key only to find its partition, so that clients
// and nodes of every version route it like any other request. Nodes also tell concurrent dumps apart by these
// keys, so each dump should choose its own `reader`.
std::vector<Key> routing_keys(const Placement& placement, uint64_t reader = 0, bool whole_strings = false,
                              bool exact = false);
// The routing keys of a reader that asks for the exact form (crdt/replica/saved_item.h) begin with this text.
inline constexpr BytesView kExactReader = "atoll:dumpx:";
// A dump with this arg::DatabasePlusOne reads nothing. It is `done` if its reader gets the exact form, and
// invalid otherwise.
inline constexpr int64_t kAsksForExactForm = -2;
// Returns the cursor of a page that begins with the key. The query must select the key.
Bytes dump_cursor_at(const Placement& placement, KeyView key);
// Returns the key of a cursor and the position within that key, or nothing if the cursor names no key.
std::optional<std::pair<KeyView, BytesView>> split_dump_cursor(BytesView cursor);

// With Request::session, the response has a token that covers everything on the page.
Request dump_request(const Key& routing_key, const DumpQuery& query);
// Errc::invalid.
Result<DumpQuery> dump_query_of(const Request& request);
// Requires: the response is `done`. Errc::corrupt, Errc::version.
Result<DumpPage> dump_page_of(const Response& response);

// A put-back is safe to repeat, whatever its outcome was. In the modes `beneath_increments` and `replace`, a
// piece with a context needs the backup's session token in Request::token. Otherwise increments that the
// piece includes could arrive afterwards and count again.
Request put_back_request(const crdt::PutBack& put_back);
// Errc::invalid, Errc::corrupt, Errc::version.
Result<crdt::PutBack> put_back_of(const Request& request);
// Requires: the response is `done`. Errc::version.
Result<crdt::PutBackResult> put_back_result_of(const Response& response);

// The number of items in the collection, if the result is `equal` and the node has said it.
std::optional<uint64_t> collection_size_of(const Response& response);

// What a sum consists of: the values, the running totals and the baselines of a string or field.
Bytes encode_counter(const crdt::Row& row);
// Returns nothing for any other bytes, such as a context.
std::optional<crdt::Row> decode_counter(BytesView bytes);

// If `type` has this argument, it replies with this name for each type whose copies need `pieces` and
// `add_piece`. Older nodes ignore the argument, and hold no such keys.
inline constexpr BytesView kCopiedInPieces = "pieces";
// With that argument, `type` replies with this name for a counter or its copy. Older nodes copy it as a
// string.
inline constexpr BytesView kCopiedSum = "sum";
// Returns a write without a key that adds the piece's items as new values. A list's items are appended.
Request request_to_add(crdt::Piece&& piece);

// The form of a piece in Response::values.
Bytes encode(const crdt::Piece& piece);
// Errc::corrupt, Errc::version.
Result<crdt::Piece> decode_piece(BytesView bytes);

}  // namespace atolldb::region
