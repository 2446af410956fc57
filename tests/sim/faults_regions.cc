// Operators add, remove and give up regions, as `atoll topology apply` does (docs/internals/replication.md,
// rules 27 to 29). They are interrupted now and then, and some nodes do not answer them.

#include <algorithm>

#include "tests/sim/faults.h"
#include "topology/places.h"

namespace atolldb::sim {

namespace {
using topology::RegionStep;

constexpr Duration kLookEvery = Duration::millis(300);
constexpr Duration kGivenUpWithin = Duration::seconds(30);  // after the faults have ended

RegionId id_of(uint32_t region) { return RegionId{static_cast<uint16_t>(region)}; }

// The node knows that its region is arriving or closed. It must refuse clients while that revision lasts.
// The probe is a read, because it may arrive under a later revision and must then leave nothing behind.
void expect_refusal(World& world, uint32_t machine, std::optional<std::string>& wrong) {
  region::Request read;
  read.op = region::Op::get;
  read.key = Bytes("refused");
  world.request(
      machine, std::move(read),
      [&world, &wrong, machine, number = world.revision().number](const region::Response* response) {
        if (response == nullptr || world.revision().number != number || wrong) return;
        if (response->outcome != region::Outcome::rejected)
          wrong = world.name(machine) + " serves a client although its region is arriving or closed";
      });
}

// Returns whether W replicas in each of `rings` have the update in their synced logs.
bool is_settled(World& world, const Update& update, const std::vector<region::RingMembers>& rings) {
  const auto has = [&](NodeNumber node) {
    return world.facts().synced(world.machine(node), update.partition).contains(update.dot);
  };
  return std::ranges::all_of(rings, [&](const region::RingMembers& ring) {
    return std::ranges::count_if(ring.nodes, has) >= ring.w;
  });
}

}  // namespace

bool Faults::serves_clients(uint32_t region) const {
  return !absent(region) && world_.revision().step_of(id_of(region)) == RegionStep::serving;
}

bool Faults::another_serves(uint32_t region) const {
  for (uint32_t other = 0; other < world_.options().regions; ++other)
    if (other != region && serves_clients(other)) return true;
  return false;
}

bool Faults::awaits_lost_region() const {
  for (uint32_t region = 0; region < world_.options().regions; ++region)
    if (lost_[region] && world_.has_region(region)) return true;
  return false;
}

// Region ids are the world's numbers, so the spare regions come in their order.
bool Faults::add_region(const PlannedFault& fault) {
  topology::Topology file = world_.revision().target();
  const auto region = static_cast<uint32_t>(file.regions.size());
  if (region == world_.options().regions) return false;
  file.regions.push_back(world_.topology().regions[region]);
  file.regions.back().nodes.resize(world_.options().nodes - world_.options().spares);
  for (const NodeNumber node : file.regions.back().nodes) file.nodes.push_back(*world_.topology().find(node));
  return begin_arrival(file, fault.amount);
}

bool Faults::admit(uint32_t region, const topology::Topology& file, uint64_t dice) {
  if (needs_peace()) return false;
  if (!world_.has_region(region)) return begin_arrival(file, dice);
  if (!serves_clients(region) || !world_.apply(file, dice)) return false;
  // The command sends the file to all nodes, and only a fault makes some of them miss it. The new node cannot
  // pass the file on, because the other nodes refuse that node until they have the file.
  if (healing_) world_.apply_again();
  return true;
}

bool Faults::begin_arrival(const topology::Topology& file, uint64_t dice) {
  if (awaits_lost_region() || !world_.apply(file, dice)) return false;
  answered_before_arrival_.clear();
  // A weak write that is not committed may reach the new region at any later time. The copy on a stand-in
  // does not commit a write, and neither does the smaller quorum of another region.
  for (const Update& update : world_.facts().updates()) {
    if (update.op < 0 || update.held.size() < world_.least_w()) continue;
    if (absent(update.region) || is_settled(world_, update, world_.members(update.region, update.partition)))
      answered_before_arrival_.insert(update.index);
  }
  follow_steps();
  return true;
}

// This also withdraws a region that is arriving, and sometimes takes a removal back.
bool Faults::remove_region(const PlannedFault& fault) {
  const topology::Revision& now = world_.revision();
  if (absent(fault.a) || !another_serves(fault.a) || awaits_lost_region()) return false;
  const bool is_undone = now.is_leaving(id_of(fault.a));
  if (!serves_clients(fault.a) && fault.amount % 2 == 0) return false;
  topology::Topology file = is_undone ? now.file : now.target();
  if (!is_undone) vacate(file, id_of(fault.a));
  if (!world_.apply(file, fault.amount)) return false;
  follow_steps();
  return true;
}

// For good. The others keep what had reached any of them.
bool Faults::lose_region(const PlannedFault& fault) {
  // A change of the regions could never end without this region, unless an operator gave it up.
  if (absent(fault.a) || !another_serves(fault.a) || world_.revision().changes_regions()) return false;
  lost_[fault.a] = true;
  disturb(fault.a, true);
  note_kept();
  for (uint32_t j = 0; j < world_.options().nodes; ++j) {
    const uint32_t machine = world_.machine(fault.a, j);
    world_.kill(machine, true);
    world_.wipe(machine);
    ++counts_.crashes;
  }
  return true;
}

// What W synced logs of one region have is there whatever happens next, unless that region is lost, too.
// An arriving region does not count, because an operator may withdraw it with all its data.
void Faults::note_kept() {
  const WorldOptions& options = world_.options();
  kept_.assign(options.partitions, {});
  for (uint32_t region = 0; region < options.regions; ++region) {
    if (absent(region) || world_.revision().step_of(id_of(region)) == RegionStep::arriving) continue;
    std::vector<std::vector<region::RingMembers>> rings;
    rings.reserve(options.partitions);
    for (uint32_t p = 0; p < options.partitions; ++p)
      rings.push_back(world_.members(region, PartitionId{static_cast<uint16_t>(p)}));
    for (const Update& update : world_.facts().updates())
      if (lost_[update.region] && is_settled(world_, update, rings[raw(update.partition)]))
        kept_[raw(update.partition)].insert(update.dot);
  }
}

// The region burns down and is given up later. Or it is given up at once although it still runs.
bool Faults::give_up_region(const PlannedFault& fault) {
  const uint32_t region = fault.a;
  if (absent(region) || !another_serves(region) || awaits_lost_region()) return false;
  const auto burn = [this, region] {
    for (uint32_t j = 0; j < world_.options().nodes; ++j) world_.kill(world_.machine(region, j), true);
  };
  const auto give_up = [this, region, dice = fault.amount] { insist_on_giving_up(region, dice); };
  lost_[region] = true;
  note_kept();
  follow_steps();
  const bool still_runs = fault.amount % 4 == 0;
  if (still_runs) give_up();
  // The checkers count the region as lost from now on, so it must not go on as a member of the cluster.
  if (world_.has_region(region)) burn();
  lasting(fault, still_runs ? std::function<void()>(burn) : give_up);
  return true;
}

// Beside stewards, the operator needs a majority in each remaining region, and tries again until there is
// one. As the manual requires, the operator also names the regions that have been lost meanwhile.
void Faults::insist_on_giving_up(uint32_t region, uint64_t dice) {
  topology::Topology file = world_.revision().target();
  std::vector<RegionId> dead;
  for (uint32_t other = 0; other < world_.options().regions; ++other)
    if (lost_[other] && world_.has_region(other)) dead.push_back(id_of(other));
  for (const RegionId id : dead) vacate(file, id);
  if (!world_.has_region(region) || world_.apply(file, dice, dead)) return follow_steps();
  if (!world_.options().nodes_propose() || world_.now() > plan_.ends + kGivenUpWithin)
    wrong_step_ = "the dead region r" + std::to_string(region) + " cannot be given up";
  else
    world_.at(world_.now() + kLookEvery, [this, region, dice] { insist_on_giving_up(region, dice); });
}

// A region that does not serve clients is outside G2.
void Faults::follow_steps() {
  for (uint32_t region = 0; region < world_.options().regions; ++region)
    if (closed_[region] == serves_clients(region)) disturb(region, closed_[region] = !closed_[region]);
  if (!world_.revision().changes_regions() || std::exchange(operator_waits_, true)) return;
  world_.at(world_.now() + kLookEvery, [this] {
    operator_waits_ = false;
    if (world_.revision().changes_regions()) look_at_regions();
    follow_steps();
  });
}

void Faults::look_at_regions() {
  Prng dice(static_cast<uint64_t>(world_.now().ns) ^ plan_.seed);
  if (!healing_ && dice.chance(1, 30)) steps_ = {};
  if (dice.chance(1, 10)) world_.apply_again();
  region::RegionReports reports;
  for (uint32_t i = 0; i < world_.machines(); ++i)
    if (world_.serves(i) && world_.belongs(i) && (healing_ || !dice.chance(1, 20)))
      reports[world_.node(i)] = world_.report_on_regions(i);
  const topology::Revision now = world_.revision();
  const auto next = steps_.note(now, reports);
  if (!next) {
    for (const auto& [node, report] : reports) {
      const uint32_t machine = world_.machine(node);
      const RegionStep step = now.step_of(id_of(world_.region_of(machine)));
      if (report.revision == now.number && (step == RegionStep::arriving || step == RegionStep::closed))
        expect_refusal(world_, machine, wrong_step_);
    }
    return;
  }
  // Stewards propose nothing while regions change, but a machine may claim its invitation.
  if (world_.options().has_joins && !world_.agree(*next)) return;
  for (const topology::RegionState& state : now.regions)
    if (next->step_of(state.region) != state.step) check_step(state, reports);
  world_.take(*next, dice.next());
}

bool Faults::region_has(uint32_t region, const Update& update) const {
  const auto has = [&](NodeNumber node) {
    return world_.facts().had(world_.machine(node), update.partition).contains(update.dot);
  };
  return std::ranges::any_of(world_.topology().regions[region].nodes, has);
}

// `state` is the step that has just been completed.
void Faults::check_step(const topology::RegionState& state, const region::RegionReports& reports) {
  const uint32_t region = raw(state.region);
  const auto expect = [&](uint32_t in, const Update& update, const char* when) {
    if (absent(in) || region_has(in, update) || wrong_step_) return;
    wrong_step_ = "region r" + std::to_string(in) + " lacks " + to_string(update.dot) + " of " + update.key +
                  " when region r" + std::to_string(region) + when + " (operation #" +
                  std::to_string(update.op) + ", logged by " + std::to_string(update.held.size()) + " nodes)";
  };
  for (const Update& update : world_.facts().updates()) {
    const auto copies = static_cast<uint32_t>(update.held.size());
    const bool is_lost_weak_write = copies < world_.least_w() && world_.facts().has_lost(update, copies);
    const bool is_answered = update.op >= 0 && !lost_[update.region] && !is_lost_weak_write;
    if (state.step == RegionStep::arriving && is_answered && answered_before_arrival_.contains(update.index))
      expect(region, update, " opens");
    if (update.region != region) continue;
    const bool is_kept = !kept_.empty() && kept_[raw(update.partition)].contains(update.dot);
    // A weak write may be lost with a node that has stayed silent, of which the operator is warned.
    uint32_t replicas = 0;
    bool is_reported = false, is_given_up = false;
    for (const uint32_t machine : update.held) {
      const NodeNumber node = world_.node(machine);
      const bool has = world_.facts().had(machine, update.partition).contains(update.dot);
      replicas += has ? 1 : 0;
      is_reported |= has && reports.contains(node);
      is_given_up |= steps_.silent_rounds().contains(world_.topology().find(node)->name);
    }
    const bool is_awaited = is_answered && (is_reported || replicas >= world_.least_w() || !is_given_up);
    for (uint32_t other = 0; other < world_.options().regions; ++other) {
      if (state.step == RegionStep::closed && is_awaited) expect(other, update, " leaves");
      if (state.step == RegionStep::levelling && is_kept) expect(other, update, " is gone");
    }
  }
}

}  // namespace atolldb::sim
