#include "tests/sim/clock_jumps.h"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace atolldb::sim {

namespace {
// One node gives a TTL and another judges it, so each may use half of the promised second.
constexpr Duration kTimeErrorMax = Duration::millis(500);
// A process needs longer than this to join, so the checker sees every process before it serves.
constexpr Duration kLookAtClocksEvery = Duration::millis(100);
constexpr uint64_t kLooksPerComparison = 10;
}  // namespace

bool draw_clock_jumps(const Scenario& scenario, const Plan& plan) {
  return scenario.faults.empty() && !plan.faults.empty() && !has_fault(plan, FaultKind::wall_clock) &&
         std::ranges::count(scenario.without, name_of(FaultKind::wall_clock)) == 0 &&
         plan.world.regions * plan.world.nodes >= 3 && Prng(plan.seed * 1'019).chance(1, 4);
}

ClockJumps::ClockJumps(World& world, const Plan& plan)
    : world_(world), plan_(plan), dice_(plan.seed * 1'021), processes_(world.machines()) {
  if (!plan.clock_jumps) return;
  world_.at(kPlanBegins, [this] { jump_later(); });
  look_later();
}

bool ClockJumps::is_minority(size_t clocks) const {
  size_t nodes = 0;
  for (uint32_t i = 0; i < world_.machines(); ++i) nodes += world_.belongs(i) ? 1 : 0;
  return 2 * clocks < nodes;
}

void ClockJumps::jump_later() {
  world_.at(world_.now() + Duration::millis(static_cast<int64_t>(1 + dice_.below(2'000))), [this] {
    if (world_.now() >= plan_.ends) {
      for (const uint32_t machine : wrong_) world_.clock(machine).set_wall_offset(0);
      return;
    }
    const auto machine = static_cast<uint32_t>(dice_.below(world_.machines()));
    if (wrong_.contains(machine) || is_minority(wrong_.size() + 1)) {
      const uint64_t most_ms =
          1000 * (dice_.chance(2, 3) ? std::min<uint64_t>(60, plan_.clocks_off_s) : plan_.clocks_off_s);
      const auto offset_ms =
          static_cast<int64_t>(1'000 + dice_.below(most_ms - 999)) * (dice_.chance(1, 2) ? 1 : -1);
      const bool is_corrected = !wrong_.insert(machine).second && dice_.chance(1, 3);
      world_.clock(machine).set_wall_offset(is_corrected ? 0 : offset_ms);
      ++jumps_;
    }
    jump_later();
  });
}

void ClockJumps::look_later() {
  world_.at(world_.now() + kLookAtClocksEvery, [this] {
    was_outvoted_ = was_outvoted_ || !is_minority(wrong_.size());
    ++looks_;
    for (uint32_t i = 0; i < world_.machines(); ++i) look_at(i, looks_ % kLooksPerComparison == 0);
    if (world_.now() < plan_.ends + Duration::seconds(10)) look_later();
  });
}

void ClockJumps::look_at(uint32_t machine, bool is_due) {
  Process& process = processes_[machine];
  if (process.generation != world_.generation(machine)) {
    if (process.was_seen && !process.knows_time && jumps_ > 0) may_have_guessed_ = true;
    process = {world_.generation(machine)};
  }
  if (!world_.serves(machine) || (process.knows_time && !is_due)) return;
  process.was_seen = true;
  const auto status = nlohmann::json::parse(world_.ask(machine, region::Op::status));
  if (!process.knows_time && status["standing"] != "joining" && jumps_ > 0) may_have_guessed_ = true;
  process.knows_time = status["time_confirmed"].get<bool>();
  if (!process.knows_time || was_outvoted_) return;
  ++verdict_.judged;
  const int64_t real_ms = MachineClock::kWallBaseMs + world_.now().ns / 1'000'000;
  int64_t ahead_ms = status["wall_ms"].get<int64_t>() - real_ms;
  if (!may_have_guessed_ && !plan_.world.clones)
    ahead_ms += status["time_lead_ms"].get<int64_t>() + status["expiry_stalled_ms"].get<int64_t>();
  if (std::abs(ahead_ms) > kTimeErrorMax.as_millis())
    verdict_.fail("the time of " + world_.name(machine) + " is " + std::to_string(ahead_ms) +
                  " ms ahead of the real time, and most clocks are right");
}

Verdict ClockJumps::judge(Evidence& evidence) const {
  if (jumps_ == 0) return verdict_;
  evidence.clocks_in_bounds = !was_outvoted_ && !may_have_guessed_ && !plan_.world.clones;
  const Duration of_clocks = Duration::seconds(static_cast<int64_t>(plan_.clocks_off_s));
  evidence.clock_error = evidence.clocks_in_bounds ? std::min(kTimeErrorMax, of_clocks) : of_clocks;
  evidence.clocks_ahead_max = evidence.clocks_in_bounds ? std::optional(Duration{}) : std::nullopt;
  return verdict_;
}

}  // namespace atolldb::sim
