#include "client/region_watch.h"

#include <algorithm>
#include <string>

#include "topology/places.h"

namespace atolldb::client {
namespace {

using region::HealthState;

constexpr Duration kPollEvery = Duration::seconds(10);
constexpr size_t kPolledNodesMax = 3;  // of a region that the client does not need now
constexpr uint64_t kReturnLagMs = 1'000;
// A region that fails within kStableAfter of a return stays left for twice as long as before.
constexpr Duration kAbsenceMin = Duration::millis(250);
constexpr Duration kAbsenceMax = Duration::seconds(5);
constexpr Duration kStableAfter = Duration::seconds(10);
// A node that has lost its quorum may still report `serving` for this time.
constexpr Duration kDownReportedWithin = Duration::seconds(4);
// A short silence of the last healthy region must not send calls to a region with old data.
constexpr Duration kLastResortAfter = Duration::millis(1'500);

std::string words_of_move(const Move& move) {
  switch (move.reason) {
    case MoveReason::unreachable:
      return "no node of " + move.from + " responds";
    case MoveReason::down:
      return move.from + " has no quorum";
    case MoveReason::returning:
      return move.from + " is catching up after an outage";
    case MoveReason::removed:
      return move.from + " has left the cluster";
    case MoveReason::recovered:
      return move.to + " serves again";
    case MoveReason::nearer:
      return move.to + " is nearer";
    case MoveReason::last_resort:
      break;
  }
  return "no region is healthy, and " + move.to + " responds";
}

}  // namespace

RegionWatch::RegionWatch(const topology::Topology& topology, const std::vector<RegionId>& named,
                         bool fails_over)
    : topology_(&topology), fails_over_(fails_over), ranking_(topology, named) {
  current_ = reported_ = order().front();
  if (fails_over && !named.empty()) begin_polls();
  adopt(Instant(), topology);
}

void RegionWatch::adopt(Instant now, const topology::Topology& topology) {
  topology_ = &topology;
  ranking_.adopt(topology);
  regions_.resize(topology.regions.size());
  for (const topology::Node& node : topology.nodes)
    signs_.resize(std::max<size_t>(signs_.size(), raw(node.number) + size_t{1}));
  for (const topology::Region& region : topology.regions)
    if (is_gone(region)) regions_[raw(region.id)] = {};
  choose(now);
}

void RegionWatch::start_with(Instant now, const RoundTrips& round_trips) {
  ranking_.start_with(round_trips);
  current_ = reported_ = order().front();
  if (fails_over_)
    begin_polls();
  else
    ranking_.pin_first();
  choose(now);
}

void RegionWatch::begin_polls() {
  if (!has_started()) probe_at_ = poll_at_ = Instant();
}

// ---- what the nodes report

size_t RegionWatch::count(RegionId id, Sign sign) const {
  return static_cast<size_t>(std::ranges::count_if(
      topology_->region(id).nodes, [&](NodeNumber node) { return signs_[raw(node)] == sign; }));
}

RegionWatch::Sign RegionWatch::best_sign(RegionId id) const {
  Sign best = Sign::unknown;
  for (const NodeNumber node : topology_->region(id).nodes) best = std::max(best, signs_[raw(node)]);
  return best;
}

void RegionWatch::note_health(Instant now, NodeNumber node,
                              const std::optional<region::HealthReport>& health) {
  const RegionId id = topology_->find(node)->region;
  if (!fails_over_ || !has_region(*topology_, id)) return;
  Sign sign = Sign::avoid;
  if (!health)
    sign = Sign::no_health;
  else if (health->state == HealthState::serving)
    sign = Sign::serving;
  else if (health->state == HealthState::down)
    sign = Sign::down;
  // A joining node would hold a call until it has joined, and might then serve old data.
  else if (health->state == HealthState::returning || health->reason == region::HealthReason::joining)
    sign = Sign::returning;
  note_sign(now, node, sign);

  RegionView& view = regions_[raw(id)];
  view.has_answered = true;
  if (view.absence && now >= view.earliest_return) {
    if (health && sign == Sign::serving) {
      const bool has_waited =
          now >= view.recovering_since &&
          static_cast<uint64_t>((now - view.recovering_since).as_millis()) >= health->return_wait_ms;
      if (health->lag_ms.value_or(kReturnLagMs) < kReturnLagMs || has_waited) come_back(now, id);
    } else if (!health &&
               count(id, Sign::serving) + count(id, Sign::returning) + count(id, Sign::down) == 0 &&
               !std::exchange(view.has_trial_read, true)) {
      trial_reads_.push_back({id, view.key.empty() ? Key("probe") : view.key});
    }
  }
  choose(now);
}

void RegionWatch::note_round_trip(Instant now, NodeNumber node, Duration round_trip) {
  ranking_.record(now, topology_->find(node)->region, round_trip);
}

void RegionWatch::note_unreachable(Instant now, NodeNumber node) {
  if (!fails_over_ || !has_region(*topology_, topology_->find(node)->region)) return;
  note_sign(now, node, Sign::unreachable);
  choose(now);
}

// When the last good node of a region fails, the other nodes are asked again before the region is judged.
// Their signs are up to a second old, and a fast rolling restart can pass through all nodes in that time.
void RegionWatch::note_sign(Instant now, NodeNumber node, Sign sign) {
  const RegionId id = topology_->find(node)->region;
  const Sign before = std::exchange(signs_[raw(node)], sign);
  if (before >= Sign::no_health && best_sign(id) < Sign::no_health && !has_left(id)) {
    for (const NodeNumber other : topology_->region(id).nodes)
      if (other != node) signs_[raw(other)] = Sign::unknown;
    probe_at_ = now;
  }
  review(now, id);
}

void RegionWatch::review(Instant now, RegionId id) {
  RegionView& view = regions_[raw(id)];
  const size_t serving = count(id, Sign::serving), returning = count(id, Sign::returning);
  view.recovering_since = serving + returning > 0 ? std::min(view.recovering_since, now) : Instant::never();
  if (serving > 0 || count(id, Sign::unknown) > 0) return;
  if (returning + count(id, Sign::down) > 0) {
    leave(now, id, returning > 0 ? MoveReason::returning : MoveReason::down);
    view.earliest_return = now;  // The nodes know of the outage, and guard against flapping themselves.
  } else if (best_sign(id) == Sign::unreachable) {
    leave(now, id, MoveReason::unreachable);
  }
}

// ---- what calls experience

void RegionWatch::note_lost(Instant now, RegionId id, const Key& key) {
  if (!fails_over_) return;
  if (!key.empty()) regions_[raw(id)].key = key;
  for (const NodeNumber node : topology_->region(id).nodes) signs_[raw(node)] = Sign::unreachable;
  review(now, id);
  choose(now);
}

void RegionWatch::note_failure(Instant now, RegionId id, const Key& key) {
  const topology::Region& region = topology_->region(id);
  if (!fails_over_ || has_left(id) || count(id, Sign::unreachable) + std::max(region.r, region.w) <= region.n)
    return;
  RegionView& view = regions_[raw(id)];
  view.key = key;
  leave(now, id, MoveReason::down);
  view.earliest_return = std::max(view.earliest_return, now + kDownReportedWithin);
  if (id == current_) last_resort_from_ = now;
  choose(now);
}

void RegionWatch::note_trial_read(Instant now, RegionId id, bool is_served) {
  regions_[raw(id)].has_trial_read = false;
  if (!is_served || !has_left(id)) return;
  come_back(now, id);
  choose(now);
}

// ---- leaving and returning

void RegionWatch::leave(Instant now, RegionId id, MoveReason reason) {
  RegionView& view = regions_[raw(id)];
  if (!view.absence) {
    const bool is_flapping = now < view.returned_at + kStableAfter;
    view.pause = is_flapping ? std::min(view.pause * 2, kAbsenceMax) : kAbsenceMin;
    view.earliest_return = now + view.pause;
    view.takes_weak_calls = reason == MoveReason::down;
    if (id == current_ && reason == MoveReason::unreachable && view.has_answered)
      last_resort_from_ = now + kLastResortAfter;
  }
  if (reason == MoveReason::unreachable) view.takes_weak_calls = false;
  view.absence = reason;
}

void RegionWatch::come_back(Instant now, RegionId id) {
  RegionView& view = regions_[raw(id)];
  view.absence.reset();
  view.returned_at = now;
  view.has_recovered = true;
}

void RegionWatch::choose(Instant now) {
  if (!fails_over_) return;
  const auto usable = std::ranges::find_if(
      order(), [this](RegionId id) { return has_region(*topology_, id) && !has_left(id); });
  const RegionId chosen = usable != order().end() ? *usable : last_resort(now);
  if (std::exchange(current_, chosen) != chosen) {
    has_changed_ = true;
    if (has_started()) probe_at_ = now;  // The region's signs may be as old as the last poll.
  }
  has_weak_only_region_ = false;
  for (const RegionId id : order()) {
    const Access next = access_for(id);
    if (std::exchange(regions_[raw(id)].access, next) != next) has_changed_ = true;
    if (next == Access::weak_only) has_weak_only_region_ = true;
  }
  const bool has_arrived = access(current_) == Access::open && best_sign(current_) > Sign::unreachable;
  if (current_ != reported_ && has_arrived && has_started()) report_move();
}

RegionId RegionWatch::last_resort(Instant now) const {
  if (now < last_resort_from_ && has_region(*topology_, current_)) return current_;
  const auto merit = [this](RegionId id) { return std::pair(has_region(*topology_, id), best_sign(id)); };
  const RegionId best = *std::ranges::max_element(order(), {}, merit);
  return best_sign(best) > Sign::unreachable || !has_region(*topology_, current_) ? best : current_;
}

RegionWatch::Access RegionWatch::access_for(RegionId id) const {
  const RegionView& view = regions_[raw(id)];
  if (!has_region(*topology_, id)) return Access::closed;
  if (view.absence && id != current_) return view.takes_weak_calls ? Access::weak_only : Access::closed;
  if (view.absence || order().size() == 1) return Access::open;
  const bool is_known = best_sign(id) >= Sign::no_health || count(id, Sign::unknown) == 0;
  return is_known && ranking_.is_placed(id) ? Access::open : Access::pending;
}

MoveReason RegionWatch::reason_of_move() const {
  if (!has_region(*topology_, reported_)) return MoveReason::removed;
  if (has_left(current_)) return MoveReason::last_resort;
  return regions_[raw(reported_)].absence.value_or(
      regions_[raw(current_)].has_recovered ? MoveReason::recovered : MoveReason::nearer);
}

void RegionWatch::report_move() {
  Move move{topology_->region(reported_).name, topology_->region(current_).name, reason_of_move(), {}};
  move.message = "moved from region " + move.from + " to " + move.to + ", because " + words_of_move(move);
  moves_.push_back(std::move(move));
  reported_ = current_;
  for (RegionView& view : regions_) view.has_recovered = false;
}

// ---- probes

Instant RegionWatch::next_deadline() const {
  if (has_changed_ || !trial_reads_.empty()) return {};
  return std::min(probe_at_, ranking_.next_deadline());
}

// `is_preferred` says that the region is the current one, or comes before it in the ranking.
size_t RegionWatch::nodes_to_probe(RegionId id, bool is_preferred, bool is_poll) const {
  const size_t nodes = topology_->region(id).nodes.size();
  const bool is_doubtful = best_sign(id) < Sign::no_health && count(id, Sign::unknown) < nodes;
  if (fails_over_ && (is_preferred || has_left(id) || is_doubtful)) return nodes;
  return is_poll || access(id) == Access::pending ? std::min(nodes, kPolledNodesMax) : 0;
}

std::vector<NodeNumber> RegionWatch::handle_tick(Instant now) {
  if (now < std::min(probe_at_, ranking_.next_deadline())) return {};
  ranking_.handle_tick(now);
  const bool is_poll = now >= probe_at_ && now >= poll_at_;
  if (is_poll) {
    ranking_.end_poll();
    poll_at_ = now + kPollEvery;
  }
  choose(now);
  if (now < probe_at_) return {};
  probe_at_ = fails_over_ ? now + kProbeEvery : poll_at_;
  std::vector<NodeNumber> due;
  bool is_preferred = true;
  for (const RegionId id : order()) {
    const std::vector<NodeNumber>& nodes = topology_->region(id).nodes;
    const auto asked = static_cast<ptrdiff_t>(nodes_to_probe(id, is_preferred, is_poll));
    due.insert(due.end(), nodes.begin(), nodes.begin() + asked);
    if (id == current_) is_preferred = false;
  }
  return due;
}

}  // namespace atolldb::client
