#include "region/core/routing/read_points.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/prng.h"

namespace atolldb::region {

namespace {
// A follower looks up at most this many pending writes for one point.
constexpr uint64_t kPendingOfPointMax = 256;

// Returns a point that has only its fingerprint and `applied`. The point is empty if the version vector does
// not determine the rows, or if the updates of `leader` have a gap.
ReadPoint point_of_rows(const Partition& partition, const Epoch& epoch, const Actor& leader) {
  if (!partition.data().comparable() || partition.staging.is_merging() || !partition.commits.bulk().empty())
    return {};
  ReadPoint point;
  const auto mix = [&point](auto... numbers) {
    ((point.fingerprint = Prng(point.fingerprint ^ numbers).next()), ...);
  };
  mix(epoch.number, crdt::rank_of(leader));
  for (const crdt::DotSet::Entry& entry : partition.data().clock().entries()) {
    if (entry.actor == leader) {
      if (!entry.above.empty() || entry.width != 0) return {};
      point.applied = entry.base;
    } else if (!canary("barrier_ignores_other_actors")) {
      mix(raw(entry.actor.node), crdt::rank_of(entry.actor), entry.base, entry.width, entry.above.size());
      for (const crdt::DotSet::Interval& interval : entry.above) mix(interval.first, interval.last);
    }
  }
  return point;
}

bool lets_follower_read(const Coordinator& coordinator, NodeNumber follower) {
  const Term& term = coordinator.term();
  const Partition& partition = term.partition;
  return coordinator.active() && !coordinator.handing_over() && !term.is_damaged() &&
         term.verdicts.all_were_held() && !partition.conditional.has_inherited() &&
         partition.epochs.has_logged_entered(term.epoch) &&
         partition.epochs.entered_at() <= term.node.journal.durable &&
         (!coordinator.has_claimed_keys() || canary("barrier_passes_locks")) &&
         term.quorum.is_confirmed_by(follower, 0);
}
}  // namespace

ReadPoint issue_read_point(const Coordinator& coordinator, NodeNumber follower, bool has_sessions) {
  if (!lets_follower_read(coordinator, follower)) return {};
  const Term& term = coordinator.term();
  const Partition& partition = term.partition;
  const Actor own = term.node.actor();
  ReadPoint point = point_of_rows(partition, term.epoch, own);
  const bool is_busy = partition.commits.any_uncommitted();
  const uint64_t pending = is_busy ? partition.last_of(own) - point.applied : 0;
  if (point.fingerprint == 0 || pending > kPendingOfPointMax) return {};
  point.pending = static_cast<uint32_t>(pending);
  const uint64_t time_ms = term.node.data_time_ms();
  point.ahead_ms = std::max(partition.stamp().wall_ms(), time_ms) - time_ms;
  if (!has_sessions) return point;
  // The news of an applied update's commit may overtake the point, and the follower then shows that update.
  const bool has_open_rows = is_busy && !partition.commits.committed().covers(partition.data().clock());
  Response stamped;
  term.replies.note_session(stamped, has_open_rows ? partition.stamp() : coordinator.answers().committed());
  point.seen = stamped.seen;
  return point;
}

bool is_at_read_point(const Partition& partition, const Epoch& promised, uint32_t process,
                      const ReadPoint& point) {
  if (point.fingerprint == 0 || promised.number == 0) return false;
  const Actor leader{promised.node, promised.start, process};
  const ReadPoint own = point_of_rows(partition, promised, leader);
  if (own.fingerprint != point.fingerprint || own.applied > point.applied) return false;
  const uint64_t unapplied = point.applied - own.applied + point.pending;
  if (unapplied > kPendingOfPointMax) return false;
  for (uint64_t i = 1; i <= unapplied; ++i)
    if (!partition.conditional.waits({leader, own.applied + i})) return canary("barrier_passes_lost_write");
  return true;
}

bool is_key_committed(const Partition& partition, KeyView key) {
  if (!partition.commits.any_uncommitted() || canary("barrier_passes_uncommitted")) return true;
  if (partition.conditional.waits_for(key)) return false;
  const auto updates = partition.commits.uncommitted_of(key);
  return !updates || updates->empty();
}

}  // namespace atolldb::region
