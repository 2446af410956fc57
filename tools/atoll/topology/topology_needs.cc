#include "tools/atoll/topology/topology_needs.h"

#include <algorithm>
#include <filesystem>
#include <set>

#include "tools/atoll/base/whole_file.h"
#include "tools/atoll/topology/cache_ends.h"
#include "tools/atoll/topology/topology_protection.h"
#include "topology/agreement.h"
#include "topology/copies/stamped_file.h"
#include "topology/known_nodes.h"
#include "topology/reverts.h"
#include "topology/ring_needs.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

using Json = nlohmann::ordered_json;
using topology::Node;
using topology::Region;
using topology::Revision;
using topology::Topology;

constexpr const char* kFreshDirectory = "a data directory that holds nothing but its node.key";

std::string standing_of(const Statuses& statuses, NodeNumber node) {
  const auto status = statuses.find(node);
  return status == statuses.end() ? "" : status->second.value("standing", "unknown");
}

// Finds the existing node with the new node's public key. Only the holder of that key can have answered.
const Node* find_same(const Topology& known, const Node& fresh) {
  const auto found = std::ranges::find(known.nodes, fresh.public_key, &Node::public_key);
  return found == known.nodes.end() ? nullptr : &*found;
}

// A node that rejoins the cluster must not bring its old data.
bool has_old_disk(const Revision& now, const Node& node, const Json& status) {
  const bool returns = now.has_left(node.number);
  return status.value("file_number", uint64_t{0}) > 0 || (returns && status.value("start", uint64_t{0}) > 1);
}

// A new node must wait for the topology file. A node that has started serving alone would bring data and
// updates from another cluster, or from this cluster under another node number.
std::string need_of_new_node(const Revision& now, const Node& node, const Statuses& statuses) {
  const std::string standing = standing_of(statuses, node.number);
  if (standing == "joining" && !has_old_disk(now, node, statuses.at(node.number))) return {};
  const std::string start = "start it with --join, the new file and " + std::string(kFreshDirectory);
  const bool keeps_users = std::ranges::any_of(
      statuses, [](const auto& status) { return status.second.value("users_source", "") == "cluster"; });
  if (standing.empty())
    return "the new node " + node.name + " does not answer: " + start +
           (keeps_users
                ? ". Set users = \"cluster\" under [access] in its settings, and run this command as root "
                  "on a node, because the new node does not know the users yet"
                : "");
  const Topology known = now.with_leaving();
  if (const Node* same = find_same(known, node))
    return "node " + same->name + " serves as number " + std::to_string(raw(same->number)) +
           ", and the file gives it number " + std::to_string(raw(node.number)) +
           ": a number stays with its node for life. Give it number " + std::to_string(raw(same->number)) +
           " in the file, and leave its data directory as it is";
  if (standing == "vote")
    return "the new node " + node.name +
           " serves a cluster already: it may be a node of this one under another number, or of another "
           "cluster. Leave its data directory as it is, and check number, address and ports in the file. If "
           "the machine is to come here, stop the node, and " +
           start;
  return "the new node " + node.name + " has data of an earlier start: stop it, keep that directory, and " +
         start;
}

bool awaits_restart(const Statuses& statuses, NodeNumber node) {
  const auto status = statuses.find(node);
  return status != statuses.end() && status->second.value("awaits_restart", false);
}

// Returns whether `node` is a voting member that all other nodes of its region can reach. The report of
// `moved` is ignored, because that node may be returning from a wrong address.
bool takes_part(const Node& node, const Node& moved, const Topology& known, const Statuses& statuses) {
  if (standing_of(statuses, node.number) != "vote") return false;
  return std::ranges::none_of(statuses, [&](const auto& status) {
    const Node* from = known.find(status.first);
    if (from == nullptr || from->region != node.region || from->number == moved.number) return false;
    const Json peers = status.second.value("peers", Json::object());
    const auto peer = peers.find(node.name);
    return peer != peers.end() && !peer->value("up", true);
  });
}

// No address may change while another node is down, because a wrong address would leave two nodes down.
std::string need_of_moved_node(const Topology& known, const Topology& file, const Region& region,
                               const Statuses& statuses, const std::vector<NodeNumber>& dead) {
  const auto moved = topology::nodes_moved(known, file, region.id);
  if (moved.empty()) return {};
  for (const NodeNumber number : region.nodes) {
    if (std::ranges::count(dead, number) > 0) continue;
    const Node* other = known.find(number);
    if (other != nullptr && number != moved.front()->number && awaits_restart(statuses, number))
      return "node " + other->name +
             " has another address or public key since an earlier change, and runs as before: stop it, and "
             "start it with the file that the nodes use";
    if (other == nullptr || number == moved.front()->number ||
        takes_part(*other, *moved.front(), known, statuses))
      continue;
    return "node " + moved.front()->name + " gets another address or public key while " + other->name +
           " is not a voting member or is not reachable: `atoll status` says why. Put that right first, so "
           "that a mistake does not stop region " +
           region.name + ". If it does not run any more, say --dead " + other->name;
  }
  return {};
}

// A partition moves to the new ring only after all its new replicas have voted (rule 21 of
// docs/internals/replication.md). A dead node never votes, so the change would never complete.
std::string need_of_silent_node(const Revision& now, const Topology& file, const Region& region,
                                const Statuses& statuses) {
  for (const auto& [node, gets] : topology::find_newcomers(now.ring_file(), file, region.id)) {
    if (statuses.contains(node) || now.file.find(node) == nullptr || now.is_out(node)) continue;
    return "node " + file.find(node)->name + " does not answer, and the file gives it " +
           std::to_string(gets) +
           " partitions more: the change would wait for it without end. Start it; or, if it is gone for "
           "good, "
           "take it out of the file, too. `atoll node out` takes several nodes out of the ring together";
  }
  return {};
}

std::string need_of_returning_node(const Revision& now, const Region& region, const Statuses& statuses) {
  for (const NodeNumber node : region.nodes)
    if (now.is_out(node) && standing_of(statuses, node) != "vote")
      return "node " + now.file.find(node)->name +
             " is to come back into the ring, and is not a voting member: start it, and wait until `atoll "
             "status` shows `vote`";
  return {};
}

std::string need_of_old_ring(const Revision& now, const Topology& file, const Region& region,
                             const Statuses& statuses, const std::vector<NodeNumber>& dead) {
  const auto is_silent = [&](NodeNumber node) {
    return !statuses.contains(node) && std::ranges::count(dead, node) == 0;
  };
  const auto missing = topology::find_missing_voters(now.ring_file(), file, region.id, is_silent);
  if (missing.nodes.empty()) return {};
  const std::string names = topology::names_of_nodes(now.file, missing.nodes);
  if (missing.hold_writes) return topology::why_not_without(names);
  return "the change would wait without end for " + names +
         ", which did not answer: start what can be started. A node that does not run any more, and will not "
         "before the change has ended, is left out with --dead NAME";
}

}  // namespace

std::string find_overlooked(const Topology& known, const Topology& present, const Topology& file) {
  std::string names;
  for (const Node& node : present.nodes)
    if (known.find(node.number) == nullptr && file.find(node.number) == nullptr)
      names += (names.empty() ? "" : ", ") + node.name;
  if (names.empty()) return {};
  return "the cluster has nodes that neither -t nor the changed file has (" + names +
         "): both are older than the file that the nodes use, and applying would remove them. Get that file "
         "with `atoll topology show`, and make the change there; with it as -t, nodes can be removed";
}

std::string why_outdated(const Topology& known, const Revision& now, const Topology& file) {
  if (std::string why = find_overlooked(known, now.target(), file); !why.empty()) return why;
  const std::string names = joined(topology::find_reverts(known, now, file));
  if (names.empty()) return {};
  return "the file would take back changes that -t does not have (" + names +
         "): it seems to be made from an outdated copy. Get the topology in use with `atoll topology show`, "
         "and "
         "make your change there. To take these changes back on purpose, pass the topology in use as -t";
}

std::string why_outdated(const std::string& own_file, const Revision& now, const Topology& file,
                         const std::string& path) {
  const Topology target = now.target();
  // A pipe cannot be read a second time.
  if (std::error_code ignored;
      std::filesystem::is_regular_file(path, ignored) && topology::is_stamped_from(read_whole(path), target))
    return {};
  const auto own = topology::load(own_file);
  // A stamped file may have been refreshed without the operator.
  const Topology& seen = own && topology::stamped_number(read_whole(own_file)) == 0 ? *own : file;
  std::vector<std::string> changes = topology::find_reverts(seen, now, file);
  for (const Node& node : target.nodes)
    if (seen.find(node.number) == nullptr && file.find(node.number) == nullptr)
      changes.push_back("addition of node " + node.name);
  if (changes.empty()) return {};
  return path + " was not made from the current topology, and would take back changes (" + joined(changes) +
         "). Make your change in the output of `atoll topology show`, and keep its comments";
}

std::vector<std::string> find_removal_risks(const Revision& now, const Revision& next,
                                            const Statuses& statuses) {
  std::vector<std::string> risks;
  for (const NodeNumber node : topology::removed_nodes(now.file, next.file))
    if (next.has_left(node) && statuses.contains(node))
      risks.push_back(
          "node " + now.file.find(node)->name +
          " leaves at once during another change, so its clients' running requests fail: stop the node "
          "first, or remove it after that change (`atoll topology apply --resume` completes a change)");
  return risks;
}

Statuses ask_old_and_new(const KnownCluster& known, const Revision& now, const Topology& file,
                         const std::vector<RegionId>& dead) {
  const Topology present = now.with_leaving();
  Statuses out = known.with(present).statuses(numbers_outside(present, dead));
  std::vector<NodeNumber> fresh = numbers_in(file);
  std::erase_if(fresh, [&](NodeNumber node) { return present.find(node) != nullptr; });
  out.merge(known.with(file).statuses(fresh));
  return out;
}

std::vector<std::string> find_needs(const Revision& now, const Topology& file, const Statuses& statuses,
                                    const Dead& dead) {
  std::vector<std::string> needs;
  const auto need = [&needs](std::string&& what) {
    if (!what.empty()) needs.push_back(std::move(what));
  };
  std::set<NodeNumber> answering;
  for (const auto& [node, status] : statuses) answering.insert(node);
  if (const std::string missing = find_missing(now, answering, dead.regions); !missing.empty())
    need("too few nodes answer to agree on a topology file (" + missing + "): start more of them");
  need(need_of_ending_caches(now, file, statuses));
  const Topology known = now.with_leaving();
  for (const Region& region : file.regions) {
    if (is_gone(region) || !now.has_region(region.id)) continue;
    need(need_of_moved_node(known, file, region, statuses, dead.nodes));
    need(need_of_returning_node(now, region, statuses));
    if (!now.moves()) need(need_of_silent_node(now, file, region, statuses));
    need(need_of_old_ring(now, file, region, statuses, dead.nodes));
  }
  for (const Node& node : file.nodes) {
    if (known.find(node.number) != nullptr) continue;
    need(need_of_new_node(now, node, statuses));
    need(need_of_protection(known, node, statuses));
  }
  return needs;
}

}  // namespace atolldb::tools
