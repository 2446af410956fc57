#pragma once
// Decides which writes a replica may show, and which it must keep, where deletes win (rule 107 of
// docs/internals/replication/caches.md). The oracle derives what a writer had received from the nodes' logs.
// It reads only the fence that an update leaves, and none of the fences that the update carries.

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "tests/sim/world.h"

namespace atolldb::sim {

// The updates of one key.
class FenceOracle {
 public:
  // Call this when the update is first logged. `parts` are the update's parts of this key.
  void note(const World& world, const Update& update, const std::vector<crdt::Part>& parts);

  // Call this for each fence of a range of the key's database. The key may lie in that range.
  void note_range(uint64_t stamp) { range_stamp_ = std::max(range_stamp_, stamp); }

  bool is_winning_delete(const Dot& dot) const;
  // Returns a delete or eviction in `received` that the writer of `dot` cannot have known, or nullptr. A
  // later fence of the same kind stands for an earlier fence. The updates in `appends` copy the text that
  // they have seen, so their fences do not count against that text.
  const Update* find_missed_delete(const Dot& dot, const crdt::DotSet& received,
                                   const std::set<Dot>& appends = {}) const;
  // Returns whether `dot` is a value whose writer had all deletes, and which no update can have replaced.
  bool must_stay(const Dot& dot) const;
  // Returns whether the writer of `dot` had all updates that clear the key.
  bool follows_all_clears(const Dot& dot) const;

 private:
  struct Entry {
    const Update* update = nullptr;
    bool adds_value = false, clears = false, changes_in_place = false, drops_layers = false;
    std::optional<crdt::KeyFence> fence = {};
    std::set<Dot> may_know;  // An update also tells its receivers about the updates that it has overtaken.

    bool holds() const { return update->kind != UpdateKind::superseded; }
  };

  std::map<Dot, Entry> entries_;
  uint64_t range_stamp_ = 0;
};

}  // namespace atolldb::sim
