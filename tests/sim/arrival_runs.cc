#include "tests/sim/arrival_runs.h"

#include "tests/sim/replica_stage.h"

namespace atolldb::sim {
namespace {

void expect_conflict_of(uint64_t seed, region::Request first, region::Request second) {
  ReplicaStage s(ReplicaStage::options(seed, 2));
  s.world.network().loses = [&s](uint32_t from, uint32_t to, BytesView) {
    return s.world.region_of(from) != s.world.region_of(to);
  };
  first.key = second.key = "both";
  s.call(s.x, std::move(first));
  s.call(s.world.machine(1, 0), std::move(second));
  s.converge();
  for (uint32_t machine = 0; machine < s.world.machines(); ++machine)
    expect(nlohmann::json::parse(s.world.ask(machine, region::Op::inspect, "both"))["conflicts"] == 1,
           "a replica does not list the conflict of two regions");
}

}  // namespace

void arrival_takes_fast_path(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed, 2));
  int fast_appends = 0;
  s.world.network().loses = [&](uint32_t from, uint32_t, BytesView frame) {
    const ReplicaMessages found(frame);
    for (const region::Append& append : found.appends)
      if (s.world.region_of(from) == 1 && append.number != 0 && append.over == region::Append::Over::string)
        ++fast_appends;
    return false;
  };
  s.set(s.x, "key", "new");
  expect(s.wait([&s] { return s.holders("key", "new") == 6; }), "the SET does not reach all replicas");
  s.converge();
  expect(fast_appends == 2, "the followers do not get a numbered Append that names the replaced row");
}

void arrival_meets_sibling(uint64_t seed) {
  expect_conflict_of(seed, {.op = region::Op::set, .value = "one"}, {.op = region::Op::set, .value = "two"});
}

void arrival_meets_other_type(uint64_t seed) {
  expect_conflict_of(seed, {.op = region::Op::hset, .args = {"field", "value"}},
                     {.op = region::Op::sadd, .args = {"member"}});
}

}  // namespace atolldb::sim
