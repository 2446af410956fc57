#include "region/request/region_progress.h"

#include <algorithm>
#include <set>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "region/request/versioned.h"
#include "topology/places.h"
#include "topology/region_steps.h"

namespace atolldb::region {

using topology::RegionState;
using topology::RegionStep;

namespace {

constexpr uint8_t kReportVersion = 1;
constexpr uint32_t kSilentRoundsMax = 10;  // A round with a silent node takes at least three seconds.

// Picks the region whose step is checked next. A departed region whose writes are still being spread
// (`levelling`) comes first, because the other steps compare the remaining regions.
const RegionState& next_to_step(const topology::Revision& now) {
  const auto levelling = std::ranges::find(now.regions, RegionStep::levelling, &RegionState::step);
  if (levelling != now.regions.end()) return *levelling;
  return *std::ranges::find_if(now.regions, [](const auto& state) { return state.step != RegionStep::gone; });
}

}  // namespace

Bytes encode_report(const RegionReport& report) { return encode_versioned(kReportVersion, report); }
Result<RegionReport> decode_report(BytesView bytes) {
  return decode_versioned<RegionReport>(kReportVersion, bytes, "a node's report on regions");
}

uint64_t shipped_until_ms(const RegionReports& reports, RegionId region) {
  uint64_t latest = 0;
  for (const auto& [node, report] : reports)
    for (const auto& [from, ms] : report.shipped_ms)
      if (from == region) latest = std::max(latest, ms);
  return latest;
}

// The reports of the voting nodes that use the present revision, by region and partition.
class RegionProgress::View {
 public:
  using Replicas = std::vector<const ReplicaReport*>;

  View(const topology::Revision& revision, const RegionReports& all)
      : now(revision), nodes(revision.with_leaving()), present(present_regions(revision.file)), reports(all) {
    for (const auto& [number, report] : reports) {
      const topology::Node* node = nodes.find(number);
      if (node == nullptr || !counts(report)) continue;
      for (const ReplicaReport& replica : report.replicas)
        replicas_[{node->region, replica.partition}].push_back(&replica);
      if (report.replicas.size() < report.held) older_nodes_.insert(node->region);
    }
  }

  bool counts(const RegionReport& report) const { return report.revision == now.number && report.votes; }
  const Replicas& replicas(RegionId region, PartitionId partition) const {
    const auto at = replicas_.find({region, partition});
    return at == replicas_.end() ? none_ : at->second;
  }
  // Returns the coordinator of the highest epoch that any reporting replica has promised, or nullptr. Enough
  // replicas must report to rule out that the silent replicas have elected a successor and committed writes.
  const ReplicaReport* leader(RegionId region, PartitionId partition) const {
    const Replicas& all = replicas(region, partition);
    const topology::Region& quorums = now.file.region(region);
    const bool may_omit_promises = older_nodes_.contains(region) || canary("deposed_leader_reports");
    if (all.size() < std::min(quorums.w, quorums.n - quorums.w + 1) && !may_omit_promises) return nullptr;
    const auto rank = [](const ReplicaReport* one) { return std::pair(one->promised, one->leads); };
    const auto best = std::ranges::max_element(all, {}, rank);
    return best != all.end() && (*best)->leads ? *best : nullptr;
  }
  RegionId region_of(NodeNumber number) const {
    if (const topology::Node* node = nodes.find(number)) return node->region;
    const auto left = std::ranges::find(now.left, number, &std::pair<NodeNumber, RegionId>::first);
    return left == now.left.end() ? topology::kNoRegion : left->second;
  }
  crdt::DotSet issued_in(RegionId region, const crdt::DotSet& dots) const {
    return crdt::restrict_to(dots, [&](const Actor& actor) { return region_of(actor.node) == region; });
  }
  std::string name(RegionId region) const { return "region " + now.file.region(region).name; }
  // Explains why a partition of the region has no usable report, and names the nodes that do not answer.
  std::string trouble(RegionId region) const {
    std::string silent;
    size_t count = 0;
    for (const NodeNumber node : now.file.region(region).nodes) {
      if (reports.contains(node)) continue;
      silent += (count++ == 0 ? "" : ", ") + nodes.find(node)->name;
    }
    if (count == now.file.region(region).nodes.size())
      return name(region) +
             " does not answer: start it, or give it up with a file that lacks it and --dead " +
             now.file.region(region).name;
    return name(region) + " does not serve all partitions under the new file yet" +
           (silent.empty() ? "; `atoll status` says what its nodes wait for"
                           : " (no answer from " + silent + ")");
  }

  const topology::Revision& now;
  const topology::Topology nodes;
  const std::vector<RegionId> present;
  const RegionReports& reports;

 private:
  std::map<std::pair<RegionId, PartitionId>, Replicas> replicas_;
  std::set<RegionId> older_nodes_;  // the regions that have a node of version 0.4
  const Replicas none_;
};

bool RegionProgress::wait(const std::string& why) {
  if (waits_.empty()) waits_ = why;
  return false;
}

bool RegionProgress::has_given_notice(const View& view, RegionId region) {
  subject_ = "nodes of " + view.name(region) + " have closed their clients' connections";
  all_ = done_ = 0;
  for (const NodeNumber node : view.now.file.region(region).nodes) {
    const auto report = view.reports.find(node);
    if (report == view.reports.end()) continue;
    ++all_;
    if (report->second.revision == view.now.number && report->second.has_given_notice) ++done_;
  }
  if (all_ > 0) return done_ == all_;
  all_ = 1;
  return wait(view.trouble(region));
}

// A new region's nodes fetch their partitions (rule 16). A node that stops later does not block the step.
bool RegionProgress::has_fetched(const View& view, RegionId region) {
  uint64_t held = 0, fetched = 0;
  for (const NodeNumber node : view.now.file.region(region).nodes) {
    const auto report = view.reports.find(node);
    if (report == view.reports.end()) {
      wait("the new node " + view.nodes.find(node)->name +
           " does not answer: start it, or go back with --undo");
      continue;
    }
    held += report->second.held;
    fetched += report->second.fetched;
  }
  if (fetched == held) return true;
  subject_ = "replicas of " + view.name(region) + " have fetched their data";
  done_ = fetched;
  all_ = held;
  return false;
}

bool RegionProgress::covers(const View& view, RegionId region, PartitionId partition,
                            const crdt::DotSet& dots) {
  const ReplicaReport* leader = view.leader(region, partition);
  if (leader == nullptr) return wait(view.trouble(region));
  return leader->committed.covers(dots) ||
         wait(view.name(region) +
              " lacks updates of other regions; `atoll status` shows whether they are connected");
}

// Returns what the other regions held when all their coordinators first reported this revision. That includes
// uncommitted updates, because a new coordinator has yet to commit what its predecessor has acknowledged. An
// uncommitted update can also be lost with its coordinator, and a later snapshot then replaces the first one.
const RegionProgress::Snapshot* RegionProgress::snapshot_of_leaders(const View& view, RegionId region,
                                                                    PartitionId partition) {
  const auto found = snapshots_.find(partition);
  const Snapshot* earlier = found == snapshots_.end() ? nullptr : &found->second;
  Snapshot snapshot;
  for (const RegionId other : view.present) {
    if (other == region) continue;
    const ReplicaReport* leader = view.leader(other, partition);
    if (leader == nullptr || (leader->busy && !canary("step_misses_inherited"))) {
      if (earlier == nullptr)
        wait(leader == nullptr ? view.trouble(other) : view.name(other) + " is still merging updates");
      return earlier;
    }
    snapshot.dots.join(canary("step_misses_uncommitted") ? leader->committed : leader->clock);
    for (const auto& [of, stamp] : leader->covered)
      if (of == region) snapshot.covered = std::max(snapshot.covered, stamp);
  }
  if (earlier != nullptr && (snapshot.dots.covers(earlier->dots) || canary("step_awaits_lost_update")))
    return earlier;
  return &(snapshots_[partition] = std::move(snapshot));
}

bool RegionProgress::has_arrived(const View& view, RegionId region, PartitionId partition) {
  const Snapshot* snapshot = snapshot_of_leaders(view, region, partition);
  if (snapshot == nullptr) return false;
  return covers(view, region, partition, canary("region_opens_behind") ? crdt::DotSet() : snapshot->dots);
}

// Returns whether a node of the leaving region has no weak write that its report does not show. A quorum
// cannot speak for such writes. A node that stays silent is given up, so that a dead machine does not block
// the removal.
bool RegionProgress::is_at_rest(const View& view, NodeNumber node) {
  const std::string& name = view.nodes.find(node)->name;
  const auto found = view.reports.find(node);
  const bool counts = found != view.reports.end() && view.counts(found->second);
  if (!counts && canary("region_leaves_weak_writes")) return true;
  if (found == view.reports.end())
    return ++silent_rounds_[name] > kSilentRoundsMax ||
           wait(name + " does not answer: start it, or the weak writes that only it holds are lost");
  silent_rounds_.erase(name);
  if (!counts)
    return wait(name +
                " has not joined its region under the new file, and may hold weak writes (connect it " +
                "to its region, or stop it to give them up)");
  return found->second.is_idle || wait(name +
                                       " still has requests in flight, or hints or changes of users to hand "
                                       "off; `atoll status` shows what they wait for");
}

// Returns whether two consecutive rounds of reports show no requests and no hints. Nodes report at different
// moments, so a hint that was just handed off may appear in its replicas' reports only in the next round.
bool RegionProgress::has_come_to_rest(const View& view, RegionId region) {
  if (canary("region_leaves_hints")) return true;
  bool all = true;
  for (const NodeNumber node : view.now.file.region(region).nodes) all &= is_at_rest(view, node);
  return std::exchange(was_at_rest_, all) && all;
}

// Returns whether all other regions have the leaving region's writes. Any N-W+1 of its closed replicas
// together hold every acknowledged write, and they let no coordinator commit a further write.
bool RegionProgress::has_handed_over(const View& view, RegionId region, PartitionId partition) {
  const topology::Region& leaving = view.now.file.region(region);
  const View::Replicas& replicas = view.replicas(region, partition);
  const ReplicaReport* leader = view.leader(region, partition);
  if (leader == nullptr || replicas.size() + leaving.w <= leaving.n) return wait(view.trouble(region));
  if (std::ranges::any_of(replicas, &ReplicaReport::busy))
    return wait(view.name(region) + " is finishing its last requests");
  crdt::DotSet held;
  for (const ReplicaReport* one : replicas) held.join(one->clock);
  // Other regions' updates keep arriving, but the closed region's sessions saw only those in the snapshot.
  crdt::DotSet needed = snapshots_.try_emplace(partition, Snapshot{held, {}}).first->second.dots;
  needed.subtract(view.issued_in(region, needed));
  needed.join(view.issued_in(region, held));
  return canary("region_leaves_early") || std::ranges::all_of(view.present, [&](RegionId other) {
           return other == region || covers(view, other, partition, needed);
         });
}

bool RegionProgress::is_level(const View& view, RegionId region, PartitionId partition) {
  const Snapshot* snapshot = snapshot_of_leaders(view, region, partition);
  if (snapshot == nullptr) return false;
  crdt::DotSet needed = snapshot->dots;
  for (const RegionId other : view.present) {
    const ReplicaReport* leader = view.leader(other, partition);
    if (leader == nullptr) return wait(view.trouble(other));
    if (leader->busy) return wait(view.name(other) + " is still merging updates");
    needed.join(view.issued_in(region, leader->clock));
  }
  return canary("levelling_ends_early") || std::ranges::all_of(view.present, [&](RegionId other) {
           return covers(view, other, partition, needed);
         });
}

bool RegionProgress::is_complete(const View& view, const RegionState& state) {
  const RegionId region = state.region;
  if (state.step == RegionStep::giving_notice) return has_given_notice(view, region);
  if (state.step == RegionStep::arriving && !has_fetched(view, region)) return false;
  auto is_done = &RegionProgress::is_level;
  subject_ = "partitions have the same writes of " + view.name(region) + " in all regions";
  if (state.step == RegionStep::arriving) {
    is_done = &RegionProgress::has_arrived;
    subject_ = "partitions of " + view.name(region) + " have caught up";
  } else if (state.step == RegionStep::closed) {
    is_done = &RegionProgress::has_handed_over;
    subject_ = "partitions of " + view.name(region) + " are complete in all other regions";
  }
  all_ = view.now.file.placement.partitions;
  done_ = 0;
  for (uint64_t p = 0; p < all_; ++p)
    if ((this->*is_done)(view, region, PartitionId{static_cast<uint16_t>(p)})) ++done_;
  const bool rests = state.step != RegionStep::closed || has_come_to_rest(view, region);
  return done_ == all_ && rests;
}

std::optional<topology::Revision> RegionProgress::note(const topology::Revision& now,
                                                       const RegionReports& reports) {
  if (std::exchange(number_, now.number) != std::optional(now.number)) {
    snapshots_.clear();
    silent_rounds_.clear();
    was_at_rest_ = false;
  }
  waits_.clear();
  const RegionState& state = next_to_step(now);
  if (!is_complete(View(now, reports), state)) return std::nullopt;
  topology::Revision next = topology::after_step(now, state.region);
  if (state.step != RegionStep::levelling || !state.given_up) return next;
  RegionState& gone = *std::ranges::find(next.regions, state.region, &RegionState::region);
  gone.safe_ms = shipped_until_ms(reports, state.region);
  gone.safe_stamp = UINT64_MAX;
  for (const auto& [partition, snapshot] : snapshots_)
    gone.safe_stamp = std::min(gone.safe_stamp, snapshot.covered.value);
  return next;
}

}  // namespace atolldb::region
