#pragma once
// Collects one update of a stream. The reads of Stream do not show the collected changes. The result depends
// only on the rows and the arguments, and not on the dot's counter, because a draft may repeat a write.

#include <set>

#include "crdt/replica/replica.h"
#include "crdt/types/streams/stream.h"

namespace atolldb::crdt::streams {

// One trim removes at most this many entries.
inline constexpr uint64_t kRemovedMax = 10'000;

struct Trim {
  std::optional<uint64_t> max_length;
  std::optional<Id> min_id;
  bool is_approximate = false;
  uint64_t limit = kRemovedMax;
};

// The id of a new entry. The missing numbers are generated.
struct WantedId {
  std::optional<uint64_t> ms, seq;
};

class StreamUpdate : public Stream {
 public:
  StreamUpdate(Replica& replica, KeyView name, const Dot& dot, Hlc hlc)
      : Stream(replica, name, KeyState::to_write), replica_(replica), dot_(dot), hlc_(hlc) {}

  uint64_t now_ms() const { return replica_.lead().to_real(hlc_.wall_ms()); }
  // Adds the update to `result`, unless it changes nothing. The object cannot be used afterwards.
  Mutation finish(Mutation&& result);

  // -- Entries

  void create() { own_top(); }
  // Errc::invalid: the id is not above all others. Errc::too_large.
  Result<Id> add(const WantedId& wanted, Bytes fields);
  // These return the number of removed entries. A trim also sees the entry of an earlier add().
  uint64_t trim(const Trim& trim);
  uint64_t remove_entries(const Id& id);
  // Requires: no entry lies above `last`.
  void set_totals(const Id& last, std::optional<uint64_t> added, std::optional<Id> max_deleted);
  // Adds runs for the entries that `put_back` writes, and lets the groups that it writes see all runs.
  // `saved` is PutBack::groups. The object cannot be used afterwards.
  void announce(Delta& put_back, bool replaces, const std::vector<PieceItem>& saved);

  // -- Groups

  // Creates or repositions a group, which then reads behind `id`, or behind the present entries.
  // Errc::invalid.
  Status start_group(BytesView name, std::optional<Id> id, std::optional<uint64_t> entries_read);
  // Delivers unread entries until the visitor returns false, after the last one that it wants.
  void deliver(Group group, BytesView consumer, bool stays_pending, const EntryVisitor& visit);
  enum class Found : uint8_t { entry, deleted, on_its_way };
  // Returns whether a claim can return the entries with the pending id. If so, it prepares `pending` for
  // put_pending().
  Found prepare_claim(Pending& pending);
  void put_pending(Pending pending);
  // Returns false if the id is not pending.
  bool acknowledge(GroupNumber group, const Id& id);
  // Unlike pending(), this function sees the changes of this update.
  bool awaits_ack(GroupNumber group, const Id& id) const {
    return check_id(id) && deliveries_of(group, id).acks_owed > 0;
  }
  void remove_pending(const Pending& pending);
  void put(const Item& item);
  // Returns false if this update has removed the row already.
  bool remove(const Item& item);

 private:
  Top& own_top();
  HeldTop& begin_lane();
  Result<Id> choose_id(const WantedId& wanted, const Id& last) const;
  uint64_t round_to_blocks(uint64_t excess, uint64_t entries, uint64_t limit);
  bool remove_row(const RowName& name, const Row& row);
  // `row` is the item's present row.
  void put(const Item& item, const RowName& name, const std::optional<Row>& row);
  // Makes the row's part replace only those siblings that are not `kept`.
  void keep_siblings(const RowName& name, const std::vector<Dot>& kept);
  void follow(const Dot& earlier);
  void follow_own_tops();
  // Works like has_entry(), but counts expired entries too.
  bool is_stored(Lane lane, const Id& behind, const Id& up_to) const;

  // -- stream_runs.cc
  uint64_t new_series(Lane lane) const;
  void begin_run(HeldTop& held);
  void limit_ancestors(Lane lane, Run& run) const;
  void put_top(HeldTop&& held);
  void note_runs(Group& group);
  bool can_follow(const Dot& dot) const { return dot.actor == dot_.actor && key_.clock().contains(dot); }
  const HeldRun* find_run_below(Lane lane, const std::optional<Id>& first);
  void announce_lane(Delta& put_back, Lane lane, const std::optional<IdRange>& added);

  // -- stream_delivery.cc
  bool has_deleted_behind(const HeldTop& held, const Id& id) const;
  void close_gap(Cursor& cursor, const Id& from, const Id& to);
  void limit_holes(Lane lane, Cursor& cursor);
  void pass_entry(Cursor& cursor, const FoundEntry& entry);
  void pass_restored(Group&& group, const Group& saved, const Delta& put_back);
  void note_borrowed(Group& group, const Row& row);
  std::vector<Dot> deletions_behind(const Group& group);
  void put_group(Group&& group, bool is_delivery);

  // -- stream_pending.cc
  // The entries that have one id. A *hidden* entry has expired and may return, or has not arrived yet.
  struct Twins {
    uint64_t shown = 0, hidden = 0, hash_of_shown = 0;
    SmallVector<Dot, 1> dots;    // The dots that have not arrived come first.
    SmallVector<Lane, 1> lanes;  // of the stored entries
  };
  const std::set<Lane>& known_lanes();
  Pending deliveries_of(GroupNumber group, const Id& id) const;
  Twins find_twins(const Pending& deliveries);
  void limit_to_entries(Pending& deliveries);
  void add_pending(Pending&& pending, const FoundEntry& entry);
  void put_pending(Pending&& pending, const RowName& name, const std::optional<Row>& row);

  Replica& replica_;
  const Dot dot_;
  const Hlc hlc_;
  std::map<RowName, Part> parts_;
  DotSet after_;
  std::optional<Entry> added_;
  std::set<Lane> known_lanes_;
};

}  // namespace atolldb::crdt::streams
