#include "region/core/repair/hints.h"

#include <utility>
#include <vector>

#include "crdt/base/canary.h"
#include "region/core/replica/predecessors.h"

namespace atolldb::region {

namespace {
constexpr Duration kAskForHandoffEvery = Duration::seconds(1);
constexpr Duration kLeavingRest = Duration::seconds(5);  // Hints wait while their partition is being left.
constexpr size_t kHandoffBytes = 512U << 10;             // in one tick
constexpr size_t kLeavingUpdatesAtOnce = 4096;
}  // namespace

bool Hints::is_for_this_node(NodeNumber from, PartitionId partition) const {
  return !node_.own.joining && node_.region_of(from) == node_.region &&
         raw(partition) < node_.topology.placement.partitions;
}

// -- keeping

void Hints::on_hint(NodeNumber from, const Hint& m) {
  if (!is_for_this_node(from, m.partition)) return;
  const auto delta = crdt::decode_update(m.delta);
  if (!delta || node_.topology.placement.place(delta->key).partition != m.partition) return;
  const Dot dot = delta->dot();
  const bool fits = store_.bytes() + m.delta.size() + HintStore::kBytesOfIndex <= HintStore::kBytesMax ||
                    store_.contains(m.partition, dot);
  const Entry entry{crdt::Hlc::from_wall(node_.now.wall_ms), {}, m.delta, kLoneEpoch};
  const bool kept = fits && node_.may_write(kFormsSelfHealing) && may_enter_any_time(*delta) &&
                    store_.keep(HintRecord{m.partition, entry, m.copies}, dot);
  if (kept && !canary(Canary::hint_acknowledged_before_sync))
    work_.out.send_when(node_.store.log_end(), from, HintKept{m.partition, dot, true});
  else
    work_.out.send(from, HintKept{m.partition, dot, kept});
}

// An update that cannot be handed off is replaced by a *filler*, which has its dot and no effect. Otherwise
// every version vector of the partition would keep a gap for it. `coming` has the updates that are committed
// or handed off.
bool Hints::keep_leaving(const Partition& partition, const DeltaRecord& record, crdt::DotSet& coming) {
  const auto delta = crdt::decode_update(record.delta);
  if (!delta) return true;
  const Dot dot = delta->dot();
  Entry entry{crdt::Hlc::from_wall(node_.now.wall_ms), {}, record.delta, kLoneEpoch};
  Bytes filler;
  if (record.verdict != Verdict::none || !may_enter_any_time(*delta) ||
      any_predecessor(*delta, [&](const Dot& before) { return !coming.contains(before); })) {
    crdt::Delta nothing;
    nothing.key = delta->key;
    nothing.dots.insert(dot);
    filler = crdt::encode(nothing);
    entry.delta = filler;
    entry.epoch = partition.promised();
  }
  coming.insert(dot);
  return store_.keep(HintRecord{partition.id, entry, 0}, dot);
}

// These hints may exceed HintStore::kBytesMax. The bound on uncommitted updates holds for them, and their
// data is on this disk already.
bool Hints::keep_weak_writes(const Partition& partition) {
  const crdt::DotSet weak = partition.weak_writes().dots;
  if (weak.empty() || canary(Canary::weak_writes_left_behind)) return true;
  deliveries_[partition.id] = {node_.now.monotonic + kLeavingRest, {}, {}};
  crdt::DotSet coming = partition.settled();
  size_t kept = 0;
  for (uint64_t sequence = partition.outbox().begin(); sequence < partition.outbox().end(); ++sequence) {
    const storage::Outbox::Entry entry = partition.outbox().at(sequence);
    if (entry.dot.actor.node != node_.self || coming.contains(entry.dot)) continue;
    if (store_.contains(partition.id, entry.dot)) {
      coming.insert(entry.dot);
      continue;
    }
    if (++kept > kLeavingUpdatesAtOnce) return false;
    const auto logged = partition.read(entry);
    if (logged && !keep_leaving(partition, logged->record, coming)) return false;
  }
  deliveries_.erase(partition.id);
  const uint64_t unreadable = crdt::minus(weak, coming).size();
  if (unreadable == 0) return true;
  work_.counted.weak_writes_dropped += unreadable;
  node_.note(LogLevel::error,
             "this node leaves a partition with weak writes that its replication backlog no longer has; they "
             "may be lost partition=" +
                 std::to_string(raw(partition.id)) + " writes=" + std::to_string(unreadable));
  return true;
}

// -- handing off

void Hints::send(NodeNumber to, const Handoff& m) {
  if (to == node_.self)
    on_handoff(to, m);
  else if (node_.peers.up(to))
    work_.out.send(to, m);
}

// Every replica is asked, and only a coordinator with a quorum replies.
void Hints::ask(PartitionId partition, Delivery& delivery) {
  delivery.next_question = node_.now.monotonic + kAskForHandoffEvery;
  const HintStore::OfPartition& held = store_.all().at(partition);
  const Handoff question{partition, {}, held.dots, held.copies};
  for (const NodeNumber replica : node_.replicas(partition)) send(replica, question);
}

// Returns the bytes that were sent. The next question shows which hints have not entered.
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
  if (!is_for_this_node(from, m.partition)) return;
  Coordinator* coordinator = coordinators_.wake(m.partition);
  const std::optional<HandedOff> reply = coordinator != nullptr ? coordinator->on_handoff(m) : std::nullopt;
  if (!reply) return;
  if (from == node_.self)
    on_handed_off(from, *reply);
  else
    work_.out.send(from, *reply);
}

void Hints::on_handed_off(NodeNumber from, const HandedOff& m) {
  const auto at = deliveries_.find(m.partition);
  if (at == deliveries_.end() || !is_for_this_node(from, m.partition)) return;
  store_.drop(m.partition, m.done);
  const auto held = store_.all().find(m.partition);
  if (held == store_.all().end()) return;
  at->second.coordinator = from;
  at->second.to_send = m.lacks;
  at->second.to_send.intersect(held->second.dots);
}

}  // namespace atolldb::region
