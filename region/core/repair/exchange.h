#pragma once
// Exchange of a partition: the receiver pulls, the sender scans. Inside a region and between regions
// alike. The sender's clock from before its scan is joined once everything has arrived
// (docs/internals/data-model.md, rules 9 to 11, and 16).
//
//   receiver                     sender
//   Pull(scan 0)        ------>  begins a scan
//   Chunk(clock, ids)   <------
//   Pull(scan, cursor)  ------>
//   Chunk(units)        <------
//   Pull(scan, cursor)  ------>
//   Chunk(entries, last, committed, promise) <------  ends the scan
//
// Inside a region the request ids come first, page by page, then the rows: whoever joins a clock knows the
// ids of all that is in it. Rows are newer than the clock from before the scan by what entered meanwhile, so
// the deltas of that come at last, as they were logged: afterwards no row is ahead of the clock. A cursor is
// 'i' and the last id, 'd' and the last place, or 'l' and the numbers of the next delta and of the next chunk
// of what the sender itself has not merged yet; empty: the beginning.
//
// Sending rows as they were when the scan began would need old versions of all that changes, for as long as
// another continent takes to fetch a partition.
//
// Chunks are kept aside, durably, until the last one is there: merged rows are ahead of the clock, and what a
// coordinator reads from such rows is known to nobody else.
//
// Every step may be lost or come twice; the receiver asks again, and begins again when the sender no longer
// knows the scan.
//
// What is not committed may still be lost in its region, and would stay in another one for good: there the
// last chunk follows when all that was told of the own region's updates is committed. A region that cannot
// commit them begins no exchange.

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Exchanges {
 public:
  static constexpr size_t kPullsMax = 8;     // at once; the rest waits
  static constexpr size_t kSmallPulls = 8;   // by difference, with one chunk at most, count as one
  static constexpr size_t kScansMax = 1024;  // per node
  static constexpr size_t kChunkBytes = 256u << 10;
  static constexpr size_t kApplyBytes = 1u << 20;  // merged at once; other work goes on in between
  static constexpr size_t kUncommittedMax = 2;     // partitions that another region's exchange has changed
  static constexpr Duration kUncommittedPatience = Duration::seconds(2);
  static constexpr size_t kIdsPerChunk = 2'000;         // about 130 KiB
  static constexpr size_t kPendingBytesMax = 8u << 20;  // conditional writes of the last chunk
  static constexpr Duration kPatience = Duration::millis(1000);
  static constexpr uint32_t kAsksMax = 5;   // unanswered, before other partitions that wait have their turn
  static constexpr uint32_t kAsksSome = 2;  // unanswered, before another node may stand in
  static constexpr Duration kLookAgain = Duration::millis(100);  // at pulls that wait for their answers
  static constexpr Duration kScanIdle = Duration::seconds(30);
  static constexpr Duration kScanDone =
      Duration::seconds(3);  // after the last chunk, which may have to be sent again
  static constexpr Duration kScanDoneFar = Duration::seconds(10);    // it may have had to ask for it often
  static constexpr Duration kCommitPatience = Duration::seconds(5);  // what was told

  using Wake = std::function<Partition*(PartitionId)>;  // See HeldPartitions::wake().
  struct Pulled {
    PartitionId partition{};
    NodeNumber from{};
    bool vote = false;  // of the sender, when its scan began
    bool lost = false;  // it was to regain what this node's memory has lost
  };
  using PartMerged = std::function<void(PartitionId)>;
  using NoteForgot = std::function<bool(NodeNumber, uint32_t)>;  // Memory::note_forgot()
  using Done = std::function<void(const Pulled&)>;

  // Takes a delta that is not known yet into the partition. False: it cannot enter now.
  using Enter = std::function<bool(PartitionId, const Entry&)>;

  // `done`: the partition's clock now has all that the sender had when the pull ended.
  // `part_merged`: a part was merged and logged, and others follow, which may have to wait for what it has.
  Exchanges(const NodeState& node, Work& work, Journal& journal, HeldRows& held, Wake wake, Enter enter,
            PartMerged part_merged, NoteForgot note_forgot, Done done)
      : node_(node),
        work_(work),
        journal_(journal),
        held_(held),
        wake_(std::move(wake)),
        enter_(std::move(enter)),
        part_merged_(std::move(part_merged)),
        note_forgot_(std::move(note_forgot)),
        done_(std::move(done)) {}

  // Pulls a partition from a node, unless that is going on or waiting already. `lost`: to regain what this
  // node's memory has lost (rule 16). `lacks`: what it is wanted for, if that is known. Where another pull
  // has brought that by then, this one does not begin.
  void want(PartitionId partition, NodeNumber from, bool lost, crdt::DotSet lacks = {});
  bool wanted(PartitionId partition) const;
  // False: it has been asked for the partition again and again, in vain.
  bool answers(PartitionId partition, NodeNumber from) const;
  // Whether the partition is merging rows of a node of this region that may not count in the epoch. A promise
  // would then omit updates that this replica is about to have.
  bool merges_from_outside(PartitionId partition, const Epoch& epoch) const;
  bool idle() const { return pulls_.empty() && queue_.empty() && applying_.empty() && later_.empty(); }
  // Everything that runs is abandoned, in the log too once `batch` is committed; the partition begins again.
  void abandon(PartitionId partition, storage::Batch& batch);
  void abandon_all(storage::Batch& batch);
  // The partition begins again: nothing of an exchange is left.
  void forget(PartitionId partition);
  // The partition has been reset: who pulls it begins again.
  void drop_scans(PartitionId partition) {
    std::erase_if(scans_, [&](const auto& scan) { return scan.second.partition == partition; });
    told_uncommitted_.erase(partition);
  }

  void on_pull(NodeNumber from, const Pull& pull);
  void on_chunk(NodeNumber from, const Chunk& chunk);
  void on_pull_gone(NodeNumber from, const PullGone& gone);
  void on_peer_down(NodeNumber node);
  void tick();

  // At recovery, from the log.
  Status replay(const PullBeginRecord& record);
  Status replay(const DifferenceBeginRecord& record);
  Status replay(const PullChunkRecord& record);
  Status replay(const PullAppliedRecord& record);
  Status replay(const PullAbandonRecord& record);
  // After all that: what has arrived completely goes on, the rest is dropped with `batch`.
  void recovered(Partition& partition, storage::Batch& batch);

 private:
  struct Wanted {
    PartitionId partition{};
    NodeNumber from{};
    bool lost = false;
    uint64_t id = 0;  // of a pull that has been asked for already: its sender may have begun
    uint32_t unanswered = 0;
    crdt::Difference compared = {};  // with that question
    crdt::DotSet lacks = {};
  };
  struct Running {
    NodeNumber from{};
    bool lost = false;
    bool begun = false;
    bool dropped = false;  // a chunk came, and there was no room
    bool held = false;     // the next one is asked for when fewer others bring many
    uint32_t unanswered = 0;
    uint64_t id = 0, scan = 0;
    // Clock and sums of this replica when it chose the id, to exchange by difference: a repeated question
    // says the same.
    crdt::Difference compared;
    crdt::DotSet lacks;  // as with want()
    Bytes cursor;
    Instant asked;
    bool vote = false;  // of its sender, and what that had promised: with the last chunk
    Epoch promised;
  };
  struct Serving {
    PartitionId partition{};
    NodeNumber to{};
    uint64_t pull = 0;
    crdt::DotSet clock;
    Bytes equal;  // by difference: leaves that are left out
    bool vote = false;
    uint64_t entered = 0;  // number of the first delta that entered after the scan began
    bool done = false;
    Instant used;
    Bytes sent_cursor;  // of the chunk that was sent last
    Instant sent{INT64_MIN / 2};
    bool far = false;  // for another region
    // Its receiver has no vote here, and gets nothing that may yet be lost.
    bool outside = false;
    bool lost = false;  // for who has lost its memory
    // When the last row was told to another region: what has to be committed before the exchange ends, and
    // the number of the delta that would have entered next.
    std::optional<crdt::DotSet> told;
    uint64_t told_end = 0;
    Instant told_at;
  };
  using Scans = std::map<uint64_t, Serving>;  // by scan number

  bool is_near(NodeNumber node) const { return node_.region_of(node) == node_.region; }
  void stop(PartitionId partition, storage::Batch& batch);
  void give_up(PartitionId partition);
  bool is_from_former_replica(const Partition& partition, NodeNumber from, const Chunk& chunk) const;
  void start_next();
  void drop_departed();
  bool gives_way(PartitionId partition, const Running& running, bool silent) const;
  void ask(PartitionId partition, Running& running);
  void compare(const Partition& partition, Running& running) const;
  bool begin(Partition& partition, Running& running, const Chunk& chunk, storage::Batch& batch) const;
  // What a chunk borrows from.
  struct Held {
    std::vector<std::pair<Bytes, Bytes>> ids;
    crdt::Replica::Chunk rows;
    std::vector<Backlog::Sendable> entries;
    Bytes staged;
    Bytes next;
  };
  void answer(NodeNumber from, const Pull& pull, Instant heard);
  void answer_later(NodeNumber from, const Pull& pull, Instant heard);
  void answer_those_that_wait();
  static crdt::Difference difference(const Partition& partition, const Pull& pull);
  Scans::iterator begin_scan(Partition& partition, NodeNumber from, const Pull& pull);
  Scans::iterator end_scan(Scans::iterator scan);
  bool end_scans(PartitionId partition);
  bool may_end(const Partition& partition, const Serving& serving) const;
  bool needs_other_regions(const Partition& partition) const;
  bool give_up_if_late(const Partition& partition, const Serving& serving);
  // False: learners have been sent as much as topology::Revision::bytes_per_second allows.
  bool refill_teaching_budget(const Partition& partition, NodeNumber to);
  bool is_outside(const Partition& partition, NodeNumber to) const;
  bool admit_scan(const Partition& partition, NodeNumber to, const Pull& pull);
  void note_told(const Partition& partition, Serving& serving);
  bool is_late(const Serving& serving) const;
  bool is_under_way(const Serving& serving, BytesView cursor) const;
  bool fill(Partition& partition, Serving& serving, uint64_t scan, Chunk& out, Held& held);
  void fill_ids(Partition& partition, bool local, Chunk& out, Held& held);
  bool fill_entries(Partition& partition, const Serving& serving, Chunk& out, Held& held);
  static uint64_t add_staged(const Partition& partition, uint64_t number, bool local, Chunk& out, Held& held);
  static bool add_pending(const Partition& partition, Chunk& out);
  void drop(Partition& partition, storage::Batch& batch);
  bool expects_little(PartitionId partition) const;
  size_t weight(PartitionId partition) const;
  size_t begun() const;
  bool may_go_on(PartitionId partition) const;
  bool brings_own(const Partition& partition, const Chunk& chunk) const;
  Entry as_possible_outcome(Entry entry) const;
  bool may_stage(const Partition& partition) const;
  void keep_aside(Partition& partition, const PullChunkRecord& record, BytesView bytes,
                  storage::Batch& batch);
  bool admit_merge(const Partition& partition);
  void apply_some(PartitionId partition);
  enum class Applied : uint8_t { chunk, all, later };
  Result<Applied> apply_next(Partition& partition, Bytes& chunk, storage::Batch& batch, bool replayed);
  Status apply_rows(Partition& partition, const PullChunkRecord& record, storage::Batch& batch);
  void finish(Partition& partition, storage::Batch&& batch);
  Status commit_replayed(storage::Batch&& batch);

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  Wake wake_;
  Enter enter_;
  PartMerged part_merged_;
  NoteForgot note_forgot_;
  Done done_;
  std::vector<Wanted> queue_;  // at most one for each partition and node
  std::map<PartitionId, Running> pulls_;
  std::set<PartitionId> applying_;  // all chunks are there
  // What came from other regions and is merged here, until enough replicas have it.
  struct Merged {
    Instant since;
    size_t weight = 0;
  };
  std::map<PartitionId, Merged> merged_;
  Scans scans_;
  // What exchanges with other regions have told in vain, since it did not commit: the next one waits for it.
  std::map<PartitionId, crdt::DotSet> told_uncommitted_;
  struct Later {
    Pull pull;
    Bytes cursor, sums;  // what the pull's refer to
    Instant heard;
  };
  std::map<std::pair<NodeNumber, PartitionId>, Later> later_;  // pulls that wait for their answers
  Instant looked_{INT64_MIN / 2};
  int64_t teach_bytes_ = 0;  // what learners may be sent now
  Instant taught_{INT64_MIN / 2};
  uint64_t next_pull_ = 0;
};

}  // namespace atolldb::region
