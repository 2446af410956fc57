#pragma once
// Collects one update of a stream. The reads of Stream do not show the collected changes. The result depends
// only on the rows and the arguments, and not on the dot's counter, because a draft may repeat a write.

#include <set>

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

  uint64_t now_ms() const { return hlc_.wall_ms(); }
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
  // Tells the groups that a put-back adds the entries from `added.first` to `added.last` to a lane.
  // Returns the part for the lane's top, if one is needed, and adds the updates to follow to `after`.
  std::optional<Part> announce(Lane lane, const IdRange& added, DotSet& after);

  // -- Groups

  // Creates or repositions a group, which then reads behind `id`, or behind the present entries.
  // Errc::invalid.
  Status start_group(BytesView name, std::optional<Id> id, std::optional<uint64_t> entries_read);
  // Delivers unread entries until the visitor returns false, after the last one that it wants.
  void deliver(Group group, BytesView consumer, bool stays_pending, const EntryVisitor& visit);
  // Writes a pending entry. `entry` is the dot of its entry.
  void put_pending(Pending pending, const Dot& entry);
  // Returns false if the id is not pending.
  bool acknowledge(GroupNumber group, const Id& id);
  // Returns whether an entry with this id has expired, and another region can still extend its TTL.
  bool may_return(const Id& id);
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
  const std::set<Lane>& known_lanes();
  bool is_stored(Lane lane, const Id& behind, const Id& up_to) const;
  bool may_fill(const Id& gap_from, const FoundEntry& entry, const FoundEntry* previous);
  void pass_entry(Cursor& cursor, const FoundEntry& entry, const FoundEntry* previous);
  void follow_own_tops();
  void put_group(Group&& group, bool is_delivery);
  void note_borrowed(Group& group, const Row& row);
  void put_top(const HeldTop& held);
  // Makes the row's part replace only those siblings that are not `kept`.
  void keep_siblings(const RowName& name, const std::vector<Dot>& kept);
  uint64_t acks_owed(GroupNumber group, const Id& id) const;
  uint64_t limit_to_entries(uint64_t acks, const Id& id);
  void follow(const Dot& earlier);

  Replica& replica_;
  const Dot dot_;
  const Hlc hlc_;
  std::map<RowName, Part> parts_;
  DotSet after_;
  std::optional<Entry> added_;
  std::set<Lane> known_lanes_;
};

}  // namespace atolldb::crdt::streams
