
#include <algorithm>
#include <map>
#include <set>
#include <span>
#include <utility>

#include "region/services/diagnosis/checks.h"
#include "topology/ring.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

constexpr size_t kNamed = 5;

struct Answer {
  bool votes = false;
  bool has_reported = true;
  std::set<uint32_t> unserved;
  std::map<uint32_t, std::string> why;
};

std::map<std::string, Answer> by_node(const Reports& nodes) {
  std::map<std::string, Answer> out;
  for (const Json& node : nodes) {
    const std::string standing = node.value("standing", "vote");
    // A node that refuses this user's request is up, so it is assumed to be a voting member.
    if (node.contains("forbidden")) out[node.value("node", "")].votes = true;
    if (node.value("votes", false)) out[node.value("node", "")] = {true, false, {}, {}};
    if (!node.contains("unserved_partitions") || standing == "joining") continue;
    Answer& answer = out[node.value("node", "")];
    answer.votes = standing == "vote";
    answer.unserved = node["unserved_partitions"].get<std::set<uint32_t>>();
    const Json reasons = node.value("why_unserved", Json::object());
    for (const auto& [partition, why] : reasons.items())
      answer.why[static_cast<uint32_t>(std::stoul(partition))] = why.get<std::string>();
  }
  return out;
}

// Returns whether all nodes use this topology file. Otherwise the file may place the partitions wrongly.
bool is_theirs(const topology::Topology& topology, const Reports& nodes) {
  const std::string own = topology.file_digest();
  return std::ranges::all_of(nodes, [&](const Json& node) { return node.value("topology", own) == own; });
}

std::string named(const std::set<uint32_t>& partitions) {
  std::string out = partitions.size() == 1 ? "partition " : "partitions ";
  size_t count = 0;
  for (const uint32_t partition : partitions)
    if (++count <= kNamed) out += (count > 1 ? ", " : "") + std::to_string(partition);
  return count > kNamed ? out + " and more" : out;
}

// The file's ring may not count yet in a moving partition, so only its coordinator knows its quorum.
std::set<uint32_t> writable_while_moving(const topology::Region& region, const Reports& nodes) {
  std::set<uint32_t> partitions;
  for (const Json& node : nodes)
    if (node.value("region", "") == region.name)
      partitions.merge(node.value("moving_writable", std::set<uint32_t>()));
  return partitions;
}

// Tells the missing voters that are down from those that run.
std::string remedy_for_voters(const topology::Region& region, std::set<std::string> down,
                              const Reports& nodes) {
  std::set<std::string> waiting;
  for (const Json& node : nodes)
    if ((node.contains("standing") || node.contains("votes")) && down.erase(node.value("node", "")) > 0)
      waiting.insert(node.value("node", ""));
  if (waiting.empty())
    return "start " + joined(down) +
           (region.stretched || region.w <= region.n / 2 + 1
                ? ", or repair the network"
                : ", or lower w (`atoll topology apply` with --dead)");
  return (down.empty() ? "" : "start " + joined(down) + "; ") + joined(waiting) +
         (waiting.size() == 1 ? " runs, but does" : " run, but do") + " not vote yet";
}

// Names the partitions that have too few replicas for writes. Reads may still work and hide the outage.
std::string find_unwritable(const topology::Topology& topology, const topology::Region& region,
                            const std::map<std::string, Answer>& answers, const Reports& nodes) {
  const std::set<uint32_t> writable = writable_while_moving(region, nodes);
  const topology::Ring ring(topology, region.id);
  std::set<std::string> missing;
  uint32_t count = 0;
  for (uint32_t p = 0; p < topology.placement.partitions; ++p) {
    if (writable.contains(p)) continue;
    const auto replicas = ring.replicas(PartitionId{static_cast<uint16_t>(p)});
    std::set<std::string> away;
    for (const NodeNumber replica : replicas) {
      const auto answer = answers.find(topology.find(replica)->name);
      if (answer == answers.end() || !answer->second.votes) away.insert(topology.find(replica)->name);
    }
    if (away.size() == replicas.size() || replicas.size() - away.size() >= region.w) continue;
    ++count;
    missing.merge(away);
  }
  if (count == 0) return {};
  return region.name + ": " + std::to_string(count) + " of " + std::to_string(topology.placement.partitions) +
         " partitions take no writes, which need w = " + std::to_string(region.w) +
         " replicas: " + remedy_for_voters(region, missing, nodes);
}

std::string find_full_disks(const topology::Topology& topology, const topology::Region& region,
                            const topology::Ring& ring, const Reports& nodes) {
  std::set<std::string> full, down;
  for (const Json& node : nodes) {
    if (node.contains("unreachable") && !node.contains("forbidden") && !node.contains("votes"))
      down.insert(node.value("node", ""));
    if (node.value("disk_full", false) && node.value("region", "") == region.name)
      full.insert(node.value("node", ""));
  }
  const auto runs = [&](NodeNumber node) { return !down.contains(topology.find(node)->name); };
  const auto has_room = [&](NodeNumber node) { return !full.contains(topology.find(node)->name); };
  for (uint32_t p = 0; p < topology.placement.partitions && !full.empty(); ++p) {
    const auto replicas = ring.replicas(PartitionId{static_cast<uint16_t>(p)});
    const auto writes = [&](NodeNumber node) { return runs(node) && has_room(node); };
    if (std::ranges::count_if(replicas, writes) < region.w && !std::ranges::all_of(replicas, has_room))
      return region.name + ": writes are refused, because these nodes have full disks: " + joined(full) +
             ". Give these disks more space, or delete keys.";
  }
  return {};
}

// Returns whether all these replicas run, but none of them has joined.
bool are_all_joining(const topology::Topology& topology, std::span<const NodeNumber> replicas,
                     const Reports& nodes) {
  return std::ranges::all_of(replicas, [&](NodeNumber replica) {
    return std::ranges::any_of(nodes, [&](const Json& node) {
      return node.value("node", "") == topology.find(replica)->name &&
             node.value("standing", "") == "joining";
    });
  });
}

}  // namespace

Unserved find_unserved(const topology::Topology& file, const Reports& nodes) {
  const std::map<std::string, Answer> answers = by_node(nodes);
  const bool theirs = is_theirs(file, nodes);
  const topology::Topology topology = ring_topology(file, nodes);
  Unserved out;
  for (const topology::Region& region : topology.regions) {
    const topology::Ring ring(topology, region.id);
    std::set<uint32_t> unserved;
    std::map<std::string, std::set<uint32_t>> reasons;
    for (uint32_t p = 0; p < topology.placement.partitions; ++p) {
      size_t answered = 0, say_so = 0;
      std::string why;
      const auto replicas = ring.replicas(PartitionId{static_cast<uint16_t>(p)});
      for (const NodeNumber replica : replicas) {
        const auto answer = answers.find(topology.find(replica)->name);
        if (answer == answers.end() || !answer->second.has_reported) continue;
        ++answered;
        say_so += answer->second.unserved.count(p);
        if (const auto reason = answer->second.why.find(p); reason != answer->second.why.end())
          why = reason->second;
      }
      if (answered == 0 ? !are_all_joining(topology, replicas, nodes) : say_so < answered) continue;
      unserved.insert(p);
      if (!why.empty()) reasons[why].insert(p);
    }
    out.partitions += unserved.size();
    Unserved::OfRegion here{region.name, !unserved.empty()};
    if (!unserved.empty())
      here.lines.push_back(region.name + ": " + std::to_string(unserved.size()) + " of " +
                           std::to_string(topology.placement.partitions) + " partitions are not served");
    if (std::string why = find_unwritable(topology, region, answers, nodes); theirs && !why.empty()) {
      here.lines.push_back(std::move(why));
      here.lines.push_back(std::string("  ") + kIfMachinesAreGone);
      here.refuses_requests = true;
    }
    if (std::string why = find_full_disks(topology, region, ring, nodes); theirs && !why.empty())
      out.full_disks.push_back(std::move(why));
    for (const auto& [why, partitions] : reasons) here.lines.push_back("  " + named(partitions) + ": " + why);
    for (const NodeNumber number : region.nodes) {
      const auto answer = answers.find(topology.find(number)->name);
      if (answer == answers.end()) continue;
      std::set<uint32_t> alone;
      for (const uint32_t p : answer->second.unserved)
        if (!unserved.contains(p)) alone.insert(p);
      if (alone.empty()) continue;
      const auto why = answer->second.why.find(*alone.begin());
      here.lines.push_back(answer->first + " does not reach those who serve " + named(alone) +
                           (why == answer->second.why.end() ? "" : ": " + why->second));
    }
    if (!here.lines.empty()) out.regions.push_back(std::move(here));
  }
  return out;
}

}  // namespace atolldb::diagnosis
