#include "region/core/quorum/quorum.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/causality/restrict.h"

namespace atolldb::region {

namespace {
uint8_t rings_with(const Members& members, NodeNumber node, bool (RingMembers::*has)(NodeNumber) const) {
  uint8_t out = 0;
  for (size_t i = 0; i < members.rings().size(); ++i)
    if ((members.rings()[i].*has)(node)) out |= static_cast<uint8_t>(1u << i);
  return out;
}
}  // namespace

Quorum::Quorum(const NodeState& node, Members members) : node_(node), members_(std::move(members)) {
  ensure(members_.rings().size() == 1 || members_.rings().size() == 2, "one ring counts, or two");
  own_counts_ = rings_with(members_, node.self, &RingMembers::counts);
  ensure(members_.has(node.self), "a coordinator is one of its partition's replicas");
  for (const NodeNumber replica : members_.all()) {
    if (replica == node.self) continue;
    Follower& follower = followers_.emplace_back();
    follower.node = replica;
    follower.rings = rings_with(members_, replica, &RingMembers::has);
    follower.counts = rings_with(members_, replica, &RingMembers::counts);
  }
}

void Quorum::set_learners(const RingMembers& ring) {
  std::erase_if(followers_, [&](const Follower& follower) {
    return !members_.has(follower.node) && !ring.has(follower.node);
  });
  for (const NodeNumber node : ring.nodes) {
    if (node == node_.self || find(node) != nullptr) continue;
    Follower& follower = followers_.emplace_back();
    follower.node = node;
    if (canary("newcomers_vote")) follower.rings = follower.counts = 1;
  }
}

uint32_t Quorum::promises_needed(const RingMembers& ring) {
  return canary("takeover_by_one") ? 1 : ring.promises();
}

Follower* Quorum::find(NodeNumber node) {
  for (Follower& follower : followers_)
    if (follower.node == node) return &follower;
  return nullptr;
}

bool Quorum::are_enough(const Counts& counts, uint32_t RingMembers::*needed, uint32_t least) const {
  for (size_t i = 0; i < members_.rings().size(); ++i) {
    const RingMembers& ring = members_.rings()[i];
    if (counts[i] < std::min(std::max(ring.*needed, least), ring.n())) return false;
  }
  return true;
}

bool Quorum::has_promises() const {
  if (!own_promise_) return false;
  const Counts promised = count(true, [](const Follower& follower) { return follower.promise_counts; });
  const size_t asked = canary("promises_from_one_ring") ? 1 : members_.rings().size();
  for (size_t i = 0; i < asked; ++i)
    if (promised[i] < promises_needed(members_.rings()[i])) return false;
  return true;
}

bool Quorum::may_get_promises() const {
  const Counts up = count(true, [this](const Follower& follower) { return node_.peers.up(follower.node); });
  for (size_t i = 0; i < members_.rings().size(); ++i)
    if (up[i] < promises_needed(members_.rings()[i])) return false;
  return true;
}

bool Quorum::has_all_promises() const {
  return std::ranges::all_of(
      followers_, [](const Follower& follower) { return follower.rings == 0 || follower.promise_counts; });
}

// A new coordinator needs W replicas before it serves anyway, so up to W promises cost no availability.
bool Quorum::has_promises_of_readers() const {
  const Counts promised = count(true, [](const Follower& follower) { return follower.promise_counts; });
  for (size_t i = 0; i < members_.rings().size(); ++i) {
    const RingMembers& ring = members_.rings()[i];
    if (promised[i] < std::min(ring.n() - ring.r + 1, ring.w))
      return canary("verdicts_without_readers") || verdicts_are_faulty();
  }
  return true;
}

namespace {
uint32_t imagined_logs() { return canary("acknowledge_at_w_minus_1") ? 1 : 0; }

bool has(const Follower& follower, const Dot& dot) {
  return follower.stream.acked().contains(dot) || (!follower.judged.empty() && follower.judged.contains(dot));
}

bool has_logged_all(const Follower& follower, const crdt::DotSet& dots) {
  return follower.judged.covers(crdt::minus(dots, follower.stream.acked()));
}
}  // namespace

uint32_t Quorum::logs_needed() const {
  const RingMembers& ring = members_.rings().front();
  return members_.rings().size() == 1 && own_counts_ != 0 ? std::min(ring.w, ring.n()) - imagined_logs() : 0;
}

bool Quorum::has_copies(const Dot& dot, uint32_t copies) const {
  return is_enough(
      own_.contains(dot), [&](const Follower& follower) { return has(follower, dot); }, &RingMembers::w,
      copies);
}

bool Quorum::holds(const Dot& dot) const {
  Counts holders = count(own_.contains(dot), [&](const Follower& follower) { return has(follower, dot); });
  for (uint32_t& logs : holders) logs += imagined_logs();
  if (canary("writes_in_one_ring")) holders[0] = std::max(holders[0], members_.rings().front().w);
  return are_enough(holders, &RingMembers::w);
}

bool Quorum::holds(const crdt::DotSet& dots) const {
  return is_enough(
      own_.covers(dots), [&](const Follower& follower) { return follower.stream.acked().covers(dots); },
      &RingMembers::w);
}

uint32_t Quorum::count_holders(const crdt::DotSet& dots) const {
  const Counts holders =
      count(own_.covers(dots), [&](const Follower& follower) { return has_logged_all(follower, dots); });
  return members_.rings().size() == 1 ? holders[0] : std::min(holders[0], holders[1]);
}

crdt::DotSet Quorum::held_by_all() const {
  crdt::DotSet held = own_;
  for (const Follower& follower : followers_) held.intersect(follower.stream.acked());
  return held;
}

crdt::DotSet Quorum::held_among(crdt::DotSet dots) const {
  for (size_t i = 0; i < members_.rings().size() && !dots.empty(); ++i) {
    // Element k holds the dots that are in at least k of the logs counted so far.
    std::vector<crdt::DotSet> in_logs(members_.rings()[i].w + 1);
    in_logs.front() = std::move(dots);
    const auto count_log = [&](uint8_t rings, const crdt::DotSet& log) {
      if ((rings >> i & 1u) == 0) return;
      for (size_t k = in_logs.size() - 1; k > 0; --k) {
        crdt::DotSet more = in_logs[k - 1];
        more.intersect(log);
        in_logs[k].join(more);
      }
    };
    count_log(own_counts_, own_);
    for (const Follower& follower : followers_)
      if (node_.peers.votes(follower.node)) count_log(follower.counts, follower.stream.acked());
    dots = std::move(in_logs.back());
  }
  return dots;
}

bool Quorum::needs_confirming(uint32_t r) const {
  const auto nobody = [](const Follower&) { return false; };
  return !is_enough(true, nobody, &RingMembers::r, r);
}

bool Quorum::is_confirmed(uint64_t round, uint32_t r) const {
  return is_enough(
      true, [&](const Follower& follower) { return follower.stands_round >= round; }, &RingMembers::r, r);
}

bool Quorum::is_confirmed_by(NodeNumber other, uint32_t r) const {
  return is_enough(
      true, [other](const Follower& follower) { return follower.node == other; }, &RingMembers::r, r);
}

Confirmers Quorum::confirmers(uint32_t r, bool everybody) const {
  Confirmers out;
  const auto is_asked = [&](const Follower& follower) { return std::ranges::count(out, follower.node) > 0; };
  const auto is_able = [&](const Follower& follower) {
    return follower.counts != 0 && node_.peers.up(follower.node) && node_.peers.votes(follower.node);
  };
  const auto rank = [&](const Follower& follower) {
    const bool is_slow =
        node_.peers.find(follower.node)->round_trips.is_slow() && !canary("slow_node_confirms");
    return std::pair(!is_slow, follower.stands_round);
  };
  while (everybody || !is_enough(true, is_asked, &RingMembers::r, r)) {
    const Follower* latest = nullptr;
    for (const Follower& follower : followers_)
      if (is_able(follower) && !is_asked(follower) && (latest == nullptr || rank(follower) > rank(*latest)))
        latest = &follower;
    if (latest == nullptr) break;
    out.push_back(latest->node);
  }
  return out;
}

bool Quorum::reaches(uint32_t replicas) const {
  return is_enough(
      true, [this](const Follower& follower) { return node_.peers.up(follower.node); }, &RingMembers::w,
      replicas);
}

bool Quorum::may_be_passed_over() const {
  return std::ranges::all_of(members_.rings(), [this](const RingMembers& ring) {
    const auto unheard = std::ranges::count_if(
        ring.nodes, [this](NodeNumber node) { return node != node_.self && !node_.peers.up(node); });
    return static_cast<uint32_t>(unheard) >= std::max(promises_needed(ring), ring.w);
  });
}

uint32_t Quorum::left_without(const RingMembers& ring, uint64_t revision) const {
  uint32_t left = ring.running() - (own_promise_ && ring.counts(node_.self) ? 1 : 0);
  for (const Follower& follower : followers_)
    if (ring.counts(follower.node) && follower.voted >= std::optional(revision) &&
        node_.peers.votes(follower.node))
      --left;
  return left;
}

// A conditional write counts once it is logged with its verdict, as it does for its commit. Followers apply
// such writes later, so on a busy partition they have never applied all commits.
bool Quorum::is_in(const RingMembers& ring, const crdt::DotSet& dots) const {
  const auto has_all = [&](const Follower& follower) {
    return canary("ring_awaits_applied") ? follower.stream.acked().covers(dots)
                                         : has_logged_all(follower, dots);
  };
  uint32_t holders = ring.has(node_.self) && own_.covers(dots) ? 1 : 0;
  for (const Follower& follower : followers_)
    if (ring.has(follower.node) && node_.peers.votes(follower.node) && has_all(follower)) ++holders;
  return holders >= ring.w;
}

bool Quorum::has_entered_in(const RingMembers& ring) const {
  uint32_t logs = ring.has(node_.self) ? 1 : 0;
  for (const Follower& follower : followers_)
    if (ring.has(follower.node) && node_.peers.votes(follower.node) &&
        follower.stands_round >= kRoundOfEntering)
      ++logs;
  return logs >= std::min(ring.r, ring.w);
}

}  // namespace atolldb::region
