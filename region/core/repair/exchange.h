#pragma once
// The anti-entropy sync of a partition, inside a region or between regions: the receiver pulls, and the
// sender scans. When all chunks have arrived, the receiver joins the version vector that the sender had
// before its scan (docs/internals/data-model.md, rules 9 to 11, and 16).
//
//   receiver                     sender
//   Pull(scan 0)        ------>  begins a scan
//   Chunk(clock, ids)   <------
//   Pull(scan, cursor)  ------>
//   Chunk(units)        <------
//   Pull(scan, cursor)  ------>
//   Chunk(entries, last, committed, promise) <------  ends the scan
//
// Inside a region, the request ids come first, page by page, and then the rows. A replica that joins a
// version vector thus knows the ids of all its updates. The rows may include updates made during the scan, so
// the logged deltas of those updates come last. Afterwards the version vector covers every row.
// A cursor is empty (the beginning), 'i' and the last id, 'd' and the last row position, or 'l' and the
// numbers of the next delta (exchange_cursor.h).
//
// If the sender's backlog has all that the receiver lacks, the sync consists of those deltas alone (rule
// 114). An interrupted sync keeps its chunks, and a new scan adds the remaining rows and the deltas since the
// first scan (rule 115). The sender keeps no state for that, apart from its backlog (rule 113).
//
// Between regions, a Pull grants a credit of several chunks, which the sender reads ahead and passes to a
// paced link (rule 94, sync_links.h). The receiver stores chunks only in the order in which they were read.
//
// The sender scans its live rows. A snapshot would have to keep the old version of every changed row for as
// long as a distant region takes to fetch the partition.
//
// The receiver stores (*stages*) the chunks on disk until the last one arrives. Rows merged earlier would be
// ahead of the version vector, and a coordinator would read values that no other replica knows.
//
// Any message may be lost or duplicated. The receiver repeats its request, and asks for another scan if the
// sender no longer knows the scan.
//
// An uncommitted update may still be lost in its own region, but would stay in another region forever. The
// last chunk therefore goes to another region only when all updates of the sender's region that the sync has
// revealed are committed. A region that cannot commit those updates begins no further sync of the partition.

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "region/core/repair/move_pace.h"
#include "region/core/repair/sync_links.h"
#include "region/core/repair/sync_progress.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Exchanges {
 public:
  static constexpr size_t kPullsMax = 8;     // concurrent pulls; further pulls wait
  static constexpr size_t kSmallPulls = 8;   // This many small syncs (expects_little()) count as one pull.
  static constexpr size_t kScansMax = 1024;  // concurrent scans that one node serves
  static constexpr size_t kChunkBytes = 256u << 10;
  static constexpr size_t kLongSyncChunks = 4;     // A sync of so many chunks holds logs, and can be resumed.
  static constexpr size_t kApplyBytes = 1u << 20;  // bytes merged in one step; other work runs between steps
  // At most this many partitions at a time have merged a large remote sync that is not committed yet.
  static constexpr size_t kUncommittedMax = 2;
  static constexpr Duration kUncommittedPatience = Duration::seconds(2);
  static constexpr size_t kIdsPerChunk = 2'000;         // about 130 KiB
  static constexpr size_t kPendingBytesMax = 8u << 20;  // bytes of conditional writes in the last chunk
  static constexpr Duration kPatience = Duration::millis(1000);
  static constexpr uint32_t kAsksMax = 5;   // unanswered requests before waiting partitions get their turn
  static constexpr uint32_t kAsksSome = 2;  // unanswered requests before another sender may be tried
  static constexpr Duration kLookAgain = Duration::millis(100);  // interval for retrying deferred pulls
  static constexpr Duration kScanIdle = Duration::seconds(30);
  static constexpr Duration kScanDone =
      Duration::seconds(3);  // A finished scan stays this long, in case its last chunk must be resent.
  // A finished scan stays longer for a receiver in another region, which may need many retries.
  static constexpr Duration kScanDoneFar = Duration::seconds(10);
  // The sender waits this long for the updates that it has sent to commit, and then gives up the scan.
  static constexpr Duration kCommitPatience = Duration::seconds(5);

  using Wake = std::function<Partition*(PartitionId)>;  // See HeldPartitions::wake().
  struct Pulled {
    PartitionId partition{};
    NodeNumber from{};
    bool vote = false;       // The sender was a voting member when its scan began.
    bool lost = false;       // The pull was part of a recovery from an empty or outdated disk.
    crdt::Hlc covered = {};  // See Chunk::covered.
  };
  using PartMerged = std::function<void(PartitionId)>;
  using NoteForgot = std::function<bool(NodeNumber, uint32_t)>;  // Memory::note_forgot()
  using Done = std::function<void(const Pulled&)>;

  // Logs and merges a received delta. Returns false if the partition cannot accept the delta now.
  using Enter = std::function<bool(PartitionId, const Entry&)>;

  // `done` is called when the partition's version vector covers all that the sender had at the end of the
  // pull. `part_merged` is called when a chunk is merged and logged, since later chunks may wait for it.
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

  // Pulls a partition from a node, unless that pull is already running or queued. `lost` marks a recovery
  // from an empty or outdated disk (rule 16). `lacks` names the missing updates, if they are known. The pull
  // is skipped if another pull brings those updates first.
  void want(PartitionId partition, NodeNumber from, bool lost, crdt::DotSet lacks = {});
  bool wanted(PartitionId partition) const;
  bool wanted_from_afar(PartitionId partition) const;
  // Returns a number that grows whenever this process receives or merges a part of any sync.
  uint64_t progress() const { return progress_; }
  const SyncProgress& meter() const { return meter_; }
  SyncProgress::Report report() const;
  // Returns the oldest log record that a running scan has yet to send.
  std::optional<storage::LogPosition> first_needed_record() const;
  Duration send_delay(NodeNumber to) const { return sender_.delay(to); }
  // Returns how much longer a sync of the partition may wait for followers (rule 51), or zero.
  Duration postponed_for(const Partition& partition) const;
  // Returns false if `from` has left repeated requests for the partition unanswered.
  bool answers(PartitionId partition, NodeNumber from) const;
  // Returns whether the partition is merging a sync from a node of this region that may not be a replica in
  // `epoch`. This replica must not promise `epoch` yet, as the promise would omit the sync's updates.
  bool merges_from_outside(PartitionId partition, const Epoch& epoch) const;
  bool idle() const {
    return pulls_.empty() && queue_.empty() && applying_.empty() && later_.empty() && sender_.idle();
  }
  // Abandons queued and running pulls before a partition is reset. The log records for that go into `batch`.
  void abandon(PartitionId partition, storage::Batch& batch);
  void abandon_all(storage::Batch& batch);
  // Forgets the running sync of a partition that is reset.
  void forget(PartitionId partition);
  // Drops the scans of a partition that was reset. Their receivers restart their pulls.
  void drop_scans(PartitionId partition) {
    std::erase_if(scans_, [&](const auto& scan) { return scan.second.partition == partition; });
    told_uncommitted_.erase(partition);
    offered_.erase(partition);
  }
  // Another region may pull the partition only to spare the stream these updates (rule 42).
  void note_offered(PartitionId partition, const crdt::DotSet& dots) { offered_[partition].join(dots); }

  void on_pull(NodeNumber from, const Pull& pull);
  void on_chunk(NodeNumber from, const Chunk& chunk);
  void on_part(NodeNumber from, const ChunkPart& part);
  void on_ack(NodeNumber from, const ChunkAck& ack);
  void on_pull_gone(NodeNumber from, const PullGone& gone);
  void on_ask(NodeNumber from, const AskSync& ask, const Partition& partition);
  void on_peer_down(NodeNumber node);
  // Takes the steps that have waited for their rows or log records to come from the disk.
  void continue_reading();
  void tick();

  // These functions replay log records during recovery.
  Status replay(Partition& partition, const PullChunkRecord& record);
  Status replay(Partition& partition, const PullAppliedRecord& record);
  Status replay(Partition& partition, const PullAbandonRecord& record);
  Status replay(Partition& partition, const PullSourceRecord& record);
  // Ends the log replay. `batch` gets the changes that drop a sync which can neither be merged nor resumed.
  void recovered(Partition& partition, storage::Batch& batch);

 private:
  struct Wanted {
    PartitionId partition{};
    NodeNumber from{};
    bool lost = false;
    uint64_t id = 0;  // set if the pull was already sent, because its sender may have begun a scan
    uint32_t unanswered = 0;
    crdt::Difference compared = {};  // the version vector and Merkle leaf sums that the pull has sent
    crdt::DotSet lacks = {};
    bool is_refresh = false;
  };
  struct Running {
    NodeNumber from{};
    bool lost = false;
    bool begun = false;
    bool dropped = false;  // A chunk arrived, and the disk had no room for it.
    bool held = false;     // The next chunk is requested when fewer large pulls are running.
    uint32_t unanswered = 0;
    uint64_t id = 0, scan = 0;
    PullKind kind = PullKind::ordinary;
    Instant began;
    uint64_t chunks = 0, bytes = 0;  // This pull has stored these.
    uint64_t taken = 0;              // This is the serial number of the last stored chunk of a streamed sync.
    // The version vector and leaf sums that this replica had when it chose `id`, for a sync by difference. A
    // repeated request sends the same values.
    crdt::Difference compared;
    crdt::DotSet lacks;  // the missing updates, if they are known (see want())
    Bytes cursor;
    Instant asked;
    bool vote = false;  // The last chunk sets `vote`, `covered` and `promised`, which describe the sender.
    crdt::Hlc covered;
    Epoch promised;
  };
  struct Serving {
    PartitionId partition{};
    NodeNumber to{};
    uint64_t pull = 0;
    crdt::DotSet clock;
    Bytes equal;  // the Merkle leaves that are equal at both nodes, and are not sent
    bool vote = false;
    crdt::Hlc covered;
    uint64_t entered = 0;  // the number of the first delta that was logged after the scan began
    // The backlog's entries from `backlog_begin` up to `backlog_end` include the deltas of `lacks`. The first
    // of those entries is logged at `backlog_at`.
    crdt::DotSet lacks;
    uint64_t backlog_begin = 0, backlog_end = 0;
    storage::LogPosition backlog_at;
    std::optional<crdt::DotSet> awaited;  // This is set if the sync can be resumed (ResumePoint).
    // A resumed scan has verified its first leaf up to this position. It is unset once that is complete.
    std::optional<Bytes> verified;
    // The next chunk is expected to need so many bytes of rows, or so many log records.
    size_t bytes_ahead = 0, records_ahead = 1'024;
    uint64_t data_bytes = 0;  // the size of the partition's rows
    PullGone failure;         // This says why the scan has failed.
    bool done = false;
    Instant used;
    Bytes sent_cursor;  // the cursor of the chunk that was sent last
    Instant sent{INT64_MIN / 2};
    bool far = false;  // The receiver is in another region.
    // This is the receiver's version vector if the stream could deliver the same updates as this sync.
    std::optional<crdt::DotSet> streamable_from;
    // The receiver is no replica in this region, so the updates sent to it must commit first (may_end()).
    bool outside = false;
    bool lost = false;  // The receiver is recovering from an empty or outdated disk.
    Epoch epoch;        // the partition's highest epoch when the scan began
    // These fields are set when the last row is sent, if `outside` is set. `told` holds the updates that must
    // commit before the sync ends, and `told_end` is the number of the first delta that the sync leaves out.
    std::optional<crdt::DotSet> told;
    uint64_t told_end = 0;
    Instant told_at;
    // Before the delta with the number `checked`, this replica had the updates of `ordered` (check_order()).
    uint64_t checked = 0;
    crdt::DotSet ordered;
    // A streamed scan has read `serial` chunks, and goes on at the cursor `next`, not before `due`. The
    // chunks up to `taken` are stored, and the other chunks up to `rewound` are lost.
    uint64_t serial = 0, serial_max = 0, taken = 0, rewound = 0;
    Bytes next;
    Instant due{INT64_MIN / 2};

    bool has_credit() const { return serial < serial_max && !done && pull != 0; }
  };
  using Scans = std::map<uint64_t, Serving>;                   // by scan number
  enum class Step : uint8_t { done, later, reading, failed };  // `reading` waits for continue_reading().

  struct Held;

  bool is_near(NodeNumber node) const { return node_.region_of(node) == node_.region; }
  // These two end a running pull. Its chunks stay if `may_resume` is set, and if the sync can be resumed.
  void stop(PartitionId partition, storage::Batch& batch, bool may_resume = false);
  void give_up(PartitionId partition, bool may_resume = false);
  bool is_from_former_replica(const Partition& partition, NodeNumber from, const Chunk& chunk) const;
  // These are in exchange_delegation.cc.
  bool is_delegated(PartitionId partition) const;
  void redirect_delegation(PartitionId partition, NodeNumber source);
  bool is_long_sync(const Partition& partition, const Chunk& chunk, size_t factor = 1) const;
  bool try_postpone(const Partition& partition, const Chunk& chunk);
  bool try_delegate(Partition& partition, NodeNumber from, const Chunk& chunk);
  // These are in exchange_resumes.cc.
  bool try_pause(Partition& partition);
  void drop_paused(PartitionId partition, storage::Batch& batch);
  void expire_paused();
  void plan_resumption(const Partition& partition, Running& running) const;
  static void describe_stored(const Partition& partition, const Running& running, Pull& pull);
  static void note_source(Partition& partition, const PullSourceRecord& record, storage::Batch& batch);
  static void advance_resume_point(Partition& partition, const PullChunkRecord& record,
                                   storage::Batch& batch);
  void note_restart(const Partition& partition, NodeNumber from, const char* why,
                    uint64_t log_bytes_needed = 0);
  static bool may_resume_soon(const Partition& partition, const Pull& pull);
  static PullGone::Why refusal_of(const Partition& partition, const Pull& pull);
  bool is_worth_resuming(const Partition& partition) const;
  bool awaits_resumable_start(const Partition& partition, const Pull& pull, Instant heard) const;
  static std::optional<crdt::DotSet> awaited_dots(const Partition& partition);
  // These are in exchange_holds.cc.
  void note_finished(const Partition& partition, const Running& running);
  void refresh_finished();
  using Needs = std::map<NodeNumber, SyncNeeds>;
  void add_need(PartitionId partition, std::optional<NodeNumber> from, Needs& needs) const;
  void send_needs(const Needs& needs);
  void tell_need(PartitionId partition, NodeNumber from);
  void tell_needs();
  bool needs_log(const Running& running, const Partition& partition) const;
  // These are in exchange_deltas.cc.
  bool may_use_backlog(const Partition& partition, NodeNumber to, const Pull& pull) const;
  static void take_from_backlog(const Partition& partition, crdt::DotSet&& lacks, Serving& serving);
  Step fill_entries(Partition& partition, Serving& serving, Chunk& out, Held& held);
  Step fill_from_backlog(Partition& partition, Serving& serving, Chunk& out, Held& held);
  Step read_deltas(const Partition& partition, Serving& serving,
                   std::span<const storage::LogPosition> records, Chunk& out, Held& held) const;
  // These are in exchange_report.cc.
  static uint64_t bytes_of_rows(const Partition& partition);
  bool is_repairing() const;
  std::string find_obstacle() const;
  static uint64_t estimate_bytes_left(const Partition& partition, const Serving& serving, const Chunk& chunk);
  // These are in exchange_streams.cc.
  uint32_t credit_for(PartitionId id, const Running& running) const;
  bool take_streamed(NodeNumber from, const Chunk& chunk);
  void note_credit(Serving& serving, const Pull& pull) const;
  void stream_to(NodeNumber to);
  void stream_to_all();
  void tick_streams();
  Step check_order(Partition& partition, Serving& serving) const;

  void start_next();
  void drop_departed();
  bool gives_way(PartitionId partition, const Running& running, bool silent) const;
  void ask(PartitionId partition, Running& running, bool is_repeated = false);
  void compare(const Partition& partition, Running& running) const;
  bool begin(Partition& partition, Running& running, const Chunk& chunk, storage::Batch& batch);
  // Owns the bytes that an outgoing chunk refers to.
  struct Held {
    std::vector<std::pair<Bytes, Bytes>> ids;
    crdt::Replica::Chunk rows;
    std::vector<Backlog::Sendable> entries;
    Bytes staged;
    Bytes next;
  };
  void answer(NodeNumber from, const Pull& pull, Instant heard);
  bool must_wait_for_merge(const Partition& partition, NodeNumber to, bool is_lost) const;
  Step send_chunk(Partition& partition, Scans::iterator scan, BytesView cursor);
  void answer_later(NodeNumber from, const Pull& pull, Instant heard);
  void answer_those_that_wait(bool is_due = false);
  static crdt::Difference difference(const Partition& partition, const Pull& pull);
  Scans::iterator begin_scan(Partition& partition, NodeNumber from, const Pull& pull);
  Scans::iterator end_scan(Scans::iterator scan);
  bool end_scans(PartitionId partition);
  bool may_end(const Partition& partition, const Serving& serving) const;
  bool needs_other_regions(const Partition& partition) const;
  bool give_up_if_late(const Partition& partition, const Serving& serving);
  // These return whether a sync brings the partition to a future replica, so that `pace_` applies.
  bool sends_move(const Partition& partition, NodeNumber to) const;
  bool receives_move(PartitionId partition) const;
  // These two apply the pace of moves and the shares of the disk (rule 81) to a step of the receiver.
  bool may_receive(PartitionId partition, MovePace::Step step) const;
  void note_received(PartitionId partition, MovePace::Step step, size_t bytes);
  void adjust_pace();
  bool is_outside(const Partition& partition, NodeNumber to) const;
  bool admit_scan(const Partition& partition, NodeNumber to, const Pull& pull);
  void note_told(const Partition& partition, Serving& serving);
  bool is_late(const Serving& serving) const;
  bool is_under_way(const Serving& serving, BytesView cursor) const;
  Step fill(Partition& partition, Serving& serving, uint64_t scan, Chunk& out, Held& held);
  void fill_ids(Partition& partition, bool local, Chunk& out, Held& held);
  Step fill_rows(Partition& partition, Serving& serving, uint64_t scan, Chunk& out, Held& held);
  void end_rows(const Partition& partition, Serving& serving, Chunk& out, Held& held);
  bool awaits_rows(const Partition& partition, const crdt::Leaves& equal, BytesView cursor, BytesView next,
                   size_t bytes) const;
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
  bool awaits_chunk(const Partition& partition) const;
  void note_chunk(const Chunk& chunk) const;
  void apply_some(PartitionId partition);
  enum class Applied : uint8_t { chunk, all, later, reading };
  Result<Applied> apply_next(Partition& partition, Bytes& chunk, storage::Batch& batch, bool replayed);
  Status apply_rows(Partition& partition, const PullChunkRecord& record, storage::Batch& batch);
  void finish(Partition& partition, storage::Batch&& batch);

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  Wake wake_;
  Enter enter_;
  PartMerged part_merged_;
  NoteForgot note_forgot_;
  Done done_;
  std::vector<Wanted> queue_;  // at most one entry per partition and node
  std::map<PartitionId, Running> pulls_;
  std::set<PartitionId> applying_;         // partitions whose chunks have all arrived
  std::map<PartitionId, Instant> paused_;  // These syncs were interrupted at these times, and can be resumed.
  // After a long sync, the stream needs the senders' logs for a while. A recovering node needs them until it
  // votes, and refreshes the partition meanwhile.
  struct Finished {
    NodeNumber from{};
    Instant at, asked;  // These are the ends of the latest sync, and the time of the latest refresh.
    Duration held_for;
    Instant held_until;
  };
  std::map<PartitionId, Finished> finished_;
  std::set<NodeNumber> holders_;  // These nodes were last asked to hold their logs.
  Instant next_needs_{INT64_MIN};
  bool are_scans_reading_ = false;
  std::set<PartitionId> reading_merges_;
  // These partitions were fetched in full after Counted::partitions_lost had reached these values.
  std::map<PartitionId, uint64_t> fetched_in_full_;
  SyncProgress meter_;
  // A sync from another region that this node has merged, and that too few replicas have for a commit.
  struct Merged {
    Instant since;
    size_t weight = 0;
  };
  std::map<PartitionId, Merged> merged_;
  // An entry outlasts its coordinator, so that repeated elections cannot postpone a sync for ever.
  struct Postponed {
    crdt::DotSet clock;  // the sender's version vector
    Instant until;
  };
  std::map<PartitionId, Postponed> postponed_;
  Scans scans_;
  // Updates that a sync has sent to another region or a future replica, but that did not commit in time.
  // Further syncs to such receivers wait until these updates commit.
  std::map<PartitionId, crdt::DotSet> told_uncommitted_;
  std::map<PartitionId, crdt::DotSet> offered_;  // See note_offered().
  struct Later {
    Pull pull;
    Bytes cursor, sums;  // the bytes that the views in `pull` refer to
    Instant heard;
  };
  std::map<std::pair<NodeNumber, PartitionId>, Later> later_;  // deferred pulls
  Instant looked_{INT64_MIN / 2};
  MovePace pace_;
  uint64_t next_pull_ = 0;
  uint64_t progress_ = 0;
  ChunkSender sender_{node_, work_};
  ChunkReceiver receiver_{node_, work_,
                          [this](NodeNumber from, const Chunk& chunk) { return take_streamed(from, chunk); }};
  Instant streamed_at_;
  size_t streamed_bytes_ = 0;          // Streamed scans have read these bytes in the event at `streamed_at_`.
  bool are_partitions_small_ = false;  // The rows of the latest streamed sync have fitted into one chunk.
};

}  // namespace atolldb::region
