#pragma once
// The five kinds of rows of a stream, with their row ids and values (docs/internals/formats/row.md). An item
// of a Piece has the row id as its name, and one value. The ids sort in this order:
//
//   entry      lane 4, below 2^31  | position 12
//   top        80 00 00 00 | 01    | lane 4
//   group      80 00 00 00 | 02    | group 4
//   consumer   80 00 00 00 | 03    | group 4 | hash of the name 7
//   pending    group 4, above 2^31 | position 12
//
// A *lane* is a sequence of entries with rising ids, to which at most one region appends. A *position* is an
// entry's id in 96 bits. Members marked as local refer to this cluster, and pieces leave them at their
// defaults.

#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "crdt/base/result.h"
#include "crdt/base/small_vector.h"
#include "crdt/deltas/piece.h"
#include "crdt/rows/row_key.h"

namespace atolldb::crdt::streams {

struct Id {
  uint64_t ms = 0, seq = 0;
  friend constexpr auto operator<=>(const Id&, const Id&) = default;
};
inline constexpr Id kLastId{UINT64_MAX, UINT64_MAX};

std::string text_of(const Id& id);
// Reads "ms-seq", or "ms" with the sequence `missing_seq`.
std::optional<Id> parse_id(BytesView text, uint64_t missing_seq = 0);
// These return nothing beyond the ends.
std::optional<Id> successor(const Id& id);
std::optional<Id> predecessor(const Id& id);
// Returns Errc::too_large if no position holds the id, because both of its numbers are very large.
Status check_id(const Id& id);

using Lane = uint32_t;
inline constexpr Lane kImportedLane = 0;  // for entries that come from Redis
inline constexpr Lane kLastLane = INT32_MAX;

// A group's number is a hash of its name, so regions that create a group concurrently create the same group.
using GroupNumber = uint32_t;
GroupNumber group_number(BytesView name);

// An entry's fields and values alternate. unpack_fields() returns no strings if the bytes are invalid.
Bytes pack_fields(std::span<const Bytes> fields);
std::vector<BytesView> unpack_fields(BytesView packed);

struct Entry {
  Lane lane = kImportedLane;
  Id id;
  Bytes fields;  // packed
};

// Disjoint ranges, each of which holds the ids behind its key, up to its value.
using IdRanges = std::map<Id, Id>;
void add_range(IdRanges& ranges, Id from, Id to);
void remove_range(IdRanges& ranges, Id from, Id to);

// The id up to which the entries of each run have arrived, by the run's series.
using SeenRuns = std::map<uint64_t, Id>;

// A *run* is a series of additions or put-backs by one coordinator to one lane. Its ids rise, and its updates
// arrive in order. The entries of the run and of the runs that it continues lie behind `from`, up to `to`.
struct Run {
  uint64_t series = 0;  // random
  Id from, to;
  // Some of the runs that this run continues, from the oldest on. Each has the id at which it was taken over.
  std::vector<std::pair<uint64_t, Id>> ancestors = {};
  std::optional<RegionId> restorer =
      {};  // the region whose put-back has written this value, from format 14 on

  // Returns the id behind which the run may have entries that `seen` does not cover.
  Id seen_up_to(const SeenRuns& seen) const;
  void add_to(SeenRuns& seen) const;
};

// A top outlasts the entries of its lane. The stream has the maximum of each id, and the sum of `added`.
struct Top {
  Lane lane = kImportedLane;
  Id last = {}, max_deleted = {};
  uint64_t added = 0;
  std::optional<RegionId> owner = {};  // local: the region that appends to the lane
  std::optional<Run> run = {};         // local: Before format 14, only a bare top has a run.

  // A bare top holds nothing but the run of a put-back.
  bool is_bare() const { return run && !owner && last == Id{} && added == 0; }
  void include(const Top& other) {
    last = std::max(last, other.last);
    max_deleted = std::max(max_deleted, other.max_deleted);
    added += other.added;
  }
};

// A group has begun to read a lane behind `from`, and has delivered the lane's entries up to `to`.
struct Cursor {
  Id from, to;
  IdRanges holes = {};     // local: These ids are not delivered.
  IdRanges borrowed = {};  // local: These ids count as delivered only if Group::relies_on has arrived.
  uint64_t fork = 0;       // local: 0, kKnowsImpliedRuns, or an odd hash that version 0.5 has written

  // Group::seen includes the implied runs of this lane.
  static constexpr uint64_t kKnowsImpliedRuns = 2;

  IdRanges delivered() const;
  bool is_unread(const Id& id) const {
    const auto above = holes.lower_bound(id);
    return id > to || (above != holes.begin() && id <= std::prev(above)->second);
  }
  void reopen(const Id& low, const Id& high) { add_range(holes, std::max(low, from), std::min(high, to)); }
};

struct Group {
  Bytes name;
  Id start = {};  // Lanes without a cursor are read from behind this id.
  Id last = {};   // XINFO shows this id as the last delivered one.
  std::optional<uint64_t> entries_read = {};
  std::map<Lane, Cursor> cursors = {};
  uint64_t generation = 0;              // local: the timestamp of the latest CREATE or SETID
  std::optional<RegionId> writer = {};  // local
  // local: the deliveries and XDELs of other regions that the cursors include. A value of format 11 has
  // nothing here, has seen no runs, and has no local members in its cursors.
  std::optional<std::vector<Dot>> relies_on = {};
  SeenRuns seen = {};  // local: The cursors say nothing about other entries.

  Cursor cursor(Lane lane) const {
    const auto at = cursors.find(lane);
    return at != cursors.end() ? at->second : Cursor{start, start};
  }
};

struct Consumer {
  GroupNumber group = 0;
  Bytes name;
  uint64_t seen_ms = 0;
  // local: the time of the last delivery, or 0 if there was none. Without this member, that time is
  // `seen_ms`.
  std::optional<uint64_t> active_ms = {};

  uint64_t last_delivery_ms() const { return active_ms.value_or(seen_ms); }
};

// A delivery that has not been acknowledged. Its consumer may lack a row, and so may its group.
// Entries of several lanes can have the same id, and then share this row.
struct Pending {
  GroupNumber group = 0;
  Id id;
  Bytes consumer = {};
  uint64_t delivered_ms = 0, deliveries = 0;
  SmallVector<Dot, 1> awaited = {};  // local: the updates of the entries that can arrive after this row
  uint64_t acks_owed = 1;            // local: Each entry needs its own XACK.
  // local: the lanes of the entries. Without lanes, as before format 14, the row stores only the first
  // awaited dot, and not `claimed`.
  SmallVector<Lane, 1> lanes = {};
  uint64_t claimed = 0;  // local: a hash of the entries that a claim has returned while others were hidden
};

using Item = std::variant<Entry, Top, Group, Consumer, Pending>;

// Returns the row id of an entry or a pending entry. An id that fails check_id() is rounded up.
RowId positioned(uint32_t lane_or_group, const Id& id);
uint32_t lane_or_group_in(const RowId& row);
Id id_in(const RowId& row);
inline bool is_entry(const RowId& row) { return lane_or_group_in(row) <= kLastLane; }

RowId row_id_of(const Item& item);
Bytes value_of(const Item& item);
// Returns nothing unless the two are the row id and the value of an item.
std::optional<Item> decode_item(BytesView row_id, BytesView value);
// Requires: the id of an entry or a pending entry passes check_id().
PieceItem piece_item(const Item& item);

}  // namespace atolldb::crdt::streams
