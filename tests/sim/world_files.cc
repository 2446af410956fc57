// People apply topology files: rings change while the world runs.

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "tests/sim/world.h"
#include "tests/sim/world_process.h"
#include "topology/ring_needs.h"

namespace atolldb::sim {

// What its disk knows of files, or else the one that it was given.
topology::Revision World::revision_of(uint32_t i) const {
  const Machine& machine = machines_[i];
  if (machine.revision) return *machine.revision;
  return machine.topology ? *machine.topology : first_;
}

bool World::apply(const topology::Topology& file, uint64_t dice, const std::vector<RegionId>& dead) {
  const auto next = topology::next_revision(*revision_, file, has_arrived(), dead);
  if (!next) return false;
  // The operator heeds the plan's warning about a running node that could not drain.
  const auto is_cut_off = [&](NodeNumber one) { return next->has_left(one) && running(machine(one)); };
  if (std::ranges::any_of(topology::removed_nodes(revision_->file, next->file), is_cut_off) || !agree(*next))
    return false;
  take(*next, dice);
  return true;
}

void World::note_agreed(const topology::Revision& next) {
  if (next.change != revision_->change) {
    knew_.clear();
    for (uint32_t i = 0; i < machines(); ++i)
      if (serves(i) && revision_of(i).number == revision_->number) knew_.insert(i);
  }
  revision_ = std::make_shared<topology::Revision>(next);
  present_ = next.with_leaving();
  for (const RegionId id : present_regions(next.file)) rings_[raw(id)] = topology::Ring(next.ring_file(), id);
  arrived_.clear();
}

// Nodes that are new are started first, with the new file.
void World::take(const topology::Revision& next, uint64_t dice) {
  const topology::Topology before = present_;
  const auto was = revision_;
  const topology::Topology& file = next.file;
  note_agreed(next);
  for (const auto& region : file.regions) least_w_ = std::min({least_w_, region.w, region.n});
  for (uint32_t i = 0; i < machines(); ++i)
    if (before.find(node(i)) == nullptr && belongs(i)) {
      give_topology(i, without_empty_places(file));
      machines_[i].joins = true;
      machines_[i].known = false;
      await_joining(i);
      if (draining(i)) end(i, false, true);
      if (!running(i)) start(i);
    }
  for (uint32_t i = 0; i < machines(); ++i)
    if (before.find(node(i)) != nullptr && was->file.find(node(i)) == nullptr &&
        file.find(node(i)) != nullptr)
      welcome_back(i);
  for (uint32_t i = 0; i < machines(); ++i) {
    const topology::RegionState* state = next.state_of(topology_.nodes[i].region);
    if (!belongs(i) && (state == nullptr || !state->given_up)) retire(i);
  }
  Prng choice(dice);
  std::vector<uint32_t> told, missed;
  for (uint32_t i = 0; i < machines(); ++i)
    if (serves(i) && belongs(i)) (choice.chance(1, 2) ? told : missed).push_back(i);
  if (told.empty() && !missed.empty()) told.push_back(missed.front());  // else nobody has applied it
  for (const uint32_t i : told) hand_over(i);
}

// Nobody needs it any more: it is stopped as people stop services.
void World::retire(uint32_t i) {
  facts_.note_gone(now_, i);
  if (!running(i) || draining(i)) return;
  drain(i);
  at(now_ + Duration::seconds(5), [this, i, generation = machines_[i].generation] {
    if (running(i) && machines_[i].generation == generation) end(i, false, true);
  });
}

// It may refuse clients already, and hears first that it stays.
void World::welcome_back(uint32_t i) {
  machines_[i].known = revision_of(i).number >= revision_->number;
  if (!machines_[i].known && belongs(i)) at(now_ + Duration::millis(20), [this, i] { welcome_back(i); });
}

// It opens connections to those that it has not known before.
void World::adopt(uint32_t i, const std::shared_ptr<const topology::Revision>& revision) {
  // A region that was given up and still runs is a cluster of its own.
  if (options_.nodes_propose() && has_region(region_of(i))) follow_stewards(*revision);
  Process& process = *machines_[i].process;
  const topology::Topology before = std::exchange(process.knows, revision->with_leaving());
  machines_[i].revision = revision;
  for (uint32_t to = 0; to < machines(); ++to)
    if (before.find(node(to)) == nullptr && process.knows.find(node(to)) != nullptr &&
        network_.connected(i, to))
      process.engine.handle_link(now_for(i), node(to), true);
}

void World::await_joining(uint32_t i) {
  at(now_ + Duration::millis(200), [this, i] {
    if (serves(i) && has_vote(i))
      machines_[i].known = true;
    else
      await_joining(i);
  });
}

// Nodes that are about to leave refuse clients in the end, who turn to the others as soon as there are some,
// and to those that have just come where nobody else is left.
std::vector<uint32_t> World::known_to_clients(uint32_t region) {
  std::vector<uint32_t> out, leaving, coming;
  for (uint32_t i = 0; i < machines(); ++i) {
    if (region_of(i) != region || (!belongs(i) && has_region(region))) continue;
    const bool stays = revision_->file.find(node(i)) != nullptr;
    (!machines_[i].known ? coming : stays ? out : leaving).push_back(i);
  }
  if (!out.empty() || !leaving.empty()) return !out.empty() ? out : leaving;
  const auto votes = [this](uint32_t i) { return serves(i) && has_vote(i); };
  if (std::ranges::any_of(coming, votes)) std::erase_if(coming, std::not_fn(votes));
  return coming;
}

std::vector<region::RingMembers> World::members(uint32_t region, PartitionId partition) const {
  const region::Rings rings(*revision_, RegionId{static_cast<uint16_t>(region)});
  return rings.members(partition, revision_->moves() ? 2 * revision_->change - 1 : 0).rings();
}

// Of who did not know the last file when the change began nobody can tell what its disk has.
bool World::give_up(uint32_t i) {
  if (running(i) || !belongs(i) || !revision_->moves() || !knew_.contains(i)) return false;
  for (uint32_t other = 0; other < machines(); ++other)
    if (other != i && region_of(other) == region_of(i) && belongs(other) && !serves(other) &&
        std::ranges::count(revision_->dead, node(other)) == 0)
      return false;
  auto next = topology::revision_without(*revision_, {node(i)});
  if (!next) return false;
  ++next->number;
  if (!agree(*next)) return false;
  const auto dead = static_cast<uint32_t>(std::ranges::count_if(
      next->dead, [&](NodeNumber node) { return region_of(machine(node)) == region_of(i); }));
  for (const topology::Topology* file : {&next->file, &next->other}) {
    const topology::Region& region = file->regions[region_of(i)];
    least_w_ = std::min(least_w_, std::max(dead + 1, std::min(region.w, region.n)) - dead);
  }
  revision_ = std::make_shared<topology::Revision>(std::move(*next));
  apply_again();
  return true;
}

void World::apply_again() {
  for (uint32_t i = 0; i < machines(); ++i) hand_over(i);
}

// As `atoll topology apply` ends.
void World::settle() {
  const topology::Revision next = topology::settled_revision(*revision_);
  if (!agree(next)) return;
  note_agreed(next);
  for (uint32_t i = 0; i < machines(); ++i)
    if (!belongs(i)) retire(i);
  apply_again();
}

bool World::end_change() {
  if (revision_->moves() && !revision_->moves_automatically() && has_arrived(true)) settle();
  return !revision_->moves() && !revision_->changes_regions() &&
         std::ranges::all_of(revision_->out, &topology::OutNode::by_hand);
}

void World::hand_over(uint32_t i) {
  if (!serves(i) || !belongs(i)) return;
  ensure(machines_[i].process->engine.handle_revision(now_for(i), *revision_), "a file that fits this node");
  flush(i, "a topology file");
}

bool World::has_arrived(bool where_nobody_runs) {
  if (!revision_->moves()) return true;
  for (uint32_t i = 0; i < machines(); ++i) {
    if (!serves(i)) continue;
    const auto status = nlohmann::json::parse(ask(i, region::Op::status));
    if (status["file_number"] != revision_->number) continue;
    for (const auto& partition : status["arrived"]) arrived_.emplace(region_of(i), partition.get<uint64_t>());
  }
  std::set<uint32_t> regions;
  for (uint32_t i = 0; i < machines(); ++i)
    if (has_region(region_of(i)) && (where_nobody_runs || running(i))) regions.insert(region_of(i));
  return std::ranges::all_of(regions, [this](uint32_t region) {
    const auto first = arrived_.lower_bound({region, 0}), last = arrived_.lower_bound({region + 1, 0});
    return std::distance(first, last) == int64_t{options_.partitions};
  });
}

}  // namespace atolldb::sim
