#pragma once
// A small simulated cluster that already serves, for runs that follow a script instead of a random plan. Such
// a run does not depend on a test framework, so tests and the hunts for canaries can share it. An expectation
// that does not hold throws std::runtime_error.

#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string>

#include "tests/sim/world.h"

namespace atolldb::sim {

// The first comparison comes a minute after the start, and a gap is reported ten seconds later.
inline constexpr Duration kRepairedWithin = Duration::seconds(90);

inline void expect(bool holds, const std::string& what) {
  if (!holds) throw std::runtime_error(what);
}

// Returns the expectation of `run` that did not hold, or nothing.
inline std::optional<std::string> what_fails(const std::function<void()>& run) {
  try {
    run();
  } catch (const std::runtime_error& wrong) {
    return wrong.what();
  }
  return std::nullopt;
}

class Stage {
 public:
  Stage(uint64_t seed, uint32_t regions, uint32_t nodes) : Stage(options(seed, regions, nodes)) {}
  explicit Stage(const WorldOptions& chosen) : world(chosen), dice(chosen.seed) {
    if (trace_to != nullptr)
      world.on_line = [this](Instant, uint32_t machine, LogLevel, std::string_view text) {
        trace(world.name(machine) + ": " + std::string(text));
      };
    world.use_current_clients();
    for (uint32_t i = 0; i < chosen.clocks_ahead_ms.size(); ++i)
      world.clock(i).set_wall_offset(chosen.clocks_ahead_ms[i]);
    world.start_all();
    expect(world.run_until([this] { return world.serving(); }, Duration::seconds(30)), "nobody serves");
    world.run_for(Duration::seconds(3));
  }

  void trace(std::string_view line) const {
    if (trace_to != nullptr)
      *trace_to << std::to_string(static_cast<double>(world.now().ns) / 1e9) << ' ' << line << '\n';
  }
  region::Response call(uint32_t machine, region::Request&& request) {
    const auto answer = std::make_shared<std::optional<region::Response>>();
    world.request(machine, std::move(request), [answer](const region::Response* response) {
      if (response != nullptr) *answer = *response;
    });
    world.run_until([&] { return answer->has_value(); }, Duration::seconds(10), Duration::millis(1));
    expect(answer->has_value() && (*answer)->outcome == region::Outcome::done, "a request has failed");
    return **answer;
  }
  // Returns the machine that coordinates the key.
  uint32_t set(uint32_t machine, const Bytes& key, BytesView value) {
    region::Request request;
    request.op = region::Op::set;
    request.key = key;
    request.value = Bytes(value);
    return world.machine(call(machine, std::move(request)).node);
  }
  size_t holders(const Bytes& key, BytesView value) {
    size_t count = 0;
    for (uint32_t i = 0; i < world.machines(); ++i) {
      const auto found = nlohmann::json::parse(world.ask(i, region::Op::inspect, key));
      count += found.value("value", "") == value ? 1 : 0;
    }
    return count;
  }
  nlohmann::json status(uint32_t machine) {
    return nlohmann::json::parse(world.ask(machine, region::Op::status));
  }
  // The sum of a figure in the status of all nodes that run.
  uint64_t total(const char* field) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < world.machines(); ++i)
      if (world.running(i)) sum += status(i)[field].get<uint64_t>();
    return sum;
  }
  bool wait(const std::function<bool()>& condition, Duration limit = kRepairedWithin) {
    return world.run_until(condition, limit, Duration::seconds(2));
  }
  void send(uint32_t from, uint32_t to, Bytes frame) {
    world.at(world.now(), [this, from, to, bytes = std::move(frame)]() mutable {
      world.network().send(world.now(), from, to, std::move(bytes));
    });
  }
  static WorldOptions options(uint64_t seed, uint32_t regions, uint32_t nodes) {
    WorldOptions out;
    out.seed = seed;
    out.regions = regions;
    out.nodes = out.zones = out.n = nodes;
    out.r = out.w = nodes / 2 + 1;
    out.partitions = 2;
    out.keep_facts = false;
    return out;
  }

  // If this is set, it gets the log lines of the nodes, and the lines that a run passes to trace().
  static inline std::ostream* trace_to = nullptr;

  World world;
  Prng dice;
};

}  // namespace atolldb::sim
