#pragma once
// The scans with which a replica sends its rows to other replicas in a sync. Scans may overlap.
//
// Invariants:
// - Scans are numbered in the order in which they began, so every scan's version vector covers the oldest's.
// - While a scan runs, rows retain the contexts that the oldest version vector does not cover (rule 10 of
//   docs/internals/data-model.md).
// - A scan verifies the rows that it sends against the digests, so each row change must reach note_change().

#include <algorithm>
#include <map>
#include <vector>

#include "crdt/sync/leaf_digests.h"

namespace atolldb::crdt {

class Scans {
 public:
  static constexpr size_t kRewindMax = 64;  // A receiver may request any of this many latest chunks again.

  struct Running {
    DotSet clock;  // the version vector from before the scan began
    Difference difference;
    LeafCheck check;
    std::vector<LeafCheck> before;  // These are the states of `check` before the latest chunks.
  };

  bool empty() const { return running_.empty(); }
  const DotSet& oldest_clock() const { return running_.begin()->second.clock; }

  // Returns the number of the new scan.
  uint64_t begin(const DotSet& clock, const Difference& difference) {
    running_.emplace(++last_number_, Running{clock, difference, {}, {}});
    return last_number_;
  }
  // Returns the scan, with its digest check moved to `cursor`. If the receiver requests a recent chunk
  // again, the check is rewound. At any other unexpected cursor, the check skips to the next leaf.
  Running& resume(uint64_t number, BytesView cursor, const LeafDigests& digests) {
    ensure(running_.contains(number), "a scan is begun before it is read");
    Running& scan = running_.at(number);
    if (const auto earlier = std::ranges::find(scan.before, cursor, &LeafCheck::at);
        earlier != scan.before.end()) {
      scan.check = *earlier;
      return scan;
    }
    if (cursor != scan.check.at()) scan.check = LeafCheck(cursor, digests.leaf_at(cursor));
    if (scan.before.size() == kRewindMax) scan.before.erase(scan.before.begin());
    scan.before.push_back(scan.check);
    return scan;
  }
  LeafCheck& check_of(uint64_t number) { return running_.at(number).check; }
  void end(uint64_t number) { running_.erase(number); }
  void end_all() { running_.clear(); }

  void note_change(uint32_t leaf, BytesView row_key, const std::optional<Digest>& before,
                   const std::optional<Digest>& after) {
    for (auto& [number, scan] : running_) {
      scan.check.change(leaf, row_key, before, after);
      for (LeafCheck& earlier : scan.before) earlier.change(leaf, row_key, before, after);
    }
  }

 private:
  uint64_t last_number_ = 0;
  std::map<uint64_t, Running> running_;
};

}  // namespace atolldb::crdt
