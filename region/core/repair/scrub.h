#pragma once
// Checks every row once in a while, though nobody asks for it. So damage is found while other replicas still
// have the row, and a missing row before anybody takes it for deleted. Where a leaf of the hash tree differs
// from its digest, another replica is asked for its rows (docs/internals/storage.md, Missing rows).
//
// A write over a wrong row makes the digest itself wrong, on every replica that takes the coordinator's word
// for the old row. No rows can match such a digest. It is computed again once every other holder of the
// partition, in all regions, has sent its rows and none of them has anything that this replica may lack.

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "region/core/formats/message.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Scrub {
 public:
  Scrub(const NodeState& node, Work& work, Journal& journal, HeldRows& held, const Partitions& partitions)
      : node_(node), work_(work), journal_(journal), held_(held), partitions_(partitions) {}

  static constexpr size_t kRowsAStep = 256;  // of the usual size: 0.1 ms of a tick of 20
  static constexpr size_t kBytesAStep = 256u << 10;
  // A busy node pauses for this long after a full step. The pause ends under any load, and so does each
  // round.
  static constexpr Duration kBusyPause = Duration::millis(100);
  static constexpr Duration kEvery = Duration::seconds(6 * 3600);
  // One leaf after the other, each at most once a second, and after some rounds less and less often.
  static constexpr Duration kAskEvery = Duration::seconds(1);
  static constexpr Duration kAskPauseMax = Duration::seconds(300);
  static constexpr uint32_t kRounds = 3;              // through all that hold the partition
  static constexpr size_t kLeafBytesMax = 96u << 20;  // a frame holds that
  // A node that alone holds a partition cannot find out what it has lost. It reports the leaf until the leaf
  // is written again, or for this long.
  static constexpr Duration kReportAlone = Duration::seconds(3600);

  // The next step through a partition, from the first one on when the time has come; and the next question.
  void tick();
  void on_ask(NodeNumber from, const AskLeaf& m, const Partition& partition) const;
  void on_leaf(NodeNumber from, const Leaf& m, Partition& partition);

 private:
  // The state of the repair of one leaf in HeldRows::missing.
  struct Search {
    Instant began;
    crdt::Digest digest;                // of the leaf at that time
    std::set<NodeNumber> in_vain = {};  // holders whose latest answer had nothing that may be lacking here
  };

  struct Pause {
    Instant began, ends{INT64_MIN};
    Duration idle_before;  // Host::idle_time() at the beginning
  };

  bool has_grown() const;
  bool should_yield() const;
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
  std::optional<PartitionId> at_;  // nothing: it waits for the next round
  bool is_round_ = false;          // Otherwise, only that partition is checked, to find its old baselines.
  Instant next_{INT64_MIN};
  Pause pause_;
  uint64_t stored_at_round_ = 0;                    // the size of the store when the latest round began
  std::array<uint64_t, kTreeLeaves> leaf_bytes_{};  // what has been read of the partition `at_`
  Instant answer_by_{INT64_MIN};                    // to what was asked last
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
