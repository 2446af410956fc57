#include "wan/core/detours.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::wan {
namespace {

constexpr Duration kLookAtPathsEvery = Duration::millis(250);
constexpr Duration kSlowLeg = Duration::seconds(1);
// A search tries each candidate twice and then some more, one each period. After that the peer is probably
// down, and it is probed only once in kSlowSearchPeriods.
constexpr uint32_t kSpareTries = 10;
constexpr int64_t kSlowSearchPeriods = 10;

uint32_t saturated_millis(Duration time) {
  return static_cast<uint32_t>(std::clamp<int64_t>(time.as_millis(), 0, UINT32_MAX));
}

}  // namespace

void Detours::handle_direct(Now now, NodeNumber peer) {
  if (const auto path = paths_.find(peer); path != paths_.end()) path->second.heard = now.monotonic;
}

Result<std::optional<Via>> Detours::handle_message(Now now, NodeNumber neighbour, BytesView message) {
  now_ = now.monotonic;
  neighbour_ = neighbour;
  if (const Status read = dispatch(message, *this); !read) return read.error();
  return std::exchange(arrived_, std::nullopt);
}

std::optional<NodeNumber> Detours::forwarder_of(NodeNumber peer) const {
  const auto path = paths_.find(peer);
  if (path == paths_.end() || !path->second.route) return std::nullopt;
  return path->second.route->forwarder;
}

bool Detours::is_silent(NodeNumber peer) const {
  const auto path = paths_.find(peer);
  return path != paths_.end() && is_silent(path->second);
}

// Returns the direct link with a neighbour if it works in both directions and is in use.
std::optional<Detours::Link> Detours::leg(NodeNumber neighbour) const {
  const auto path = paths_.find(neighbour);
  if (path == paths_.end() || path->second.route || is_silent(path->second)) return std::nullopt;
  const auto link = port_.link(neighbour);
  return link && link->reached ? link : std::nullopt;
}

bool Detours::may_forward(NodeNumber neighbour) const {
  const auto link = leg(neighbour);
  return link && link->serves;
}

// -- as the forwarder

// Returns nothing if this node must not, or cannot, pass a message on between the two nodes.
std::optional<Detours::Legs> Detours::legs_between(NodeNumber from, NodeNumber to) const {
  const auto in = leg(neighbour_), out = leg(to);
  const bool is_first_hop = from == neighbour_ || canary("relayed_for_anybody");
  if (!is_first_hop || !in || !out || in->region == out->region) return std::nullopt;
  return Legs{*in, *out};
}

// Each end sees only its own link with the forwarder, so the forwarder reports on the other link.
void Detours::pass_on(const Probe& m) {
  const bool asks = m.kind == Probe::Kind::question;
  const auto legs = legs_between(m.from, m.to);
  if (!legs) {
    if (asks && port_.link(neighbour_)) port_.send(neighbour_, Probe{m.to, m.from, Probe::Kind::unreachable});
    return;
  }
  port_.send(m.to, Probe{m.from, m.to, m.kind, saturated_millis(legs->in.delay)});
  if (asks && legs->out.slow && !canary("far_leg_unreported"))
    port_.send(m.from, Probe{m.to, m.from, Probe::Kind::delayed, saturated_millis(legs->out.delay)});
}

// -- as an end

// The forwarder vouches for the origin of a message (G11). It cannot vouch for a node of this region, whose
// frames carry votes, nor for a node of its own region.
Detours::Path* Detours::vouched_path(NodeNumber origin) {
  const auto forwarder = port_.link(neighbour_), link = port_.link(origin);
  const auto path = paths_.find(origin);
  if (!forwarder || !link || forwarder->region == link->region || path == paths_.end()) return nullptr;
  return &path->second;
}

void Detours::on(const Via& m) {
  if (m.to == port_.self()) {
    Path* path = vouched_path(m.from);
    if (path != nullptr) follow(m.from, *path);
    if (path != nullptr || canary("any_origin_is_vouched_for")) arrived_ = m;
  } else if (legs_between(m.from, m.to)) {
    ++relayed_.frames;
    relayed_.bytes += m.frame.size();
    port_.send(m.to, m);
  } else {
    ++relayed_.dropped;
  }
}

// The peer sends through the neighbour. If only one direction is cut, this node still hears the peer directly
// and has not searched. If both ends have found a forwarder, the choice of the lower node number counts.
void Detours::follow(NodeNumber peer, Path& path) {
  if (canary("detour_counts_as_direct")) path.heard = now_;
  const bool follows = path.route ? path.route->forwarder != neighbour_ && peer < port_.self()
                                  : now_ - path.failed < kRecovery && !canary("detour_not_followed");
  if (follows && may_forward(neighbour_)) set_route(peer, path, neighbour_);
  if (path.route) path.route->carried = now_;
}

void Detours::on(const Probe& m) {
  if (m.to != port_.self()) return pass_on(m);
  Path* path = vouched_path(m.from);
  if (path == nullptr) return;
  Route* route = path->route && path->route->forwarder == neighbour_ ? &*path->route : nullptr;
  if (route != nullptr) route->far_delay = Duration::millis(m.delay_ms);
  switch (m.kind) {
    case Probe::Kind::question:
      // The connections of a new process come up one after the other, which is no reason for a detour.
      if (path->route || now_ - path->known >= patience() || canary("new_process_answers"))
        port_.send(neighbour_, Probe{m.to, m.from, Probe::Kind::answer});
      return;
    case Probe::Kind::answer:
      if (!path->route && is_silent(*path) && may_forward(neighbour_)) set_route(m.from, *path, neighbour_);
      [[fallthrough]];
    case Probe::Kind::delayed:
      if (route != nullptr) route->confirmed = now_;
      return;
    case Probe::Kind::unreachable:
      if (route != nullptr) set_route(m.from, *path, std::nullopt);
      if (!path->route && path->quick_tries > 0) path->next_probe = now_;
      return;
  }
}

void Detours::handle_tick(Now now) {
  now_ = now.monotonic;
  if (now_ < next_look_) return;
  next_look_ = now_ + kLookAtPathsEvery;
  forwarders_.reset();
  for (const NodeNumber peer : port_.far_peers()) paths_.try_emplace(peer, Path{now_, now_});
  for (auto at = paths_.begin(); at != paths_.end();) {
    auto& [peer, path] = *at;
    const auto link = port_.link(peer);
    if (link)
      look(peer, path, *link);
    else if (path.route)
      set_route(peer, path, std::nullopt);
    at = link ? std::next(at) : paths_.erase(at);
  }
}

void Detours::look(NodeNumber peer, Path& path, const Link& link) {
  if (is_silent(path) || !link.reached) path.failed = now_;
  if (path.route) {
    const bool has_recovered = now_ - path.failed >= kRecovery && !canary("detour_kept");
    if (has_recovered || !holds(*path.route)) set_route(peer, path, std::nullopt);
  }
  if (path.route) {
    Route& route = *path.route;
    report_delays(peer, route);
    if (now_ - std::max(route.carried, path.heard) >= port_.period()) port_.keep_up(peer);
    if (now_ < path.next_probe) return;
    path.next_probe = now_ + port_.period();
    port_.send(route.forwarder, Probe{port_.self(), peer, Probe::Kind::question});
    if (!canary("direct_link_untried")) port_.send_heartbeat(peer);
  } else if (!is_silent(path)) {
    path.candidates = 0;  // The next search begins afresh.
    path.next_probe = now_;
  } else if (now_ >= path.next_probe) {
    search(peer, path, link.region);
  }
}

// Probes wait behind a large frame like everything else, so a link that is slow excuses missing answers.
bool Detours::holds(Route& route) {
  if (canary("lost_forwarder_kept")) return true;
  const auto link = leg(route.forwarder);
  if (!link || !link->serves) return false;
  if (link->slow && !canary("slow_leg_is_lost")) route.confirmed = now_;
  return now_ - route.confirmed < patience();
}

// A frame waits on one link after the other, and the first link has forgotten its delay by the time that the
// frame leaves the second. So the longest delays of both count for as long as either link is slow.
void Detours::report_delays(NodeNumber peer, Route& route) {
  const Duration near = port_.link(route.forwarder).value_or(Link{}).delay;
  if (std::max(near, route.far_delay) >= kSlowLeg) route.slow = now_;
  if (now_ - route.slow >= patience()) route.near_peak = route.far_peak = {};
  route.near_peak = std::max(route.near_peak, near);
  route.far_peak = std::max(route.far_peak, route.far_delay);
  if (const Duration both = route.near_peak + route.far_peak; both > Duration{}) port_.note_delay(peer, both);
}

void Detours::search(NodeNumber peer, Path& path, RegionId region) {
  if (!forwarders_) {
    forwarders_.emplace();
    for (const auto& [node, unused] : paths_)
      if (const auto link = leg(node); link && link->serves) forwarders_->emplace_back(node, link->region);
  }
  std::vector<NodeNumber> candidates;
  for (const auto& [node, of_region] : *forwarders_)
    if (of_region != region) candidates.push_back(node);
  if (std::exchange(path.candidates, candidates.size()) < candidates.size())
    path.quick_tries = 2 * static_cast<uint32_t>(candidates.size()) + kSpareTries;
  path.next_probe = now_ + port_.period();
  if (candidates.empty()) return;
  if (path.quick_tries > 0)
    --path.quick_tries;
  else
    path.next_probe = now_ + port_.period() * kSlowSearchPeriods;
  // Both ends begin with the same candidate, and different pairs of nodes with different candidates.
  const size_t place = size_t{raw(port_.self())} + raw(peer) + path.turn;
  if (!canary("one_candidate_only")) ++path.turn;
  const NodeNumber candidate = candidates[place % candidates.size()];
  port_.send(candidate, Probe{port_.self(), peer, Probe::Kind::question});
  if (canary("detour_without_answer")) set_route(peer, path, candidate);
}

void Detours::set_route(NodeNumber peer, Path& path, std::optional<NodeNumber> forwarder) {
  routes_ -= path.route ? 1 : 0;
  routes_ += forwarder ? 1 : 0;
  path.route.reset();
  if (forwarder) path.route = Route{*forwarder, now_, now_};
  path.candidates = 0;
  path.next_probe = now_;
  port_.reroute(peer, forwarder);
}

}  // namespace atolldb::wan
