#include "tests/sim/swarm.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "tests/sim/feed_story.h"
#include "tests/sim/fence_story.h"

namespace atolldb::sim {

namespace {

// The order of the calls decides what a seed draws, so each call is a statement of its own.
class Swarm {
 public:
  explicit Swarm(uint64_t seed) : seed_(seed), dice_(seed ^ 0x737761726d), story_dice_(seed ^ 0x73746f7279) {
    scenario_.chosen_percent = 20 + static_cast<uint32_t>(dice_.below(45));
    scenario_.long_names = seed % 7 == 0;
    scenario_.by_slots = seed % 5 != 0;
    if (seed % 5 == 1) scenario_.whole_databases = UINT16_MAX;
    scenario_.regions = {1, 3};
    scenario_.nodes = {1, 5};
    scenario_.partitions = {1, 4};
    scenario_.seconds = {15, 40};
    scenario_.operations_per_second = {10, 50};
    scenario_.fault_every_ms = {300, 4'000};
  }

  Plan draw(bool may_have_extents) {
    choose_features();
    const bool has_joins = is_story_chosen();
    if (has_joins) choose_joins();
    Plan plan = make_plan(scenario_, seed_);
    plan.world.has_joins = has_joins;
    plan.world.reports_races = true;
    for (const Occasion& occasion : occasions_) add_fault(plan, occasion);
    std::ranges::stable_sort(plan.faults, {}, &PlannedFault::at);
    for (uint32_t id = 0; id < plan.faults.size(); ++id) plan.faults[id].id = id;
    if (plan.backup) keep_first_regions(plan);
    if (is_story_chosen()) add_streams(plan);
    plan.changes_users = is_story_chosen();
    plan.has_light_feed = is_story_chosen();
    if (plan.has_light_feed) plan_feed_story(plan);
    plan.has_extents = may_have_extents && story_dice_.chance(scenario_.chosen_percent, 100);
    if (plan.has_extents) keep_first_regions(plan);
    plan.has_caches = is_story_chosen();
    return plan;
  }

 private:
  // A fault that gives a feature the occasion to occur.
  struct Occasion {
    FaultKind kind{};
    Span lasts_ms;
  };

  bool is_chosen(uint32_t rarity = 1) {
    return dice_.chance(scenario_.chosen_percent, uint64_t{100} * rarity);
  }
  bool is_story_chosen() { return story_dice_.chance(scenario_.chosen_percent, 200); }
  static void raise(Span& span, uint64_t least) {
    span = {std::max(span.least, least), std::max(span.most, least)};
  }

  void choose_features() {
    scenario_.backup = is_chosen(2);
    if (is_chosen()) scenario_.weak_percent = 40;
    if (is_chosen()) scenario_.moving_percent = 50;
    if (is_chosen(4)) scenario_.link_bytes_per_second = {100'000, 1'000'000};
    if (is_chosen()) choose_backlog_syncs();
    if (is_chosen(2)) choose_stewards();
    if (is_chosen()) choose_changes_of_nodes();
    const bool has_detours = is_chosen(2);
    if (has_detours) choose_in_regions(3, {FaultKind::cut_regions, {8'000, 20'000}});
    if (is_chosen(2)) choose_in_regions(2, {FaultKind::remove_region, {1, 1}});
    if (is_chosen(3)) choose_in_regions(2, {FaultKind::give_up_region, {100, 8'000}});
    if (!is_chosen(2)) return;
    scenario_.spare_regions = {1, 1};
    choose_in_regions(scenario_.regions.least + 1, {FaultKind::add_region, {1, 1}});
  }

  void choose_in_regions(uint64_t least, const Occasion& occasion) {
    raise(scenario_.regions, least);
    occasions_.push_back(occasion);
  }

  // A sync replaces a backlog only if the backlog overwrites the same keys again and again.
  void choose_backlog_syncs() {
    scenario_.backlog_sync_bytes = kSmallBacklogBytes;
    scenario_.first_loads.push_back({.kind = LoadKind::register_,
                                     .weight = 12,
                                     .keys = {1, 1},
                                     .value_bytes = {200, 900},
                                     .reads_percent = 15});
    choose_in_regions(2, {FaultKind::isolate_region, {6'000, 15'000}});
  }

  // A steward takes a node out only if the remaining nodes can hold all replicas.
  void choose_stewards() {
    scenario_.out_after_s = {1, 3};
    scenario_.quorums = {{3, 2, 2}};
    raise(scenario_.nodes, 4);
    occasions_.push_back({FaultKind::kill, {8'000, 20'000}});
  }

  void choose_changes_of_nodes() {
    scenario_.spares = {0, 1};
    raise(scenario_.nodes, scenario_.nodes.least + 1);
    occasions_.push_back({FaultKind::change_ring, {1, 1}});
  }

  void choose_joins() {
    if (scenario_.spares.most == 0) raise(scenario_.nodes, scenario_.nodes.least + 1);
    scenario_.spares = {1, 1};
  }

  void add_streams(Plan& plan) {
    keep_first_regions(plan);
    const auto heir = static_cast<uint32_t>(story_dice_.below(plan.lasting_regions));
    plan.streams = {plan.world.regions - plan.world.spare_regions - 1, heir,
                    (heir + 1) % plan.lasting_regions};
  }

  // The fault begins in the first two thirds of the run, and strikes regions of the first topology file.
  void add_fault(Plan& plan, const Occasion& occasion) {
    const WorldOptions& world = plan.world;
    const uint32_t regions = world.regions - world.spare_regions;
    PlannedFault& fault = plan.faults.emplace_back();
    fault.kind = occasion.kind;
    fault.at =
        kPlanBegins + Duration{static_cast<int64_t>(dice_.below((plan.ends - kPlanBegins).ns * 2 / 3))};
    fault.lasts = Duration::millis(static_cast<int64_t>(occasion.lasts_ms.draw(dice_)));
    fault.a = static_cast<uint32_t>(dice_.below(regions));
    fault.b = (fault.a + 1) % regions;
    if (fault.kind == FaultKind::kill)
      fault.a = fault.a * world.nodes + static_cast<uint32_t>(dice_.below(world.nodes - world.spares));
    fault.amount = dice_.next();
  }

  // The clients of backups, streams and extents need regions that serve throughout. Only the last region of
  // the first topology file, and the spare regions, may therefore leave.
  static void keep_first_regions(Plan& plan) {
    const uint32_t last = plan.world.regions - plan.world.spare_regions - 1;
    const auto takes_region_away = [](const PlannedFault& fault) {
      return fault.kind == FaultKind::lose_region || fault.kind == FaultKind::remove_region ||
             fault.kind == FaultKind::give_up_region;
    };
    for (PlannedFault& fault : plan.faults) {
      if (!takes_region_away(fault)) continue;
      plan.lasting_regions = std::max(last, 1U);
      fault.a = std::max(fault.a, plan.lasting_regions);
    }
    std::erase_if(plan.faults, [&](const PlannedFault& fault) {
      return takes_region_away(fault) && fault.a == plan.world.regions;
    });
  }

  const uint64_t seed_;
  Prng dice_;
  Prng story_dice_;  // Choosing a story does not change which other features a seed chooses.
  Scenario scenario_;
  std::vector<Occasion> occasions_;
};

}  // namespace

Plan draw_swarm(uint64_t seed) {
  Plan plan = Swarm(seed).draw(true);
  if (Prng(seed ^ 0x66656e6365).chance(3, 4)) plan_fence_story(plan);
  plan.has_commits = Prng(seed ^ 0x636f6d6d6974).chance(1, 2);
  return plan;
}

Plan draw_cache_swarm(uint64_t seed) {
  Scenario scenario;
  // The removal of an expired key invalidates the key too, unless that removal waits for another region.
  const bool cuts_regions = seed % 3 == 0;
  scenario.regions = cuts_regions ? Span{2, 2} : Span{1, 1};
  scenario.nodes = {3, 3};
  scenario.quorums = {{3, 2, 2}};
  scenario.partitions = {1, 1};
  scenario.seconds = {40, 40};
  scenario.operations_per_second = {1, 1};
  Plan plan = make_plan(scenario, seed);
  plan.has_caches = true;
  plan.faults.resize(2);
  for (uint32_t i = 0; i < 2; ++i) {
    PlannedFault& fault = plan.faults[i] = {};
    fault.id = i;
    fault.kind = i == 0 ? FaultKind::kill : FaultKind::isolate;
    fault.at = kPlanBegins + Duration::seconds(5 + 15 * i);
    fault.lasts = Duration::seconds(2 + 16 * i);
    fault.a = static_cast<uint32_t>((seed + i) % 3);
  }
  if (cuts_regions) plan.faults[1].kind = FaultKind::isolate_region;
  return plan;
}

Plan draw_recorded_swarm(uint64_t seed) {
  Plan plan = Swarm(seed).draw(false);
  plan.world.reports_races = plan.has_caches = false;
  return plan;
}

}  // namespace atolldb::sim
