#include "tests/sim/health_runs.h"

#include <algorithm>
#include <initializer_list>

#include "tests/sim/stage.h"
#include "topology/places.h"

namespace atolldb::sim {
namespace {

using region::HealthState;

// Two regions. The first region has the outages, and the machine `abroad` belongs to the second.
class OutageStage : public Stage {
 public:
  explicit OutageStage(uint64_t seed) : OutageStage(options(seed, 2, 3)) {}
  explicit OutageStage(const WorldOptions& chosen) : Stage(chosen), abroad(chosen.nodes) {
    expect(world.run_until([this] { return count(HealthState::serving) == world.options().nodes; },
                           Duration::seconds(10)),
           "a new region is not ready");
  }

  HealthState state(uint32_t machine) { return world.engine(machine).health().state; }
  // Counts the running nodes of the first region that are in this state.
  uint32_t count(HealthState wanted) {
    uint32_t found = 0;
    for (uint32_t i = 0; i < world.options().nodes; ++i)
      found += world.serves(i) && state(i) == wanted ? 1 : 0;
    return found;
  }
  bool reaches(uint32_t machine, HealthState wanted, int64_t seconds) {
    return world.run_until([&] { return state(machine) == wanted; }, Duration::seconds(seconds));
  }
  void kill(std::initializer_list<uint32_t> machines) {
    for (const uint32_t machine : machines) world.kill(machine, false);
  }
  void start(std::initializer_list<uint32_t> machines) {
    for (const uint32_t machine : machines) world.start(machine);
  }
  void cut_from_abroad(uint32_t machine, bool is_cut) {
    for (uint32_t other = abroad; other < world.machines(); ++other)
      is_cut ? world.cut(machine, other) : world.join(machine, other);
  }
  // Writes a backlog abroad, whose last value is that of the key "stock", and slows the links that carry it.
  void write_backlog(int values) {
    for (uint32_t from = abroad; from < world.machines(); ++from)
      for (uint32_t to = 0; to < abroad; ++to) world.slow_down(from, to, 500'000);
    const Bytes page(100'000, 'x');
    for (int i = 0; i < values; ++i) set(abroad, "page " + std::to_string(i), page);
    set(abroad, "stock", "2");
  }
  // Expects that the first region is ready soon after it has the backlog, and not before.
  void expect_return_after_backlog() {
    const auto has_backlog = [this] {
      for (uint32_t i = abroad; i < world.machines(); ++i)
        if (status(i)["regions"].begin()->at("lag_entries") != 0) return false;
      return true;
    };
    const Instant began = world.now();
    expect(world.run_until([&] { return count(HealthState::serving) > 0 || has_backlog(); },
                           Duration::seconds(55)),
           "the backlog does not arrive");
    expect(has_backlog(), "a region is ready without the writes that it has missed");
    expect(world.now() - began > Duration::seconds(5), "the backlog was too small");
    expect(world.run_until([this] { return count(HealthState::serving) > 0; }, Duration::seconds(3)),
           "a region that has caught up is not ready");
    expect(call(0, {.op = region::Op::get, .key = "stock"}).value == "2", "a ready region serves old data");
  }
  // Runs for this long, and expects that no running node of the first region turns applications away.
  void expect_in_service(int64_t seconds, const std::string& when) {
    const auto is_out = [this] { return count(HealthState::down) + count(HealthState::returning) > 0; };
    expect(!world.run_until(is_out, Duration::seconds(seconds)), "a node turns applications away " + when);
  }

  const uint32_t abroad;
};

// Three regions. The first region is dead, and has missed writes of the second region that the third region
// has.
class RelayStage : public OutageStage {
 public:
  static constexpr uint32_t kSurvivor = 6;

  RelayStage(uint64_t seed, int values) : OutageStage(options(seed, 3, 3)) {
    set(0, "stock", "1");
    kill({0, 1, 2});
    write_backlog(values);
    await_at_survivor("2");
  }

  void await_at_survivor(const std::string& stock) {
    expect(wait([&] { return call(kSurvivor, {.op = region::Op::get, .key = "stock"}).value == stock; }),
           "the third region lacks the writes");
    world.run_for(Duration::seconds(3));
  }
  void cut_from_writer(bool is_cut) {
    for (uint32_t from = abroad; from < kSurvivor; ++from)
      for (uint32_t to = 0; to < abroad; ++to) is_cut ? world.cut(from, to) : world.join(from, to);
  }
  void expect_return_with(const std::string& stock) {
    expect(world.run_until([&] { return count(HealthState::serving) > 0; }, Duration::seconds(28)),
           "a region that hears only one other region does not return");
    expect(call(0, {.op = region::Op::get, .key = "stock"}).value == stock,
           "a region is ready without writes that a serving region has");
  }
};

}  // namespace

void quorum_is_lost_and_returns(uint64_t seed) {
  OutageStage at(seed);
  at.kill({1, 2});
  expect(at.reaches(0, HealthState::down, 5), "a node without a quorum is not down");
  at.write_backlog(100);
  at.start({1});
  at.expect_return_after_backlog();

  WorldOptions loose = Stage::options(seed, 2, 3);
  loose.r = loose.w = 1;
  OutageStage weak(loose);
  weak.kill({1, 2});
  expect(weak.reaches(0, HealthState::down, 5), "a node that cannot hold elections is not down");

  WorldOptions larger = Stage::options(seed, 2, 5);
  larger.n = 3, larger.r = larger.w = 2, larger.partitions = 32;
  OutageStage partly(larger);
  const auto replicas = partly.world.ring(0).replicas(PartitionId{0});
  partly.kill({partly.world.machine(replicas[0]), partly.world.machine(replicas[1])});
  partly.world.run_for(Duration::seconds(5));
  expect(partly.count(HealthState::down) == 3, "a region that lacks some quorums keeps its applications");
  partly.kill({5, 6, 7, 8, 9});
  partly.world.run_for(Duration::seconds(8));
  expect(partly.count(HealthState::down) + partly.count(HealthState::returning) == 0,
         "a region with most quorums turns applications away although no other region serves");
}

void region_returns_with_backlog(uint64_t seed) {
  OutageStage at(seed);
  at.kill({0, 1, 2});
  at.write_backlog(200);
  at.start({0, 1, 2});
  at.expect_return_after_backlog();
}

void paused_region_returns(uint64_t seed) {
  OutageStage at(seed);
  // The first node has the heartbeats of the others in its queue, and resumes before them.
  at.world.pause(0);
  at.world.run_for(Duration::millis(300));
  at.world.pause(1);
  at.world.pause(2);
  at.world.run_for(Duration::seconds(12));
  at.write_backlog(100);
  at.world.resume(0);
  at.world.run_for(Duration::millis(300));
  at.world.resume(1);
  at.world.resume(2);
  at.world.run_for(Duration::millis(100));
  at.expect_return_after_backlog();
}

void disks_hang(uint64_t seed) {
  OutageStage at(seed);
  const auto write_for = [&](int seconds) {
    for (int i = 0; i < seconds * 5; ++i) {
      at.world.request(0, {.op = region::Op::set, .key = "order " + std::to_string(i), .value = "paid"},
                       [](const region::Response*) {});
      at.world.run_for(Duration::millis(200));
    }
  };
  at.world.set_sync_time(2, Duration::seconds(3'600));
  write_for(7);
  expect(at.world.engine(2).health().reason == region::HealthReason::disk_hung, "a hung disk is not named");
  expect(at.count(HealthState::serving) == 2, "one hung disk takes other nodes out of service");
  at.world.set_sync_time(1, Duration::seconds(3'600));
  write_for(8);
  expect(at.count(HealthState::down) == 3, "a region with two hung disks is not down");
  at.world.set_sync_time(1, Duration::micros(150));
  at.world.set_sync_time(2, Duration::micros(150));
  expect(at.wait([&] { return at.count(HealthState::serving) == 3; }),
         "a region with working disks stays out");
}

void serving_region_stays_ready(uint64_t seed) {
  OutageStage at(seed);
  for (uint32_t i = 0; i < 3; ++i) {
    at.world.drain(i);
    at.expect_in_service(5, "while a node stops");
    at.start({i});
    at.world.run_for(Duration::millis(400));  // The node has to hear a heartbeat first.
    at.expect_in_service(5, "after a rolling restart");
    expect(at.count(HealthState::serving) == 3, "a restarted node is not ready");
  }
  const auto is_unready = [&] { return at.count(HealthState::serving) < 3; };
  for (uint32_t i = 0; i < 3; ++i) at.cut_from_abroad(i, true);
  expect(!at.world.run_until(is_unready, Duration::seconds(60)),
         "a region that is cut off is not ready (G2)");
  at.write_backlog(100);
  for (uint32_t i = 0; i < 3; ++i) at.cut_from_abroad(i, false);
  expect(!at.world.run_until(is_unready, Duration::seconds(30)), "lag takes a serving region out");
  at.kill({2});
  at.expect_in_service(10, "after one node has died");
}

void survivor_dies_during_return(uint64_t seed) {
  OutageStage at(seed);
  const auto is_ready_soon = [&] {
    return at.world.run_until([&] { return at.count(HealthState::serving) > 0; }, Duration::seconds(6));
  };
  at.kill({0, 1, 2});
  at.write_backlog(200);
  at.start({0, 1, 2});
  at.world.run_for(Duration::seconds(4));
  expect(at.count(HealthState::returning) == 3, "a region with a backlog is not returning");
  at.kill({3, 4, 5});
  expect(is_ready_soon(), "the only region with a quorum is not ready");
  at.kill({0, 1, 2});
  at.start({0, 1, 2, 3, 4, 5});
  expect(at.world.run_until(
             [&] { return at.count(HealthState::serving) > 0 || at.state(3) == HealthState::serving; },
             Duration::seconds(6)),
         "no region is ready after all regions have restarted");
}

void return_is_cut_off(uint64_t seed) {
  OutageStage at(seed);
  at.kill({0, 1, 2});
  at.write_backlog(250);
  at.start({0, 1, 2});
  at.world.run_for(Duration::seconds(3));
  for (uint32_t i = 0; i < 3; ++i) at.cut_from_abroad(i, true);
  expect(at.reaches(0, HealthState::serving, 8), "a returning region that is cut off is not ready (G2)");
  for (uint32_t i = 0; i < 3; ++i) at.cut_from_abroad(i, false);
  expect(at.world.run_until([&] { return at.count(HealthState::returning) == 3; }, Duration::seconds(5)),
         "a region keeps its applications although a serving region has the writes that it has missed");
  at.expect_return_after_backlog();
}

void deaf_node_returns(uint64_t seed) {
  OutageStage at(seed);
  at.kill({0, 1, 2});
  at.write_backlog(200);
  at.cut_from_abroad(2, true);
  at.start({0, 1, 2});
  expect(!at.world.run_until([&] { return at.count(HealthState::serving) > 0; }, Duration::seconds(7),
                             Duration::millis(20)),
         "a node that hears no other region is ready with old data");
  at.cut_from_abroad(2, false);
  expect(at.wait([&] { return at.count(HealthState::serving) == 3; }), "the region does not return");
}

void third_region_is_absent(uint64_t seed) {
  for (const bool is_dead : {true, false}) {
    RelayStage at(seed, is_dead ? 100 : 30);
    if (is_dead) at.kill({3, 4, 5});
    at.cut_from_writer(true);
    at.start({0, 1, 2});
    at.expect_return_with("2");
  }
}

void third_region_is_given_up(uint64_t seed) {
  RelayStage at(seed, 100);
  at.kill({3, 4, 5});
  at.start({0, 1, 2});
  at.world.run_for(Duration::seconds(2));
  topology::Topology file = at.world.revision().target();
  vacate(file, RegionId{1});
  expect(at.world.apply(file, seed, {RegionId{1}}), "the region cannot be given up");
  at.expect_return_with("2");
}

void third_region_comes_back(uint64_t seed) {
  RelayStage at(seed, 10);
  // The second region dies with writes that no other region has.
  for (uint32_t from = at.abroad; from < RelayStage::kSurvivor; ++from)
    for (uint32_t to = RelayStage::kSurvivor; to < at.world.machines(); ++to) at.world.cut(from, to);
  at.write_backlog(150);
  at.kill({3, 4, 5});
  at.start({0, 1, 2});
  at.expect_return_with("2");
  at.world.run_for(Duration::seconds(2));
  at.start({3, 4, 5});
  at.expect_in_service(20, "when a dead region comes back");
}

void third_region_fails_late(uint64_t seed) {
  RelayStage at(seed, 20);
  at.start({0, 1, 2});
  at.world.run_for(Duration::seconds(1));
  at.write_backlog(120);
  at.set(at.abroad, "stock", "3");
  // The second region dies when the first has only its writes from before the return.
  at.world.run_for(Duration::seconds(8));
  expect(at.count(HealthState::returning) == 3, "the backlog was too small");
  at.kill({3, 4, 5});
  at.expect_return_with("3");
}

void isolated_region_is_heard(uint64_t seed) {
  for (const int values : {1, 150}) {
    RelayStage at(seed, 1);
    const auto isolate_writer = [&](bool is_cut) {
      at.cut_from_writer(is_cut);
      for (uint32_t from = at.abroad; from < RelayStage::kSurvivor; ++from)
        for (uint32_t to = RelayStage::kSurvivor; to < at.world.machines(); ++to)
          is_cut ? at.world.cut(from, to) : at.world.join(from, to);
    };
    isolate_writer(true);
    at.write_backlog(values);
    at.set(at.abroad, "stock", "3");
    at.start({0, 1, 2});
    at.expect_return_with("2");
    at.world.run_for(Duration::seconds(3));
    isolate_writer(false);
    if (values == 1) {
      at.expect_in_service(15, "for a small backlog");
      continue;
    }
    expect(at.world.run_until([&] { return at.count(HealthState::returning) == 3; }, Duration::seconds(9)),
           "a region keeps its applications although an isolated region has kept serving");
    at.expect_return_with("3");
  }
}

void relay_follows_cut(uint64_t seed) {
  RelayStage at(seed, 100);
  at.kill({3, 4, 5});
  for (uint32_t i = 0; i < 3; ++i) at.cut_from_abroad(i, true);
  at.start({0, 1, 2});
  expect(at.reaches(0, HealthState::serving, 8), "a region that is cut off is not ready (G2)");
  for (uint32_t i = 0; i < 3; ++i) at.cut_from_abroad(i, false);
  expect(at.world.run_until([&] { return at.count(HealthState::returning) == 3; }, Duration::seconds(8)),
         "a region keeps its applications although a serving region has the writes of a dead region");
  at.expect_return_with("2");
}

void pause_interrupts_relay(uint64_t seed) {
  OutageStage at(Stage::options(seed, 3, 3));
  const uint32_t writer = 6;
  const auto cut_writer_from = [&](uint32_t first, bool is_cut) {
    for (uint32_t from = writer; from < at.world.machines(); ++from)
      for (uint32_t to = first; to < first + 3; ++to)
        is_cut ? at.world.cut(from, to) : at.world.join(from, to);
  };
  at.kill({0, 1, 2});
  cut_writer_from(0, true);
  cut_writer_from(at.abroad, true);
  at.write_backlog(0);
  for (int i = 0; i < 100; ++i) at.set(writer, "photo " + std::to_string(i), Bytes(100'000, 'y'));
  at.set(writer, "price", "2");
  // The pause comes after a relay that has had nothing to pass on, and just before the gate would open.
  at.start({0, 1, 2});
  at.world.run_for(Duration::millis(1'900));
  expect(at.count(HealthState::returning) == 3, "a return has taken less than 2 s");
  for (uint32_t i = 0; i < 3; ++i) at.world.pause(i);
  cut_writer_from(at.abroad, false);
  at.world.run_for(Duration::millis(3'300));
  expect(at.call(at.abroad, {.op = region::Op::get, .key = "price"}).value == "2", "the pause was too short");
  at.kill({6, 7, 8});
  for (uint32_t i = 0; i < 3; ++i) at.world.resume(i);
  expect(at.world.run_until([&] { return at.count(HealthState::serving) > 0; }, Duration::seconds(50)),
         "a paused region does not return");
  expect(at.call(0, {.op = region::Op::get, .key = "price"}).value == "2",
         "a region is ready without writes that a serving region got during its pause");
}

void cut_follows_start(uint64_t seed) {
  OutageStage at(seed);
  at.kill({0, 1, 2, 3, 4, 5});
  at.start({0, 1, 2, 3, 4, 5});
  const auto health = [&](uint32_t machine) { return at.world.engine(machine).health(); };
  // The cut comes when one region is confirmed, and the other still waits for a report.
  uint32_t provisional = 0;
  const auto is_uneven = [&] {
    for (provisional = 0; provisional < 6; ++provisional)
      if (at.world.serves(provisional) && at.world.serves(5 - provisional) &&
          health(provisional).is_ready() && health(provisional).is_provisional &&
          !health(5 - provisional).is_provisional)
        return true;
    return false;
  };
  if (!at.world.run_until(is_uneven, Duration::seconds(5), Duration::millis(5))) return;
  for (uint32_t i = 0; i < 3; ++i) at.cut_from_abroad(i, true);
  at.world.run_for(Duration::seconds(10));
  at.write_backlog(30);
  for (uint32_t i = 0; i < 3; ++i) at.cut_from_abroad(i, false);
  expect(!at.world.run_until([&] { return health(provisional).is_out(); }, Duration::seconds(10)),
         "a cut takes a region out that has missed no write");
}

void cut_precedes_reports(uint64_t seed) {
  OutageStage at(Stage::options(seed, 3, 1));
  at.kill({0, 1, 2});
  at.start({0, 1, 2});
  const auto is_provisional = [&](uint32_t machine) {
    return at.world.engine(machine).health().is_provisional;
  };
  const auto are_all_ready = [&] {
    for (uint32_t i = 0; i < 3; ++i)
      if (!at.world.serves(i) || at.state(i) != HealthState::serving) return false;
    return true;
  };
  expect(at.world.run_until(are_all_ready, Duration::seconds(8), Duration::millis(5)),
         "a region is not ready");
  const uint32_t reader = is_provisional(0) ? 0 : is_provisional(1) ? 1 : 2;
  at.world.cut(reader, (reader + 1) % 3);
  const auto asks_for_relay = [&] { return at.world.engine(reader).health().absent_regions != 0; };
  expect(!at.world.run_until(asks_for_relay, Duration::seconds(10), Duration::millis(20)),
         "a cut after a start makes a ready region ask for a relay");
}

void quorum_flaps(uint64_t seed) {
  OutageStage at(seed);
  int returns = 0;
  bool was_ready = false;
  const auto count_returns = [&] {
    const bool is_ready = at.count(HealthState::serving) > 0;
    returns += is_ready && !was_ready ? 1 : 0;
    was_ready = is_ready;
    return false;
  };
  for (int flap = 0; flap < 12; ++flap) {
    at.kill({1, 2});
    at.world.run_for(Duration::seconds(5));
    was_ready = false;
    at.start({1, 2});
    at.world.run_until(count_returns, Duration::seconds(5));
  }
  expect(returns <= 3, "a flapping region has returned " + std::to_string(returns) + " times");
  expect(at.reaches(0, HealthState::serving, 30), "a region that has become stable stays out");
}

void cut_off_site_is_down(uint64_t seed) {
  WorldOptions options = Stage::options(seed, 1, 3);
  options.stretched = options.by_slots = true;
  OutageStage at(options);
  at.world.cut(0, 1);
  at.world.cut(0, 2);
  expect(at.reaches(0, HealthState::down, 5), "a site that is cut off is not down");
  expect(at.reaches(1, HealthState::serving, 5), "the other sites are not ready");
  at.world.join(0, 1);
  at.world.join(0, 2);
  expect(!at.reaches(0, HealthState::returning, 10) && at.state(0) == HealthState::serving,
         "a site does not serve at once after a cut");
}

}  // namespace atolldb::sim
