#pragma once
// Names what one update does to one key, by comparing the update with the key before and after the merge. An
// update does not say which command has made it, and it may come from another region.
//
// Invariants:
// - Only what a read can see counts, so the removal of expired values has no events.
// - The number of rows that are read does not depend on the size of the update.

#include <optional>
#include <utility>
#include <vector>

#include "crdt/replica/key_state.h"
#include "region/services/pubsub/key_events.h"

namespace atolldb::node {

class KeyChange {
 public:
  // `parts` are those of the key in `delta`. If the update's commands are known, `list_removals` has the
  // events of those that removed items of this list.
  KeyChange(const crdt::KeyState& before, const crdt::Delta& delta, const std::vector<crdt::Part>& parts,
            pubsub::KeyEvents list_removals);

  bool was_present() const { return type_ != crdt::Type::none; }
  // Returns whether the update adds a value or a TTL.
  bool writes() const { return written_type_ != crdt::Type::none || has_timer_; }
  pubsub::KeyEvents events(const crdt::KeyState& after) const;
  // Returns the events of an update whose TTL has already passed.
  pubsub::KeyEvents events_if_expired() const;

 private:
  using Event = pubsub::KeyEvent;

  void note_write(const crdt::KeyState& before, const crdt::RowName& name, const crdt::Live& added);
  void note_list_write(const crdt::KeyState& before, const crdt::RowName& name, crdt::Hlc hlc);
  void note_stream_state(const crdt::KeyState& before, const crdt::RowName& name, const crdt::Live* added);
  void note_removal(const crdt::KeyState& before, const crdt::RowName& name, Event event);
  void add_removals(const crdt::KeyState& after, pubsub::KeyEvents& out) const;
  pubsub::KeyEvents name_list_removals(const crdt::KeyState& after) const;
  std::optional<crdt::Live> read_item(const crdt::KeyState& before, const crdt::RowName& name);

  crdt::Type type_, written_type_ = crdt::Type::none;
  uint64_t until_ms_;
  size_t siblings_;
  bool is_concurrent_;  // The update's writer has not seen all updates of the partition.
  bool has_timer_ = false, clears_ = false;
  size_t reads_left_ = 64;
  pubsub::KeyEvents written_, list_removals_;
  std::vector<std::pair<crdt::RowName, Event>> removed_;  // These items were visible before the merge.
  std::optional<crdt::RowName> first_, last_;             // the ends of a list
  std::optional<uint64_t> items_;  // The items are counted if `removed_` may be incomplete.
};

}  // namespace atolldb::node
