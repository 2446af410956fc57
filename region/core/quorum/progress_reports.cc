#include "region/core/quorum/progress_reports.h"

#include <algorithm>
#include <utility>

#include "crdt/causality/restrict.h"

namespace atolldb::region {

namespace {
constexpr Duration kProgressEvery = Duration::millis(100), kProgressSoon = Duration::millis(10);
// A report costs about as much as a write. If many partitions are busy, each of them reports less often.
constexpr Duration kProgressPerBusyPartition = Duration::millis(4), kProgressEveryMax = Duration::millis(400);
}  // namespace

Duration ProgressReports::interval() const {
  if (soon_) return kProgressSoon;
  const auto busy = static_cast<int64_t>(work_.load.busy_partitions);
  return std::clamp(kProgressPerBusyPartition * busy, kProgressEvery, kProgressEveryMax);
}

void ProgressReports::forget_synced_outcomes() {
  while (!unsynced_outcomes_.empty() && unsynced_outcomes_.front().first <= node_.journal.durable)
    unsynced_outcomes_.pop_front();
  // The next report has to count these conditional writes again, because the log may be synced by then.
  if (!unsynced_outcomes_.empty()) acknowledged_ = true;
}

// Returns the updates that have durably taken effect at this node. Quorum::own_durable() alone is not enough,
// because it includes conditional writes that are logged but not durably applied yet.
crdt::DotSet ProgressReports::applied_here() const {
  crdt::DotSet here = quorum_.own_durable();
  here.intersect(partition_.data().clock());
  for (const auto& [position, dot] : unsynced_outcomes_) here.erase(dot);
  return here;
}

// An update is confirmed when every replica has it and, if this region made it, every other region too.
void ProgressReports::confirm() {
  forget_synced_outcomes();
  const crdt::DotSet here = applied_here();
  crdt::DotSet confirmed = quorum_.held_by_all();
  confirmed.intersect(here);
  const auto ours = [this](const Actor& actor) { return node_.region_of(actor.node) == node_.region; };
  if (node_.has_other_regions())
    confirmed.subtract(crdt::minus(crdt::restrict_to(confirmed, ours), partition_.remote.have()));
  const crdt::DotSet fresh = crdt::minus(std::move(confirmed), partition_.backlog.confirmed());
  if (!fresh.empty()) partition_.note_confirmed(fresh);
  for (const auto& entry : fresh.entries()) actors_.insert(entry.actor);
  if (!partition_.backlog.confirmed().covers(here)) count_applied(crdt::restrict_to(here, ours));
}

// Records the updates that W replicas have applied. An election need not wait for these updates, even after
// the log has dropped them (rule 12).
void ProgressReports::count_applied(const crdt::DotSet& here) {
  const crdt::DotSet fresh = quorum_.held_among(
      crdt::minus(crdt::minus(here, partition_.backlog.confirmed()), partition_.commits.applied_by_quorum()));
  partition_.commits.note_applied_by_quorum(fresh);
  for (const auto& entry : fresh.entries()) actors_.insert(entry.actor);
}

void ProgressReports::tick() {
  const Instant now = node_.now.monotonic;
  if (now - told_ < interval()) return;
  soon_ = false;
  if (std::exchange(acknowledged_, false) || partition_.remote.take_news()) confirm();
  told_ = now;
  const auto changed = std::exchange(actors_, {});
  const bool covered = std::exchange(covered_, false);
  const auto of_changed = [&](const crdt::DotSet& dots) {
    return crdt::restrict_to(dots, [&](const Actor& actor) { return changed.contains(actor); });
  };
  for (Follower& follower : quorum_.followers()) {
    if (!node_.peers.up(follower.node)) continue;  // The replica gets a full report when it is back.
    if (changed.empty() && !covered && !follower.progress_whole) continue;
    Progress progress{partition_.id,
                      epoch_,
                      {},
                      {},
                      std::exchange(follower.progress_whole, false),
                      ++follower.progress_number,
                      {}};
    if (covered || progress.whole)
      progress.covered.assign(partition_.remote.covered().begin(), partition_.remote.covered().end());
    progress.committed =
        progress.whole ? partition_.commits.committed() : of_changed(partition_.commits.committed());
    progress.confirmed =
        progress.whole ? partition_.backlog.confirmed() : of_changed(partition_.backlog.confirmed());
    progress.applied = progress.whole ? partition_.commits.applied_by_quorum()
                                      : of_changed(partition_.commits.applied_by_quorum());
    work_.out.send(follower.node, progress);
  }
}

}  // namespace atolldb::region
