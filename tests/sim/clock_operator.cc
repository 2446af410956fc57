#include "tests/sim/clock_operator.h"

#include <nlohmann/json.hpp>

namespace atolldb::sim {

namespace {
constexpr Duration kOperatorLooksEvery = Duration::seconds(1);
constexpr uint32_t kLooksBeforeRepair = 6;  // Most waits end by themselves within this time.
}  // namespace

ClockOperator::ClockOperator(World& world) : world_(world), processes_(world.machines()) {
  if (world.options().waits_for_clocks.value_or(true)) look_later();
}

void ClockOperator::look_later() {
  world_.at(world_.now() + kOperatorLooksEvery, [this] {
    for (uint32_t i = 0; i < processes_.size(); ++i) look_at(i);
    look_later();
  });
}

void ClockOperator::look_at(uint32_t machine) {
  Process& process = processes_[machine];
  if (process.generation != world_.generation(machine)) process = {world_.generation(machine)};
  if (process.knows_time || !world_.serves(machine) || ++process.looks < kLooksBeforeRepair) return;
  const auto status = nlohmann::json::parse(world_.ask(machine, region::Op::status));
  process.knows_time = status["standing"] != "joining";
  if (status["time_awaited"] != true) return;
  for (uint32_t i = 0; i < world_.machines(); ++i) world_.clock(i).set_wall_offset(0);
  if (world_.serves(machine)) world_.ask(machine, region::Op::repair_time);
  world_.probes().hit(Probe::time_repaired);
}

}  // namespace atolldb::sim
