#pragma once
// One replica of one partition: the data with its clock, and what the protocol knows of it, each part in a
// class of its own. An update enters through merge(), whoever brings it: a write, an append, another region,
// a leader election or a replay. The exceptions are plain SETs and increments, whose short paths
// (partition_plain.cc) lead to the same result. Owned by Node.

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
#include "region/core/formats/record.h"
#include "region/core/replica/conditional_writes.h"
#include "region/core/replica/conflict_index.h"
#include "region/core/replica/entered_deltas.h"
#include "region/core/replica/epochs.h"
#include "region/core/replica/journalled.h"
#include "region/core/replica/outbox_index.h"
#include "region/core/replica/progress_order.h"
#include "region/core/replica/request_ids.h"
#include "region/core/replica/settling.h"
#include "region/core/replica/staged_chunks.h"
#include "region/core/replica/unsettled_watch.h"
#include "region/core/state/node_state.h"
#include "region/core/state/update_ages.h"
#include "storage/interface/outbox.h"

namespace atolldb::region {

// Whether an outcome implies that the epoch of its verdict has entered. Only a canary denies it.
bool outcomes_enter_epochs();
// False only under the canary that lets two rival writes hold.
bool rivals_are_judged();
// True only under these two canaries. Reads then enter no epoch, because that would hide their faults.
bool verdicts_are_faulty();
// Whether a checkpoint waits while a key is half merged. Only a canary denies it.
bool checkpoints_await_merges();

enum class Merged : uint8_t {
  merged,
  known,      // the clock has it already
  not_ready,  // an add before it is missing (rule 13), or its key is half merged
  no_room,    // the store takes nothing now
  broken,     // the bytes are no delta
  damaged,    // a damaged row was read: nothing was committed, and the partition is to be reset
};

class Coordinator;

class Partition {
 public:
  Partition(const NodeState& node, Work& work, Journal& journal, HeldRows& held, PartitionId id);

  const PartitionId id;
  // Who counts under the highest epoch that is known here.
  const Members& members() const;
  // This node is one of them; else it is to come, or has left.
  bool is_member() const { return members().has(node_.self); }
  // A replica that does not count may have only what it was given in the present stage: what it had before
  // may have been done again without it. False: it has something, and has to forget it first.
  bool learns_in(uint32_t stage) const { return learns_in_ == stage + 1; }
  void begin_to_learn(uint32_t stage) {
    learns_in_ = stage + 1;
    dirty_ = true;
  }
  bool has_nothing() const { return data_.clock().empty() && pending().empty() && !staging_.any(); }
  // Or may have become one since this disk knew who counts.
  bool may_count() const;
  // Whether what a node of this region says of the partition counts here, or may count soon.
  bool listens_to(NodeNumber node) const { return members().has(node) || node_.rings.target(id).has(node); }
  // Whether it counts in an epoch that this replica has yet to join: it may have been away during two
  // changes.
  bool counts_in(const Epoch& epoch, NodeNumber node) const {
    return stage_of(epoch) > stage_of(promised()) && !node_.rings.is_unknown(stage_of(epoch)) &&
           node_.rings.members(id, stage_of(epoch)).has(node);
  }

  // -- the data

  crdt::Replica& data() { return data_; }
  const crdt::Replica& data() const { return data_; }
  StoreRows& rows() { return held_.rows; }  // of all partitions
  // Logs and applies a delta that entered under `epoch`, unless the entry names another epoch; either is
  // thereby promised. The delta is durable once the log is synced up to log_end(). A conditional write that
  // waits for its verdict is only logged; carry_out() applies it.
  Merged merge(const Epoch& epoch, const Entry& entry, const crdt::Delta& delta);
  // Decodes an update for merge(). A large update comes as an outline.
  Result<crdt::Delta> decode(BytesView update) const;
  // merge() and carry_out() leave the key of a large update half merged. merge_on() takes the next step.
  void merge_on();
  // Whether the request would see a half-merged key, and has to wait.
  bool awaits_merge(const Request& request) const {
    return data_.is_half_merged() && needs_half_merged(request);
  }
  // Takes all remaining steps at once, for rare readers that cannot wait.
  void finish_merge();
  // Secures the log's space for a write of about `bytes`, which merge() then finds. False: the disk has none.
  bool secure_space(size_t bytes);
  // The short paths of merge(). Each returns nothing, and changes nothing, if the update needs the long path.
  // The coordinator calls set_plain() and add_plain(), which return the encoded update.
  struct PlainSet {
    Bytes delta;
    std::optional<crdt::Digest> before;  // of the row that it replaces
  };
  struct PlainAdd {
    Bytes delta;
    int64_t sum = 0;
  };
  std::optional<PlainSet> set_plain(const Epoch& epoch, const crdt::PlainHead& head, BytesView value,
                                    crdt::Hlc stamp);
  std::optional<PlainAdd> add_plain(const Epoch& epoch, const crdt::PlainHead& head, int64_t amount,
                                    crdt::Hlc stamp, BytesView request_id);
  std::optional<Dot> merge_plain_set(const Epoch& epoch, const Entry& entry,
                                     const std::optional<crdt::Digest>& before);
  // An increment that another node has made is checked first, and merged before the partition changes.
  std::optional<crdt::counters::PlainAdd> prepare_plain_add(const Epoch& epoch, const Entry& entry) const;
  Dot merge_plain_add(const Epoch& epoch, const Entry& entry, crdt::counters::PlainAdd&& add);
  // The highest counter of the actor that is known here, of writes that wait too.
  uint64_t last_of(const Actor& actor) const {
    uint64_t forgotten = 0;
    for (const Dot& last : last_forgotten_)
      if (last.actor == actor) forgotten = last.counter;
    return std::max({data_.clock().last_of(actor), conditional_.last_of(actor), forgotten});
  }
  // Takes the next step of the clears that are under way. False: it met a damaged row, and did nothing.
  bool sweep(size_t rows_max);
  // Sets the time by which the next reads and writes judge whether a key has expired.
  void tell_time() { data_.set_time(std::max(stamp_.wall_ms(), node_.peers.clamped_wall(node_.now))); }
  // False: it met a damaged row, and did nothing.
  bool drop_baselines(const std::vector<OldBaselines::One>& rows);
  // See OldBaselines::note_horizon().
  bool note_horizon(const crdt::DotSet& seen, const crdt::DotSet& issued, const crdt::DotSet& clock) const {
    return held_.old_baselines.note_horizon(id, seen, issued, clock);
  }
  // Retires the nodes of the regions that `revision` or an earlier one has given up (rule 30). `issued` has
  // all their updates that exist anywhere.
  void retire_given_up(uint64_t revision, const crdt::DotSet& issued);
  // False: it met a damaged row, and did nothing.
  bool strip_retired(size_t rows_max);
  // Looks for expired values where another replica coordinates, and removes nothing. Returns when to look at
  // the key again, or kNever.
  uint64_t look_at_expired(KeyView key, uint64_t now_ms);
  // Returns an update that bounds the key's expired lives, sparing those that silent regions may extend.
  std::optional<crdt::Delta> remove_surplus_lives(KeyView key, const Dot& dot);
  // Empties the partition after a damaged row, so that it is fetched again: its state at once, its rows when
  // the caller commits `batch`.
  void reset(storage::Batch& batch);
  // What a checkpoint keeps of the partition has changed.
  void note_changed() { dirty_ = true; }

  // -- epochs (epochs.h)

  const Epoch& promised() const { return epochs_.promised(); }
  storage::LogPosition promised_at() const { return epochs_.promised_at(); }
  const Epoch& highest() const { return epochs_.highest(); }
  const Epoch& entered_epoch() const { return epochs_.entered(); }
  // The coordinator whose epoch was promised runs on another node.
  bool follows_another() const { return promised().number > 0 && promised().node != node_.self; }
  // Promises an epoch that is higher than the present one, and commits `batch` with the record of it.
  void promise(const Epoch& epoch, storage::Batch&& batch = {});
  void hear(const Epoch& epoch) { epochs_.hear(epoch); }
  void raise_entered_epoch(const Epoch& to) { enter_epoch(to); }
  // Logs that the epoch has entered, unless that is logged already. Returns false if there is no room.
  bool log_entered(const Epoch& epoch);
  bool has_logged_entered(const Epoch& epoch) const { return epoch <= epochs_.logged_entered(); }
  storage::LogPosition entered_at() const { return epochs_.entered_at(); }
  // Whether this replica remembers across a crash that the epoch has entered. It answers for no read before.
  bool has_durably_entered(const Epoch& epoch) const {
    return has_logged_entered(epoch) && entered_at() <= node_.journal.durable;
  }
  // Breaks a promise: a canary's fault.
  void break_promise(const Epoch& epoch) { epochs_.break_promise(epoch); }

  // -- stamps

  // The highest stamp with which an update entered, or that was told to anybody.
  crdt::Hlc stamp() const { return stamp_; }
  // Returns the partition's stamp, which is at least `to` then.
  crdt::Hlc raise_stamp(crdt::Hlc to) { return stamp_ = std::max(stamp_, to); }
  // The same for a stamp that the log has, or gets with the caller's next batch.
  void note_logged_stamp(crdt::Hlc to) {
    raise_stamp(to);
    logged_stamp_ = std::max(logged_stamp_, to);
  }
  // Raises the stamp for good: once the log is synced up to log_end(), everything that enters later has a
  // higher one, after a restart too. False: there is no room to log it.
  bool log_stamp(crdt::Hlc to);

  // -- what is settled (settling.h)

  const crdt::DotSet& settled() const { return settling_.settled(); }
  // The unsettled updates of a key, or nullptr. A reader that waits keeps the object.
  std::shared_ptr<const KeyUnsettled> unsettled_of(KeyView key) const { return settling_.unsettled_of(key); }
  // The number of the update that entered last.
  uint64_t last_entered() const { return settling_.last_entered(); }
  bool is_unsettled(const Dot& dot) const { return unsettled().contains(dot); }
  const std::map<Dot, Settling::Unsettled>& unsettled() const { return settling_.unsettled(); }
  bool any_unsettled() const { return settling_.any_unsettled(); }  // including unsettled_bulk()
  // The unsettled updates that an exchange brought, whose keys are not known.
  const crdt::DotSet& unsettled_bulk() const { return settling_.bulk(); }
  void settle(const Dot& dot);
  void settle(const crdt::DotSet& dots);  // those of them that the clock has
  // Unconfirmed updates of this region that are known to have taken effect in the synced logs of W replicas.
  // A settled conditional write is among them only when W replicas have carried it out (rule 12).
  const crdt::DotSet& applied_by_quorum() const { return applied_by_quorum_; }
  void note_applied_by_quorum(const crdt::DotSet& dots);
  // The clock has changed as a whole, by recovery or an exchange.
  void recount();
  ProgressOrder& progress_order() { return progress_order_; }
  UnsettledWatch& unsettled_watch() { return unsettled_watch_; }

  // -- weak writes (partition_weak.cc)

  // This node is about to acknowledge the update, although it is not settled.
  void note_weak(const Dot& dot);
  // The actor of the increments that this node acknowledges alone. Its running totals contain no other
  // increments, and it is never used again after a reset, so those totals can be handed off (rule 41).
  Actor weak_actor() const { return {node_.self, node_.own.start, node_.own.random + 4 * (resets_ + 1)}; }
  struct WeakWrites {
    crdt::DotSet dots;
    uint64_t oldest_ms = UINT64_MAX;  // wall time
  };
  // The unsettled updates of this node that it has acknowledged, or may have before a restart.
  WeakWrites weak_writes() const;

  // -- folds (partition_folds.cc)
  // Whether the partition has to be emptied and fetched again before it takes the floors of `clock`.
  bool reset_if_outdated(const crdt::DotSet& clock);
  // Whether the partition has to be emptied and fetched again before it takes a message under `heard`.
  bool reset_if_ring_has_changed(const Epoch& heard);
  // Stops the node if a floor covers its own start: other replicas would ignore its writes.
  void check_own_start();

  // -- conditional writes (conditional_writes.h)

  using Pending = ConditionalWrites::Pending;
  // Those that wait for their verdicts, as far as this replica knows.
  const std::map<Dot, Pending>& pending() const { return conditional_.pending(); }
  // nullptr: the write does not wait.
  const Pending* pending(const Dot& dot) const {
    const auto at = conditional_.find(dot);
    return at == conditional_.end() ? nullptr : &at->second;
  }
  crdt::DotSet judged_by(const Epoch& epoch, const crdt::DotSet& among) const {
    return conditional_.judged_by(epoch, among);
  }
  size_t pending_bytes() const { return conditional_.pending_bytes(); }
  bool awaits_verdict(KeyView key) const { return conditional_.waits_for(key); }
  // The verdict on the write is settled: it takes effect, or is superseded. False: there is no room for that,
  // or an add that it needs is missing (rule 13).
  bool carry_out(const Dot& dot);

  // The keys that are in conflict.
  const ConflictIndex& conflicts() const { return conflicts_; }
  void note_conflicts_read() { conflicts_.note_read(); }
  // Goes on building the index; see ConflictIndex::build().
  size_t index_conflicts(size_t rows_max);
  // Rows of these leaves were changed by an exchange or a repair.
  void note_rows_changed(const crdt::Leaves& leaves, storage::Batch& batch) {
    conflicts_.begin_again(leaves, batch);
  }

  // -- what others still need

  // The updates that some replica or region lacks.
  storage::Outbox& outbox() { return outbox_; }
  const storage::Outbox& outbox() const { return outbox_; }
  // The updates that nobody needs as deltas any more.
  const crdt::DotSet& confirmed() const { return confirmed_; }
  void note_confirmed(const crdt::DotSet& dots);
  // Notes the time for this region's updates that are not confirmed. It is called once a second.
  void note_update_ages();
  // The wall time at which the oldest of these unconfirmed updates of this region entered.
  std::optional<uint64_t> oldest_ms(const crdt::DotSet& dots) const;
  // A delta as its newest record has it, or the outcome of a conditional write that was carried out. Views
  // live as long as `record_bytes` and `outcome`.
  struct Sendable {
    Bytes record_bytes;
    std::unique_ptr<Bytes> outcome;
    DeltaRecord record;
    // For a replica of this region. The epoch is left out where it is that of the message.
    Entry entry(const Epoch& message = {}) const {
      const bool told = record.epoch == message && record.verdict == Verdict::none;
      return {record.stamp,   record.request_id, record.delta, told ? Epoch{} : record.epoch,
              record.verdict, record.judged};
    }
  };
  std::optional<Sendable> read(const storage::Outbox::Entry& entry) const;
  std::optional<Sendable> read(storage::LogPosition at) const;
  // The updates that the key's next update has to name and come behind (journalled.h).
  crdt::DotSet journalled(KeyView key) const { return journalled_.unconfirmed(key, confirmed_); }
  // Forgets the key's journalled updates that are confirmed. Returns the remaining updates, or nullptr.
  const crdt::DotSet* prune_journalled(KeyView key) { return journalled_.prune(key, confirmed_); }
  const auto& all_journalled() const { return journalled_.all(); }
  // An exchange has brought these.
  void adopt_journalled(KeyView key, const crdt::DotSet& dots) { journalled_.join(key, dots); }

  // -- request ids (request_ids.h)

  const RequestIds& request_ids() const { return request_ids_; }
  // The time that request ids are made at now: above the ids that were forgotten. After lost disks that is a
  // minute ahead, so that no deadline may be judged by it.
  uint64_t present_ms() const { return std::max(stamp_.wall_ms(), request_ids_.forgotten_ms() + 1); }
  uint64_t forget_old_ids(size_t count_max, storage::Batch& batch);
  uint64_t forget_oldest_ids(size_t count_max, storage::Batch& batch);
  void adopt_ids(const std::vector<std::pair<BytesView, BytesView>>& entries, storage::Batch& batch);
  void note_ids_forgotten(uint64_t up_to_ms);
  // The number of the epoch that was promised when this replica had regained its memory: it may lack request
  // ids that were made under that epoch or an earlier one (rule 16).
  uint64_t lost_epoch() const { return lost_epoch_; }
  // This replica has regained its memory. Ids that were made up to `ids_forgotten_ms` may be lost.
  void note_regained(uint64_t lost_epoch, uint64_t ids_forgotten_ms);

  // -- complete exchanges (exchange.h)

  // The chunks of the exchange that is received here. While they are merged, rows are ahead of the clock, and
  // only reads of this node alone are answered from them.
  const StagedChunks& staging() const { return staging_; }
  void begin_staging(const crdt::DotSet& clock, crdt::Difference&& difference = {});
  void stage(BytesView chunk_record, bool last, storage::Batch& batch);
  // The next chunk has been merged.
  void unstage(storage::Batch& batch);
  void drop_staging(storage::Batch& batch);
  // All chunks are there, and are being merged.
  bool applying() const { return staging_.complete(); }
  // Some chunks are merged, and others are not.
  bool merging() const { return applying() && staging_.merged() > 0; }
  // Whether the key's rows may hold a part of an update: they lie in several chunks of the exchange that is
  // being merged, and those chunks were scanned at different times.
  bool may_show_part(KeyView key) const;
  // Rows are still being merged. Behind them come only deltas, which may have to wait for others.
  bool rows_ahead() const { return applying() && (staging_.merged() == 0 || data_.pulling()); }
  // The deltas that have entered since the scans for others began.
  EnteredDeltas& entered() { return entered_; }
  const EnteredDeltas& entered() const { return entered_; }

  // -- other regions; wan/core reports what follows

  // For each region: all that had entered its partition up to this stamp is settled here.
  const std::map<RegionId, crdt::Hlc>& covered() const { return covered_; }
  crdt::Hlc covered_of(RegionId region) const {
    const auto at = covered_.find(region);
    return at == covered_.end() ? crdt::Hlc{} : at->second;
  }
  // False: that was known.
  bool cover(RegionId region, crdt::Hlc stamp);
  // The updates of this region's actors that every other region covers.
  const crdt::DotSet& regions_have() const { return regions_have_; }
  void set_regions_have(crdt::DotSet&& dots);
  // regions_have() was set since take_regions_news() was called last.
  bool regions_news() const { return regions_news_; }
  bool take_regions_news() { return std::exchange(regions_news_, false); }

  // -- checkpoints and recovery (partition_recovery.cc)

  // encode_state() would tell the next checkpoint something new.
  bool dirty() const { return dirty_; }
  // The state that a checkpoint keeps beside the rows.
  Bytes encode_state() const;
  // What a checkpoint is to keep of the outbox, within a range of the log that no earlier image speaks of.
  OutboxImage outbox_image(storage::LogRange range) const;
  // A checkpoint with the state has begun, and with an image of the outbox for the range `imaged`, if any.
  void note_checkpoint(const std::optional<storage::LogRange>& imaged);
  // `start`: of the process that wrote the checkpoint.
  Status restore(BytesView state, uint32_t start);
  // Takes in a record from before the checkpoint: the rows have its effect, but others may need its delta.
  Status remember(const DeltaRecord& record, storage::LogPosition at);
  void remember(const VerdictRecord& record, storage::LogPosition at) {
    conditional_.note_carried_out(record.dot, at);
  }
  // The same for all records that an image speaks of.
  Status remember(const OutboxImage& image);
  // Repeats what a record from behind the checkpoint says, and logs nothing.
  Status replay(const DeltaRecord& record, storage::LogPosition at);
  Status replay(const VerdictRecord& record, storage::LogPosition at);
  void replay_promise(const Epoch& epoch) { epochs_.promise_at_least(epoch); }
  Status replay_reset();

  // -- kept by Node

  // The coordinator that runs on this node, or nullptr.
  Coordinator* coordinator() const { return coordinator_; }
  void begin_coordination(Coordinator& by) {
    ensure(coordinator_ == nullptr, "a partition has one coordinator on a node");
    coordinator_ = &by;
    conflicts_.count_reads_in(promised().number);
  }
  void end_coordination() {
    coordinator_ = nullptr;
    conflicts_.count_reads_in(0);
  }
  // Node looks at the partition in its next tick. False: it was going to.
  bool wake() { return !std::exchange(awake_, true); }
  void sleep() { awake_ = false; }

 private:
  // Whether the update's coordinator had seen all that this replica has of its key.
  bool is_fresh(const Dot& dot, const Epoch& epoch, crdt::Hlc entry_stamp) const;
  bool is_fresh(const Dot& dot, const DeltaRecord& record) const;
  // Updates enter under this epoch from now on.
  void enter_epoch(const Epoch& epoch);
  // Notes what an update of `key` under this epoch implies. True: the promise has risen.
  bool follow_epoch(const Epoch& epoch, KeyView key);
  void index_merged(const crdt::Delta& delta, bool fresh, storage::Batch& batch);
  // Without the `encoded` delta, these two and take_effect() merge all rows at once.
  void merge_rows(const crdt::Delta& delta, BytesView encoded, bool fresh, storage::Batch& batch);
  void apply(const crdt::Delta& delta, crdt::Hlc entry_stamp, BytesView request_id, bool fresh,
             storage::Batch& batch, BytesView encoded = {});
  void remember_id(BytesView request_id, const Dot& dot, storage::Batch& batch);
  bool reset_for_strays(const crdt::DotSet& strays);
  void note_fold(const crdt::Delta& delta);
  bool needs_half_merged(const Request& request) const;
  void note_journalled(const crdt::Delta& delta);
  bool takes_plain(const Epoch& epoch, KeyView key) const;
  bool may_enter_plain(const Epoch& epoch, const crdt::PlainHead& head, crdt::Hlc stamp) const;
  void log_plain(const Epoch& epoch, const crdt::PlainHead& head, const Entry& entry, crdt::PlainRow&& row);
  void keep(const Dot& dot, Pending&& pending);
  bool stands_in_order(const Pending& pending, const crdt::Delta& delta) const;
  bool log_outcome(const Pending& pending, const crdt::Delta& delta);
  bool take_effect(ConditionalWrites::Place at, const crdt::Delta& delta, storage::Batch& batch,
                   BytesView encoded = {});
  std::optional<Sendable> judged(Sendable&& out, storage::LogPosition at) const;
  void enter_again(const Dot& dot, KeyView key, crdt::Hlc stamp);
  bool still_waits(const Dot& dot) const;
  void erase_all(storage::Batch& batch);
  bool commit_rows();

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  struct Known {
    Members members;
    uint32_t stage = 0;
    uint64_t version = UINT64_MAX;  // of the rings
  };
  mutable Known known_;
  uint32_t learns_in_ = 0;  // the stage, and one; 0: it never did
  std::array<Dot, 2>
      last_forgotten_;   // of this process's own, when it left the partition: none is given twice
  uint32_t resets_ = 0;  // by this process
  crdt::Replica data_;
  ConflictIndex conflicts_;
  Epochs epochs_;
  crdt::Hlc stamp_;
  crdt::Hlc logged_stamp_;  // the highest stamp that this node's log has
  Settling settling_;
  ProgressOrder progress_order_;
  UnsettledWatch unsettled_watch_;
  ConditionalWrites conditional_;
  storage::Outbox outbox_;
  crdt::DotSet confirmed_;
  UpdateAges ages_;
  bool ages_noted_ = false;  // by this process
  crdt::DotSet applied_by_quorum_;
  Journalled journalled_;
  RequestIds request_ids_;
  uint64_t lost_epoch_ = 0;
  StagedChunks staging_;
  std::set<Bytes> chunk_ends_;  // The row keys at which the merged chunks of the exchange have ended.
  EnteredDeltas entered_;
  std::map<RegionId, crdt::Hlc> covered_;
  crdt::DotSet regions_have_;
  bool regions_news_ = false;
  bool dirty_ = true;
  bool was_reset_ = false;  // by this process
  bool half_merged_is_fresh_ = false;
  bool awake_ = false;
  Coordinator* coordinator_ = nullptr;
};

// All that a node holds.
using Partitions = std::map<PartitionId, std::unique_ptr<Partition>>;

}  // namespace atolldb::region
