#include "region/core/repair/rollback_watch.h"

#include <algorithm>

#include "crdt/base/canary.h"

namespace atolldb::region {

RollbackWatch::Turns& RollbackWatch::open_turns(const Peer& peer) {
  Turns& turns = turns_[peer.node];
  if (turns.own != node_.own.random || turns.other != peer.random) turns = {node_.own.random, peer.random};
  return turns;
}

void RollbackWatch::tell(const Peer& peer, Duration interval) {
  if (node_.own.joining || peer.joining || peer.speaks != peer.random || !peer.heard_of() ||
      !has_feature(peer, Feature::rollback_checks))
    return;
  Turns& turns = open_turns(peer);
  if (node_.now.monotonic - turns.told < interval) return;
  turns.told = node_.now.monotonic;
  turns.sent = turns.received + 1;
  work_.out.send(peer.node, Witnessed{turns.own, turns.other, turns.sent, peer.synced});
}

// On an idle link, the message takes the place of a heartbeat.
void RollbackWatch::tick() {
  for (const auto& [node, peer] : node_.peers.all()) {
    const Duration beat = node_.peers.beat_every(peer), interval = std::max(Duration::seconds(1), beat * 2);
    if (peer.up) tell(peer, node_.now.monotonic - peer.said >= beat ? interval : interval + beat);
  }
}

void RollbackWatch::tell_early(const Peer& peer) { tell(peer, Peers::kHeartbeatLocal); }

bool RollbackWatch::hear(const Peer& peer, const Witnessed& message) {
  if (message.receiver != node_.own.random || message.sender != peer.random) return false;
  Turns& turns = open_turns(peer);
  turns.received = std::max(turns.received, message.turn);
  // The position shows a rollback that is shorter than a turn, but only until new writes have passed it.
  return (message.turn > turns.sent + 1 && !canary("new_writes_hide_rollback")) ||
         (message.synced > node_.journal.durable && !canary("short_rollback_unseen"));
}

}  // namespace atolldb::region
