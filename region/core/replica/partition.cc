#include "region/core/replica/partition.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/deltas/packed_items.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/key_fencing.h"
#include "crdt/rows/row_key.h"
#include "region/core/replica/predecessors.h"
#include "region/core/replica/transaction_record.h"
#include "region/core/state/cut_off.h"
#include "region/core/state/prefetch.h"

namespace atolldb::region {

namespace {
// Returns whether a full disk takes a pending write that it does not have yet. The write keeps its keys from
// being read or deleted, and after an election all keys of its partition. The minimum age protects the
// reserve from a coordinator that still accepts writes.
bool is_blocking(const NodeState& node, const Partition& partition, const Entry& write) {
  constexpr uint64_t kAgeMinMs = 1'000;
  if (canary("full_disk_refuses_pending")) return false;
  return (write.epoch != Epoch{} && write.epoch != write.judged) ||
         (write.stamp.wall_ms() + kAgeMinMs < node.data_time_ms() &&
          needs_full_disk(node, partition.members()));
}

// Returns whether a guarded write has seen every update of its keys that is here. Its context may lack only
// its actor's earlier conditional writes. Those were pending when the write was made, so they have changed
// other keys. ConflictIndex::note_merged() then decides for each key, as it does for an unguarded write.
bool is_still_fresh(const Partition& partition, const ConditionalWrites::Pending& write,
                    const crdt::Delta& delta) {
  if (write.receipts.empty() || write.epoch != partition.epochs.entered() || delta.contexts.size() != 1 ||
      delta.omitted > 0 || !partition.data().is_quiet(delta.key))
    return false;
  if (canary("pending_write_stays_fresh")) return true;
  const crdt::DotSet unseen = crdt::minus(partition.data().clock(), delta.contexts.front());
  const auto is_earlier = [dot = delta.dot()](const crdt::DotSet::Entry& entry) {
    return entry.actor == dot.actor && entry.last() < dot.counter;
  };
  return std::ranges::all_of(unseen.entries(), is_earlier) && partition.conditional.carried_out_all(unseen);
}

// A logged write may use the reserve, because its keys can be neither read nor deleted until it is applied.
bool has_room_to_apply(const NodeState& node) {
  return canary("full_disk_keeps_pending") ? node.store.has_room() : node.store.has_reserve();
}

// No update names the keys that the fence of a range erases (rule 107).
void note_erasure(Partition& partition, Work& work, KeyView key, Instant now) {
  if (canary("range_erases_unnoticed")) return;
  partition.last_changes.note(key, partition.stamp());
  work.watches.note_change(key, now);
  work.tracked.note_change(partition.id, key);
}

// Turns the batch's only record into its shared record, and returns the update within that record.
SharedBytes share_logged_update(storage::Batch& batch) {
  batch.shared_record = std::move(batch.records.back());
  batch.records.clear();
  return batch.shared_record.narrowed_to(
      std::get<DeltaRecord>(decode_record(batch.shared_record).value()).delta);
}
}  // namespace

bool rivals_are_judged() { return !canary("rivals_both_hold"); }
bool verdicts_are_faulty() { return !rivals_are_judged() || !outcomes_enter_epochs(); }

Partition::Partition(const NodeState& node, Work& work, Journal& journal, HeldRows& held, PartitionId id_in)
    : node_(node),
      work_(work),
      journal_(journal),
      held_(held),
      data_(id_in, node.topology.placement, held.rows, node.clears.at_once_max),
      buffered_(work.pending_buffer,
                [this](const Epoch& epoch, const PlainWrite& write) {
                  commits.note_unpacked(write);
                  conditional.add(write.dot, ConditionalWrites::Pending::copy_of(epoch, write));
                }),
      id(id_in),
      commits(work.load.uncommitted, buffered_),
      conditional(buffered_, node.topology.placement),
      backlog(node, work, journal.store, data_, conditional),
      request_ids(journal.store, id_in, work.load.ids),
      conflicts(journal.store, node.topology, data_),
      changes(journal.store, data_),
      staging(journal.store, id_in) {
  data_.read_time().keep_expired_if([&node] { return node.compatibility.allows(Feature::safe_expiry); });
  data_.read_time().follow_lead(node.peers.time().lead);
  data_.follow_settings([&node] { return node.topology.fenced_databases(); });
  changes.configure(node.topology);
}

const Members& Partition::members() const {
  const uint32_t stage = stage_of(highest());
  if (known_.stage != stage || known_.rings_version != node_.rings.version())
    known_ = {node_.rings.members(id, stage), {}, stage, node_.rings.version()};
  return known_.members;
}

bool Partition::listens_to(NodeNumber node) const {
  const Members& present = members();
  if (known_.heard != node && present.has(node)) known_.heard = node;
  return known_.heard == node || node_.rings.target(id).has(node);
}

bool Partition::may_count() const {
  if (canary("lost_disk_of_a_newcomer")) return is_member();
  return node_.rings.may_count(id, stage_of(highest()), node_.self);
}

Merged Partition::merge(const Epoch& epoch, const Entry& entry, const crdt::Delta& delta) {
  if (data_.clock().covers(delta.dots)) return Merged::known;
  const bool waits = entry.pending();
  const auto held = conditional.find(delta.dot());
  const bool is_held = held != conditional.end();
  if (is_held && waits && held->second.judged >= entry.judged) return Merged::known;
  if (!waits && (!data_.ready(delta) || data_.has_half_merged_key(delta) || awaits_steps(entry.delta)))
    return Merged::not_ready;
  if (delta.fold && reset_for_strays(crdt::strays_of(data_.clock(), *delta.fold))) return Merged::damaged;
  const bool is_shared = entry.delta.size() >= node_.clears.huge_bytes_min;
  const bool may_be_huge = is_shared && crdt::has_packed_items(entry.delta);
  const size_t rows =
      std::max(delta.rows(), may_be_huge ? entry.delta.size() / LargeUpdates::kBytesLikeRow : 0);
  work_.large_updates.note(node_.now.monotonic, rows);
  const bool from_reserve = crdt::only_removes(delta) || (is_held && has_room_to_apply(node_)) ||
                            (waits && is_blocking(node_, *this, entry)) ||
                            (carries_own_record(node_, delta) && !canary("full_disk_refuses_record"));
  if (!(from_reserve ? node_.store.has_reserve() : node_.store.has_room())) return Merged::no_room;
  DeltaRecord record{id,           entry.epoch.number == 0 ? epoch : entry.epoch,
                     entry.stamp,  entry.request_id,
                     entry.delta,  entry.verdict,
                     entry.judged, entry.sum_before};
  if (is_held && canary("verdict_without_epoch")) record.verdict = held->second.verdict;
  const bool is_huge = may_be_huge && rows >= node_.clears.huge_rows_min;
  if (is_huge) node_.host.release_memory();
  storage::Batch batch;
  batch.from_reserve = from_reserve;
  batch.records.emplace_back().reserve(kRecordFixedBytes + entry.request_id.size() + entry.delta.size());
  encode(record, batch.records.back());
  const auto bytes = static_cast<uint32_t>(batch.records.back().size());
  // Without disk space, only a new write of this node is refused. Any other update waits, as it is resent.
  const bool own = delta.dot().actor == node_.actor() && !is_held;
  if (!journal_.store.secure_space(bytes, own ? storage::IfNoSpace::refuse : storage::IfNoSpace::wait))
    return Merged::no_room;
  const bool promises = follow_epoch(record.epoch, delta);
  const bool fresh =
      !is_held && record.verdict == Verdict::none && is_fresh(delta.dot(), record.epoch, record.stamp);
  raise_stamp(entry.stamp);
  last_changes.note(delta, entry.stamp);
  note_move(delta, entry.delta, entry.stamp);
  const SharedBytes shared = is_shared ? share_logged_update(batch) : SharedBytes();
  if (!waits) {
    if (is_held) conditional.remove(held);
    apply(delta, entry.stamp, Receipts::kept_of(entry.request_id, record.verdict), fresh, batch, entry.delta,
          shared);
    if (held_.damaged.contains(id)) return Merged::damaged;  // The partition will be reset; store nothing.
  }
  if (canary("feed_indexes_when_logged") && waits && changes.is_on()) changes.add_before_merge(delta, stamp_);
  // The temporary frees the record before a pending write is copied.
  const storage::LogPosition at = journal_.commit(storage::Batch(std::move(batch)));
  if (is_huge)
    work_.huge_update.note_logged(node_.now.monotonic, {id, delta.dot(), at},
                                  bytes / node_.clears.huge_bytes_min);
  logged_stamp_ = std::max(logged_stamp_, entry.stamp);
  if (promises) epochs.note_promise_logged(node_.store.log_end());
  backlog.add({delta.dot(), at, bytes, record.verdict != Verdict::none, 0});
  backlog.note_prerequisites(delta.dot(), entry.delta);
  if (waits && coordinator_ == nullptr)  // The rows can arrive while the write waits for its commit.
    for (const auto section : delta.sections())
      prefetch_rows(node_, data_.placement().place_in(id, section.key));
  const auto is_unlogged = [this](const Dot& dot) {
    return !data_.clock().contains(dot) && !conditional.waits(dot);
  };
  if (waits)
    keep(delta.dot(), {delta.key, record.stamp, is_shared ? shared : SharedBytes::copy_of(record.delta),
                       record.epoch, record.verdict, record.judged, at, any_predecessor(delta, is_unlogged),
                       Bytes(record.request_id), delta.more_keys(), Bytes(entry.found_items)});
  else
    entered_deltas.note(at);
  return Merged::merged;
}

bool Partition::secure_space(size_t bytes) {
  constexpr size_t kMarginBytes = 2u << 10;  // for the key, the contexts and the record's own fields
  return journal_.store.secure_space(bytes + kMarginBytes, storage::IfNoSpace::refuse);
}

bool Partition::log_stamp(crdt::Hlc to) {
  if (logged_stamp_ < to) {
    if (!(canary("full_disk_logs_no_stamp") ? node_.store.has_room() : node_.store.has_reserve()))
      return false;
    journal_.commit_from_reserve({.records = {to_bytes(StampRecord{id, to})}});
    logged_stamp_ = to;
  }
  raise_stamp(to);
  dirty_ = true;
  return true;
}

bool Partition::log_entered(const Epoch& epoch) {
  if (epochs.has_logged_entered(epoch)) return true;
  enter_epoch(epoch);
  if (!node_.store.has_reserve()) return false;
  storage::Batch batch;
  if (!canary("entered_not_logged") && !verdicts_are_faulty())
    batch.records.push_back(to_bytes(StampRecord{id, logged_stamp_, epoch}));
  journal_.commit_from_reserve(std::move(batch));
  epochs.note_entered_logged(epoch, node_.store.log_end());
  dirty_ = true;
  return true;
}

// Returns whether the update is *fresh*: the current coordinator made it, and so had seen all earlier updates
// here. Updates from other regions or former coordinators are not fresh. An update of an earlier epoch has
// not seen the updates since that epoch, even if the same process coordinates again.
bool Partition::is_fresh(const Dot& dot, const Epoch& epoch, crdt::Hlc entry_stamp) const {
  return entry_stamp >= stamp_ && epoch == epochs.entered() && epoch.made(dot) && commits.bulk().empty();
}

// A new coordinator has every committed update, but may lack updates that are uncommitted here. Its writes
// may conflict with those updates, so their keys are watched for conflicts, unless the coordinator is this
// process. Updates of earlier epochs no longer pass is_fresh().
void Partition::enter_epoch(const Epoch& epoch) {
  if (epoch <= epochs.entered()) return;
  epochs.enter(epoch);
  conflicts.forget_expected();
  if (coordinator_ != nullptr && epoch.node == node_.self && epoch.start == node_.own.start) return;
  for (const auto& [dot, uncommitted] : commits.uncommitted()) {
    conflicts.expect(uncommitted.of_key->key());
    for (const auto& of_key : uncommitted.of_more_keys) conflicts.expect(of_key->key());
  }
}

// Watches the key for conflicts if the coordinator's next write may not have seen this update. That is true
// of a write made without a quorum (rule 35), and of a write of an earlier epoch. The latter can still be
// made here, because a Progress of a later epoch does not depose the coordinator on this node.
bool Partition::follow_epoch(const Epoch& epoch, const crdt::Delta& delta) {
  if (epoch == kLoneEpoch || (epoch < epochs.entered() && !canary("deposed_write_unexpected")))
    for (const auto& section : delta.sections()) conflicts.expect(section.key);
  if (epoch == kLoneEpoch) return false;
  const bool promises = epochs.promise_at_least(epoch);
  enter_epoch(epoch);
  return promises;
}

// Only the coordinator's node counts a conflict, so each region counts it once.
void Partition::index_merged(const crdt::SectionView& section, bool fresh, storage::Batch& batch,
                             bool goes_on) {
  const std::vector<crdt::RowName> places = conflicts.note_merged(section, fresh, batch, goes_on);
  if (epochs.entered().node != node_.self || (places.empty() && !crdt::journals(section.parts))) return;
  const auto region_of = [this](NodeNumber node) { return node_.region_of(node); };
  // With slots, a sync's deltas can bring back an overwritten value until the next delta removes it again.
  const bool may_be_transient = staging.is_merging() && node_.topology.placement.by_slots;
  for (const crdt::RowName& place : places)
    if (place.tag != crdt::RowTag::journal && !may_be_transient) count_conflicts_at(section.key, place);
  for (const crdt::Conflict& lost : crdt::written_down(section.parts))
    work_.counted.conflicts.add(lost, region_of);
}

// Like a sibling, a losing change of a string counts as open first, and as lost when it enters the journal.
void Partition::count_conflicts_at(KeyView key, const crdt::RowName& place) {
  for (crdt::Conflict& found : crdt::conflicts_at(data_, key, place)) {
    found.lost = place.tag == crdt::RowTag::journal;
    work_.counted.conflicts.add(found, [this](NodeNumber node) { return node_.region_of(node); });
  }
}

void Partition::apply(const crdt::Delta& delta, crdt::Hlc entry_stamp, BytesView request_id, bool fresh,
                      storage::Batch& batch, BytesView encoded, const SharedBytes& shared) {
  dirty_ = true;
  std::vector<Key> more_keys = delta.more_keys();
  if (const auto erased = crdt::keys_in_erased_ranges(data_, delta)) {
    for (const Key& key : *erased) note_erasure(*this, work_, key, node_.now.monotonic);
    if (!canary("read_passes_range")) more_keys.insert(more_keys.end(), erased->begin(), erased->end());
  }
  merge_rows(delta, encoded, fresh, batch, shared);
  held_.rows.drain(batch);
  end_watches();
  const Dot dot = delta.dot();
  request_ids.remember(request_id, dot, batch);
  commits.enter(dot, delta.key, entry_stamp, more_keys);
  backlog.note_journalled(delta);
  if (!delta.fold) return;
  // A fold (rule 38) adds unused dots to the version vector. They have no keys, so they commit in bulk.
  backlog.note_fold(dot, crdt::minus(delta.fold->floors, delta.fold->issued));
  conditional.remove_known(data_.clock());
  commits.recount(data_.clock());
  check_own_start();
}

// -- Verdicts: the decisions whether conditional writes take effect (rule 12)

void Partition::keep(const Dot& dot, ConditionalWrites::Pending&& pending) {
  ensure(is_pending(pending.verdict, pending.judged), "only an undecided write waits for its verdict");
  dirty_ = true;
  commits.enter(dot, pending.key, pending.stamp, pending.more_keys);
  conditional.add(dot, std::move(pending));
}

bool Partition::carry_out(const Dot& dot_in) {
  const Dot dot = dot_in;  // `dot_in` may refer to the entry that is erased below.
  const auto at = conditional.find(dot);
  if (at == conditional.end()) return true;
  const auto is_half_merged = [this](KeyView key) { return data_.is_half_merged(key); };
  if (data_.is_half_merged() && (needs_steps(at->second.delta) || is_half_merged(at->second.key) ||
                                 std::ranges::any_of(at->second.more_keys, is_half_merged)))
    return false;
  if (carry_out_plain(at->second.judged, at->second.view(dot))) {
    conditional.remove(at);
    return true;
  }
  const BytesView encoded = at->second.delta;
  std::shared_ptr<const crdt::Delta> delta = at->second.decoded;
  if (!delta) {
    auto read = at->second.verdict == Verdict::superseded ? crdt::decode_update(encoded) : decode(encoded);
    ensure(read.has_value(), "what waits for its verdict was decoded before");
    delta = std::make_shared<const crdt::Delta>(std::move(*read));
  }
  const auto is_logged_later = [&](const Dot& before) {
    return at->second.logged_early || backlog.newest(before, at->second.at) > at->second.at;
  };
  if (!backlog.dots().contains(dot) || any_predecessor(*delta, is_logged_later))
    return log_outcome(ConditionalWrites::Pending(at->second), *delta);
  storage::Batch batch;
  batch.from_reserve = true;
  // A huge update takes the log's room until it is written. A refusal would make the coordinator resend it.
  const HugeUpdate::Logged* huge = work_.huge_update.find(node_.now.monotonic);
  batch.continues = huge != nullptr && huge->at == at->second.at && journal_.durable <= huge->at &&
                    !node_.store.disk_full();
  if (!batch.continues && !has_room_to_apply(node_)) return false;
  batch.defers_sync = true;  // No reply waits for this record, because W logs have the write and its verdict.
  batch.records.push_back(to_bytes(VerdictRecord{id, at->first}));
  const storage::LogPosition logged = at->second.at;
  if (!take_effect(at, *delta, batch, encoded) || held_.damaged.contains(id)) return false;
  conditional.note_carried_out(dot, journal_.commit(std::move(batch)));
  entered_deltas.note(logged);
  return true;
}

// Logs the result of a conditional write as a new delta, in two cases. If the log no longer has the write,
// each replica that lacks it would otherwise need a sync of the whole partition. If the write was logged
// before an update that it depends on, a stream could otherwise fill its window with unmergeable deltas.
bool Partition::log_outcome(const ConditionalWrites::Pending& pending, const crdt::Delta& delta) {
  Entry outcome = pending.entry();
  outcome.epoch = epoch_of_outcome(pending.epoch, pending.judged);
  outcome.judged = kFinal;
  if (pending.verdict != Verdict::superseded) return merge(promised(), outcome, delta) == Merged::merged;
  const crdt::Delta superseded = Receipts::superseded(delta, pending.receipts);
  const Bytes bytes = crdt::encode(superseded);
  outcome.delta = bytes;
  return merge(promised(), outcome, superseded) == Merged::merged;
}

// Returns false if an earlier increment is missing here (rule 13).
bool Partition::take_effect(ConditionalWrites::Place at, const crdt::Delta& delta, storage::Batch& batch,
                            BytesView encoded) {
  const bool superseded = at->second.verdict == Verdict::superseded;
  if (!superseded && !data_.ready(delta)) return false;
  work_.large_updates.note(node_.now.monotonic, delta.rows());
  enter_epoch(epoch_of_outcome(at->second.epoch, at->second.judged));
  std::optional<crdt::Delta> instead;
  if (superseded) instead = Receipts::superseded(delta, at->second.receipts);
  request_ids.remember(Receipts::kept_of(at->second.receipts, at->second.verdict), at->first, batch);
  const bool fresh = !superseded && is_still_fresh(*this, at->second, delta);
  merge_rows(instead ? *instead : delta, instead ? BytesView() : encoded, fresh, batch, at->second.delta,
             at->second.found_items);
  backlog.note_journalled(instead ? *instead : delta);
  held_.rows.drain(batch);
  conditional.remove(at);
  dirty_ = true;
  return true;
}

size_t Partition::index_conflicts(size_t rows_max) {
  storage::Batch batch;
  const auto count = [this](KeyView key, const crdt::RowName& place) {
    if (coordinator_ != nullptr) count_conflicts_at(key, place);
  };
  const size_t looked_at = conflicts.build(node_.own.start, rows_max, batch, count);
  if (!batch.empty()) journal_.commit(std::move(batch));
  return looked_at;
}

bool Partition::sweep(size_t rows_max) {
  data_.sweep(rows_max);
  return store_rows();
}

bool Partition::drop_baselines(const std::vector<OldBaselines::One>& rows) {
  for (const auto& [row_key, which] : rows) data_.drop_baselines(row_key, which);
  return store_rows();
}

// Nothing is retired during an incoming sync, which may bring updates that the coordinator has not heard of.
void Partition::retire_given_up(uint64_t revision, const crdt::DotSet& issued) {
  if (revision != 0 && !staging.any()) data_.retire(node_.revision.given_up_nodes(revision), issued);
}

bool Partition::strip_retired(size_t rows_max) {
  data_.strip_retired(rows_max);
  return store_rows();
}

bool Partition::store_rows() {
  dirty_ = true;
  storage::Batch batch;
  held_.rows.drain(batch);
  end_watches();
  if (held_.damaged.contains(id)) return false;
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
  return true;
}

uint64_t Partition::use_hash(KeyView key) const {
  return use_hash_of(data_.placement().place_in(id, key).hash, key.database());
}

void Partition::note_use_in_cache(KeyView key) {
  if (node_.topology.cache_bytes_max(key.database()) == 0) return;
  const uint64_t hash = use_hash(key);
  const uint64_t now_ms = node_.data_time_ms();
  if (follows_another() && node_.compatibility.allows(Feature::passed_uses))
    work_.recent_uses.note_for(promised().node, hash, now_ms);
  else
    work_.recent_uses.note(hash, now_ms);
}

void Partition::erase_all(storage::Batch& batch) {
  dirty_ = true;
  entered_deltas = {};
  batch.erased.push_back({crdt::partition_begin(id), crdt::indexes_end(id)});
  staging.drop(batch);
  conflicts.begin_again(~crdt::Leaves(), batch);
  held_.rows.snapshots().close_all_of(id);
  held_.sizes.erase(id);
  data_.reset();
  has_abandoned_merge_ = false;
  std::vector<storage::DeferredMeta> none;
  save_merge(batch.meta, none);
  changes.discard();
  commits.clear();
  conditional.clear();
  backlog.journalled.clear();
  backlog.clear();  // Otherwise the backlog would keep sending erased updates, and wait for their commit.
  progress_order.restart();
  remote.forget_watermarks();
  own_moves_ = inner_moves_ = foreign_moves_ = {};
  unordered_.clear();
  held_.rows.kept().forget_clocks(id, batch);
  end_watches();
}

void Partition::reset(storage::Batch& batch) {
  last_forgotten_ = {Dot{node_.actor(), last_of(node_.actor())},
                     Dot{node_.hinting_actor(), last_of(node_.hinting_actor())}};
  ++resets_;
  const auto is_own_leaf = [this](const auto& leaf) { return leaf.first.first == id; };
  if (std::ranges::any_of(held_.missing, is_own_leaf)) changes.note_repair(node_.data_time_ms());
  batch.records.push_back(to_bytes(ResetRecord{id}));
  erase_all(batch);
}

Status Partition::replay_reset() {
  learns_in_ = stage_of(promised()) + 1;
  storage::Batch batch;
  erase_all(batch);
  return journal_.commit_replayed(std::move(batch));
}

void Partition::promise(const Epoch& epoch, storage::Batch&& batch) {
  epochs.promise(epoch);
  dirty_ = true;
  if (!canary("promise_not_logged")) batch.records.push_back(to_bytes(PromiseRecord{id, epoch}));
  journal_.commit_from_reserve(std::move(batch));
  epochs.note_promise_logged(node_.store.log_end());
}

void Partition::recount() {
  progress_order.restart();
  conditional.remove_known(data_.clock());
  commits.recount(data_.clock());
  check_own_start();
}

void Partition::note_confirmed(const crdt::DotSet& dots) {
  backlog.note_confirmed(dots, entered_deltas.pinned_backlog());
  // A running scan ends with the writes that were applied meanwhile, and needs their outcomes for that.
  if (!entered_deltas.is_scanning()) conditional.confirm(backlog.confirmed());
  commits.forget_applied(backlog.confirmed());
  dirty_ = true;
}

void Partition::unstage(storage::Batch& batch) {
  staging.remove_merged(batch);
  last_changes.forget_floor();
  if (data_.pulling()) chunk_ends_.emplace(data_.pull_cursor());
  if (!staging.is_merging()) chunk_ends_.clear();
  end_watches();
}

bool Partition::may_show_part(KeyView key) const {
  if (!staging.is_merging()) return false;
  const Bytes prefix = crdt::key_prefix(node_.topology.placement.place_stored(id, key), key);
  const auto end = chunk_ends_.lower_bound(prefix);
  return data_.pull_cursor().starts_with(prefix) || (end != chunk_ends_.end() && end->starts_with(prefix));
}

}  // namespace atolldb::region
