// Connects the core with its RegionWatch: sends the watch's probes, and keeps calls in the regions that the
// watch allows.

#include <algorithm>
#include <utility>

#include "client/core.h"
#include "region/request/health.h"
#include "region/request/quorums.h"
#include "topology/places.h"

namespace atolldb::client {
namespace {

using Access = RegionWatch::Access;

constexpr uint32_t kTrialReadMs = 1'000;
// A write that may have happened in a failed region waits this long for its outcome, counted from the call.
constexpr Duration kOpenWriteWait = Duration::seconds(2);
constexpr Duration kRedirectEvery = Duration::millis(100);

}  // namespace

// ---- probes

void Core::watch_regions(Instant now) {
  for (const NodeNumber node : regions_.handle_tick(now)) probe(now, node);
  for (RegionWatch::TrialRead& read : regions_.take_trial_reads()) begin_trial_read(now, std::move(read));
  if (regions_.take_change() || now >= redirect_at_) redirect_calls(now);
}

// Probes use a node's first link.
void Core::probe(Instant now, NodeNumber node) {
  const uint32_t index = first_link_of(node);
  Link& link = links_[index];
  const bool is_overdue =
      link.state == LinkState::opening && now >= link.opened_at + RegionWatch::kProbeEvery;
  if (is_overdue) link.avoid_until = now + RegionWatch::kProbeEvery * 2;
  if (link.silent || is_overdue) regions_.note_unreachable(now, node);
  if (link.state == LinkState::closed) open(now, index);
  link.wants_health = !link.health_asked_at;
  mark_ready(index);
}

void Core::note_unreachable(Instant now, uint32_t link) {
  if (link % config_.connections_per_node == 0) regions_.note_unreachable(now, node_of(LinkId{link}));
}

// Takes the reply to one of the core's own pings, or the refusal of a frame that may have held such a ping.
void Core::learn_health(Instant now, LinkId id, const region::Response& response) {
  Link& link = links_[id.index];
  const NodeNumber node = node_of(id);
  if (response.correlation == kHealthCorrelation && link.health_asked_at)
    regions_.note_round_trip(now, node, now - *link.health_asked_at);
  if (response.correlation == kHealthCorrelation || response.correlation == 0) link.health_asked_at.reset();
  if (!config_.any_region) return;
  const auto health = response.outcome == region::Outcome::done
                          ? region::find_health(response)
                          : region::HealthReport{.state = region::HealthState::avoid};
  for (uint32_t lane = 0; lane < config_.connections_per_node; ++lane)
    links_[first_link_of(node) + lane].lacks_quorum = health && health->state == region::HealthState::down;
  regions_.note_health(now, node, health);
}

// The operation `type` needs a quorum, suits a key of any type, and has a small reply.
void Core::begin_trial_read(Instant now, RegionWatch::TrialRead&& read) {
  const uint32_t index = take_slot();
  Slot& slot = slots_[index];
  prepare(now, slot, {.op = region::Op::type, .key = std::move(read.key), .deadline_ms = kTrialReadMs},
          Target{std::nullopt, read.region});
  slot.question = true;
  ++questions_;
  route(now, index);
}

// A user who may not read the key learns nothing from the read, and must not stay away for that reason.
void Core::end_trial_read(const Slot& slot, const region::Response& response) {
  const bool is_served = response.outcome == region::Outcome::done ||
                         (response.code == Errc::forbidden && response.node != NodeNumber{});
  regions_.note_trial_read(now_, slot.region, is_served);
}

// ---- what failed calls say about their region

bool Core::is_lost(RegionId region) const {
  const std::vector<NodeNumber>& nodes = topology_->region(region).nodes;
  return std::all_of(nodes.begin(), nodes.end(), [this](NodeNumber node) {
    for (uint32_t lane = 0; lane < config_.connections_per_node; ++lane) {
      const Link& link = links_[first_link_of(node) + lane];
      if (link.state == LinkState::up && !link.silent) return false;
    }
    return true;
  });
}

// Silence proves no failure, because an overloaded machine silences healthy nodes too.
bool Core::has_failed(RegionId region) const {
  const topology::Region& found = topology_->region(region);
  size_t disconnected = 0;
  for (const NodeNumber node : found.nodes) {
    const Link& link = links_[first_link_of(node)];
    if (link.lacks_quorum) return true;
    if (link.state != LinkState::up) ++disconnected;
  }
  return disconnected == found.nodes.size() || disconnected + std::max(found.r, found.w) > found.n;
}

void Core::blame_region(Instant now, const Slot& slot) {
  if (!config_.any_region || slot.target.node || slot.target.region || !has_region(*topology_, slot.region))
    return;
  if (is_lost(slot.region))
    regions_.note_lost(now, slot.region, slot.request.key);
  else if (!slot.request.key.empty())
    regions_.note_failure(now, slot.region, slot.request.key);
}

// ---- the region of a call

// A write with an id has to learn its outcome in the region where it may have happened.
bool Core::may_move(const Slot& slot) const {
  return config_.any_region && !slot.target.node && !slot.target.region &&
         !(slot.maybe_happened && slot.request.id);
}

bool Core::may_ask(const Slot& slot, RegionId id) const {
  const Access access = regions_.access(id);
  if (access != Access::weak_only) return access != Access::closed && has_region(*topology_, id);
  const region::Request& request = slot.request;
  const topology::Region& home = topology_->region(id);
  const bool reads_weakly = request.local || region::reads_weakly(request.r, home);
  const bool writes_weakly = region::writes_weakly(request.w, home);
  if (request.op == region::Op::command) return reads_weakly || writes_weakly;
  if (region::is_read(request.op)) return reads_weakly;
  return writes_weakly && region::has_trait(request.op, region::op_table::kMayBeWeak);
}

RegionId Core::first_region(const Slot& slot) const {
  if (regions_.has_weak_only_region())
    for (const RegionId id : regions_.order())
      if (may_ask(slot, id)) return id;
  return regions_.current();
}

// Returns whether the slot has moved.
bool Core::leave_closed_region(Slot& slot) {
  if (may_ask(slot, slot.region) || first_region(slot) == slot.region) return false;
  slot.region = first_region(slot);
  slot.tried = 0;
  return true;
}

// Moves the slot to the next region that it may ask. After the last one, wraps around and returns false.
bool Core::to_next_region(Slot& slot) {
  const std::vector<RegionId>& order = regions_.order();
  const auto next = std::find_if(std::ranges::find(order, slot.region) + 1, order.end(),
                                 [&](RegionId id) { return may_ask(slot, id); });
  slot.region = next != order.end() ? *next : first_region(slot);
  return next != order.end();
}

// Returns whether the call has to stay in its queue until the watch opens its region or redirects it.
bool Core::is_held(const Slot& slot) const {
  const Access access = regions_.access(slot.region);
  return access != Access::open && may_move(slot) &&
         (access == Access::pending || !may_ask(slot, slot.region));
}

// Takes calls out of the regions that have been left, and releases the calls that were held.
void Core::redirect_calls(Instant now) {
  redirect_at_ = Instant::never();
  for (uint32_t index = 0; index < slots_.size(); ++index) {
    Slot& slot = slots_[index];
    if (slot.state == State::unused || slot.target.node || slot.target.region) continue;
    const bool is_sent = slot.state == State::sent;
    const bool is_misplaced = !may_ask(slot, slot.region);
    if (may_move(slot) && (!is_sent || region::is_read(slot.request.op))) {
      // The first ranking may have put another region before the one for which the call is queued.
      const bool is_early = slot.tries == 0 && slot.region != first_region(slot);
      if (!is_misplaced && !is_early) continue;
      slot.region = first_region(slot);
      slot.tried = 0;
      route(now, index);
    } else if (is_misplaced && !give_up_open_write(now, index)) {
      redirect_at_ = now + kRedirectEvery;
    }
  }
  for (uint32_t index = 0; index < links_.size(); ++index) mark_ready(index);
}

// Ends a write whose outcome only a failed region knows, so that its caller can go on in the current region.
// A caller that has chosen a longer timeout than the default prefers to learn the outcome, and keeps waiting.
bool Core::give_up_open_write(Instant now, uint32_t index) {
  Slot& slot = slots_[index];
  const bool may_be_answered = slot.state == State::sent && !slot.maybe_happened && !links_[slot.link].silent;
  if (may_be_answered || now < slot.called_at + kOpenWriteWait || regions_.has_left(regions_.current()) ||
      !has_failed(slot.region) ||
      slot.deadline > slot.called_at + Duration::millis(region::kDeadlineDefaultMs))
    return false;
  if (slot.state == State::sent) leave_open(slot);
  fail(index, Errc::unavailable,
       "region " + topology_->region(slot.region).name + " failed before it confirmed the write");
  return true;
}

}  // namespace atolldb::client
