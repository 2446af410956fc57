#pragma once
// Streams with consumer groups (rule 52 of docs/internals/replication.md). stream_items.h describes the rows.
// Each row is a register without totals, so the common rules merge it, and readers combine its siblings.
// tests/model/stream_model.py is the executable specification.
//
// Invariants:
// - Every stored entry lies in a Run that a sibling of its lane's top describes or implies. A group has one
//   cursor per lane, which counts only for those parts of runs that its writer had received.
// - A region that has no top begins a new lane, so no cursor applies to ids that are used again after a DEL.
// - Any row can be missing, because a DEL or a TTL spares concurrent writes.

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "crdt/replica/data_type.h"
#include "crdt/types/streams/stream_items.h"

namespace atolldb::crdt::streams {

extern const CollectionType& kEntryType;
extern const CollectionType& kStateType;
extern const PieceType& kPieces;

inline RowName row_named(const RowId& id) {
  return {is_entry(id) ? RowTag::entry : RowTag::stream_state, id};
}
// Combines the siblings of a row. Returns nothing if the row has no valid value.
std::optional<Item> item_in(const Row& row);
// Orders pending entries by their group, consumer and id, for the index of RowTag::stream_state.
Bytes sort_key_of(const Pending& pending);

// An entry as a walk finds it. The views last until the visitor returns.
struct FoundEntry {
  RowName name;
  BytesView row;  // encoded
  Id id;
  BytesView fields = {};
  Dot dot = {};
  Lane lane() const { return lane_or_group_in(name.id); }
};

// Both ids are included.
struct IdRange {
  Id first = {}, last = kLastId;
};

// Reads one key as a stream, until the replica changes. A visitor returns false to stop, and must not call
// this object. Callers check key().is_other_than(Type::stream) first.
class Stream {
 public:
  using EntryVisitor = std::function<bool(const FoundEntry&)>;
  using PendingVisitor = std::function<bool(Pending&&)>;

  // Requires: check_key() accepts the key.
  Stream(const Replica& replica, KeyView name, KeyState::Purpose purpose = KeyState::to_read)
      : key_(replica, name, purpose) {}

  const KeyState& key() const { return key_; }
  bool exists() const { return key_.type() == Type::stream; }

  // -- Entries (stream.cc). Walks merge the lanes by id.

  uint64_t length() const { return exists() ? key_.count_items(RowTag::entry) : 0; }
  void walk(const IdRange& range, bool descending, const EntryVisitor& visit);
  void walk_unread(const Group& group, const EntryVisitor& visit);
  uint64_t count_unread(const Group& group, uint64_t at_most);
  bool has_entry(Lane lane, const Id& behind, const Id& up_to) const;
  // Returns the id of the first or last entry, or 0-0.
  Id end_id(bool of_last);
  // Returns the combination of all tops. Its `last` is at least the id of the last entry.
  Top totals();

  // -- Groups (stream_groups.cc). Lists are sorted by name.

  std::optional<Group> group(BytesView name);
  std::vector<Group> groups();
  // Moves each cursor back in front of its first unread entry, because a piece has no holes.
  void rewind_to_unread(Group& group) const;
  // Returns how many entries the group has yet to read, or nothing if only a long walk could tell.
  // As in Redis, a client can make the lag negative with ENTRIESREAD.
  std::optional<int64_t> lag(const Group& group);

  std::optional<Consumer> consumer(GroupNumber group, BytesView name) const;
  std::vector<Consumer> consumers(GroupNumber group, size_t at_most = SIZE_MAX) const;

  std::optional<Pending> pending(GroupNumber group, const Id& id) const;
  void walk_pending(GroupNumber group, const IdRange& range, bool descending,
                    const PendingVisitor& visit) const;
  void walk_pending_of(GroupNumber group, BytesView consumer, const IdRange& range,
                       const PendingVisitor& visit) const;
  // Returns the number of pending entries of each consumer that has any.
  std::map<Bytes, uint64_t> count_pending(GroupNumber group) const;

 protected:
  struct HeldTop {
    Top top;
    Dot dot = {};            // of the sibling that `top` comes from; counter 0 for a new lane
    bool is_forked = false;  // The lane went on after a loss of writes, and the lost writes have returned.

    bool is_changed = false;
  };
  struct HeldRun : Run {
    Lane lane = 0;
    Dot dot = {};  // of the top's sibling
    bool is_bare = false;
    bool is_implied = false;  // No top stores this run. It stands for entries from before format 14.
  };
  static constexpr size_t kKindBytes = 5;  // The ids of all tops share so many bytes, as do those of groups.
  // The counters from which Redis derives `entries-read` and `lag`.
  struct Progress {
    Top totals;
    uint64_t length = 0;
    Id first;
    bool has_gaps_from(const Id& id) const;
    std::optional<uint64_t> entries_up_to(const Id& id) const;
  };

  std::vector<HeldTop>& tops();
  Top sum_of_tops();
  const HeldTop* find_top(Lane lane);
  // Returns the run that a top's sibling implies, or nullptr.
  const HeldRun* find_implied_run(const HeldTop& held);
  // Adds an implied run for the entries of a lane that has lost its top.
  void imply_missing_top(Lane lane);
  // Returns the runs of all lanes, including those of expired tops.
  std::vector<HeldRun>& runs();
  // Returns the first id of each lane that has entries.
  const std::map<Lane, Id>& lanes();
  bool has_several_lanes() { return lanes().size() > 1 || tops().size() > 1; }
  Progress progress() { return {totals(), length(), end_id(false)}; }
  void walk_lane(Lane lane, const IdRange& range, bool descending, const EntryVisitor& visit) const;
  std::optional<Item> item_like(const Item& item) const;
  // Visits the rows whose ids share their first `bytes` bytes with the id of `like`.
  void walk_named(const Item& like, size_t bytes, const std::function<bool(const Row&)>& visit) const;
  // Returns the siblings of a group, after check_cursors().
  std::vector<Group> checked_siblings(const Row& row);

  KeyState key_;
  std::optional<std::vector<HeldTop>> tops_;

 private:
  // A part of a lane that is still to be read.
  struct Head {
    std::pair<Id, Lane> next;
    Id end;
  };
  using Heads = std::vector<Head>;

  void merge_lanes(Heads heads, bool descending, const EntryVisitor& visit) const;
  // Reopens the ids that a sibling may have passed without a delivery that this replica has.
  void check_cursors(Group& sibling, const Dot& written);
  void imply_run(const Top& top, const Dot& dot);
  bool has_unrestored_entry(Lane lane, const Id& up_to) const;
  bool has_read_same_branch(const HeldRun& implied, const Cursor& cursor, const Dot& written);
  // Returns the id and dot of the lane's first or last entry up to `up_to`.
  std::optional<std::pair<Id, Dot>> end_of_lane(Lane lane, const Id& up_to, bool of_last) const;

  std::vector<HeldRun> runs_;  // tops() fills this list.
  std::optional<std::map<Lane, Id>> lanes_;
};

}  // namespace atolldb::crdt::streams
