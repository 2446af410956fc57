#include "region/core/coordinator/signs_of_life.h"

#include <algorithm>
#include <utility>

#include "crdt/encoding/digest.h"
#include "region/core/state/cut_off.h"

namespace atolldb::region {

SignsOfLife::SignsOfLife(const NodeState& node, Work& work, Fitness& fitness)
    : node_(node),
      work_(work),
      fitness_(fitness),
      cluster_(crdt::hash_of("cluster", node.topology.digest).low) {}

FrameHeader SignsOfLife::header() const {
  FrameHeader header;
  header.start = node_.own.start;
  header.random = node_.own.random;
  header.vote = node_.own.standing == Standing::vote && !node_.own.joining;
  header.joining = node_.own.joining;
  header.leaving = node_.leaving && (work_.load.waiting == 0 || work_.load.gives_up_locks);
  header.gives_notice = node_.unneeded && !node_.leaving;
  header.full = node_.full;
  header.disk_full = reports_full_disk(node_);
  header.wall_ms = node_.now.wall_ms;
  header.time = node_.peers.time().for_older_peers;
  if (header.time.agreed_ms != 0) header.time.agreed_ms = node_.agreed_time_ms();
  header.cluster = cluster_;
  header.synced = std::min(node_.journal.durable, node_.journal.told_end);
  header.forgot.assign(node_.peers.forgot().begin(), node_.peers.forgot().end());
  header.sessions = work_.sessions.latest(node_.now.monotonic).value_or(crdt::Hlc{});
  header.revision = node_.revision.number;
  header.forms = kForms;
  header.health = node_.host.health;
  header.hint_bytes = work_.hint_bytes;
  header.large_update_rows = work_.large_updates.rows(node_.now.monotonic);
  const storage::Pressure pressure = node_.store.pressure();
  if ((pressure.is_behind || pressure.merge_steps > 0) && node_.compatibility.allows(Feature::link_lanes)) {
    header.disk_is_behind = pressure.is_behind;
    header.merge_steps = pressure.merge_steps;
  }
  return header;
}

// What others decide by, they hear at once: a large region's heartbeats are far apart.
void SignsOfLife::beat() {
  const FrameHeader now = header();
  const std::array<bool, 7> said{now.vote,
                                 now.joining,
                                 now.leaving,
                                 now.full,
                                 now.disk_is_behind,
                                 now.health.is_out(),
                                 now.health.has_hung_disk};
  const bool news = std::exchange(said_, said) != said;
  // All regions have to hear of a large update before it reaches them.
  const bool has_grown = now.large_update_rows > 2 * said_rows_;
  if (has_grown || now.large_update_rows == 0) said_rows_ = now.large_update_rows;
  tell_hearing(false);
  for (const auto& [node, peer] : node_.peers.all())
    if ((news && peer.local) || has_grown || node_.now.monotonic - peer.said >= node_.peers.beat_every(peer))
      work_.out.beat(node);
}

void SignsOfLife::tell_hearing(bool again) {
  const Hearing hearing = fitness_.report();
  if (hearing == told_ && !again) return;
  told_ = hearing;
  for (const auto& [node, peer] : node_.peers.all())
    if (peer.local) work_.out.send(node, again ? fitness_.padded(node, hearing) : hearing);
}

}  // namespace atolldb::region
