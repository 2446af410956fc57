#pragma once
// Decides which strings a replica may show, and which it must keep, where deletes win (rule 107 of
// docs/internals/replication/caches.md). The oracle derives what a writer had received from the nodes' logs.
// It reads neither the fences that an update carries, nor their followers.

#include <map>
#include <set>
#include <vector>

#include "tests/sim/world.h"

namespace atolldb::sim {

// The updates of one key.
class FenceOracle {
 public:
  // Call this when the update is first logged. `parts` are the update's parts of this key.
  void note(const World& world, const Update& update, const std::vector<crdt::Part>& parts);

  bool is_winning_delete(const Dot& dot) const;
  // Returns a delete in `received` that the writer of `dot` cannot have known, or nullptr.
  const Update* find_missed_delete(const Dot& dot, const crdt::DotSet& received) const;
  // Returns whether `dot` is a value whose writer had all deletes, and which no update can have replaced.
  bool must_stay(const Dot& dot) const;

 private:
  struct Entry {
    const Update* update = nullptr;
    bool adds_value = false, clears = false, wins = false, changes_in_place = false, drops_layers = false;
    std::set<Dot> may_know;  // An update also tells its receivers about the updates that it has overtaken.

    bool holds() const { return update->kind != UpdateKind::superseded; }
  };

  std::map<Dot, Entry> entries_;
};

}  // namespace atolldb::sim
