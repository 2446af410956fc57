#include "region/core/quorum/progress_reports.h"

#include <algorithm>
#include <utility>

#include "crdt/causality/restrict.h"

namespace atolldb::region {

namespace {
constexpr Duration kProgressEvery = Duration::millis(100), kProgressSoon = Duration::millis(10);
// A report costs about as much as a write. If many partitions are busy, each of them reports less often.
constexpr Duration kProgressPerBusyPartition = Duration::millis(4), kProgressEveryMax = Duration::millis(400);
constexpr Duration kSoonPerBusyPartition = Duration::millis(1);
// If the node streams have carried all commits, no replica waits for the report.
constexpr int64_t kStreamedIntervalFactor = 3;
constexpr Duration kStreamedIntervalMax = Duration::seconds(1), kStreamedTickEvery = Duration::millis(250);
// Unreported conditional writes occupy the stream's window, so these amounts trigger an early report.
constexpr size_t kWritesWorthReport = 16, kBytesWorthReport = storage::DeltaStream::kWindowBytesLeast / 4;
}  // namespace

Duration ProgressReports::interval() const {
  const auto busy = static_cast<int64_t>(term_.work.load.busy_partitions);
  const Duration usual = std::clamp(kProgressPerBusyPartition * busy, kProgressEvery, kProgressEveryMax);
  if (usual == kProgressEvery || !is_all_streamed()) return usual;
  return std::min(usual * kStreamedIntervalFactor, kStreamedIntervalMax);
}

// Returns the least time between two reports. If a node's writes spread over many partitions, nearly every
// write would have its own early report, and its own second acknowledgement. The node's partitions therefore
// share a budget of about one early report per millisecond.
Duration ProgressReports::pause() const {
  if (unreported_.writes == 0 && !unreported_.any_streamed) return interval();
  if (unreported_.writes >= kWritesWorthReport || unreported_.bytes >= kBytesWorthReport)
    return kProgressSoon;
  for (const Follower& follower : term_.quorum.followers())  // A `local` read may be waiting there.
    if (follower.progress_whole && term_.node.peers.up(follower.node)) return kProgressSoon;
  if (unreported_.writes == 0) return interval();
  const auto busy = static_cast<int64_t>(term_.work.load.busy_partitions);
  return std::clamp(kSoonPerBusyPartition * busy, kProgressSoon, kProgressEvery);
}

void ProgressReports::forget_synced_outcomes() {
  while (!unsynced_outcomes_.empty() && unsynced_outcomes_.front().first <= term_.node.journal.durable)
    unsynced_outcomes_.pop_front();
  // The next report has to count these conditional writes again, because the log may be synced by then.
  if (!unsynced_outcomes_.empty()) acknowledged_ = true;
}

// Returns the updates that have durably taken effect at this node. Quorum::own_durable() alone is not enough,
// because it includes conditional writes that are logged but not durably applied yet.
crdt::DotSet ProgressReports::applied_here() const {
  crdt::DotSet here = term_.quorum.own_durable();
  here.intersect(term_.partition.data().clock());
  for (const auto& [position, dot] : unsynced_outcomes_) here.erase(dot);
  return here;
}

// An update is confirmed when every replica has it and, if this region made it, every other region too.
void ProgressReports::confirm() {
  forget_synced_outcomes();
  const crdt::DotSet here = applied_here();
  crdt::DotSet confirmed = term_.quorum.held_by_all();
  confirmed.intersect(here);
  const auto ours = [this](const Actor& actor) {
    return term_.node.region_of(actor.node) == term_.node.region;
  };
  if (term_.node.has_other_regions())
    confirmed.subtract(crdt::minus(crdt::restrict_to(confirmed, ours), term_.partition.remote.have()));
  crdt::DotSet fresh = crdt::minus(std::move(confirmed), term_.partition.backlog.confirmed());
  if (const crdt::DotSet held = term_.work.sync_holds.withheld(term_.node, term_.partition.id, fresh);
      !held.empty()) {
    fresh.subtract(held);
    acknowledged_ = true;  // The next report looks again, because nothing announces the end of a hold.
  }
  if (!fresh.empty()) term_.partition.note_confirmed(fresh);
  for (const auto& entry : fresh.entries()) note_changed(entry.actor);
  if (!term_.partition.backlog.confirmed().covers(here)) count_applied(crdt::restrict_to(here, ours));
}

// Records the updates that W replicas have applied. An election need not wait for these updates, even after
// the log has dropped them (rule 12).
void ProgressReports::count_applied(const crdt::DotSet& here) {
  const crdt::DotSet fresh = term_.quorum.held_among(crdt::minus(
      crdt::minus(here, term_.partition.backlog.confirmed()), term_.partition.commits.applied_by_quorum()));
  term_.partition.commits.note_applied_by_quorum(fresh);
  for (const auto& entry : fresh.entries()) note_changed(entry.actor);
}

Instant ProgressReports::next_tick(bool has_requests) const {
  if (interval() == kProgressEvery || idle() || (has_requests && !is_all_streamed())) return term_.now();
  const Duration rest = is_all_streamed() && !has_requests ? kStreamedTickEvery : kProgressEvery;
  return std::min(told_ + pause(), ticked_ + rest);
}

void ProgressReports::tick() {
  const Instant now = term_.now();
  ticked_ = now;
  if (now - told_ < pause()) return;
  unreported_ = {};
  // An early report only has to say what is committed. Confirming costs more, and keeps the usual interval.
  if (now - confirmed_at_ >= interval()) {
    confirmed_at_ = now;
    if (std::exchange(acknowledged_, false) || term_.partition.remote.take_news()) confirm();
  }
  told_ = now;
  const auto changed = std::exchange(actors_, {});
  const bool covered = std::exchange(covered_, false);
  for (Follower& follower : term_.quorum.followers()) {
    if (!term_.node.peers.up(follower.node)) continue;  // The replica gets a full report when it is back.
    if (changed.empty() && !covered && !follower.progress_whole) continue;
    const bool whole = std::exchange(follower.progress_whole, false);
    const auto news_in = [&](const crdt::DotSet& dots) {
      if (whole) return dots;
      return crdt::restrict_to(
          dots, [&](const Actor& actor) { return std::ranges::binary_search(changed, actor); });
    };
    const Partition& partition = term_.partition;
    Progress progress{.partition = partition.id,
                      .epoch = term_.epoch,
                      .committed = news_in(partition.commits.committed()),
                      .confirmed = news_in(partition.backlog.confirmed()),
                      .whole = whole,
                      .number = ++follower.progress_number,
                      .applied = news_in(partition.commits.applied_by_quorum())};
    if (!term_.node.compatibility.allows(Feature::node_watermarks)) {
      if (covered || whole)
        progress.covered.assign(partition.remote.covered().begin(), partition.remote.covered().end());
    } else if (whole && !partition.remote.covered().empty()) {
      term_.work.sessions.note_untold(partition.id);
    }
    term_.work.out.send(follower.node, progress);
  }
}

}  // namespace atolldb::region
