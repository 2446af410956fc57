#include "region/core/quorum/follower_gaps.h"

#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {

bool is_quorum_without(const Term& term, const Follower& follower) {
  constexpr Duration kAcknowledgedWithin = Duration::millis(500);
  const NodeState& node = term.node;
  return term.quorum.is_in_logs(true, [&](NodeNumber number) {
    const Follower& other = *term.quorum.find(number);
    return number != follower.node && other.gap == Follower::Gap::none && node.peers.up(number) &&
           !node.peers.find(number)->full &&
           !other.stream.stalled(term.now(), term.partition.backlog, kAcknowledgedWithin);
  });
}

// A full disk needs the deletes, and an older peer does not ask for the log that it needs after its sync. A
// gap that has outlasted its sync shows that the log cannot be held.
bool may_withhold(Term& term, const Follower& follower) {
  const Peer& peer = *term.node.peers.find(follower.node);
  if (peer.full || !has_feature(peer, Feature::resumed_syncs) ||
      follower.stream.acked().covers(follower.gap_dots))
    return false;
  if (follower.counts == 0 || !term.node.peers.votes(follower.node) || canary("needed_stream_withheld"))
    return true;
  if (!is_quorum_without(term, follower)) term.note_need_of_all();
  return term.now() >= term.needs_all_until;
}

// An election may wait for old updates, and a later update may depend on a skipped one.
void skip_committed(const Term& term, Follower& follower) {
  const Backlog& backlog = term.partition.backlog;
  if (!term.verdicts.has_released() || term.node.peers.find(follower.node)->full) return;
  const uint64_t first = backlog.end() - follower.stream.behind(backlog),
                 uncommitted = backlog.first_outside(term.partition.commits.committed());
  if (uncommitted <= first + term.node.clears.replayed_into_gap_max) return;
  follower.stream.move_to(uncommitted);
  follower.has_skipped = true;
}

}  // namespace

void follow_gap(Term& term, Follower& follower) {
  if (canary("backlog_replayed_into_gap")) return;
  const Backlog& backlog = term.partition.backlog;
  const crdt::DotSet lacks = crdt::minus(term.partition.data().clock(), follower.stream.acked());
  if (backlog.can_deliver(lacks)) {
    if (std::exchange(follower.has_skipped, false)) follower.stream.move_to(backlog.begin());
    follower.gap = Follower::Gap::none;
    return;
  }
  if (follower.gap == Follower::Gap::none) follower.gap_dots = crdt::minus(lacks, backlog.dots());
  if (may_withhold(term, follower))
    follower.gap = Follower::Gap::withheld;
  else if (std::exchange(follower.gap, Follower::Gap::streamed) != Follower::Gap::streamed)
    skip_committed(term, follower);
}

}  // namespace atolldb::region
