#include "region/core/repair/hints.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "crdt/base/canary.h"
#include "region/core/replica/late_increments.h"

namespace atolldb::region {

namespace {
constexpr Duration kAskForHandoffEvery = Duration::seconds(1);
constexpr Duration kLeavingRest = Duration::seconds(5);  // Delays handoff while this replica leaves.
constexpr size_t kHandoffBytes = 512U << 10;             // per tick
constexpr size_t kSecondsToCopyMemtable = 8;
constexpr size_t kLeavingUpdatesAtOnce = 4096;
constexpr uint64_t kCommittedWithinMs = 1'000;  // A partition with a quorum commits a write in this time.
}  // namespace

bool Hints::is_partition(PartitionId partition) const {
  return raw(partition) < node_.topology.placement.partitions;
}

// -- Keeping hints

void Hints::on_hint(NodeNumber from, const Hint& m) {
  if (!is_partition(m.partition)) return;
  const auto delta = crdt::decode_update(m.delta);
  if (!delta || node_.topology.placement.place(delta->key).partition != m.partition) return;
  const Dot dot = delta->dot();
  const bool fits = store_.bytes() + m.delta.size() + HintStore::kBytesOfIndex <=
                        HintStore::kBytesMax + HintStore::kBytesOnTheirWay ||
                    store_.contains(m.partition, dot);
  const Entry entry{crdt::Hlc::from_wall(node_.data_time_ms()), {}, m.delta, kLoneEpoch};
  const bool kept = fits && node_.compatibility.allows(Feature::weak_quorums) && may_enter_any_time(*delta) &&
                    store_.keep(HintRecord{m.partition, entry, m.copies}, dot);
  work_.hint_bytes = store_.bytes();
  if (kept && !canary("hint_acknowledged_before_sync"))
    work_.out.send_when(node_.store.log_end(), from, HintKept{m.partition, dot, true});
  else
    work_.out.send(from, HintKept{m.partition, dot, kept});
}

namespace {
// Returns whether the partition still needs the effect of an uncommitted update. Conditional writes and
// increments with W > 1 are not needed, because they were never acknowledged. An increment that this replica
// has deleted is left out, because the increment could arrive after the partition has forgotten the delete.
bool is_worth_handing_off(const crdt::Replica& data, const DeltaRecord& record, crdt::Delta& delta) {
  if (record.verdict != Verdict::none) return false;
  const auto increment = record.weak() ? LateIncrement::of(delta) : std::nullopt;
  if (!increment) return may_enter_any_time(delta);
  return !canary("weak_writes_filled") &&
         (!increment->is_deleted_at(data) || canary("deleted_increment_hinted"));
}
}  // namespace

// An update of this node that is not handed off is replaced by a *filler*: an empty update with the same dot.
// Otherwise every version vector of the partition would keep a gap. `coming` holds the updates that are
// committed or handed off. A hint may depend only on those updates, because all other updates may be lost.
bool Hints::keep_leaving(const Partition& partition, const DeltaRecord& record, crdt::DotSet& coming) {
  auto delta = crdt::decode_update(record.delta);
  if (!delta) return true;
  const Dot dot = delta->dot();
  const bool is_own = dot.actor.node == node_.self;
  const bool keeps_effect =
      (is_own || !record.weak()) && is_worth_handing_off(partition.data(), record, *delta);
  if (!keeps_effect && !is_own) return true;
  // Before format 7, increments made without a quorum lacked their previous sums, so they cannot be hints.
  if (!keeps_effect && !record.weak() && record.epoch == kLoneEpoch) note_dropped(partition.id, 1);
  Entry entry{crdt::Hlc::from_wall(node_.data_time_ms()), {}, record.delta, kLoneEpoch};
  if (record.weak()) entry.request_id = record.request_id;
  if (keeps_effect) entry.sum_before = record.sum_before;
  Bytes changed;
  if (!keeps_effect || !coming.covers(delta->after)) {
    crdt::Delta nothing;
    nothing.key = delta->key;
    nothing.dots.insert(dot);
    delta->after.intersect(coming);
    changed = keeps_effect ? crdt::encode(*delta, node_.compatibility.dot_form()) : crdt::encode(nothing);
    entry.delta = changed;
    entry.epoch = partition.promised();
  }
  coming.insert(dot);
  return store_.keep(HintRecord{partition.id, entry, 0}, dot);
}

// Without a quorum, only weak writes (rules 35 and 36) add to the backlog. The node refuses them before the
// backlog overflows, which also bounds their copies.
void Hints::watch_weak_writes(const Partitions& partitions) {
  const uint64_t end = node_.store.log_end().value, half_log = node_.topology.outbox_bytes_max / 2;
  const bool has_room = node_.store.has_room();
  size_t bytes_left = node_.topology.memtable_bytes / kSecondsToCopyMemtable;
  storage::Batch batch;
  if (node_.store.has_reserve()) copies_.drop_unneeded(partitions, batch.meta);
  bool any_waits = false;
  for (const auto& [id, partition] : partitions) {
    if (!partition->commits.any_uncommitted()) continue;
    const Partition::WeakWrites weak = partition->weak_writes();
    const bool waits = weak.oldest_ms < node_.data_time_ms() - kCommittedWithinMs ||
                       weak.dots.intersects(partition->commits.bulk());
    any_waits |= waits;
    // Old ordinary updates are copied too, because they need fillers if weak writes follow.
    const storage::LogPosition before{waits ? end : end - std::min(end, half_log)};
    if (has_room) copies_.copy(*partition, before, bytes_left, batch.meta);
  }
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
  if (!any_waits) all_committed_at_ = end;
  if (!all_committed_at_) all_committed_at_ = copies_.oldest().value;
  work_.weak_writes_fill_log = end > *all_committed_at_ + half_log;
}

WeakCopies::Changes Hints::copy_weak_writes(const Partitions& partitions) {
  WeakCopies::Changes meta;
  size_t bytes_left = SIZE_MAX;
  for (const auto& [id, partition] : partitions)
    if (!partition->weak_writes().dots.empty())
      copies_.copy(*partition, node_.store.log_end(), bytes_left, meta);
  return meta;
}

// The hints of a replica that leaves the ring may exceed HintStore::kBytesMax, because the limit on
// uncommitted updates bounds their size, and their data is already on this disk.
bool Hints::keep_weak_writes(const Partition& partition) {
  const crdt::DotSet weak = partition.weak_writes().dots;
  if (weak.empty() || canary("weak_writes_left_behind")) return true;
  deliveries_[partition.id] = {node_.now.monotonic + kLeavingRest, {}, {}};
  crdt::DotSet coming = partition.commits.committed();
  const size_t hints_max = store_.count(partition.id) + kLeavingUpdatesAtOnce;
  for (const auto& update : copies_.list(partition)) {
    if (store_.contains(partition.id, update.second)) coming.insert(update.second);
    if (coming.contains(update.second)) continue;
    if (store_.count(partition.id) >= hints_max) return false;
    const Bytes bytes = copies_.read(partition, update).value_or(Bytes());
    const auto record = decode_record(bytes);
    const auto* logged = record ? std::get_if<DeltaRecord>(&*record) : nullptr;
    if (logged != nullptr && !keep_leaving(partition, *logged, coming)) return false;
  }
  deliveries_.erase(partition.id);
  if (const uint64_t unreadable = crdt::minus(weak, coming).size()) note_dropped(partition.id, unreadable);
  return true;
}

void Hints::note_dropped(PartitionId partition, uint64_t writes) {
  work_.counted.weak_writes_dropped += writes;
  node_.note(LogLevel::error,
             "this node leaves a partition with weak writes whose records it cannot read; they "
             "may be lost partition=" +
                 std::to_string(raw(partition)) + " writes=" + std::to_string(writes));
}

// -- Handing hints off

void Hints::send(NodeNumber to, const Handoff& m) {
  if (to == node_.self)
    on_handoff(to, m);
  else if (node_.peers.up(to))
    work_.out.send(to, m);
}

// Asks all replicas which hints the partition lacks. Only a coordinator with a quorum replies.
void Hints::ask(PartitionId partition, Delivery& delivery) {
  delivery.next_question = node_.now.monotonic + kAskForHandoffEvery;
  const HintStore::OfPartition& held = store_.all().at(partition);
  const Handoff question{partition, {}, held.dots, held.copies};
  for (const NodeNumber replica : node_.replicas(partition)) send(replica, question);
}

// Returns the number of bytes sent. The reply to the next ask() shows which hints are still missing.
size_t Hints::send_some(PartitionId partition, Delivery& delivery) {
  std::vector<Bytes> records;
  crdt::DotSet taken;
  size_t bytes = 0;
  delivery.to_send.each([&](const Dot& dot) {
    taken.insert(dot);
    bytes += HintStore::kBytesOfIndex;
    if (auto record = store_.read_or_drop(partition, dot))
      bytes += records.emplace_back(std::move(*record)).size();
    return bytes < kHandoffBytes;
  });
  delivery.to_send.subtract(taken);
  Handoff handoff{partition, {}, {}, 0};
  for (const Bytes& one : records) {
    const auto record = decode_record(one);
    if (const auto* hint = record ? std::get_if<HintRecord>(&*record) : nullptr)
      handoff.entries.push_back(hint->entry);
  }
  send(delivery.coordinator, handoff);
  return bytes;
}

void Hints::tick() {
  work_.hint_bytes = store_.bytes();
  if (deliveries_.empty() && store_.all().empty()) return;
  if (node_.own.joining) return;
  for (const auto& [partition, held] : store_.all()) deliveries_.try_emplace(partition);
  size_t bytes = 0;
  for (auto at = deliveries_.begin(); at != deliveries_.end();) {
    auto& [partition, delivery] = *at;
    if (!store_.all().contains(partition)) {
      at = deliveries_.erase(at);
      continue;
    }
    if (!delivery.to_send.empty()) {
      if (bytes < kHandoffBytes) bytes += send_some(partition, delivery);
    } else if (node_.now.monotonic >= delivery.next_question) {
      ask(partition, delivery);
    }
    ++at;
  }
}

void Hints::on_handoff(NodeNumber from, const Handoff& m) {
  if (!is_partition(m.partition)) return;
  Coordinator* coordinator = coordinators_.wake(m.partition);
  const std::optional<HandedOff> reply =
      coordinator != nullptr ? coordinator->incoming().take_hints(m) : std::nullopt;
  if (!reply) return;
  if (from == node_.self)
    on_handed_off(from, *reply);
  else
    work_.out.send(from, *reply);
}

void Hints::on_handed_off(NodeNumber from, const HandedOff& m) {
  const auto at = deliveries_.find(m.partition);
  if (at == deliveries_.end()) return;
  store_.drop(m.partition, m.done);
  const auto held = store_.all().find(m.partition);
  if (held == store_.all().end()) return;
  at->second.coordinator = from;
  at->second.to_send = m.lacks;
  at->second.to_send.intersect(held->second.dots);
}

}  // namespace atolldb::region
