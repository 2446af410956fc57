#pragma once
// Turns changes in the order of the feed into the lines of an increment, which has each key once and in the
// order of Place. This is an external merge sort whose runs are temporary increments, so its memory is
// bounded even if a single key outweighs it.

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "tools/atoll/transfer/files/chain.h"
#include "tools/atoll/transfer/files/patches.h"

namespace atolldb::tools::backup {

class ChangeSorter {
 public:
  static constexpr size_t kHeldBytesMax = 32U << 20;

  // An empty `spool_folder` means TMPDIR.
  explicit ChangeSorter(std::string spool_folder, size_t held_bytes_max = kHeldBytesMax)
      : spool_folder_(std::move(spool_folder)), held_bytes_max_(held_bytes_max) {}

  // Each line is one change: a deletion, a patch, or content that replaces the key.
  Status add(Line&& line);
  // Drops the partition's changes so far. The following changes replace all keys of the partition.
  void reset(uint32_t partition, uint32_t partitions);
  bool empty() const { return held_.empty() && runs_.empty() && held_resets_.empty(); }
  // Visits the sum of all changes, and empties the sorter. Requires: reset() has not been called.
  Status drain(const LineVisitor& visit);
  // Moves all changes to the end of the chain, or fails without changing the chain.
  Status append_to(Chain& chain);

 private:
  struct HeldKey {
    Line head;
    ItemChanges items;
    std::vector<crdt::Piece> hidden = {};
  };

  struct Run {
    BackupFile file;
    std::vector<bool> resets;  // Earlier runs do not count for these partitions. The vector may be empty.
  };

  Status drain_held(const LineVisitor& visit);
  Status drain_newest_runs(size_t count, const LineVisitor& visit);
  Status add_run(const std::function<Status(const LineVisitor&)>& source);
  Status spill();

  const std::string spool_folder_;
  const size_t held_bytes_max_;
  std::map<Place, HeldKey> held_;
  size_t held_bytes_ = 0;
  std::vector<bool> held_resets_;  // The next run gets these resets.
  std::vector<Run> runs_;          // The oldest run comes first.
  uint64_t spills_ = 0;
};

}  // namespace atolldb::tools::backup
