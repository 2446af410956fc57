#include "region/core/coordinator/fitness.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
// A process that has just begun gives the others so long to hear it, before it believes that they do not.
constexpr Duration kHeardWithin = Duration::seconds(3);
// A coordinator leaves for a replica that works with more others after so long: by then a second process
// under the number of one of them, which takes its frames away, has stopped (Memory).
constexpr Duration kLeaveAfter = Duration::seconds(6);
// A failed node's report on who is catching up counts for this long, until its successors can judge.
constexpr Duration kReportOutlives = Duration::seconds(3);

// The links to a distant site fail and return one by one, so the reports may disagree for this long.
Duration settling_time(const Peers& peers) { return peers.distance() * 8; }

// The worst that a report says of a node.
std::optional<Trouble> said_of(NodeNumber node, const Hearing& report) {
  for (const auto& [other, trouble] : report.troubles)
    if (other == node) return trouble;
  return std::nullopt;
}
}  // namespace

// -- what is known

bool Fitness::is_settled() const {
  return began_ && node_.now.monotonic - *began_ > kHeardWithin + peers_.distance() * 4;
}

bool Fitness::note_report(NodeNumber from, const Hearing& report) {
  Peer* peer = peers_.find(from);
  if (peer == nullptr || !peer->local || canary("heartbeats_suffice")) return false;
  const Hearing said{report.troubles, {}, report.catching_up};
  const bool news = std::exchange(reports_[from], said) != said;
  if (news) reports_changed_ = node_.now.monotonic;
  peer->deaf = is_settled() && said_of(node_.self, report) == Trouble::silent;
  return slow_.note_report(from, report.delays) || news;
}

void Fitness::note_return(NodeNumber peer, bool same) {
  if (!same) {
    reports_.erase(peer);
    records_.erase(peer);
    return;
  }
  Record& record = records_[peer];
  const Instant fell = peers_.find(peer)->down_since;
  if (fell - record.shaky_until > record.shaky_for * 4)
    record.shaky_for = kShaky;
  else if (fell > record.shaky_until)  // it had been relied on again
    record.shaky_for = std::min(record.shaky_for * 2, kShakyMax);
  record.shaky_until = node_.now.monotonic + record.shaky_for;
}

bool Fitness::is_catching_up(NodeNumber node) const {
  const Peer* peer = peers_.find(node);
  if (peer != nullptr && peer->is_catching_up()) return true;
  return std::ranges::any_of(reports_, [&](const auto& report) {
    const auto& [from, hearing] = report;
    const Peer* reporter = peers_.find(from);
    return std::ranges::count(hearing.catching_up, node) > 0 && reporter != nullptr &&
           (reporter->up || node_.now.monotonic - reporter->down_since < kReportOutlives);
  });
}

bool Fitness::is_shaky(NodeNumber peer) const {
  const auto at = records_.find(peer);
  return at != records_.end() && node_.now.monotonic < at->second.shaky_until;
}

std::optional<Trouble> Fitness::trouble(const Peer& peer) const {
  if (!peer.heard_of()) return is_settled() ? std::optional(Trouble::silent) : std::nullopt;
  if (!peer.up) return peer.silent ? Trouble::silent : Trouble::apart;
  return is_shaky(peer.node) ? std::optional(Trouble::shaky) : std::nullopt;
}

Hearing Fitness::report() const {
  Hearing out;
  for (const auto& [node, peer] : peers_.all()) {
    if (!peer.local) continue;
    if (const auto trouble = this->trouble(peer)) out.troubles.emplace_back(node, *trouble);
    if (peer.is_catching_up()) out.catching_up.push_back(node);
  }
  out.delays = slow_.report();
  return out;
}

Hearing Fitness::padded(NodeNumber to, const Hearing& report) const {
  static const Bytes kPadding(16u << 10, '.');  // above every MTU
  Hearing out = report;
  if (is_shaky(to) || is_doubted(to) || is_doubted(node_.self)) out.padding = kPadding;
  return out;
}

// Tells whether another node has trouble with this one, or it with one that is heard here.
bool Fitness::is_doubted(NodeNumber node) const {
  return std::ranges::any_of(reports_, [&](const auto& report) {
    const auto& [from, hearing] = report;
    if (from != node) return said_of(node, hearing).has_value();
    return std::ranges::any_of(hearing.troubles, [this](const auto& trouble) {
      return trouble.first != node_.self && peers_.up(trouble.first);
    });
  });
}

void Fitness::refresh() {
  if (!began_) began_ = node_.now.monotonic;
  all_well_ = is_well();
  slow_.refresh();
  peers_.expect_large_update(node_.now, node_.work.large_updates.rows(node_.now.monotonic));
}

bool Fitness::is_well() const {
  if (node_.full) return false;
  const bool troubled = std::ranges::any_of(peers_.all(), [this](const auto& item) {
    const auto& [node, peer] = item;
    return peer.local && (peer.full || !peer.up || peer.is_catching_up() || is_shaky(node));
  });
  return !troubled &&
         std::ranges::all_of(reports_, [](const auto& report) { return report.second == Hearing{}; });
}

// -- who works with whom

// Tells whether `node` has at least this trouble with `other`, by its latest report. A node that has sent
// none is taken to judge others as this node does.
bool Fitness::misses(NodeNumber node, NodeNumber other, Trouble least) const {
  const Peer* peer = peers_.find(node);
  const bool silent = peer != nullptr && trouble(*peer) == Trouble::silent;
  if (silent) return false;  // who knows
  const auto report = reports_.find(node);
  if (peer != nullptr && report != reports_.end()) return said_of(other, report->second) >= least;
  return other != node_.self && trouble(*peers_.find(other)) >= least;
}

bool Fitness::linked(NodeNumber a, NodeNumber b, Trouble least) const {
  return !misses(a, b, least) && !misses(b, a, least);
}

uint32_t Fitness::links(NodeNumber node, const std::vector<NodeNumber>& replicas, Trouble least) const {
  return static_cast<uint32_t>(std::ranges::count_if(
      replicas, [&](NodeNumber other) { return other != node && linked(node, other, least); }));
}

// This node's own, as they have been within the last seconds: a coordinator does not leave for less, unless
// it happens again and again.
uint32_t Fitness::links_of_late(const std::vector<NodeNumber>& replicas) const {
  return static_cast<uint32_t>(std::ranges::count_if(replicas, [this](NodeNumber other) {
    const Peer* peer = peers_.find(other);
    if (peer == nullptr || peer->up) return peer != nullptr;
    return !is_shaky(other) && node_.now.monotonic - peer->down_since <= kLeaveAfter;
  }));
}

// -- who is to coordinate

// Whether a node may coordinate at all, as far as this one knows.
bool Fitness::fit(NodeNumber node) const {
  if (node == node_.self) return node_.own.standing == Standing::vote && !node_.own.joining && !node_.leaving;
  const Peer* peer = peers_.find(node);
  return peer != nullptr && peer->up && peer->vote && !peer->leaving;
}

bool Fitness::has_room(NodeNumber node) const {
  return node == node_.self ? !node_.full : !peers_.find(node)->full;
}

// A new cluster may hold its first elections just before it agrees on a format. If those ignored the rule,
// most partitions would be handed over a few seconds later.
NodeNumber Fitness::matching_replica(PartitionId partition, const Epoch& highest) const {
  const NodeNumber matching =
      canary("coordinators_unmatched") ? NodeNumber{} : node_.rings.matching(partition);
  if (raw(matching) == 0 || node_.compatibility.has_agreed_on(Feature::matching_coordinators))
    return matching;
  const auto is_older = [](const auto& item) {
    return item.second.local && item.second.up && !has_feature(item.second, Feature::matching_coordinators);
  };
  return highest.number == 0 && std::ranges::none_of(peers_.all(), is_older) ? matching : NodeNumber{};
}

bool Fitness::knows_that_it_matches(NodeNumber node) const {
  if (canary("matching_heir_uninformed")) return true;
  const Configurations::Other* reported = node_.configurations.find(node);
  return reported != nullptr && reported->agreed >= format_of(Feature::matching_coordinators) &&
         peers_.find(node)->revision == node_.revision.number;
}

// A replica that is leaving the ring does not move up in the list, because it could not complete the change.
Fitness::Preference Fitness::by_preference(const Members& members, NodeNumber matching) const {
  const std::string& home = node_.home().home_zone;
  const auto moves_up = [&](NodeNumber replica) {
    if (replica == matching) return members.rings().front().has(replica);
    if (home.empty() || canary("home_zone_ignored")) return false;
    const topology::Node* node = node_.topology.find(replica);
    return node != nullptr && node->zone == home && members.rings().front().has(replica);
  };
  Preference order;
  const auto append = [&](const auto& is_wanted) {
    size_t moved = order.size();
    for (const NodeNumber replica : members.all())
      if (is_wanted(replica))
        order.insert(moves_up(replica) ? order.begin() + moved++ : order.end(), replica);
  };
  append([this](NodeNumber replica) { return !slow_.is_slow(replica); });
  if (order.size() < members.all().size())
    append([this](NodeNumber replica) { return slow_.is_slow(replica); });
  return order;
}

bool Fitness::may_be_heir(NodeNumber node) const {
  const Peer* peer = peers_.find(node);
  return fit(node) && !peer->full && !peer->withdraws && node_.now.monotonic - peer->up_since > kReturnAfter;
}

std::optional<NodeNumber> Fitness::first(const Members& members, NodeNumber matching) const {
  const std::vector<NodeNumber>& replicas = members.all();
  std::optional<NodeNumber> best;
  std::tuple<uint32_t, bool, bool, uint32_t> most;
  for (const NodeNumber node : by_preference(members, matching)) {
    if (!fit(node)) continue;
    if (all_well_) return node;
    const std::tuple rank{links(node, replicas), has_room(node), !is_catching_up(node),
                          links(node, replicas, Trouble::shaky)};
    if (best && rank <= most) continue;
    best = node;
    most = rank;
  }
  return best;
}

// A process that has just begun has not heard of everybody yet: it takes nobody for dead before it could
// have. Of who is not heard here, others may have heard: a coordinator stays until so many cannot work with
// it that they could do without it.
bool Fitness::holds(const Members& members, const Epoch& epoch) const {
  if (epoch.node == node_.self) return false;
  const Peer* holder = peers_.find(epoch.node);
  if (holder == nullptr) return false;  // what the log and peers say may be of a node that is not in the file
  const bool begun =
      node_.joined_at.ns == INT64_MIN || node_.now.monotonic - node_.joined_at <= Peers::kSuspectAfter;
  if (begun && !holder->heard_of()) return true;
  if (!holder->vote || holder->leaving || holder->start != epoch.start) return false;
  if (all_well_) return true;
  const auto is_there = [&](NodeNumber node) {
    return node != epoch.node && (node == node_.self || peers_.up(node));
  };
  const auto works = [&](NodeNumber node) { return is_there(node) && linked(node, epoch.node); };
  // The coordinator may notice the cut of its site a moment before this node does. An election would fail
  // then, and its epoch would depose the coordinator of the other sites after the cut.
  const auto falls_silent = [this](NodeNumber node) {
    return node_.topology.is_stretched() && node != node_.self &&
           node_.now.monotonic - peers_.find(node)->heard > Peers::kSuspectAfterMin;
  };
  const auto misses_it = [&](NodeNumber node) {
    return is_there(node) && !falls_silent(node) && !linked(node, epoch.node);
  };
  const bool others_do_without = std::ranges::all_of(members.rings(), [&](const RingMembers& ring) {
    const auto counts = [&](NodeNumber node) { return ring.counts(node) && misses_it(node); };
    return std::ranges::count_if(ring.nodes, counts) >= ring.alone();
  });
  return !others_do_without && std::ranges::any_of(members.all(), works);
}

// A site that has just returned may not have heard yet of the coordinator that the other sites have elected.
bool Fitness::may_take_over(const Members& members) const {
  const auto has_just_returned = [this](NodeNumber node) {
    return node_.now.monotonic - peers_.find(node)->up_since < settling_time(peers_) && is_shaky(node);
  };
  const auto is_there = [&](NodeNumber node) {
    return node == node_.self || (peers_.up(node) && !has_just_returned(node));
  };
  return std::ranges::all_of(members.rings(), [&](const RingMembers& ring) {
    const auto counts = [&](NodeNumber node) { return ring.counts(node) && is_there(node); };
    return std::ranges::count_if(ring.nodes, counts) >= ring.promises();
  });
}

std::optional<NodeNumber> Fitness::better(const Members& members, NodeNumber matching) const {
  const std::vector<NodeNumber>& replicas = members.all();
  if (replicas.size() == 1 && replicas.front() == node_.self) return std::nullopt;
  const uint32_t own = all_well_ ? 0 : links_of_late(replicas);
  // A coordinator that works with a quorum leaves for steady links only: a replica that still hears a node
  // which comes and goes loses it a moment later.
  const bool has_quorum = !all_well_ && std::ranges::all_of(members.rings(), [this](const RingMembers& ring) {
    return links_of_late(ring.counting()) + (ring.counts(node_.self) ? 1 : 0) >= ring.alone();
  });
  const Trouble least = has_quorum ? Trouble::shaky : Trouble::apart;
  bool earlier = true;  // in the preference list than this node
  // A node of an older version would hand the partition back.
  const bool withdraws =
      node_.host.withdraws && !node_.leaving && node_.compatibility.allows(Feature::cluster_port);
  // A handover inside a returning site would raise the epoch, and depose the coordinator of the other sites.
  if (!all_well_ && !node_.full && !withdraws &&
      node_.now.monotonic - reports_changed_ < settling_time(peers_))
    return std::nullopt;
  for (const NodeNumber node : by_preference(members, matching)) {
    if (node == node_.self && withdraws) continue;
    if (node == node_.self && all_well_) return std::nullopt;
    if (node == node_.self) {
      earlier = false;
      continue;
    }
    if (!may_be_heir(node)) continue;
    // A peer with another revision may prefer another zone, and would hand the partition back.
    if (node_.topology.is_stretched() && !node_.full && (all_well_ || has_quorum) &&
        peers_.find(node)->revision != node_.revision.number)
      return std::nullopt;
    // A peer that does not know yet that it is preferred would hand the partition back, too.
    if (node == matching && node != replicas.front() && !node_.full && !withdraws &&
        (all_well_ || has_quorum) && !knows_that_it_matches(node))
      continue;
    if (all_well_) return node;
    const uint32_t theirs = links(node, replicas, least);
    const bool steady = !is_shaky(node) && !is_catching_up(node) &&
                        links(node, replicas, Trouble::shaky) >= links(node_.self, replicas, Trouble::shaky);
    if (theirs > own || (theirs == own && (node_.full || (earlier && steady)))) return node;
  }
  return std::nullopt;
}

}  // namespace atolldb::region
