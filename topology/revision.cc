#include "topology/revision.h"

#include <algorithm>

#include "topology/format.h"
#include "topology/joining/invitations.h"
#include "topology/known_nodes.h"
#include "topology/region_placement.h"
#include "topology/region_steps.h"
#include "topology/ring.h"
#include "topology/ring_needs.h"
#include "topology/sites.h"

namespace atolldb::topology {
namespace {

using Left = std::pair<NodeNumber, RegionId>;

Error refuse(std::string&& why) { return {Errc::refused, std::move(why)}; }

// Returns whether the node's number belongs to a different node that has left. The original node may return
// with its number, for example after a change was undone.
bool has_other_owner(const Revision& now, const Node& node) {
  const auto left = std::ranges::find(now.left, node.number, &Left::first);
  if (left == now.left.end()) return false;
  const std::pair<NodeNumber, std::string> returned(node.number, node.public_key);
  const bool had_another_region = left->second != node.region && left->second != kNoRegion;
  return had_another_region || std::ranges::count(now.left_identities, returned) == 0;
}

// Says which rule for all topology changes the file violates, or returns "" if there is none.
std::string never_changes(const Revision& now, const Topology& file) {
  if (const auto mistake = find_site_mistake(file))
    return "found " + mistake->found + ", expected " + mistake->expected;
  for (const Region& after : file.regions)
    if (!is_gone(after) && after.nodes.size() < after.n)
      return "region " + after.name + " has " + std::to_string(after.nodes.size()) +
             " nodes for n = " + std::to_string(after.n) + ": add nodes, or lower n";
  const Topology known = now.with_leaving();
  for (const Node& node : file.nodes) {
    const std::string which = "node " + node.name + ": number " + std::to_string(raw(node.number));
    const Node* before = known.find(node.number);
    if (before != nullptr && before->region != node.region)
      return which + " belongs to region " + now.file.region(before->region).name +
             ": regions keep their names, and a machine that moves to another region needs a new number";
    if (!has_other_owner(now, node)) continue;
    const RegionId earlier = std::ranges::find(now.left, node.number, &Left::first)->second;
    if (earlier != kNoRegion && !now.has_region(earlier))
      return which + " belonged to region " + now.file.region(earlier).name +
             ", which has left the cluster. If this file is outdated, start from `atoll topology show`. A "
             "region can return only with new node numbers and empty data directories";
    return which + " was another node's: numbers are never used again. Take one that no node has had";
  }
  if (std::string why = find_mixed_up(known, file); !why.empty()) return why;
  return find_moved_together(known, file);
}

// Says which region has too few nodes in its ring, or returns "" if none has.
std::string find_short_ring(const Topology& file, const OutNodes& out) {
  for (const Region& region : file.regions) {
    std::string names;
    size_t in_ring = region.nodes.size();
    for (const NodeNumber node : region.nodes) {
      if (find_out(out, node) == nullptr) continue;
      names += (names.empty() ? "" : ", ") + file.find(node)->name;
      --in_ring;
    }
    if (!names.empty() && in_ring < region.n)
      return "with " + names + " out of the ring, region " + region.name + " would have " +
             std::to_string(in_ring) + " nodes for n = " + std::to_string(region.n) +
             ": first add a node, bring a node back with `atoll node in`, or lower n";
  }
  return {};
}

// A new node at the forwarding site of a fixed home forwards too. Otherwise, it would draw replicas there.
OutNodes with_new_forwarders(const Revision& now, const Topology& file, OutNodes out) {
  if (!file.is_stretched() || sites_in_ring(now.ring_file()).size() > 1) return out;
  const std::string home = sites_in_ring(now.ring_file()).front();
  std::vector<std::string> sites;
  for (const OutNode& one : now.out)
    if (one.by_hand) sites.push_back(now.file.find(one.node)->zone);
  const Topology known = now.with_leaving();
  for (const Node& node : file.nodes)
    if (known.find(node.number) == nullptr && node.zone != home && std::ranges::count(sites, node.zone) > 0)
      out.push_back({node.number, true});
  return out;
}

void end_change(Revision& revision) {
  revision.base = revision.change;
  revision.other = {};
  revision.other_out.clear();
  revision.dead.clear();
}

std::string why_still_moving(const Revision& now) {
  if (now.moves_automatically())
    return "the nodes are moving partitions by themselves, because a node has failed or returned: wait for "
           "the "
           "end (`atoll topology apply --resume` shows it, and --rate speeds it up), and apply again";
  return "partitions are still on their way from the last change: wait for its end (`atoll topology apply` "
         "with its file shows it), or go back with --undo";
}

}  // namespace

Topology without_out(Topology file, const OutNodes& out) {
  for (Region& region : file.regions)
    std::erase_if(region.nodes, [&](NodeNumber node) { return find_out(out, node) != nullptr; });
  return file;
}

void note_left(const Revision& before, Revision& next) {
  const auto is_removed = [&](const auto& one) { return next.file.find(one.node) == nullptr; };
  std::erase_if(next.out, is_removed);
  std::erase_if(next.holds, is_removed);
  const Topology present = next.with_leaving();
  const auto is_present = [&](const auto& one) { return present.find(one.first) != nullptr; };
  std::erase_if(next.left, is_present);
  std::erase_if(next.left_identities, is_present);
  for (const Node& node : before.with_leaving().nodes) {
    if (present.find(node.number) != nullptr) continue;
    const bool has_place = raw(node.region) < next.file.regions.size();
    next.left.emplace_back(node.number, has_place ? node.region : kNoRegion);
    if (!node.public_key.empty()) next.left_identities.emplace_back(node.number, node.public_key);
  }
  end_invitations_of_removed(before, next);
}

Topology Revision::target() const {
  Topology wanted = file;
  for (const RegionState& state : regions)
    if (is_leaving(state.region)) vacate(wanted, state.region);
  return wanted;
}

NodeNumber Revision::highest_number() const {
  NodeNumber highest = with_leaving().nodes.back().number;
  for (const auto& [node, region] : left) highest = std::max(highest, node);
  for (const Invitation& invitation : invitations) highest = std::max(highest, invitation.number);
  return highest;
}

std::vector<NodeNumber> Revision::given_up_nodes(uint64_t up_to) const {
  std::vector<NodeNumber> nodes;
  for (const RegionState& state : regions)
    for (const auto& [node, region] : left)
      if (region == state.region && state.given_up && state.left_in <= up_to) nodes.push_back(node);
  return nodes;
}

std::string Revision::region_name_of(NodeNumber node) const {
  if (const Node* leaving = other.find(node)) return other.region(leaving->region).name;
  const auto gone = std::ranges::find(left, node, &Left::first);
  const bool has_place = gone != left.end() && raw(gone->second) < file.regions.size();
  return has_place ? file.region(gone->second).name : file.region_of(node);
}

Topology Revision::with_leaving() const {
  Topology all = file;
  for (const Node& node : other.nodes)
    if (file.find(node.number) == nullptr) all.nodes.push_back(node);
  std::ranges::sort(all.nodes, {}, &Node::number);
  return all;
}

Result<Revision> next_revision(const Revision& now, const Topology& file, bool ended,
                               const std::vector<RegionId>& dead) {
  return next_revision_with(now, file, now.out, ended, dead);
}

Result<Revision> next_revision_with(const Revision& now, const Topology& file, const OutNodes& out,
                                    bool ended, const std::vector<RegionId>& dead) {
  if (file.digest != now.file.digest) return refuse(why_another_cluster(now.file, file));
  auto placed = in_places_of(now.file, file);
  if (!placed) return placed.error();
  Revision next = now;
  if (now.moves() && ended) end_change(next);
  if (!next.moves()) next.bytes_per_second = kNoMoveLimit;  // An operator's limit ends with its change.
  ++next.number;
  if (std::string why = never_changes(now, *placed); !why.empty()) return refuse(std::move(why));
  next.out = with_new_forwarders(now, *placed, out);
  if (std::string why = find_short_ring(*placed, next.out); !why.empty()) return refuse(std::move(why));
  auto stepped = step_regions(next, std::move(*placed), dead);
  if (!stepped) return stepped.error();
  next.file = std::move(*stepped);
  const auto comes_or_goes = [](const RegionState& state) { return state.left_in == 0; };
  const bool changes_regions = present_regions(next.file) != present_regions(now.file) ||
                               std::ranges::any_of(now.regions, comes_or_goes);
  // A removed node without partitions still forwards requests. It stays in `other` during a change that moves
  // nothing, so that its peers answer those requests. A change that is under way serves the same purpose.
  const bool dismisses_nodes = !next.moves() && !changes_regions &&
                               std::ranges::none_of(next.regions, comes_or_goes) &&
                               !removed_nodes(now.file, next.file).empty();
  if (!dismisses_nodes && regions_that_move(now.ring_file(), next.ring_file()).empty()) {
    note_left(now, next);
    return next;
  }
  // step_regions() has compared only the files, whose rings include the nodes that are out.
  if (changes_regions)
    return refuse(
        "a ring cannot change while a region is being added or removed: `atoll topology apply --resume` "
        "completes the change of regions");
  if (next.moves() && placements_of(next.ring_file()) != placements_of(now.ring_other()))
    return refuse(why_still_moving(now));
  if (!next.moves()) next.base = now.change;
  next.other = now.file;
  next.other_out = now.out;
  ++next.change;
  next.began = next.number;
  note_left(now, next);
  return next;
}

Result<Revision> revision_without(const Revision& now, const std::vector<NodeNumber>& dead) {
  Revision next = now;
  for (const NodeNumber node : dead)
    if (std::ranges::count(next.dead, node) == 0) next.dead.push_back(node);
  const auto is_dead = [&](NodeNumber node) { return std::ranges::count(next.dead, node) > 0; };
  std::string names;
  for (const Node& node : next.with_leaving().nodes)
    if (is_dead(node.number)) names += (names.empty() ? "" : ", ") + node.name;
  for (const Region& region : next.file.regions) {
    if (is_gone(region)) continue;
    const Ring after(next.ring_file(), region.id), before(next.ring_other(), region.id);
    const uint32_t w_before = next.other.region(region.id).w;
    for (uint32_t p = 0; p < next.file.placement.partitions; ++p) {
      const PartitionId partition{static_cast<uint16_t>(p)};
      const auto lacks = [&](const Ring& ring, uint32_t w) {
        const auto replicas = ring.replicas(partition);
        return std::ranges::count_if(replicas, is_dead) >= std::min<ptrdiff_t>(w, std::ssize(replicas));
      };
      if (lacks(before, w_before) || lacks(after, region.w)) return refuse(why_not_without(names));
    }
  }
  return next;
}

Revision settled_revision(const Revision& now) {
  Revision next = now;
  ++next.number;
  end_change(next);
  note_left(now, next);
  return next;
}

}  // namespace atolldb::topology
