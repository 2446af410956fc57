#include "region/core/cluster/peers.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/causality/hlc.h"
#include "region/core/cluster/compatibility.h"
#include "region/core/formats/forms.h"
#include "topology/site_distance.h"

namespace atolldb::region {

namespace {

// This caps a frame's measured queueing delay. No real delay is longer, and the cap fits into a Duration.
constexpr int64_t kBehindMaxMs = 86'400'000;
constexpr Duration kRemoteTimeoutMin = Duration::seconds(3), kRemoteTimeoutMax = Duration::seconds(10);
// A tick that is late by more than this time shows that this process was paused.
constexpr Duration kTimerSlack = Duration::millis(50);
// A peer counts as gone after being down this long. A peer that was never heard may still be starting.
constexpr Duration kGoneAfter = Duration::seconds(1), kUnheardIsGoneAfter = Duration::seconds(5);

bool sees_slow_links() { return !canary("slow_link_is_silent"); }

// A peer's times are bounded, so that no sum of them overflows.
uint64_t bounded_time(uint64_t ms) { return std::min(ms, crdt::kDeadlineMax); }

void note_clocks(Peer& peer, Now now, const FrameHeader& header) {
  const int64_t clock = offset_of(bounded_time(header.wall_ms), now);
  const Duration behind = Duration::millis(std::clamp<int64_t>(peer.time.clock - clock, 0, kBehindMaxMs));
  if (!peer.delay.note_frame(now.monotonic, behind)) peer.time.clock = clock;
  peer.time.wall_ms = header.wall_ms;
  peer.time.report = header.time;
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
    peer.forms = std::max(peer.forms, format_implied_by(topology));
  }
  by_number_.clear();
  for (auto& [number, peer] : peers_) {
    if (by_number_.size() <= raw(number)) by_number_.resize(size_t{raw(number)} + 1);
    by_number_[raw(number)] = &peer;
  }
  const auto local =
      std::count_if(peers_.begin(), peers_.end(), [](const auto& p) { return p.second.local; });
  const auto remote = static_cast<int64_t>(peers_.size()) - local;
  const Duration near = std::max(kHeartbeatLocal, Duration::millis(1000 * local / kLocalBeatsPerSecond));
  const Duration far = std::max(kHeartbeatRemote, Duration::millis(1000 * remote / kRemoteBeatsPerSecond));
  distance_ = canary("distance_ignored") ? Duration{} : topology::site_distance(topology);
  // Each retransmission of a lost packet holds up its connection for more than a round trip.
  local_ = {near, std::max(kSuspectAfterMin, near * 3) + distance_ * 2,
            std::max(kSuspectAfter, near * 4) + distance_};
  remote_ = {far, std::max(kRemoteTimeoutMin, far * 3), std::max(kRemoteTimeoutMax, far * 4)};
}

Duration Peers::pause_until(Instant now) const {
  if (!began_ || now - ran_ <= kHeartbeatLocal + kTimerSlack) return {};
  return canary("own_pause_counts") ? Duration{} : now - ran_ - kHeartbeatLocal;
}

// Records that this node is running. Returns listening_time(), the time without this node's own pauses.
Instant Peers::note_running(Instant now) {
  const Duration pause = pause_until(now);
  paused_ = paused_ + pause;
  ran_ = now;
  if (!began_) began_ = now;
  return now - paused_;
}

Peers::Heard Peers::hear(Now now, NodeNumber from, const FrameHeader& header) {
  ensure(find(from) != nullptr, "frames of unknown nodes are dropped before");
  Peer& peer = *find(from);
  // If a second process of the node is joining, its frames say nothing about the node's first process. The
  // first process remains a voting member and keeps its partitions until it has gone.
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
  peer.suspicion.note_frame(note_running(now.monotonic), rhythm_of(peer));
  if (std::exchange(peer.speaks, header.random) != header.random) {
    peer.deaf = false;  // It was the peer's previous process that could not hear this node.
    peer.suspicion.forget_rhythm();
    peer.withdraws = false;
  }
  const bool news = !peer.deaf && (!peer.up || (!same && !header.joining));
  if (news || (peer.full && !header.full)) peer.up_since = now.monotonic;
  if (news) peer.told_configuration = Instant{INT64_MIN / 2};
  peer.up = peer.up || !peer.deaf;
  note_clocks(peer, now, header);
  peer.linked = true;
  peer.silent = false;
  peer.heard = now.monotonic;
  peer.vote = header.vote;
  peer.joining = header.joining;
  peer.leaving = header.leaving;
  peer.gives_notice = header.gives_notice;
  peer.full = header.full;
  peer.disk_full = header.disk_full;
  if (header.disk_full) has_heard_of_full_disk_ = true;
  peer.disk_is_behind = header.disk_is_behind;
  peer.merge_steps = header.merge_steps;
  if (peer.has_slow_disk()) is_any_disk_slow_ = true;
  peer.hint_bytes = header.hint_bytes;
  peer.health = header.health;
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
  if (!peer->up) return;
  peer->heard = now.monotonic;
  peer->suspicion.note_alive(note_running(now.monotonic));
}

void Peers::note_unsent(Now now, NodeNumber node, Duration waited) {
  Peer* peer = find(node);
  if (peer != nullptr && sees_slow_links()) peer->delay.note_unsent(now.monotonic, waited);
}

Duration Peers::delay(Now now, NodeNumber node) const {
  const Peer* peer = find(node);
  if (peer == nullptr) return {};
  return peer->delay.round_trip(now.monotonic) + (peer->local ? distance_ : merge_pause(now));
}

Duration Peers::timeout(Now now, const Peer& peer) const {
  const Suspicion::Rhythm& rhythm = rhythm_of(peer);
  // If a broken link does not come back within three heartbeats and a handshake, the peer's process has died.
  if (!peer.linked) return peer.local ? rhythm.heartbeat * 3 + distance_ * 3 : rhythm.timeout_min;
  const Duration merging = peer.up ? merge_pause(now) : Duration{};
  // Older versions send no heartbeats while a large command holds their event loop.
  if (!has_feature(peer, Feature::adaptive_timeouts))
    return (peer.local ? rhythm.timeout_max : rhythm.timeout_min) + merging;
  return peer.suspicion.timeout(rhythm) + merging;
}

double Peers::phi(Now now, const Peer& peer) const {
  if (!peer.heard_of()) return Suspicion::kPhiMax;
  return peer.suspicion.phi(peer.suspicion.silence(listening_time(now.monotonic)), timeout(now, peer));
}

Duration Peers::down_for(Now now, const Peer& peer) const {
  return now.monotonic - std::max(peer.down_since, began_.value_or(now.monotonic));
}

bool Peers::has_gone(Now now, const Peer& peer) const {
  return !peer.up && peer.local &&
         down_for(now, peer) >= (peer.heard_of() ? kGoneAfter : kUnheardIsGoneAfter);
}

bool Peers::is_gone(NodeNumber node) const {
  const Peer* peer = find(node);
  return peer != nullptr && peer->gone && !peer->up;
}

std::vector<NodeNumber> Peers::expire(Now now) {
  const Instant listening = note_running(now.monotonic);
  std::vector<NodeNumber> down;
  next_timeout_ = Instant::never();
  is_any_gone_ = is_any_disk_slow_ = false;
  for (auto& [node, peer] : peers_) {
    const Duration left = timeout(now, peer) - peer.suspicion.silence(listening);
    peer.silent = peer.heard_of() && left < Duration{};
    peer.gone = has_gone(now, peer);
    is_any_gone_ = is_any_gone_ || peer.gone;
    if (!peer.up) continue;
    if (peer.has_slow_disk()) is_any_disk_slow_ = true;
    if (peer.silent || peer.deaf) {
      peer.up = false;
      peer.down_since = now.monotonic;
      peer.round_trips = {};
      ++suspicions_;
      down.push_back(node);
    } else if (peer.local) {
      next_timeout_ = std::min(next_timeout_, now.monotonic + left + Duration::millis(1));
    }
  }
  return down;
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

}  // namespace atolldb::region
