#include "region/core/healing/remedy.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "crdt/base/canary.h"
#include "topology/known_nodes.h"
#include "topology/ring.h"
#include "topology/ring_needs.h"
#include "topology/sites.h"

namespace atolldb::region {
namespace {

constexpr uint64_t kMemtablesOfReserve =
    7;  // for the log and for deletes (docs/operations/sizing.md#disk-space)

// Why a step is not possible: Remedy::reason, and the end of a sentence.
struct Obstacle {
  std::string reason, text;
};

class Doctor {
 public:
  Doctor(const topology::Revision& now, const Findings& found)
      : now_(now), found_(found), home_(now.file.region(found.region)) {
    for (const NodeNumber node : home_.nodes) {
      const topology::OutNode* out = find_out(now.out, node);
      const bool may_return = out != nullptr && (!out->by_hand || canary("out_by_hand_returns"));
      if (may_return && found.back.contains(node) && is_able(node)) due_.insert(due_.begin(), node);
      if (out == nullptr && found.overdue.contains(node)) due_.push_back(node);
    }
  }

  Remedy decide() const {
    if (now_.changes_regions())
      return wait_if_due(
          {"regions_change",
           "a region is being added or removed; `atoll topology apply --resume` completes that"});
    if (now_.moves()) return follow_change();
    std::optional<Remedy> first;
    for (const NodeNumber node : due_) {
      Remedy remedy = begin_change(node);
      if (remedy.next) return remedy;
      if (!first || first->reason == "held") first = std::move(remedy);
    }
    return first ? *std::move(first) : explain_dispute();
  }

 private:
  bool is_able(NodeNumber node) const { return found_.able.contains(node); }
  bool is_held(NodeNumber node) const {
    return now_.is_held(node, found_.wall_ms) && !canary("hold_ignored");
  }
  std::string name(NodeNumber node) const { return names({node}); }
  std::string names(const std::vector<NodeNumber>& nodes) const {
    return topology::names_of_nodes(now_.with_leaving(), nodes);
  }

  Remedy wait(NodeNumber node, const Obstacle& obstacle) const {
    const char* subject =
        now_.is_out(node) ? " is back, but stays out of the ring: " : " is down, but stays in the ring: ";
    return Remedy::wait(obstacle.reason, name(node) + subject + obstacle.text);
  }
  std::optional<NodeNumber> first_due() const {
    const auto node = std::ranges::find_if(due_, [this](NodeNumber one) { return !is_held(one); });
    return node == due_.end() ? std::nullopt : std::optional(*node);
  }
  Remedy wait_if_due(const Obstacle& obstacle) const {
    const auto node = first_due();
    return node ? wait(*node, obstacle) : Remedy();
  }

  Remedy explain_dispute() const {
    for (const NodeNumber node : found_.disputed)
      if (!now_.is_out(node) && !is_held(node))
        return wait(node,
                    {"disputed",
                     "at most half of the region's nodes have missed it for their out_after_s. The others "
                     "still reach it, have restarted, or have no such setting"});
    return {};
  }

  // -- what a change needs

  // The smallest figure is the nearest, because a data file never shrinks.
  uint64_t bytes_per_partition() const {
    std::optional<uint64_t> least;
    for (const auto& [node, disk] : found_.able)
      if (disk.partitions > 0)
        least = std::min(least.value_or(UINT64_MAX), disk.data_bytes / disk.partitions);
    return least.value_or(0);
  }

  // Returns the measured bytes that move to the node. The largest partition counts twice, because its sync is
  // staged on the disk before it is merged.
  uint64_t measured_growth(NodeNumber node, const topology::Topology& to) const {
    if (found_.sizes.empty()) return 0;
    const topology::Ring before(now_.ring_file(), home_.id), after(to, home_.id);
    uint64_t sum = 0, largest = 0;
    for (const auto& [id, bytes] : found_.sizes) {
      if (raw(id) >= to.placement.partitions ||
          std::ranges::count(after.replicas(id), node) <= std::ranges::count(before.replicas(id), node))
        continue;
      sum += bytes;
      largest = std::max(largest, bytes);
    }
    return sum + largest;
  }

  std::optional<Obstacle> find_small_disk(const std::map<NodeNumber, uint32_t>& newcomers,
                                          const topology::Topology& to) const {
    if (canary("steward_fills_disks")) return std::nullopt;
    std::map<NodeNumber, uint64_t> data_bytes;
    for (const auto& [node, disk] : found_.able) data_bytes[node] = disk.data_bytes;
    auto extra =
        topology::estimate_extra_bytes(now_.ring_file(), to, home_.id, data_bytes, bytes_per_partition());
    for (const auto& [node, gets] : newcomers) {
      const Findings::Disk& disk = found_.able.at(node);
      const uint64_t then = (uint64_t{disk.partitions} + gets) * bytes_per_partition();
      // With slots, a larger data file may hold a large group instead of space that can be used again.
      const uint64_t growth = to.placement.by_slots ? std::max(gets * bytes_per_partition() + extra[node],
                                                               measured_growth(node, to))
                                                    : then - std::min(then, disk.data_bytes);
      if (disk.free_bytes.value_or(UINT64_MAX) <
          growth + growth / 4 + kMemtablesOfReserve * now_.file.memtable_bytes)
        return Obstacle{"disk_space", name(node) + " has too little free disk space for " +
                                          std::to_string(gets) +
                                          " more partitions. Enlarge its disk, or add a node"};
    }
    return std::nullopt;
  }

  // Names the nodes without which the partitions cannot get from one ring to the other.
  std::optional<Obstacle> find_absent(const topology::Topology& from, const topology::Topology& to) const {
    const auto is_silent = [this](NodeNumber node) {
      return !is_able(node) && std::ranges::count(now_.dead, node) == 0;
    };
    const auto voters = topology::find_missing_voters(from, to, home_.id, is_silent);
    if (voters.hold_writes)
      return Obstacle{"no_quorum", "some writes may be only on " + names(voters.nodes) +
                                       ", and no partition moves without a quorum. Start one of these nodes"};
    if (!voters.nodes.empty())
      return Obstacle{"no_quorum",
                      "the region's quorums need the vote of " + names(voters.nodes) +
                          ". Start it, or declare it dead with `atoll node out NAME --dead NAME`"};
    for (const auto& [node, gets] : topology::find_newcomers(from, to, home_.id))
      if (is_silent(node))
        return Obstacle{"newcomer_down", name(node) + " has to receive partitions, and is down or resyncing"};
    return std::nullopt;
  }

  std::optional<Obstacle> find_obstacle(const topology::OutNodes& out) const {
    const topology::Topology from = now_.ring_file();
    const topology::Topology to = without_out(now_.file, out);
    auto newcomers = topology::find_newcomers(from, to, home_.id);
    if (auto absent = find_absent(from, to); absent && !canary("steward_begins_what_cannot_end"))
      return absent;
    std::erase_if(newcomers, [this](const auto& one) { return !is_able(one.first); });
    return find_small_disk(newcomers, to);
  }

  // A failed zone usually returns as a whole, and the other zones are not sized for its data.
  bool is_zone_down(const std::string& zone) const {
    std::vector<NodeNumber> nodes = home_.nodes;
    std::erase_if(nodes, [&](NodeNumber node) { return now_.file.find(node)->zone != zone; });
    return !zone.empty() && nodes.size() > 1 && !canary("whole_zone_goes_out") &&
           std::ranges::none_of(nodes, [this](NodeNumber node) { return is_able(node); });
  }

  std::optional<Obstacle> find_limit(NodeNumber node) const {
    const auto is_out = [this](NodeNumber one) { return now_.is_out(one); };
    const size_t out = static_cast<size_t>(std::ranges::count_if(home_.nodes, is_out)) + 1;
    if (home_.nodes.size() - out < home_.n)
      return Obstacle{"too_few_nodes", "the region needs n = " + std::to_string(home_.n) +
                                           " other nodes for its partitions. Start or replace the node"};
    const std::string by_hand = ". Start the nodes, or use `atoll node out`";
    // The forwarding nodes of a fixed home do not count.
    const auto forwarding = static_cast<size_t>(
        home_.stretched ? std::ranges::count_if(now_.out, &topology::OutNode::by_hand) : 0);
    if (3 * (out - forwarding) > home_.nodes.size() - forwarding && !canary("out_beyond_a_third"))
      return Obstacle{"too_many_out", "more than a third of the region would be out" + by_hand};
    if (const std::string& zone = now_.file.find(node)->zone; is_zone_down(zone))
      return Obstacle{"zone_down", "all nodes of zone " + zone + " are down" + by_hand};
    return std::nullopt;
  }

  // If one site held a write quorum, the writes that it acknowledged alone would be lost with that site.
  std::optional<Obstacle> find_new_vital_site(const topology::OutNodes& out) const {
    if (!home_.stretched) return std::nullopt;
    const auto before = topology::find_vital_sites(now_.ring_file());
    for (const topology::VitalSite& site : topology::find_vital_sites(without_out(now_.file, out)))
      if (std::ranges::count(before, site) == 0)
        return Obstacle{"vital_site", "the cluster would not survive the loss of site " + site.name +
                                          ". Start or replace the node"};
    return std::nullopt;
  }

  // -- steps

  std::string describe(const topology::Revision& revision, const topology::OutNodes& before) const {
    for (const NodeNumber node : home_.nodes) {
      if (revision.is_out(node) == (find_out(before, node) != nullptr)) continue;
      return name(node) +
             (revision.is_out(node)
                  ? " is going out of the ring, and its partitions are being copied to other nodes"
                  : " is coming back into the ring, and is receiving its partitions");
    }
    return "a topology change is being completed";
  }

  Remedy propose(const topology::OutNodes& out) const {
    auto next = topology::next_revision_with(now_, now_.file, out, false);
    if (!next) return Remedy::wait("refused", next.error().message);
    if (next->change != now_.change) next->steward_change = next->change;
    return {Remedy::State::moving, {}, describe(*next, now_.out), std::move(*next)};
  }

  Remedy begin_change(NodeNumber node) const {
    if (is_held(node))
      return wait(node, {"held", "it is held; `atoll node hold " + name(node) + " --for 0` ends that"});
    topology::OutNodes out = now_.out;
    if (std::erase_if(out, [node](const topology::OutNode& one) { return one.node == node; }) == 0) {
      if (const auto limit = find_limit(node)) return wait(node, *limit);
      out.push_back({node, false});
      if (const auto vital = find_new_vital_site(out)) return wait(node, *vital);
    }
    const auto obstacle = find_obstacle(out);
    return obstacle ? wait(node, *obstacle) : propose(out);
  }

  // Whether an operator has changed the file, declared nodes dead or confirmed an out since the change began.
  bool is_taken_over() const {
    const auto is_confirmed = [this](const topology::OutNode& one) {
      return one.by_hand && std::ranges::count(now_.other_out, one) == 0;
    };
    return !now_.dead.empty() || std::ranges::any_of(now_.out, is_confirmed) ||
           now_.file.file_hash() != now_.other.file_hash();
  }

  bool can_undo() const {
    const auto has_died = [this](const auto& one) {
      return found_.overdue.contains(one.first) && !is_held(one.first);
    };
    return std::ranges::any_of(topology::find_newcomers(now_.ring_other(), now_.ring_file(), home_.id),
                               has_died) &&
           !is_taken_over() && !find_obstacle(now_.other_out) && !canary("stalled_change_stays");
  }

  // A steward also ends an operator's change that has arrived, but only if that change is in its way.
  Remedy follow_change() const {
    const bool is_own = now_.moves_automatically() && !found_.moves_elsewhere;
    const bool may_end = is_own || (first_due() && !found_.moves_elsewhere);
    const std::string text = describe(now_, now_.other_out);
    if (may_end && (found_.has_arrived || canary("steward_ends_change_early")))
      return {Remedy::State::moving, {}, text, topology::settled_revision(now_)};
    if (!is_own)
      return wait_if_due(
          {"other_change",
           "another topology change is in progress; `atoll topology apply --resume` follows it"});
    const auto absent = find_absent(now_.ring_other(), now_.ring_file());
    if (!absent) return {Remedy::State::moving, {}, text, std::nullopt};
    if (can_undo()) return propose(now_.other_out);
    return Remedy::wait(absent->reason, text + ", but the change cannot end: " + absent->text);
  }

  const topology::Revision& now_;
  const Findings& found_;
  const topology::Region& home_;
  // The nodes that are to come in, and then those that are to go out. A node that comes in can receive the
  // partitions of the next one.
  std::vector<NodeNumber> due_;
};

}  // namespace

const char* to_string(Remedy::State state) {
  switch (state) {
    case Remedy::State::off:
      return "off";
    case Remedy::State::standby:
      return "standby";
    case Remedy::State::idle:
      return "idle";
    case Remedy::State::moving:
      return "moving";
    case Remedy::State::waiting:
      return "waiting";
  }
  return "?";
}

Remedy find_remedy(const topology::Revision& now, const Findings& found) {
  return Doctor(now, found).decide();
}

}  // namespace atolldb::region
