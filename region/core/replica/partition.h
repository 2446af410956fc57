#pragma once
// One replica of one partition: its rows, and the public members ("parts") that hold its replication state.
// Callers use the parts directly. The methods of Partition make the changes that span several parts or write
// the log.
//
// Invariants:
// - Every update passes through merge(), whether a client, another replica or another region brings it.
//   merge() logs the update, and changes the rows and all parts together.
// - The version vector of data() contains exactly the merged updates. A conditional write is merged only when
//   its *verdict*, the decision whether it takes effect, is committed.
// - Replaying the log from the last checkpoint restores everything that this replica has acknowledged.

#include <algorithm>
#include <array>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "crdt/base/ensure.h"
#include "crdt/deltas/delta.h"
#include "crdt/replica/replica.h"
#include "crdt/types/counters/plain_add.h"
#include "crdt/types/strings/plain_set.h"
#include "region/core/formats/record.h"
#include "region/core/replica/backlog.h"
#include "region/core/replica/change_index.h"
#include "region/core/replica/commits.h"
#include "region/core/replica/conditional_writes.h"
#include "region/core/replica/conflict_index.h"
#include "region/core/replica/entered_deltas.h"
#include "region/core/replica/epochs.h"
#include "region/core/replica/last_changes.h"
#include "region/core/replica/moved_keys.h"
#include "region/core/replica/outbox_index.h"
#include "region/core/replica/progress_watch.h"
#include "region/core/replica/remote_progress.h"
#include "region/core/replica/request_ids.h"
#include "region/core/replica/staged_chunks.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

// The following functions return a constant, unless a test has activated a canary (a seeded bug).
bool rivals_are_judged();
// With a seeded bug in conditional writes, reads do not record their epoch, because that would hide the bug.
bool verdicts_are_faulty();
// Returns whether a checkpoint waits for a half-merged update, or else keeps its remaining steps.
bool checkpoints_respect_merges();

enum class Merged : uint8_t {
  merged,
  known,      // The version vector has the update already.
  not_ready,  // An earlier increment is missing (rule 13), or a large update of the key is being merged.
  no_room,    // The store accepts no writes now.
  broken,     // The bytes are not a delta.
  damaged,    // A corrupt row was read. Nothing was stored, and the partition will be reset.
};

// A SET that has passed the checks for the fast path. The object is valid until the replica changes.
struct PlainSet {
  crdt::PlainHead head;
  crdt::strings::PlainPlace place;
  BytesView live;  // The new value's encoding, which is a part of the encoded update.
  uint64_t until_ms = crdt::kNever;
  bool may_name_row = true;  // The coordinator can vouch for the row that it has found (FoundRow).
};

// An update of another region that may take a fast path, as far as its key and its dot tell.
struct PlainArrival {
  crdt::PlainHead head;
};

class Coordinator;

class Partition {
  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  crdt::Replica data_;  // Several members refer to `data_`, so it is constructed first.
  PendingQueue buffered_;

 public:
  Partition(const NodeState& node, Work& work, Journal& journal, HeldRows& held, PartitionId id);

  const PartitionId id;
  bool is_awake = false;  // Node visits the partition in its next tick.
  Epochs epochs;
  Commits commits;
  ConditionalWrites conditional;
  Backlog backlog;
  RequestIds request_ids;
  ConflictIndex conflicts;
  ChangeIndex changes;
  StagedChunks staging;
  EnteredDeltas entered_deltas;
  RemoteProgress remote;
  LastChanges last_changes{node_, work_.key_stamps};
  ProgressOrder progress_order;
  UncommittedWatch uncommitted_watch;
  // This process has reserved these dots for prepared updates, whose records have these keys (rule 108).
  std::map<Dot, Key> reserved_dots;

  // -- Membership

  // Returns the replicas that count toward quorums under the highest known epoch.
  const Members& members() const;
  // A node that is not a member is a future replica or a former one.
  bool is_member() const { return members().has(node_.self); }
  // Returns whether this future replica began empty in `stage` of a ring change (rule 21). It must erase
  // older data, because clients may have retried those writes while this node was out of the ring.
  bool learns_in(uint32_t stage) const { return learns_in_ == stage + 1; }
  void begin_to_learn(uint32_t stage) {
    learns_in_ = stage + 1;
    dirty_ = true;
  }
  bool has_nothing() const { return data_.clock().empty() && !conditional.any() && !staging.any(); }
  // Returns whether this node is a member, or may have become one since its disk was last current.
  bool may_count() const;
  // Returns whether `node` is a member, or will be one when the present change of the ring has ended.
  bool listens_to(NodeNumber node) const;
  // Returns whether `node` is a replica in the later ring of `epoch`. This node may be two changes behind.
  bool counts_in(const Epoch& epoch, NodeNumber node) const {
    return stage_of(epoch) > stage_of(promised()) && !node_.rings.is_unknown(stage_of(epoch)) &&
           node_.rings.members(id, stage_of(epoch)).has(node);
  }

  // -- Updates

  crdt::Replica& data() { return data_; }
  const crdt::Replica& data() const { return data_; }
  // Returns the rows of all partitions of the node.
  StoreRows& rows() { return held_.rows; }
  // Logs and merges an update, and promises the entry's epoch, or `epoch` if the entry names none. A
  // conditional write that is not committed yet is only logged, and carry_out() merges it later.
  Merged merge(const Epoch& epoch, const Entry& entry, const crdt::Delta& delta);
  // Decodes an update for merge(). Of a large update, only some rows are decoded (see Delta::omitted).
  Result<crdt::Delta> decode(BytesView update) const;
  // A large update is merged in steps, and its keys are *half merged* meanwhile. This takes the next step.
  size_t merge_on();  // Returns the size of the rows that it has stored.
  // Takes all remaining steps of a large merge at once, for the rare readers that cannot wait.
  void finish_merge();
  // Returns whether the request has to wait because it would see a partly merged update.
  bool awaits_merge(const Request& request) const {
    return data_.is_half_merged() && needs_half_merged(request);
  }
  // Returns whether the update has to wait because it needs steps, and another update is half merged.
  bool awaits_steps(BytesView update) const { return data_.is_half_merged() && needs_steps(update); }
  // Reserves log space for a write of about `bytes`. Returns false if the disk has no space.
  bool secure_space(size_t bytes);
  // Applies a committed conditional write, or drops it if it was superseded. Returns false if there is no
  // room, or if an earlier increment is missing (rule 13).
  bool carry_out(const Dot& dot);
  // Applies the first buffered write and marks it as committed, if `epoch` has made it with this dot. Returns
  // the write (PendingQueue::front_if()), or nullptr if it needs carry_out() instead.
  const PlainWrite* commit_next(const Epoch& epoch, const Dot& dot);
  void mark_committed(const Dot& dot) { commits.mark_committed(dot); }
  // Dots that the version vector lacks are ignored.
  void mark_committed(const crdt::DotSet& dots) { commits.mark_committed(dots, data_.clock()); }
  // Returns the updates of other regions that are merged here and not known to be committed. Without slots,
  // nothing is ordered behind them (rule 48), and the result is empty.
  crdt::DotSet uncommitted_arrivals() const;
  // Records that all replicas and all regions have these updates.
  void note_confirmed(const crdt::DotSet& dots);
  // Updates the commit state and pending writes after a recovery or a sync has changed the version vector.
  void recount();
  // Returns the actor's highest known dot counter, including those of pending conditional writes.
  uint64_t last_of(const Actor& actor) const {
    uint64_t forgotten = 0;
    for (const Dot& last : last_forgotten_)
      if (last.actor == actor) forgotten = last.counter;
    return std::max({data_.clock().last_of(actor), conditional.last_of(actor), forgotten});
  }

  // -- The fast paths of SET and INCR (partition_plain.cc)
  // Asks the processor to fetch the state that these paths need (preload.h).
  void preload() const;

  // Each prepare function returns nothing if the update has to take the general path.

  // The coordinator prepares its own writes with these two functions. The first one encodes into `delta`.
  std::optional<PlainSet> prepare_set(const Epoch& epoch, const crdt::PlainHead& head,
                                      const crdt::strings::PlainValue& value, crdt::Hlc stamp, Bytes& delta);
  std::optional<crdt::counters::PlainAdd> prepare_add(const Epoch& epoch, const crdt::PlainHead& head,
                                                      int64_t amount, crdt::Hlc stamp, int64_t& sum);
  // Returns Entry::found_items for the coordinator's next pending write.
  Bytes describe_items(const Epoch& epoch, const crdt::Delta& delta, crdt::Hlc stamp) const;
  // These two prepare the updates of other nodes. `before` is the digest of the row that the SET replaced.
  std::optional<PlainSet> prepare_set(const Epoch& epoch, const Entry& entry,
                                      const std::optional<crdt::RowDigest>& before);
  std::optional<crdt::counters::PlainAdd> prepare_add(const Epoch& epoch, const Entry& entry) const;
  // Merging a prepared update cannot fail. Afterwards, only the `head` of `set` or `add` is still valid.
  Merged merge(const Epoch& epoch, const Entry& entry, PlainSet& set);
  Merged merge(const Epoch& epoch, const Entry& entry, crdt::counters::PlainAdd& add);
  // Logs a guarded SET, increment or write of plain items of another node as pending, and returns its dot.
  std::optional<Dot> keep_plain(const Epoch& epoch, const Entry& entry,
                                const std::optional<crdt::strings::FoundRow>& found);

  // These three take the SETs and the plain items of other regions, at the coordinator and its followers.
  std::optional<PlainArrival> prepare_arrival(const Epoch& epoch, const Entry& entry) const;
  // Requires: prepare_arrival() has accepted the entry. `found` is the row that the coordinator has named.
  std::optional<PlainSet> prepare_arriving_set(const Entry& entry,
                                               const std::optional<crdt::strings::FoundRow>& found);
  // Returns Merged::not_ready, and changes nothing, unless the update consists of plain items.
  Merged merge(const Epoch& epoch, const Entry& entry, const PlainArrival& items);

  // -- Background work. sweep(), drop_baselines() and strip_retired() return false at a corrupt row.

  // Takes the next step in erasing the items of deleted collections.
  bool sweep(size_t rows_max);
  bool drop_baselines(const std::vector<OldBaselines::One>& rows);
  bool note_horizon(const crdt::DotSet& seen, const crdt::DotSet& issued, const crdt::DotSet& clock) const {
    return held_.old_baselines.note_horizon(id, seen, issued, clock);
  }
  // Stops tracking the dots of nodes in regions that were declared dead by topology `revision` or earlier
  // (rule 30). `issued` has all updates of those nodes that exist anywhere.
  void retire_given_up(uint64_t revision, const crdt::DotSet& issued);
  bool strip_retired(size_t rows_max);
  // Stores the changes in rows() without a log record, so no other replica hears of them.
  bool store_rows();
  // Takes the next step of ConflictIndex::build().
  size_t index_conflicts(size_t rows_max);

  // Records that a command or a merge opens the key, if its database is a cache.
  void note_use(KeyView key) {
    if (!node_.topology.databases.empty()) note_use_in_cache(key);
  }
  // These two maintain and ask the node's ListedSets.
  void note_listing(const Request& request) {
    if (may_list_tag_set(node_.topology, request)) work_.listed_sets.note(use_hash(request.key));
  }
  bool was_listed(KeyView key) const { return work_.listed_sets.contains(use_hash(key)); }

  // -- Epochs

  const Epoch& promised() const { return epochs.promised(); }
  const Epoch& highest() const { return epochs.highest(); }
  // Returns whether the promised epoch belongs to another node.
  bool follows_another() const { return promised().number > 0 && promised().node != node_.self; }
  // Promises a higher epoch, and logs the promise together with `batch`.
  void promise(const Epoch& epoch, storage::Batch&& batch = {});
  // Records that the epoch has *entered*: its coordinator has begun to serve (rule 12).
  void enter_epoch(const Epoch& epoch);
  // Logs that the epoch has begun to serve, unless that is logged already. Returns false if there is no room.
  bool log_entered(const Epoch& epoch);

  // -- Timestamps

  // Returns the highest timestamp of any update of this replica, or of any reply.
  crdt::Hlc stamp() const { return stamp_; }
  // Raises the partition's timestamp to at least `to`, and returns the result.
  crdt::Hlc raise_stamp(crdt::Hlc to) { return stamp_ = std::max(stamp_, to); }
  // Raises the timestamp to a value that the log has, or gets with the caller's next batch.
  void note_logged_stamp(crdt::Hlc to) {
    raise_stamp(to);
    logged_stamp_ = std::max(logged_stamp_, to);
  }
  // Raises the timestamp and logs it, so that it survives a restart. Returns false if there is no room.
  bool log_stamp(crdt::Hlc to);
  // Sets the time by which the next reads and writes judge whether a key has expired.
  void tell_time() { data_.set_time(std::max(stamp_.wall_ms(), node_.data_time_ms())); }
  // Returns the time for new request ids, which is later than all forgotten ids. After a loss of disks, that
  // time is a minute ahead of the wall clock, so it must not be used to expire keys.
  uint64_t present_ms() const {
    return std::max(
        {stamp_.wall_ms(), request_ids.forgotten_ms() + 1, request_ids.receipts.forgotten().any_ms + 1});
  }

  // -- Weak writes (partition_weak.cc)

  // Records that this node is about to acknowledge the update before its commit.
  void note_weak(const Dot& dot);
  // Returns the actor for this node's increments with W = 1. Its running totals contain no other increments,
  // and it is never reused after a reset, so those totals can be handed off as hints (rule 41).
  Actor weak_actor() const { return {node_.self, node_.own.start, node_.own.random + 4 * (resets_ + 1)}; }
  struct WeakWrites {
    crdt::DotSet dots;
    uint64_t oldest_ms = UINT64_MAX;  // wall time
  };
  // Returns the uncommitted writes that this node has acknowledged to clients, or may have before a restart.
  WeakWrites weak_writes() const;

  // -- Resets (partition_folds.cc)

  // Empties the partition so that it is fetched again. The rows are erased when the caller stores `batch`.
  void reset(storage::Batch& batch);
  // These two return true, and schedule a reset, if an outdated disk may have brought back invalid updates.
  // The caller must then ignore the sync with version vector `clock`, or the message of epoch `heard`.
  bool reset_if_outdated(const crdt::DotSet& clock);
  bool reset_if_ring_has_changed(const Epoch& heard);
  // Stops the node if the cluster has declared its incarnation finished (rule 39), since other replicas would
  // ignore its writes.
  void check_own_start();

  // -- Anti-entropy syncs that this replica receives (exchange.h)

  // Removes the staged chunk that has just been merged.
  void unstage(storage::Batch& batch);
  // Returns whether a read of the key may see only a part of an update. That happens while a sync is being
  // merged, if the key's rows lie in several chunks, which the sender scanned at different times.
  bool may_show_part(KeyView key) const;
  // Returns whether a fully received sync still has rows to merge, and not only the deltas that follow them.
  bool rows_ahead() const { return staging.complete() && (staging.merged() == 0 || data_.pulling()); }

  // -- Moves in repairs (partition_moves.cc)

  // Returns the keys that a sync has to name: those of this region's unconfirmed moves, and those of the
  // moves that an unfinished repair has brought.
  std::vector<MovedKey> moved_keys_for_sync() const;
  void take_moved_keys(const std::vector<MovedKey>& keys);
  // From watch_sync() until end_watches(), the node keeps what the moved keys lose.
  void watch_sync();
  void end_watches();
  // Returns the updates that may have come by a sync together with a later removal of their data.
  const crdt::DotSet& unordered() const { return unordered_; }
  // The removal of a move can arrive before the moved value, which a third region has written. The replica
  // then has the value's dot, but has never had the value.
  bool may_have_overtaken_values() const;
  void forget_moves_of(RegionId origin);

  // -- Checkpoints and recovery (partition_recovery.cc)

  // Returns whether the state has changed since the last checkpoint.
  bool dirty() const;
  void note_changed() { dirty_ = true; }
  // Returns the other regions' watermarks for a checkpoint or a promise. Before format 17, it returns none.
  RemoteProgress::Covered lasting_watermarks() const;
  // Takes a snapshot of the state that a checkpoint keeps beside the rows.
  storage::MetaEncoder snapshot_state() const;
  // Adds the update of an unfinished merge to a checkpoint, or removes the update of a merge that has ended.
  void save_merge(std::vector<storage::Batch::Change>& meta, std::vector<storage::DeferredMeta>& deferred);
  // Returns the backlog entries that a checkpoint saves for a range of the log that is not indexed yet.
  OutboxImage outbox_image(storage::LogRange range) const;
  // Records that a checkpoint has saved the state, and also the backlog of the log range `imaged`, if given.
  void note_checkpoint(const std::optional<storage::LogRange>& imaged);
  // `start` is the incarnation number of the process that wrote the checkpoint.
  Status restore(BytesView state, uint32_t start);
  // These two restore the backlog from before the checkpoint. The rows already contain these updates, but
  // other nodes may still need their deltas.
  Status remember(const DeltaRecord& record, storage::LogPosition at);
  Status remember(const OutboxImage& image);
  // These three replay log records from after the checkpoint, and log nothing.
  Status replay(const DeltaRecord& record, storage::LogPosition at);
  Status replay(const VerdictRecord& record, storage::LogPosition at);
  Status replay_reset();

  // -- What Node tracks for each partition

  // Returns the coordinator that runs on this node, or nullptr.
  Coordinator* coordinator() const { return coordinator_; }
  void set_coordinator(Coordinator* coordinator) {
    ensure(coordinator == nullptr || coordinator_ == nullptr, "a partition has one coordinator on a node");
    coordinator_ = coordinator;
    conflicts.count_reads_in(coordinator != nullptr ? promised().number : 0);
  }

 private:
  uint64_t use_hash(KeyView key) const;
  void note_use_in_cache(KeyView key);
  bool is_fresh(const Dot& dot, const Epoch& epoch, crdt::Hlc entry_stamp) const;
  bool follow_epoch(const Epoch& epoch, const crdt::Delta& delta);
  void index_merged(const crdt::SectionView& section, bool fresh, storage::Batch& batch,
                    bool goes_on = false);
  void count_conflicts_at(KeyView key, const crdt::RowName& place);
  // Without the `encoded` delta, these three functions merge all rows at once. If `shared` is not empty, it
  // has the same bytes, and saves a copy.
  void merge_rows(const crdt::Delta& delta, BytesView encoded, bool fresh, storage::Batch& batch,
                  const SharedBytes& shared = {}, BytesView found_items = {});
  void merge_in_portions(const crdt::Delta& delta, BytesView encoded, bool fresh);
  storage::Batch take_merge_step();
  Status resume_merge(uint64_t section, uint64_t left);
  Status commit_replayed_merge(storage::Batch&& batch);
  bool may_name_rows(const Actor& own) const;
  bool enter_items(const Dot& dot, BytesView update, BytesView found_items);
  void apply(const crdt::Delta& delta, crdt::Hlc entry_stamp, BytesView request_id, bool fresh,
             storage::Batch& batch, BytesView encoded = {}, const SharedBytes& shared = {});
  bool take_effect(ConditionalWrites::Place at, const crdt::Delta& delta, storage::Batch& batch,
                   BytesView encoded = {});
  void keep(const Dot& dot, ConditionalWrites::Pending&& pending);
  bool log_outcome(const ConditionalWrites::Pending& pending, const crdt::Delta& delta);
  bool reset_for_strays(const crdt::DotSet& strays);
  static bool needs_steps(BytesView update);
  bool needs_half_merged(const Request& request) const;
  bool takes_plain(const Epoch& epoch, KeyView key) const;
  storage::LogPosition log_plain(const Epoch& epoch, const crdt::PlainHead& head, const Entry& entry,
                                 std::optional<crdt::PlainRow>&& row);
  void log_pending(PlainWrite write, const Entry& entry, uint64_t after_add);
  bool carry_out_plain(const Epoch& judged, const PlainWrite& write);
  void enter_again(const Dot& dot, KeyView key, crdt::Hlc stamp, std::span<const Key> more_keys);
  void erase_all(storage::Batch& batch);
  std::vector<MovedKey> moved_keys() const;
  void note_move(const crdt::Delta& delta, BytesView update,
                 crdt::Hlc stamp);  // The update is not merged yet.
  void add_moved_key(const MovedKey& key);
  void restore_moves(const std::vector<MovedKey>& keys, crdt::DotSet&& unordered);

  struct KnownMembers {
    Members members;
    std::optional<NodeNumber> heard;  // listens_to() has last found this member.
    uint32_t stage = 0;
    uint64_t rings_version = UINT64_MAX;
  };
  mutable KnownMembers known_;  // This caches the result of members().
  uint32_t learns_in_ = 0;      // One plus the stage that was passed to begin_to_learn(), or 0.
  // The last dots that this process had issued before its latest reset. They are never issued again.
  std::array<Dot, 2> last_forgotten_;
  uint32_t resets_ = 0;  // Counts the resets by this process.
  crdt::Hlc stamp_;
  crdt::Hlc logged_stamp_;      // The highest timestamp in this node's log.
  std::set<Bytes> chunk_ends_;  // The row keys at which the merged chunks of the present sync have ended.
  bool dirty_ = true;
  bool half_merged_is_fresh_ = false;
  bool has_abandoned_merge_ = false;  // A damaged row has ended a merge in steps, and the reset is still due.
  // This says which update the checkpoints hold for this partition.
  enum class SavedMerge : uint8_t { none, earlier, present } saved_merge_ = SavedMerge::none;
  Coordinator* coordinator_ = nullptr;
  MovedKeys own_moves_, inner_moves_, foreign_moves_;
  crdt::DotSet unordered_;
};

using Partitions = std::map<PartitionId, std::unique_ptr<Partition>>;

}  // namespace atolldb::region
