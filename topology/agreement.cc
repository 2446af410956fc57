#include "topology/agreement.h"

#include <algorithm>

#include "topology/places.h"

namespace atolldb::topology {
namespace {

// Half of them are enough with the first one, so that a region of two nodes can lose the other.
bool is_most(const std::vector<bool>& has) {
  const auto count = static_cast<size_t>(std::ranges::count(has, true));
  return 2 * count > has.size() || (2 * count == has.size() && !has.empty() && has.front());
}

bool has_most(const Region& region, const std::set<NodeNumber>& nodes) {
  std::vector<bool> has;
  for (const NodeNumber node : region.nodes) has.push_back(nodes.contains(node));
  return is_most(has);
}

std::vector<RegionId> voting_regions(const Revision& now) {
  std::vector<RegionId> ids = present_regions(now.file);
  std::erase_if(ids, [&](RegionId id) { return now.step_of(id) == RegionStep::arriving; });
  return ids;
}

}  // namespace

bool are_enough(const Revision& now, const std::set<NodeNumber>& nodes, const std::vector<RegionId>& dead) {
  std::vector<bool> has;
  bool all_survivors = !dead.empty();
  for (const RegionId id : voting_regions(now)) {
    has.push_back(has_most(now.file.region(id), nodes));
    all_survivors &= has.back() || std::ranges::count(dead, id) > 0;
  }
  return all_survivors || is_most(has);
}

std::string find_missing(const Revision& now, const std::set<NodeNumber>& nodes,
                         const std::vector<RegionId>& dead) {
  std::string out;
  if (are_enough(now, nodes, dead)) return out;
  for (const RegionId id : voting_regions(now)) {
    const Region& region = now.file.region(id);
    if (has_most(region, nodes) || std::ranges::count(dead, id) > 0) continue;
    const auto count =
        std::ranges::count_if(region.nodes, [&](NodeNumber node) { return nodes.contains(node); });
    out += (out.empty() ? "region " : ", region ") + region.name + ": " + std::to_string(count) + " of " +
           std::to_string(region.nodes.size()) + ", more than half are needed";
  }
  return out;
}

}  // namespace atolldb::topology
