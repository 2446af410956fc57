#include "topology/region_steps.h"

#include <algorithm>
#include <utility>

#include "topology/places.h"
#include "topology/ring_needs.h"

namespace atolldb::topology {
namespace {

RegionState& state_for(Revision& revision, RegionId region) {
  const auto at = std::ranges::find(revision.regions, region, &RegionState::region);
  if (at != revision.regions.end()) return *at;
  RegionState& state = revision.regions.emplace_back();
  state.region = region;
  return state;
}

void forget_state(Revision& revision, RegionId region) {
  std::erase_if(revision.regions, [region](const RegionState& state) { return state.region == region; });
}

// The region's nodes leave with this revision.
void depart(Revision& next, RegionId region, bool given_up) {
  RegionState& state = state_for(next, region);
  state.step = RegionStep::levelling;
  state.left_in = next.number;
  state.given_up = given_up;
  for (const Node& node : next.file.nodes)
    if (given_up && node.region == region) state.nodes.push_back(node);
  vacate(next.other, region);
}

// Copies a region that `file` lacks from `before` into the region's vacant slot in `file`.
void keep_for_now(Topology& file, const Topology& before, RegionId region) {
  file.regions[raw(region)] = before.region(region);
  for (const Node& node : before.nodes)
    if (node.region == region) file.nodes.push_back(node);
  std::ranges::sort(file.nodes, {}, &Node::number);
  for (const Link& link : before.links)
    if ((link.a == region || link.b == region) && has_region(file, link.a) && has_region(file, link.b))
      file.links.push_back(link);
}

std::string find_reused(const Topology& file, const Topology& before, RegionId removed) {
  for (const NodeNumber number : before.region(removed).nodes)
    if (const Node* node = file.find(number))
      return "node " + node->name + ": number " + std::to_string(raw(number)) + " belongs to region " +
             before.region(removed).name +
             ". Regions keep their names, and a machine that moves to another " + "region needs a new number";
  return {};
}

std::string describe(const Topology& file, const RegionState& state) {
  const std::string region = "region " + file.region(state.region).name;
  if (state.step == RegionStep::levelling)
    return "the last writes of " + region + " are still being passed on";
  return region + (state.step == RegionStep::arriving ? " is still being added" : " is still being removed");
}

// Lists the changes that a topology file makes to the set of regions.
struct Edit {
  std::vector<RegionId> added, removed, given_up, withdrawn;  // Withdrawn regions were still being added.
  bool begins() const { return !added.empty() || !removed.empty(); }
  size_t size() const { return added.size() + removed.size() + given_up.size() + withdrawn.size(); }
};

Edit edit_of(const Revision& now, const Topology& file, const std::vector<RegionId>& dead) {
  Edit edit;
  for (const Region& region : file.regions) {
    if (raw(region.id) >= now.file.regions.size()) edit.added.push_back(region.id);
    if (!has_region(now.file, region.id) || !is_gone(region)) continue;
    if (now.step_of(region.id) == RegionStep::arriving)
      edit.withdrawn.push_back(region.id);
    else if (std::ranges::count(dead, region.id) > 0)
      edit.given_up.push_back(region.id);
    else if (!now.is_leaving(region.id))
      edit.removed.push_back(region.id);
  }
  return edit;
}

// Returns why the edit is not possible now, or an empty string.
std::string judge(const Revision& now, const Topology& file, const Edit& edit) {
  constexpr const char* kWait =
      ": wait for the end of that change (`atoll topology apply --resume` shows it), or go back with --undo";
  if (edit.begins() && edit.size() > 1)
    return "the file adds or removes " + std::to_string(edit.size()) +
           " regions, expected one: apply a file for each of them in turn. Dead regions come first, and can "
           "be given up together";
  const auto serves = [&](RegionId id) {
    return has_region(now.file, id) && now.step_of(id) != RegionStep::arriving;
  };
  if (std::ranges::none_of(present_regions(file), serves))
    return "the file keeps no region that has the cluster's data";
  const std::vector<RegionId> moving = regions_that_move(now.file, file);
  if (!moving.empty() && edit.size() > 0)
    return "the file changes the set of regions, and also the nodes or quorums of region " +
           file.region(moving.front()).name + ": apply these changes one after the other";
  if (edit.begins() && now.moves())
    return std::string("partitions are still on their way from the last change") + kWait;
  for (const RegionState& state : now.regions) {
    const bool levels = state.step == RegionStep::levelling;
    if (state.step == RegionStep::gone || (!edit.begins() && (levels || moving.empty()))) continue;
    return describe(now.file, state) + (levels ? ": `atoll topology apply --resume` completes that" : kWait);
  }
  return {};
}

}  // namespace

Result<Topology> step_regions(Revision& next, Topology file, const std::vector<RegionId>& dead) {
  const Edit edit = edit_of(next, file, dead);
  if (std::string why = judge(next, file, edit); !why.empty()) return {Errc::refused, std::move(why)};
  for (const RegionId id : present_regions(file))
    if (next.is_leaving(id)) forget_state(next, id);
  for (const RegionId id : edit.added) state_for(next, id).step = RegionStep::arriving;
  for (const RegionId id : edit.removed) state_for(next, id).step = RegionStep::giving_notice;
  for (const RegionId id : edit.given_up) depart(next, id, true);
  // No token names a region that has never served, so its place, which is the last one, is free again.
  for (const RegionId id : edit.withdrawn) {
    forget_state(next, id);
    file.regions.pop_back();
  }
  for (const RegionId id : present_regions(next.file))
    if (next.is_leaving(id)) keep_for_now(file, next.file, id);
  return file;
}

Revision after_step(const Revision& now, RegionId region) {
  Revision next = now;
  ++next.number;
  switch (now.step_of(region)) {
    case RegionStep::arriving:
      forget_state(next, region);
      break;
    case RegionStep::giving_notice:
      state_for(next, region).step = RegionStep::closed;
      break;
    case RegionStep::closed:
      depart(next, region, false);
      vacate(next.file, region);
      note_left(now, next);
      break;
    case RegionStep::levelling:
      state_for(next, region).step = RegionStep::gone;
      break;
    case RegionStep::serving:
    case RegionStep::gone:
      break;
  }
  return next;
}

Result<Revision> with_edited_file(const Revision& now, const Topology& file) {
  for (const Node& node : file.nodes)
    if (now.has_left(node.number))
      return {Errc::refused, "it has node " + node.name + ", which has left the cluster"};
  Revision next = now;
  std::vector<Region>& places = next.file.regions;
  while (!places.empty() && !is_gone(places.back()) && file.find_region(places.back().name) == nullptr)
    places.pop_back();
  auto placed = in_places_of(next.file, file);
  if (!placed) return placed.error();
  for (const RegionId id : present_regions(now.file)) {
    const std::string& name = now.file.region(id).name;
    if (file.find_region(name) != nullptr) continue;
    if (raw(id) < places.size()) return {Errc::refused, "it lacks region " + name};
    if (std::string why = find_reused(file, now.file, id); !why.empty())
      return {Errc::refused, std::move(why)};
  }
  for (auto& [node, region] : next.left)
    if (raw(region) >= places.size()) region = kNoRegion;
  next.file = std::move(*placed);
  return next;
}

bool has_split(const Revision& own, RegionId region, const Revision& other) {
  // In a common history, this node would have left before it reached its present number.
  const RegionState* ours = other.state_of(region);
  if (ours != nullptr && ours->left_in != 0 && ours->left_in <= own.number && own.has_region(region))
    return true;
  const auto lives_there = [&](const RegionState& state) {
    return state.left_in != 0 && other.has_region(state.region) &&
           (other.number >= state.left_in || !other.has_region(region));
  };
  // An earlier revision may lack the region only because it had not been added yet.
  return raw(region) < other.file.regions.size() && std::ranges::any_of(own.regions, lives_there);
}

}  // namespace atolldb::topology
