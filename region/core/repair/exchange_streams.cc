// Runs a scan ahead of its receiver in another region (rule 94), and beyond a handover (rule 96).

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "crdt/deltas/delta.h"
#include "crdt/sync/scans.h"
#include "region/core/repair/exchange.h"

namespace atolldb::region {

// -- The receiver

// The credit starts small, because a sync that turns out to be long may be delegated or has to wait its turn.
uint32_t Exchanges::credit_for(PartitionId id, const Running& running) const {
  constexpr uint64_t kGrowth = 4;
  const Peer* peer = node_.peers.find(running.from);
  if (peer == nullptr || peer->local || !has_feature(*peer, Feature::streamed_syncs)) return 0;
  if (!running.begun || expects_little(id) || node_.store.disk_full() || canary("sync_stops_and_waits"))
    return 1;
  const uint64_t credit = kGrowth * wake_(id)->staging.staged();
  return static_cast<uint32_t>(std::clamp<uint64_t>(credit, 1, crdt::Scans::kRewindMax));
}

void Exchanges::on_part(NodeNumber from, const ChunkPart& part) {
  if (receiver_.on_part(from, part)) ++progress_;
}

// A full disk holds no chunk back, because a small sync behind that chunk may free space.
bool Exchanges::take_streamed(NodeNumber from, const Chunk& chunk) {
  const auto at = pulls_.find(chunk.partition);
  if (at == pulls_.end() || at->second.id != chunk.id) return true;
  const bool has_share = !at->second.begun || may_receive(chunk.partition, MovePace::Step::fetch);
  if (!node_.store.disk_full() && !(node_.store.has_room() && has_share)) return false;
  on_chunk(from, chunk);
  return true;
}

// -- The sender

// The scan returns to the receiver's cursor only when none of its chunks can still arrive. Otherwise each
// late chunk would cause further copies.
void Exchanges::note_credit(Serving& serving, const Pull& pull) const {
  if (pull.taken < serving.taken || pull.taken > serving.serial) return;
  serving.taken = pull.taken;
  if (serving.serial == 0 || (pull.is_repeated && !sender_.is_under_way(serving.to, serving.pull))) {
    serving.next = Bytes(pull.cursor);
    serving.rewound = serving.serial;
    serving.done = false;
  }
  serving.serial_max = std::max(serving.taken, serving.rewound) + pull.credit;
}

void Exchanges::on_ack(NodeNumber from, const ChunkAck& ack) {
  sender_.on_ack(from, ack);
  stream_to(from);
}

// Fills the link with the chunks of all scans for the node, which take turns.
void Exchanges::stream_to(NodeNumber to) {
  const Instant now = node_.now.monotonic;
  if (std::exchange(streamed_at_, now) != now) streamed_bytes_ = 0;
  while (!node_.own.joining && streamed_bytes_ < kApplyBytes && sender_.has_room(to)) {
    auto next = scans_.end();
    for (auto at = scans_.begin(); at != scans_.end(); ++at)
      if (const Serving& one = at->second; one.to == to && one.has_credit() && one.due <= now)
        if (next == scans_.end() || one.due < next->second.due) next = at;
    if (next == scans_.end()) return;
    Serving& serving = next->second;
    Partition* partition = wake_(serving.partition);
    const Step step = partition == nullptr || must_wait_for_merge(*partition, to, serving.lost)
                          ? Step::later
                          : send_chunk(*partition, next, Bytes(serving.next));
    serving.due = step == Step::done ? now : now + (step == Step::reading ? Duration{1} : kLookAgain);
  }
}

void Exchanges::tick_streams() {
  sender_.tick();
  if (!node_.own.joining) receiver_.tick();
  stream_to_all();
}

void Exchanges::stream_to_all() {
  std::set<NodeNumber> receivers;
  for (const auto& [number, serving] : scans_)
    if (serving.has_credit() && node_.peers.up(serving.to)) receivers.insert(serving.to);
  for (const NodeNumber to : receivers) stream_to(to);
}

// A follower may merge an update before its predecessors, and the receiver's region must never show that
// state (rule 48). A deposed sender therefore checks each update that it has merged since its last chunk.
Exchanges::Step Exchanges::check_order(Partition& partition, Serving& serving) const {
  constexpr size_t kCheckedAtOnceMax = 8'192;
  const EnteredDeltas& entered = partition.entered_deltas;
  const bool is_deposed = serving.epoch != partition.highest() && !canary("deposed_scan_unchecked");
  if (is_deposed && canary("handover_ends_scan")) return Step::failed;
  for (size_t count = 0; is_deposed && serving.checked < entered.end(); ++serving.checked) {
    if (++count > kCheckedAtOnceMax) return Step::later;
    const auto logged = partition.backlog.read(entered.at(serving.checked));
    if (!logged) return Step::failed;
    const auto delta = crdt::decode_outline(logged->record.delta, 0);
    if (!delta) return Step::failed;
    serving.ordered.join(delta->dots);
    const RegionId origin = node_.region_of(delta->dot().actor.node);
    if (origin == node_.region_of(serving.to)) continue;
    const auto is_of_origin = [&](const Actor& actor) { return node_.region_of(actor.node) == origin; };
    for (const crdt::DotSet& seen : delta->contexts)
      if (!serving.ordered.covers(crdt::restrict_to(seen, is_of_origin))) return Step::failed;
  }
  serving.checked = entered.end();
  serving.ordered = partition.data().clock();
  return Step::done;
}

}  // namespace atolldb::region
