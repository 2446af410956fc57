#include "region/core/cluster/peers.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/causality/hlc.h"

namespace atolldb::region {

namespace {

constexpr int64_t kBehindMaxMs = 86'400'000;  // No frame queues for longer, and Duration holds it.

bool sees_slow_links() { return !canary(Canary::slow_link_is_silent); }

int64_t wall_offset(uint64_t wall_ms, Now now) {
  return static_cast<int64_t>(wall_ms - static_cast<uint64_t>(now.monotonic.ns / 1'000'000));
}
}  // namespace

void Peers::adopt(const topology::Topology& topology, NodeNumber self) {
  const RegionId home = topology.find(self)->region;
  const All known = std::exchange(peers_, {});
  for (const topology::Node& node : topology.nodes) {
    if (node.number == self) continue;
    const auto before = std::ranges::find(known, node.number, &All::value_type::first);
    Peer& peer = peers_.emplace_back(node.number, before == known.end() ? Peer{} : before->second).second;
    peer.node = node.number;
    peer.region = node.region;
    peer.local = node.region == home;
  }
  by_number_.clear();
  for (auto& [number, peer] : peers_) {
    if (by_number_.size() <= raw(number)) by_number_.resize(size_t{raw(number)} + 1);
    by_number_[raw(number)] = &peer;
  }
  const auto local =
      std::count_if(peers_.begin(), peers_.end(), [](const auto& p) { return p.second.local; });
  const auto remote = static_cast<int64_t>(peers_.size()) - local;
  local_every_ = std::max(kHeartbeatLocal, Duration::millis(1000 * local / kLocalBeatsPerSecond));
  remote_every_ = std::max(kHeartbeatRemote, Duration::millis(1000 * remote / kRemoteBeatsPerSecond));
}

Peer* Peers::find(NodeNumber node) { return raw(node) < by_number_.size() ? by_number_[raw(node)] : nullptr; }
const Peer* Peers::find(NodeNumber node) const { return const_cast<Peers*>(this)->find(node); }

Peers::Heard Peers::hear(Now now, NodeNumber from, const FrameHeader& header) {
  ensure(find(from) != nullptr, "frames of unknown nodes are dropped before");
  Peer& peer = *find(from);
  // A second process that begins says nothing of the first: that one has its vote and its partitions until it
  // has gone.
  if (header.joining && peer.runs_beside(header.random, now.monotonic)) return Heard::ok;
  const bool same = header.start == peer.start && header.random == peer.random;
  if (!header.joining) {
    const bool unknown_process = peer.random == 0 && header.start >= peer.start;
    if (!same && !unknown_process && header.start <= peer.start) return Heard::outdated;
    if (!same) peer.synced = {};
    peer.start = header.start;
    peer.random = header.random;
    peer.synced = std::max(peer.synced, header.synced);
  }
  if (std::exchange(peer.speaks, header.random) != header.random)
    peer.deaf = false;  // an earlier one said so
  const bool news = !peer.deaf && (!peer.up || (!same && !header.joining));
  if (news || (peer.full && !header.full)) peer.up_since = now.monotonic;
  if (news) peer.told_configuration = Instant{INT64_MIN / 2};
  peer.up = peer.up || !peer.deaf;
  const int64_t offset_ms = wall_offset(header.wall_ms, now);
  const auto behind_ms =
      static_cast<int64_t>(static_cast<uint64_t>(peer.wall_offset_ms) - static_cast<uint64_t>(offset_ms));
  const Duration behind = Duration::millis(std::clamp<int64_t>(behind_ms, 0, kBehindMaxMs));
  if (!peer.delay.note_frame(now.monotonic, behind)) peer.wall_offset_ms = offset_ms;
  peer.linked = true;
  peer.silent = false;
  peer.heard = now.monotonic;
  peer.vote = header.vote;
  peer.joining = header.joining;
  peer.leaving = header.leaving;
  peer.gives_notice = header.gives_notice;
  peer.full = header.full;
  peer.revision = header.revision;
  peer.forms = header.forms;
  peer.too_old = false;
  expect_large_update(now, header.large_update_rows);
  return news ? Heard::came_up : Heard::ok;
}

void Peers::link(NodeNumber node, bool up) {
  if (Peer* peer = find(node)) peer->linked = up;
}

void Peers::keep_up(Now now, NodeNumber node) {
  Peer* peer = find(node);
  if (peer == nullptr || (!peer->local && !sees_slow_links())) return;
  peer->delay.note_arriving(now.monotonic);
  if (peer->up) peer->heard = now.monotonic;
}

void Peers::note_unsent(Now now, NodeNumber node, Duration waited) {
  Peer* peer = find(node);
  if (peer != nullptr && sees_slow_links()) peer->delay.note_unsent(now.monotonic, waited);
}

Duration Peers::delay(Now now, NodeNumber node) const {
  const Peer* peer = find(node);
  if (peer == nullptr) return {};
  return peer->delay.round_trip(now.monotonic) + (peer->local ? Duration{} : merge_pause(now));
}

std::vector<NodeNumber> Peers::expire(Now now) {
  std::vector<NodeNumber> gone;
  for (auto& [node, peer] : peers_) {
    // A link that broke and did not come back in three heartbeats is a process that died.
    const Duration silence = now.monotonic - peer.heard;
    const Duration local = peer.linked ? std::max(kSuspectAfter, local_every_ * 4) : local_every_ * 3;
    const Duration patience = peer.local ? local : std::max(kSuspectAfter * 2, remote_every_ * 3);
    const Duration pause = peer.up && peer.linked ? merge_pause(now) : Duration{};
    peer.silent = peer.heard_of() && silence > patience + pause;
    if (!peer.up || !(peer.silent || peer.deaf)) continue;
    peer.up = false;
    peer.down_since = now.monotonic;
    gone.push_back(node);
  }
  return gone;
}

bool Peers::up(NodeNumber node) const {
  const Peer* peer = find(node);
  return peer != nullptr && peer->up;
}

bool Peers::votes(NodeNumber node) const {
  const Peer* peer = find(node);
  return peer != nullptr && peer->vote && peer->start >= peer->forgot;
}

bool Peers::note_forgot(NodeNumber node, uint32_t start) {
  Peer* peer = find(node);
  if (peer == nullptr || start <= peer->forgot) return false;
  peer->forgot = start;
  if (peer->local) forgot_[node] = start;
  return true;
}

void Peers::refresh_median(Now now) {
  std::vector<int64_t> offsets{wall_offset(now.wall_ms, now)};
  offsets.reserve(peers_.size() + 1);
  for (const auto& [node, peer] : peers_)
    if (peer.up) offsets.push_back(peer.wall_offset_ms);
  const auto median = offsets.begin() + static_cast<ptrdiff_t>((offsets.size() - 1) / 2);
  std::nth_element(offsets.begin(), median, offsets.end());
  median_offset_ms_ = *median;
}

uint64_t Peers::clamped_wall(Now now) const {
  if (canary(Canary::wall_clock_unbounded)) return now.wall_ms;
  if (!median_offset_ms_) return now.wall_ms;
  const auto wall = static_cast<int64_t>(now.wall_ms);
  const int64_t median = now.monotonic.ns / 1'000'000 + *median_offset_ms_;
  const auto bound = static_cast<int64_t>(crdt::HybridClock::kDriftMaxMs);
  return static_cast<uint64_t>(std::max<int64_t>(0, std::clamp(wall, median - bound, median + bound)));
}

}  // namespace atolldb::region
