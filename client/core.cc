// Routes attempts, and manages slots, links, timers and frames. core_answers.cc handles the responses.

#include "client/core.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "crdt/base/ensure.h"
#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/request/request_library.h"
#include "topology/places.h"
#include "topology/site_distance.h"

namespace atolldb::client {
namespace {

constexpr size_t kFrameFillBytes = 1u << 20;  // the size of a full frame; a larger request is sent alone
constexpr size_t kFrameSlackBytes = 64;
constexpr int64_t kAnswerMarginMs = 100;
// The timeout for connecting and the handshake. It is longer than the sum of the sockets' own timeouts, and
// catches failures that the sockets do not report.
constexpr Duration kOpenMax = Duration::seconds(6);
constexpr Duration kReconnectMin = Duration::millis(50);
constexpr Duration kReconnectMax = Duration::millis(1'000);
constexpr uint32_t kFailuresOfMoved = 4;  // After more failures, the node's address may have changed.

Duration doubled(Duration base, uint32_t times, Duration max) {
  return std::min(max, base * (int64_t{1} << std::min<uint32_t>(times, 16)));
}

// The node times out slightly before the client, so that its last response still arrives. The node may know
// that the request had no effect, whereas the client would have to report an unknown outcome.
uint32_t node_deadline_ms(Duration left, Duration distance) {
  const int64_t ms = left.as_millis();
  return static_cast<uint32_t>(
      std::max<int64_t>(1, ms - std::min<int64_t>(kAnswerMarginMs + distance.as_millis(), ms / 5)));
}

Routes::Ask whom_to_ask(const region::Request& request) {
  if (request.local) return Routes::Ask::replicas;
  const bool spreads = request.r == 1 && region::reads_key(request.op) && request.token.empty();
  return spreads ? Routes::Ask::replicas_in_turn : Routes::Ask::all;
}

bool may_use_barrier(const region::Request& request) {
  return region::reads_key(request.op) && region::info_of(request.op).site == region::OpSite::value &&
         !region::has_trait(request.op, region::op_table::kShowsSiblings | region::op_table::kReadsTime) &&
         request.r == 0 && request.w == 0 && request.token.empty() && !request.local;
}

// With other quorums, a follower would forward the read, or answer from rows that lack the latest write.
bool has_barriers(const topology::Region& region) {
  return region.r == 2 && region.r + region.w > region.n && !region.stretched;
}

// Names the target's node or region if the topology does not have it. Otherwise, returns an empty string.
std::string find_unknown(const topology::Topology& topology, const Target& target) {
  if (target.node)
    return topology.find(*target.node) != nullptr ? "" : "node " + std::to_string(raw(*target.node));
  if (!target.region || raw(*target.region) < topology.regions.size()) return {};
  return "region " + std::to_string(raw(*target.region));
}

}  // namespace

Core::Core(const CoreConfig& config, const topology::Topology& topology)
    : config_(config),
      topology_(&topology),
      routes_(topology),
      dice_(config.seed),
      hedges_(topology.regions.size()),
      regions_(topology, config.regions, config.any_region),
      open_writes_(topology.placement.partitions) {
  ensure(config.in_flight_max <= kSlotsMax, "in_flight_max does not fit a correlation number");
  ensure(config.connections_per_node > 0, "a client needs a connection");
  sign_.op = region::Op::ping;
  sign_.correlation = kSignCorrelation;
  adopt(topology);
}

void Core::adopt(const topology::Topology& topology) {
  routes_.adopt(topology);
  guards_.resize(topology.regions.size());
  hedges_.grow(topology.regions.size());
  regions_.adopt(now_, topology);
  topology_ = &topology;
  for (const topology::Node& node : topology.nodes) {
    if (std::ranges::count(nodes_, node.number) > 0) continue;
    const size_t number = raw(node.number);
    if (number >= first_links_.size()) first_links_.resize(number + 1);
    first_links_[number] = static_cast<uint32_t>(links_.size());
    nodes_.push_back(node.number);
    tallies_.push_back({{.node = node.number, .name = node.name}});
    links_.resize(links_.size() + config_.connections_per_node);
  }
  places_.assign(first_links_.size(), 0);
  for (const topology::Region& region : topology.regions)
    for (size_t i = 0; i < region.nodes.size(); ++i) places_[raw(region.nodes[i])] = static_cast<uint32_t>(i);
}

NodeNumber Core::node_of(LinkId link) const { return nodes_[link.index / config_.connections_per_node]; }

// ---- slots

uint32_t Core::take_slot() {
  if (!free_.empty()) {
    const uint32_t index = free_.back();
    free_.pop_back();
    return index;
  }
  slots_.emplace_back();
  return static_cast<uint32_t>(slots_.size() - 1);
}

void Core::release(uint32_t index) {
  Slot& slot = slots_[index];
  slot.state = State::unused;
  slot.timer = 0;
  if (std::exchange(slot.question, false)) --questions_;
  if (std::exchange(slot.is_open_write, false)) --open_writes_[raw(slot.partition)];
  slot.suits_follower = false;
  slot.callback = nullptr;
  slot.request = {};
  slot.last_error.clear();
  slot.behind.reset();
  slot.inquiry.reset();
  free_.push_back(index);
}

void Core::prepare(Instant now, Slot& slot, region::Request&& request, const Target& target) {
  slot.maybe_happened = false;
  slot.behinds = 0;
  slot.tries = slot.failures = 0;
  slot.may_hedge = false;
  slot.tried = 0;
  slot.first_sequence = slot.sequence + 1;
  slot.called_at = now;
  slot.deadline = now + Duration::millis(std::min(request.deadline_ms, region::kDeadlineMaxMs));
  slot.target = target;
  slot.request = std::move(request);
  slot.request.id.reset();
  // A program that was compiled for version 0.3 has padding in the place of these members.
  slot.request.passes_holds = slot.request.needs_quorum = false;
  if (region::arg::Count::belongs_to(slot.request.op) && slot.request.value == kPopIsWoken) {
    slot.request.passes_holds = true;
    slot.request.value.clear();
  }
  if (region::is_read(slot.request.op)) slot.request.regions = 0;
  slot.last_code = Errc::unavailable;
  slot.region = target.node     ? topology_->find(*target.node)->region
                : target.region ? *target.region
                                : first_region(slot);
  slot.partition = topology_->placement.place(slot.request.key).partition;
}

bool Core::submit(Instant now, region::Request&& request, const Target& target, Callback&& callback,
                  bool is_alone) {
  if (in_flight() >= config_.in_flight_max) return false;
  now_ = now;
  if (const std::string unknown = find_unknown(*topology_, target); !unknown.empty()) {
    completions_.push_back(
        {std::move(callback), region::rejected(Errc::not_found, "no " + unknown + " in the topology")});
    return true;
  }
  const uint32_t index = take_slot();
  Slot& slot = slots_[index];
  prepare(now, slot, std::move(request), target);
  slot.callback = std::move(callback);
  slot.suits_follower =
      is_alone && open_writes_[raw(slot.partition)] == 0 && !target.node && may_use_barrier(slot.request);
  slot.is_open_write = !is_alone && !region::is_read(slot.request.op) && !region::awaits_news(slot.request);
  if (slot.is_open_write) ++open_writes_[raw(slot.partition)];
  if (target.elsewhere) regions_.begin_polls();
  if (region::encoded_bytes_max(slot.request) + kFrameSlackBytes > region::kClientFrameBytesMax ||
      slot.request.args.size() > region::kClientFrameItemsMax) {
    fail(index, Errc::too_large,
         "the request is larger than a frame: at most " + std::to_string(region::kClientFrameBytesMax) +
             " bytes and " + std::to_string(region::kClientFrameItemsMax) + " arguments");
    return true;
  }
  route(now, index);
  return true;
}

// ---- routing

uint32_t Core::first_link_of(NodeNumber node) const { return first_links_[raw(node)]; }

void Core::mark_tried(Slot& slot, NodeNumber node) { slot.tried |= uint64_t{1} << (places_[raw(node)] & 63); }

// If the order has no node of the client's site, it stays as it is, because all sites serve the same data.
void Core::prefer_site() {
  const auto is_near = [this](NodeNumber node) { return topology_->find(node)->zone == config_.site; };
  auto end = order_.begin();
  for (auto at = order_.begin(); at != order_.end(); ++at)
    if (is_near(*at)) std::rotate(end++, at, at + 1);
  if (!config_.any_region && end != order_.begin()) order_.erase(end, order_.end());
}

// Requests in one frame share their system calls, and the follower's barrier. The order begins with the
// replicas.
void Core::prefer_waiting_frame(RegionId region, uint32_t lane) {
  const auto replicas = order_ | std::views::take(topology_->region(region).n);
  const auto at = std::ranges::find_if(
      replicas, [&](NodeNumber node) { return links_[first_link_of(node) + lane].ready; });
  if (at != replicas.end()) std::rotate(replicas.begin(), at, at + 1);
}

// Picks the link for the next attempt in the order of Routes. Skips nodes that failed in this round or cannot
// be connected to now. Nodes that left an attempt unanswered, or that lack a quorum, come last.
std::optional<uint32_t> Core::pick(Instant now, const Slot& slot, uint32_t lane) {
  if (slot.target.node)
    order_.assign(1, *slot.target.node);
  else if (slot.request.key.empty() || !has_region(*topology_, slot.region))
    order_ = topology_->region(slot.region).nodes;
  else
    routes_.order(slot.region, slot.partition, whom_to_ask(slot.request), order_);
  if (slot.suits_follower && slot.tries == 0 && now >= asks_followers_from_ &&
      has_barriers(topology_->region(slot.region)))
    prefer_waiting_frame(slot.region, lane);
  if (!config_.site.empty()) prefer_site();
  std::optional<uint32_t> second_best;
  for (const NodeNumber node : order_) {
    const uint32_t index = first_link_of(node) + lane;
    const Link& link = links_[index];
    if ((slot.tried >> (places_[raw(node)] & 63)) & 1) continue;
    if (link.state == LinkState::closed && now < link.retry_at) continue;
    if (now >= link.avoid_until && !link.silent && !link.lacks_quorum) return index;
    if (!second_best) second_best = index;
  }
  return second_best;
}

void Core::route(Instant now, uint32_t index) {
  Slot& slot = slots_[index];
  if (now >= slot.deadline) return expire(index);
  if (may_move(slot)) leave_closed_region(slot);
  if (const auto link = pick(now, slot, index % config_.connections_per_node))
    return enqueue(now, index, *link);
  end_round(now, index);
}

// A request on a key keeps waiting for its target node while that node is connected, because no other node
// will be asked. A request without a key fails fast, so that the caller soon learns whether the node is up.
bool Core::may_yet_answer(const Slot& slot) const {
  return slot.target.node && !slot.request.key.empty() && links_[slot.link].state == LinkState::up;
}

// Runs when every node of the region has failed this request once.
void Core::end_round(Instant now, uint32_t index) {
  Slot& slot = slots_[index];
  slot.tried = 0;
  const bool has_left = !has_region(*topology_, slot.region);
  blame_region(now, slot);
  if (may_move(slot) && (leave_closed_region(slot) || to_next_region(slot))) return route(now, index);
  if (has_left && !has_region(*topology_, slot.region)) {
    doubts_topology_ = true;  // A new region may reuse the departed region's name.
    return fail(index, Errc::unavailable,
                "region " + topology_->region(slot.region).name +
                    " has left the cluster; open the client with another region, or with any_region");
  }
  // A subscription begins again at another node instead of waiting for its own.
  const bool for_good = slot.last_code == Errc::version || slot.last_code == Errc::forbidden ||
                        (slot.target.node && slot.request.key.empty() && region::awaits_news(slot.request));
  if (for_good || slot.question || !(config_.wait_for_nodes || may_yet_answer(slot)))
    return fail(index, slot.last_code, last_words(slot));
  wait(now, index);
}

void Core::enqueue(Instant now, uint32_t index, uint32_t link) {
  Slot& slot = slots_[index];
  slot.state = State::queued;
  slot.link = link;
  links_[link].queue.push_back(index);
  // A request may travel to a node, be forwarded, wait for an earlier commit, and then need its own quorum.
  slot.attempt_due = now + config_.attempt_timeout + site_distance(*topology_) * 4;
  const auto delay = hedges_.delay(slot.region);
  slot.may_hedge = delay && config_.hedge_reads && slot.tries == 0 && !slot.target.node && !slot.question &&
                   is_hedged(slot.request.op);
  arm(index, slot.may_hedge ? std::min(slot.attempt_due, now + *delay) : slot.attempt_due);
  if (links_[link].state == LinkState::closed) open(now, link);
  mark_ready(link);
}

void Core::wait(Instant now, uint32_t index) {
  Slot& slot = slots_[index];
  const Duration longest = doubled(config_.backoff_min, slot.failures++, config_.backoff_max);
  slot.state = State::waiting;
  const int64_t half = longest.ns / 2;
  arm(index,
      now + Duration::nanos(half + static_cast<int64_t>(dice_.below(static_cast<uint64_t>(half) + 1))));
}

// ---- timers

void Core::arm(uint32_t index, Instant due) {
  Slot& slot = slots_[index];
  slot.timer = ++timer_number_;
  timers_.push_back({std::min(due, slot.deadline), index, slot.timer});
  std::push_heap(timers_.begin(), timers_.end());
  if (timers_.size() > 256 + 4 * in_flight()) drop_stale_timers();
}

bool Core::is_live(const Timer& timer) const { return slots_[timer.slot].timer == timer.number; }

void Core::drop_stale_timers() {
  std::erase_if(timers_, [this](const Timer& timer) { return !is_live(timer); });
  std::make_heap(timers_.begin(), timers_.end());
}

void Core::pop_timer() {
  std::pop_heap(timers_.begin(), timers_.end());
  timers_.pop_back();
}

Instant Core::next_timer() {
  while (!timers_.empty() && !is_live(timers_.front())) pop_timer();
  return timers_.empty() ? Instant::never() : timers_.front().due;
}

Instant Core::next_deadline() { return std::min(next_timer(), upkeep_due()); }

void Core::handle_tick(Instant now) {
  now_ = now;
  if (now >= upkeep_due()) upkeep(now);
  while (next_timer() <= now) {
    const uint32_t index = timers_.front().slot;
    pop_timer();
    const Slot& slot = slots_[index];
    if (now >= slot.deadline)
      expire(index);
    else if (slot.state == State::waiting)
      route(now, index);
    else if (slot.may_hedge)
      hedge(now, index);
    else
      handle_timeout(now, index);
  }
}

// ---- links and frames

void Core::open(Instant now, uint32_t index) {
  Link& link = links_[index];
  link.state = LinkState::opening;
  link.opened_at = now;
  link.watched = true;
  link.watch_due = now + kOpenMax;
  watch_next_ = std::min(watch_next_, link.watch_due);
  opens_.push_back(LinkId{index});
}

void Core::mark_ready(uint32_t link) {
  const bool idle = links_[link].queue.empty() && !links_[link].wants_sign && !links_[link].wants_health;
  if (links_[link].ready || links_[link].state != LinkState::up || idle) return;
  links_[link].ready = true;
  ready_.push_back(LinkId{link});
}

std::vector<LinkId> Core::take_closes() { return std::exchange(closes_, {}); }
std::vector<LinkId> Core::take_opens() { return std::exchange(opens_, {}); }

std::vector<LinkId> Core::take_ready() {
  for (const LinkId link : ready_) links_[link.index].ready = false;
  return std::exchange(ready_, {});
}

void Core::handle_link_up(Instant now, LinkId id) {
  now_ = now;
  Link& link = links_[id.index];
  link.state = LinkState::up;
  link.failures = 0;
  link.guarding_asked_at = Instant{INT64_MIN / 2};
  link.patience = patience_for(now - link.opened_at);  // the handshake takes two round trips or more
  link.watched = false;
  // The node may have restarted since its last report.
  if (config_.any_region && id.index % config_.connections_per_node == 0) link.wants_health = true;
  if (link.silent) {  // The new connection does not prove that the node responds.
    watch(now, id.index);
    ask_for_sign(now, id.index);
  }
  mark_ready(id.index);
}

void Core::handle_link_down(Instant now, LinkId id, const std::string& why, Errc code) {
  now_ = now;
  Link& link = links_[id.index];
  // A failed probe does not keep calls from trying the link, so that they learn why it fails.
  const bool was_probe = config_.any_region && link.state == LinkState::opening && link.queue.empty();
  link.state = LinkState::closed;
  link.wants_sign = link.wants_health = link.lacks_quorum = false;
  link.health_asked_at.reset();
  const Instant retry_at = now + doubled(kReconnectMin, link.failures++, kReconnectMax);
  if (!was_probe) link.retry_at = retry_at;
  doubts_topology_ = doubts_topology_ || link.failures > kFailuresOfMoved;
  link.watched = link.silent;  // Requests avoid a silent node, so only this timer reconnects to it.
  link.watch_due = retry_at;
  if (link.watched) watch_next_ = std::min(watch_next_, link.watch_due);
  link.queue.clear();
  routes_.forget_coordinator(node_of(id));
  note_unreachable(now, id.index);
  const std::string what = describe(node_of(id)) + ": " + why;
  for (uint32_t index = 0; index < slots_.size(); ++index) {
    const Slot& slot = slots_[index];
    if (slot.link == id.index && (slot.state == State::queued || slot.state == State::sent))
      handle_lost(now, index, what, code);
  }
}

std::string Core::describe(NodeNumber number) const {
  const topology::Node* node = topology_->find(number);
  return node->name + " (" + node->client.endpoint() + ")";
}

Bytes Core::take_frame(Instant now, LinkId id) {
  Link& link = links_[id.index];
  if (link.state != LinkState::up) return {};
  outgoing_.clear();
  if (std::exchange(link.wants_sign, false)) outgoing_.push_back(&sign_);
  if (std::exchange(link.wants_health, false)) {
    outgoing_.push_back(&ask_health_);
    link.health_asked_at = now;
  }
  size_t bytes = kFrameSlackBytes, items = 0, taken = 0;
  for (; taken < link.queue.size(); ++taken) {
    Slot& slot = slots_[link.queue[taken]];
    if (slot.state != State::queued || slot.link != id.index) continue;  // answered or moved meanwhile
    if (outgoing_.size() == region::kClientFrameMessagesMax || ask_what_is_guarded(now, link, slot) ||
        is_held(slot))
      break;
    bytes += region::encoded_bytes_max(slot.request);
    items += slot.request.args.size();
    const bool full = bytes > kFrameFillBytes || items > region::kClientFrameItemsMax ||
                      outgoing_.size() == region::kClientFrameMessagesMax;
    if (full && !outgoing_.empty()) break;
    begin_attempt(now, link.queue[taken]);
    outgoing_.push_back(slot.inquiry ? slot.inquiry.get() : &slot.request);
  }
  link.queue.erase(link.queue.begin(), link.queue.begin() + static_cast<std::ptrdiff_t>(taken));
  if (outgoing_.empty()) return {};
  watch(now, id.index);
  return region::encode_client_requests(outgoing_, topology_->placement.by_slots);
}

// Gives the outgoing attempt its correlation number, the remaining timeout and, for an increment, an id.
// Every attempt gets a fresh id as long as no earlier attempt can have taken effect.
void Core::begin_attempt(Instant now, uint32_t index) {
  Slot& slot = slots_[index];
  region::Request& request = slot.request;
  slot.state = State::sent;
  ++slot.sequence;
  slot.sent_at = now;
  NodeStatistics& counted = tally_of(slot.link).counted;
  ++counted.attempts;
  if (++slot.tries > 1) {
    ++retries_;
    ++counted.retries;
  }
  if (slot.tries == 1 && is_hedged(request.op)) {
    slot.started = now;
    hedges_.earn();
  }
  request.correlation = (slot.sequence << kSlotBits) | index;
  // A session's read may block at the node, but no longer than the client waits for this attempt.
  const bool may_wait = !request.token.empty() && region::reads_key(request.op);
  request.deadline_ms =
      node_deadline_ms((may_wait ? std::min(slot.attempt_due, slot.deadline) : slot.deadline) - now,
                       site_distance(*topology_));
  if (guard_attempt(now, slot) || !region::takes_request_id(request.op)) return;
  if (request.id && slot.maybe_happened) {
    ++request.attempt;
    return;
  }
  request.id = routes_.make_id(slot.region, slot.partition, dice_.next());
  request.attempt = 1;
  slot.first_sequence = slot.sequence;
}

std::vector<Completion> Core::take_completions() { return std::exchange(completions_, {}); }

}  // namespace atolldb::client
