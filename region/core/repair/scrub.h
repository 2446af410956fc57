#pragma once
// Checks every row once in a while, though nobody asks for it. So damage is found while other replicas still
// have the row, and a missing row before anybody takes it for deleted. Where a leaf of the hash tree differs
// from its digest, another replica is asked for its rows (docs/internals/storage.md, Missing rows).
//
// Each partition keeps the scrub's position, so the scrub may change partitions after any step, and resumes
// after a restart. A partition is due until this process has checked it from its first row to its last.
//
// A write over a wrong row makes the digest itself wrong, on every replica that takes the coordinator's word
// for the old row. No rows can match such a digest. It is computed again once every other holder of the
// partition, in all regions, has sent its rows and none of them has anything that this replica may lack.

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "region/core/formats/message.h"
#include "region/core/replica/partition.h"
#include "region/core/state/background_scans.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Scrub {
 public:
  Scrub(const NodeState& node, Work& work, Journal& journal, HeldRows& held, const Partitions& partitions)
      : node_(node), work_(work), journal_(journal), held_(held), partitions_(partitions) {}

  static constexpr size_t kRowsAStep = 256;  // Rows of the usual size take 0.1 ms.
  static constexpr size_t kBytesAStep = 256u << 10;
  static constexpr int64_t kBytesASecond = 50'000'000;
  // A busy node pauses for this long after a full step, unless its round would then exceed kBusyRound.
  static constexpr Duration kBusyPause = Duration::millis(100);
  static constexpr Duration kBusyRound = Duration::seconds(5 * 86'400);
  // A long round stores its progress so often.
  static constexpr Duration kSaveEvery = Duration::seconds(5), kBusySaveEvery = Duration::seconds(60);
  static constexpr Duration kEvery = Duration::seconds(6 * 3600);
  // One leaf after the other, each at most once a second, and after some rounds less and less often.
  static constexpr Duration kAskEvery = Duration::seconds(1);
  static constexpr Duration kAskPauseMax = Duration::seconds(300);
  static constexpr uint32_t kRounds = 3;              // through all that hold the partition
  static constexpr size_t kLeafBytesMax = 96u << 20;  // a frame holds that
  // A node that alone holds a partition cannot find out what it has lost. It reports the leaf until the leaf
  // is written again, or for this long.
  static constexpr Duration kReportAlone = Duration::seconds(3600);

  // Looks for partitions that are due, takes a step if it may, and asks for missing rows.
  void tick();
  Instant next_step() const { return next_step_; }
  void step();
  void note_checkpoint() { unsaved_since_.reset(); }
  void on_ask(NodeNumber from, const AskLeaf& m, const Partition& partition) const;
  void on_leaf(NodeNumber from, const Leaf& m, Partition& partition);

 private:
  // The state of the repair of one leaf in HeldRows::missing.
  struct Search {
    Instant began;
    crdt::Digest digest;                // of the leaf at that time
    std::set<NodeNumber> in_vain = {};  // holders whose latest answer had nothing that may be lacking here
  };

  // A duty records what this process has yet to do for one partition.
  struct Duty {
    Instant due{INT64_MIN};
    bool is_whole = false;  // The present check has begun at the first row, after the partition became due.
    bool is_searching = false;  // The check looks for old baselines that have found no room in their list.
  };

  bool may_run() const { return !node_.own.joining && held_.damaged.empty() && !partitions_.empty(); }
  bool is_busy() const;
  void plan();
  void make_due(PartitionId partition);
  bool has_grown() const;
  void check(Partition& partition);
  Duration busy_pause(const Partition& partition, const crdt::LeafDigests::Checked& step) const;
  void save_progress();
  void measure(PartitionId partition, const crdt::LeafDigests::Checked& step);
  void ask();
  Search& find_or_begin_search(const LeafName& leaf, const Partition& partition);
  bool is_exhausted(const Search& search, const LeafName& leaf, const Partition& partition) const;
  void recount(const LeafName& leaf, Partition& partition);
  void end_search(const LeafName& leaf, Partition& partition);

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  const Partitions& partitions_;
  std::map<PartitionId, Duty> duties_;
  std::vector<PartitionId> due_;  // The last partition is checked first.
  Instant next_plan_{INT64_MIN};
  Instant next_step_ = Instant::never();
  Instant busy_until_{INT64_MIN};  // A busy node takes no step before then.
  std::optional<Instant> unsaved_since_;
  ScanWindows windows_{kRowsAStep, kBytesAStep};
  LoopLoad load_;
  uint64_t stored_at_round_ = UINT64_MAX;  // the size of the store when all partitions last became due
  Instant answer_by_{INT64_MIN};           // to what was asked last
  LeafName asked_for_{};
  NodeNumber asked_of_{};
  std::map<LeafName, Search> searches_;
};

// Rows are missing there. Whether the partition is to be told to nobody who takes for deleted what is not in
// it: until everybody who is up and may have them has been asked in vain.
void note_missing(const NodeState& node, HeldRows& held, PartitionId partition,
                  const std::vector<uint32_t>& leaves);
bool is_being_mended(const NodeState& node, PartitionId partition);

}  // namespace atolldb::region
