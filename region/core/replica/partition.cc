#include "region/core/replica/partition.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/causality/restrict.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/expiry.h"
#include "crdt/rows/row_key.h"
#include "region/core/replica/predecessors.h"

namespace atolldb::region {

namespace {
constexpr uint64_t kLookAgainMs = 60'000;

// An outcome enters under the epoch of its verdict: that takeover carried out nothing before W replicas had
// all its verdicts (rule 12).
Epoch epoch_of_outcome(const Epoch& written, const Epoch& judged) {
  return outcomes_enter_epochs() ? judged : written;
}
}  // namespace

bool outcomes_enter_epochs() { return !canary(Canary::outcome_enters_no_epoch); }
bool rivals_are_judged() { return !canary(Canary::rivals_both_hold); }
bool verdicts_are_faulty() { return !rivals_are_judged() || !outcomes_enter_epochs(); }

Partition::Partition(const NodeState& node, Work& work, Journal& journal, HeldRows& held, PartitionId id_in)
    : id(id_in),
      node_(node),
      work_(work),
      journal_(journal),
      held_(held),
      data_(id_in, node.topology.placement, held.rows, node.clears.at_once_max),
      conflicts_(journal.store, node.topology.placement, data_),
      settling_(work.load.unsettled),
      request_ids_(journal.store, id_in, work.load.ids),
      staging_(journal.store, id_in) {
  data_.read_time().keep_expired_if([&node] { return node.may_write(kFormsSafeExpiry); });
}

const Members& Partition::members() const {
  const uint32_t stage = stage_of(highest());
  if (known_.stage != stage || known_.version != node_.rings.version())
    known_ = {node_.rings.members(id, stage), stage, node_.rings.version()};
  return known_.members;
}

bool Partition::may_count() const {
  return canary(Canary::lost_disk_of_a_newcomer) ? is_member() : listens_to(node_.self);
}

Merged Partition::merge(const Epoch& epoch, const Entry& entry, const crdt::Delta& delta) {
  if (data_.clock().covers(delta.dots)) return Merged::known;
  const bool waits = entry.pending();
  const auto held = pending().empty() ? conditional_.end() : conditional_.find(delta.dot());
  const bool is_held = held != conditional_.end();
  if (is_held && waits && held->second.judged >= entry.judged) return Merged::known;
  if (!waits && (!data_.ready(delta) || data_.is_half_merged(delta.key))) return Merged::not_ready;
  if (delta.fold && reset_for_strays(crdt::strays_of(data_.clock(), *delta.fold))) return Merged::damaged;
  work_.large_updates.note(node_.now.monotonic, delta.rows());
  const bool removes = crdt::only_removes(delta);
  if (!(removes ? node_.store.has_reserve() : node_.store.has_room())) return Merged::no_room;
  DeltaRecord record{id,           entry.epoch.number == 0 ? epoch : entry.epoch,
                     entry.stamp,  entry.request_id,
                     entry.delta,  entry.verdict,
                     entry.judged, entry.sum_before};
  if (is_held && canary(Canary::verdict_without_epoch)) record.verdict = held->second.verdict;
  storage::Batch batch;
  batch.from_reserve = removes;
  batch.records.emplace_back().reserve(kRecordFixedBytes + entry.request_id.size() + entry.delta.size());
  encode(record, batch.records.back());
  const auto bytes = static_cast<uint32_t>(batch.records.back().size());
  // Only a new write of this node's own can be refused for good. Any other update will be sent again.
  const bool own = delta.dot().actor == node_.actor() && !is_held;
  if (!journal_.store.secure_space(bytes, own ? storage::IfNoSpace::refuse : storage::IfNoSpace::wait))
    return Merged::no_room;
  const bool promises = follow_epoch(record.epoch, delta.key);
  const bool fresh = !is_held && is_fresh(delta.dot(), record);
  raise_stamp(entry.stamp);
  if (!waits) {
    if (is_held) conditional_.remove(held);
    apply(delta, entry.stamp, entry.request_id, fresh, batch, entry.delta);
    if (held_.damaged.contains(id)) return Merged::damaged;  // it begins again: nothing of this is committed
  }
  const storage::LogPosition at = journal_.commit(std::move(batch));
  logged_stamp_ = std::max(logged_stamp_, entry.stamp);
  if (promises) epochs_.note_promise_logged(node_.store.log_end());
  outbox_.add({delta.dot(), at, bytes, record.verdict != Verdict::none, 0});
  const auto is_unlogged = [this](const Dot& dot) {
    return !data_.clock().contains(dot) && !conditional_.waits(dot);
  };
  if (waits)
    keep(delta.dot(), {delta.key, record.stamp, Bytes(record.delta), record.epoch, record.verdict,
                       record.judged, at, any_predecessor(delta, is_unlogged)});
  else
    entered_.note(at);
  return Merged::merged;
}

bool Partition::secure_space(size_t bytes) {
  constexpr size_t kMarginBytes = 2u << 10;  // for the key, the contexts and the record's own fields
  return journal_.store.secure_space(bytes + kMarginBytes, storage::IfNoSpace::refuse);
}

bool Partition::log_stamp(crdt::Hlc to) {
  if (logged_stamp_ < to) {
    if (!node_.store.has_room()) return false;
    storage::Batch batch;
    batch.records.push_back(to_bytes(StampRecord{id, to}));
    journal_.commit(std::move(batch));
    logged_stamp_ = to;
  }
  raise_stamp(to);
  dirty_ = true;
  return true;
}

bool Partition::log_entered(const Epoch& epoch) {
  if (has_logged_entered(epoch)) return true;
  enter_epoch(epoch);
  if (!node_.store.has_reserve()) return false;
  storage::Batch batch;
  if (!canary(Canary::entered_not_logged) && !verdicts_are_faulty())
    batch.records.push_back(to_bytes(StampRecord{id, logged_stamp_, epoch}));
  journal_.commit_from_reserve(std::move(batch));
  epochs_.note_entered_logged(epoch, node_.store.log_end());
  dirty_ = true;
  return true;
}

// A coordinator's own write, which comes behind all that had entered before it. Updates of other regions, and
// late ones, were made by somebody else. Those of an earlier epoch have not seen what entered since, even if
// the same process coordinates again.
bool Partition::is_fresh(const Dot& dot, const Epoch& epoch, crdt::Hlc entry_stamp) const {
  return entry_stamp >= stamp_ && epoch == entered_epoch() && epoch.made(dot) && unsettled_bulk().empty();
}

// The epoch of an outcome is that of its verdict, and says nothing of what the write had seen.
bool Partition::is_fresh(const Dot& dot, const DeltaRecord& record) const {
  return record.verdict == Verdict::none && is_fresh(dot, record.epoch, record.stamp);
}

// The next coordinator has all that is settled. An unsettled update may be here alone, so the fresh writes of
// another process may conflict with it. Updates of earlier epochs are no longer fresh.
void Partition::enter_epoch(const Epoch& epoch) {
  if (epoch <= entered_epoch()) return;
  epochs_.enter(epoch);
  conflicts_.forget_expected();
  if (coordinator_ != nullptr && epoch.node == node_.self && epoch.start == node_.own.start) return;
  for (const auto& [dot, unsettled] : unsettled()) conflicts_.expect(unsettled.of_key->key());
}

// The coordinator's next write of the key has not seen a lone write. It may not have seen an update of an
// earlier epoch either: a Progress enters its epoch without deposing the coordinator on this node.
bool Partition::follow_epoch(const Epoch& epoch, KeyView key) {
  if (epoch == kLoneEpoch || (epoch < entered_epoch() && !canary(Canary::deposed_write_unexpected)))
    conflicts_.expect(key);
  if (epoch == kLoneEpoch) return false;
  const bool promises = epochs_.promise_at_least(epoch);
  enter_epoch(epoch);
  return promises;
}

// A conflict is counted where the partition is coordinated: once in each region.
void Partition::index_merged(const crdt::Delta& delta, bool fresh, storage::Batch& batch) {
  const std::vector<crdt::RowName> places = conflicts_.note_merged(delta, fresh, batch);
  if (entered_epoch().node != node_.self || (places.empty() && !crdt::journals(delta))) return;
  const auto region_of = [this](NodeNumber node) { return node_.region_of(node); };
  for (const crdt::RowName& place : places)
    if (place.tag != crdt::RowTag::journal)
      for (const crdt::Conflict& open : crdt::conflicts_at(data_, delta.key, place))
        work_.counted.conflicts.add(open, region_of);
  for (const crdt::Conflict& lost : crdt::written_down(delta)) work_.counted.conflicts.add(lost, region_of);
}

void Partition::remember_id(BytesView request_id, const Dot& dot, storage::Batch& batch) {
  if (!request_id.empty() && !canary(Canary::request_id_not_kept))
    request_ids_.remember(request_id, dot, batch);
}

void Partition::apply(const crdt::Delta& delta, crdt::Hlc entry_stamp, BytesView request_id, bool fresh,
                      storage::Batch& batch, BytesView encoded) {
  dirty_ = true;
  merge_rows(delta, encoded, fresh, batch);
  held_.rows.drain(batch);
  const Dot dot = delta.dot();
  remember_id(request_id, dot, batch);
  settling_.enter(dot, delta.key, entry_stamp);
  note_journalled(delta);
  if (delta.fold) note_fold(delta);
}

// Notes an update that writes down what it overwrites, if it is of this region. One of another region stands
// on W disks there, and its other regions may lack it for long.
void Partition::note_journalled(const crdt::Delta& delta) {
  if (node_.region_of(delta.dot().actor.node) == node_.region && crdt::journals(delta))
    journalled_.note(delta.key, delta.dot(), delta.after, outbox_.dots());
}

uint64_t Partition::forget_old_ids(size_t count_max, storage::Batch& batch) {
  const uint64_t forgotten = request_ids_.forget_old(node_.now.monotonic, stamp_, count_max, batch);
  dirty_ = dirty_ || forgotten > 0;
  return forgotten;
}

uint64_t Partition::forget_oldest_ids(size_t count_max, storage::Batch& batch) {
  const uint64_t forgotten = request_ids_.forget_oldest(count_max, batch);
  dirty_ = dirty_ || forgotten > 0;
  return forgotten;
}

void Partition::adopt_ids(const std::vector<std::pair<BytesView, BytesView>>& entries,
                          storage::Batch& batch) {
  request_ids_.adopt(entries, batch);
  dirty_ = true;
}

void Partition::note_ids_forgotten(uint64_t up_to_ms) {
  request_ids_.note_forgotten(up_to_ms);
  dirty_ = true;
}

void Partition::note_regained(uint64_t lost_epoch, uint64_t ids_forgotten_ms) {
  lost_epoch_ = lost_epoch;
  note_ids_forgotten(ids_forgotten_ms);
}

// -- verdicts (rule 12)

void Partition::keep(const Dot& dot, Pending&& pending) {
  ensure(is_pending(pending.verdict, pending.judged), "only an undecided write waits for its verdict");
  dirty_ = true;
  settling_.enter(dot, pending.key, pending.stamp);
  conditional_.add(dot, std::move(pending));
}

bool Partition::carry_out(const Dot& dot_in) {
  const Dot dot = dot_in;  // it may be that of the entry which goes here
  const auto at = conditional_.find(dot);
  if (at == conditional_.end()) return true;
  if (data_.is_half_merged(at->second.key)) return false;
  const BytesView encoded = at->second.delta;
  const auto delta =
      at->second.verdict == Verdict::superseded ? crdt::decode_update(encoded) : decode(encoded);
  ensure(delta.has_value(), "what waits for its verdict was decoded before");
  if (!outbox_.dots().contains(dot) || !stands_in_order(at->second, *delta))
    return log_outcome(Pending(at->second), *delta);
  storage::Batch batch;
  batch.from_reserve = crdt::only_removes(*delta);
  if (!(batch.from_reserve ? node_.store.has_reserve() : node_.store.has_room())) return false;
  batch.records.push_back(to_bytes(VerdictRecord{id, at->first}));
  const storage::LogPosition logged = at->second.at;
  if (!take_effect(at, *delta, batch, encoded) || held_.damaged.contains(id)) return false;
  conditional_.note_carried_out(dot, journal_.commit(std::move(batch)));
  entered_.note(logged);
  return true;
}

// Whether the write's newest record stands behind the records of all updates that the write has to follow.
bool Partition::stands_in_order(const Pending& pending, const crdt::Delta& delta) const {
  return !any_predecessor(delta, [&](const Dot& before) {
    return pending.logged_early || outbox_.newest(before, pending.at) > pending.at;
  });
}

// Logs the outcome of a write as a delta, where a record of the verdict alone is not enough. If the log has
// lost the write, each replica that lacks it would need an exchange of the whole partition. If the write
// stands ahead of a predecessor, a stream could fill its window with outcomes that cannot be merged.
bool Partition::log_outcome(const Pending& pending, const crdt::Delta& delta) {
  Entry outcome = pending.entry();
  outcome.epoch = epoch_of_outcome(pending.epoch, pending.judged);
  outcome.judged = kFinal;
  if (pending.verdict != Verdict::superseded) return merge(promised(), outcome, delta) == Merged::merged;
  const crdt::Delta superseded = crdt::superseded(delta);
  const Bytes bytes = crdt::encode(superseded);
  outcome.delta = bytes;
  return merge(promised(), outcome, superseded) == Merged::merged;
}

// False: an add before it is missing here (rule 13).
bool Partition::take_effect(ConditionalWrites::Place at, const crdt::Delta& delta, storage::Batch& batch,
                            BytesView encoded) {
  const bool superseded = at->second.verdict == Verdict::superseded;
  if (!superseded && !data_.ready(delta)) return false;
  work_.large_updates.note(node_.now.monotonic, delta.rows());
  enter_epoch(epoch_of_outcome(at->second.epoch, at->second.judged));
  std::optional<crdt::Delta> instead;
  if (superseded) instead = crdt::superseded(delta);
  merge_rows(instead ? *instead : delta, instead ? BytesView() : encoded, false, batch);
  note_journalled(instead ? *instead : delta);
  held_.rows.drain(batch);
  conditional_.remove(at);
  dirty_ = true;
  return true;
}

size_t Partition::index_conflicts(size_t rows_max) {
  storage::Batch batch;
  const auto count = [this](KeyView key, const crdt::RowName& place) {
    if (coordinator_ == nullptr) return;
    for (const crdt::Conflict& found : crdt::conflicts_at(data_, key, place))
      work_.counted.conflicts.add(found, [this](NodeNumber node) { return node_.region_of(node); });
  };
  const size_t looked_at = conflicts_.build(node_.own.start, rows_max, batch, count);
  if (!batch.empty()) journal_.commit(std::move(batch));
  return looked_at;
}

bool Partition::sweep(size_t rows_max) {
  data_.sweep(rows_max);
  return commit_rows();
}

bool Partition::drop_baselines(const std::vector<OldBaselines::One>& rows) {
  for (const auto& [row_key, which] : rows) data_.drop_baselines(row_key, which);
  return commit_rows();
}

// An exchange that is kept aside may bring updates that the coordinator has not heard of.
void Partition::retire_given_up(uint64_t revision, const crdt::DotSet& issued) {
  if (revision != 0 && !staging_.any()) data_.retire(node_.revision.given_up_nodes(revision), issued);
}

bool Partition::strip_retired(size_t rows_max) {
  data_.strip_retired(rows_max);
  return commit_rows();
}

// Commits changed rows without a record: no other replica hears of the change.
bool Partition::commit_rows() {
  dirty_ = true;
  storage::Batch batch;
  held_.rows.drain(batch);
  if (held_.damaged.contains(id)) return false;
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
  return true;
}

uint64_t Partition::look_at_expired(KeyView key, uint64_t now_ms) {
  tell_time();
  const crdt::Expired found = crdt::remove_expired(data_, key, {{}, 1});
  // The time is rounded, so that several entries of one key become one.
  return found.delta ? (now_ms / kLookAgainMs + 2) * kLookAgainMs : found.next_ms;
}

std::optional<crdt::Delta> Partition::remove_surplus_lives(KeyView key, const Dot& dot) {
  std::map<RegionId, Duration> down_for;
  for (const auto& [number, peer] : node_.peers.all()) {
    if (peer.local) continue;
    const Duration down = peer.up ? Duration{} : node_.peers.down_for(node_.now, peer);
    Duration& shortest = down_for.try_emplace(peer.region, down).first->second;
    shortest = std::min(shortest, down);
  }
  const uint64_t now_ms = data_.time();
  std::vector<crdt::Unheard> regions;
  regions.reserve(down_for.size());
  for (const auto& [region, down] : down_for)
    regions.push_back({covered_of(region).wall_ms(), now_ms - static_cast<uint64_t>(down.ns / 1'000'000)});
  return crdt::remove_surplus_lives(data_, key, dot, regions);
}

void Partition::erase_all(storage::Batch& batch) {
  dirty_ = true;
  entered_ = {};
  batch.erased.push_back({crdt::partition_begin(id), crdt::indexes_end(id)});
  drop_staging(batch);
  conflicts_.begin_again(~crdt::Leaves(), batch);
  held_.rows.snapshots().close_all_of(id);
  data_.reset();
  settling_.clear();
  conditional_.clear();
  applied_by_quorum_.clear();
  journalled_.clear();
  outbox_.clear();  // it would go on sending what is not here any more, and wait for that to be settled
  progress_order_.restart();
  covered_.clear();
}

void Partition::reset(storage::Batch& batch) {
  last_forgotten_ = {Dot{node_.actor(), last_of(node_.actor())},
                     Dot{node_.hinting_actor(), last_of(node_.hinting_actor())}};
  ++resets_;
  batch.records.push_back(to_bytes(ResetRecord{id}));
  was_reset_ = true;
  erase_all(batch);
}

Status Partition::replay_reset() {
  learns_in_ = stage_of(promised()) + 1;
  storage::Batch batch;
  erase_all(batch);
  const auto committed = journal_.store.commit(std::move(batch));
  return committed ? ok() : Status(committed.error());
}

void Partition::promise(const Epoch& epoch, storage::Batch&& batch) {
  epochs_.promise(epoch);
  dirty_ = true;
  if (!canary(Canary::promise_not_logged)) batch.records.push_back(to_bytes(PromiseRecord{id, epoch}));
  journal_.commit_from_reserve(std::move(batch));
  epochs_.note_promise_logged(node_.store.log_end());
}

void Partition::settle(const Dot& dot) {
  settling_.settle(dot);
  dirty_ = true;
}

void Partition::settle(const crdt::DotSet& dots) {
  if (settling_.settle(dots, data_.clock())) dirty_ = true;
}

void Partition::note_applied_by_quorum(const crdt::DotSet& dots) {
  if (applied_by_quorum_.covers(dots)) return;
  applied_by_quorum_.join(dots);
  dirty_ = true;
}

void Partition::recount() {
  progress_order_.restart();
  conditional_.remove_known(data_.clock());
  settling_.recount(data_.clock());
  check_own_start();
}

std::optional<Partition::Sendable> Partition::read(const storage::Outbox::Entry& entry) const {
  return read(outbox_.newest(entry.dot, entry.at));  // the log may have lost the earlier ones
}

std::optional<Partition::Sendable> Partition::read(storage::LogPosition at) const {
  auto bytes = journal_.store.read_log(at);
  if (!bytes) return std::nullopt;
  Sendable out;
  out.record_bytes = std::move(*bytes);
  auto record = decode_record(out.record_bytes);
  if (!record || !std::holds_alternative<DeltaRecord>(*record)) return std::nullopt;
  out.record = std::get<DeltaRecord>(*record);
  if (out.record.delta.size() >= LargeUpdates::kBytesMin)  // Its receiver is about to merge it.
    if (const auto head = crdt::decode_head(out.record.delta))
      work_.large_updates.note(node_.now.monotonic, head->rows);
  if (out.record.verdict == Verdict::none) return out;
  return judged(std::move(out), at);
}

// The conditional write with its newest verdict, or its outcome where it was carried out. Nothing: an
// exchange has brought the outcome as rows, so that the log does not have it.
std::optional<Partition::Sendable> Partition::judged(Sendable&& out, storage::LogPosition at) const {
  const auto head = crdt::decode_head(out.record.delta);
  if (!head) return std::nullopt;
  const Dot dot = head->dot;
  if (const auto newest = outbox_.newest(dot, at); newest != at) return read(newest);
  if (!is_pending(out.record.verdict, out.record.judged) || conditional_.waits(dot)) return std::move(out);
  if (!conditional_.carried_out(dot)) {
    if (data_.clock().contains(dot)) return std::nullopt;
    return std::move(out);
  }
  out.record.epoch = epoch_of_outcome(out.record.epoch, out.record.judged);
  out.record.judged = kFinal;
  if (out.record.verdict == Verdict::superseded) {
    const auto delta = crdt::decode_update(out.record.delta);
    if (!delta) return std::nullopt;
    out.outcome = std::make_unique<Bytes>(crdt::encode(crdt::superseded(*delta)));
    out.record.delta = *out.outcome;
  }
  return std::move(out);
}

void Partition::note_confirmed(const crdt::DotSet& dots) {
  confirmed_.join(dots);
  outbox_.confirm(confirmed_);
  conditional_.confirm(confirmed_);
  applied_by_quorum_.subtract(confirmed_);
  dirty_ = true;
}

void Partition::note_update_ages() {
  if (!node_.has_other_regions()) return;
  const bool is_first = !std::exchange(ages_noted_, true);
  if (ages_.groups().empty() && confirmed_.covers(data_.clock())) return;
  crdt::DotSet waiting = crdt::restrict_to(
      data_.clock(), [this](const Actor& actor) { return node_.region_of(actor.node) == node_.region; });
  waiting.subtract(confirmed_);
  // What a start has replayed from the log entered before this process ran.
  const uint64_t now_ms = node_.now.wall_ms;
  if (ages_.note(waiting, is_first ? oldest_ms(waiting).value_or(now_ms) : now_ms)) dirty_ = true;
}

// The log has the exact time while it holds the update.
std::optional<uint64_t> Partition::oldest_ms(const crdt::DotSet& dots) const {
  constexpr uint64_t kLookedAtMax = 1'000;  // entries that all regions have soon leave the front
  const std::optional<uint64_t> noted = ages_.oldest_ms(dots);
  const uint64_t last = std::min(outbox_.end(), outbox_.begin() + kLookedAtMax);
  for (uint64_t sequence = outbox_.begin(); sequence < last; ++sequence) {
    const storage::Outbox::Entry entry = outbox_.at(sequence);
    if (!dots.contains(entry.dot)) continue;
    const auto logged = read(entry);
    if (!logged) break;
    const uint64_t logged_ms = logged->record.stamp.wall_ms();
    return outbox_.dots().covers(dots) ? logged_ms : std::min(logged_ms, noted.value_or(logged_ms));
  }
  return noted;
}

bool Partition::cover(RegionId region, crdt::Hlc stamp) {
  crdt::Hlc& covered = covered_[region];
  if (stamp <= covered) return false;
  covered = stamp;
  return true;
}

void Partition::set_regions_have(crdt::DotSet&& dots) {
  regions_have_ = std::move(dots);
  regions_news_ = true;
}

void Partition::begin_staging(const crdt::DotSet& clock, crdt::Difference&& difference) {
  staging_.begin(clock, std::move(difference));
  dirty_ = true;
}

void Partition::stage(BytesView chunk_record, bool last, storage::Batch& batch) {
  staging_.add(chunk_record, last, batch);
  dirty_ = true;
}

void Partition::unstage(storage::Batch& batch) {
  staging_.remove_merged(batch);
  if (data_.pulling()) chunk_ends_.emplace(data_.pull_cursor());
  if (!merging()) chunk_ends_.clear();
  dirty_ = true;
}

bool Partition::may_show_part(KeyView key) const {
  if (!merging()) return false;
  const Bytes prefix = crdt::key_prefix(node_.topology.placement.place(key), key);
  const auto end = chunk_ends_.lower_bound(prefix);
  return data_.pull_cursor().starts_with(prefix) || (end != chunk_ends_.end() && end->starts_with(prefix));
}

void Partition::drop_staging(storage::Batch& batch) {
  if (!staging_.any()) return;
  staging_.drop(batch);
  dirty_ = true;
}

}  // namespace atolldb::region
