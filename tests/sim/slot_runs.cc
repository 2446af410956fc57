#include "tests/sim/slot_runs.h"

#include <utility>

#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

WorldOptions with_cluster_ports(uint64_t seed) {
  WorldOptions out = Stage::options(seed, 1, 3);
  out.nodes = out.zones = seed % 2 == 0 ? 5 : 3;
  out.partitions = 16;
  out.by_slots = out.has_cluster_ports = true;
  return out;
}

class SlotStage : public Stage {
 public:
  explicit SlotStage(uint64_t seed) : Stage(with_cluster_ports(seed)) {}

  // A peer stalls meanwhile, and so learns of the stop late.
  void stop(uint32_t machine) {
    world.announce_stop(machine);
    watch(300, true);
    for (uint32_t asked = 0; asked < world.machines(); ++asked)
      for (size_t database = 0; database < kDatabases; ++database)
        expect(primary_at(asked, database) != machine, "a Sentinel names a stopping node");
    const uint32_t slow = (machine + 1) % world.machines();
    world.pause(slow);
    world.withdraw(machine);
    watch(150 + dice.below(200), true);
    world.resume(slow);
    watch(700, true);
    expect(world.slot_map(machine).is_withdrawn, "a stopping node keeps its slots");
    expect_leaders_own(machine);
    world.drain(machine);
    watch(500 + dice.below(1000), true);
    expect(!world.running(machine), "a node does not stop");
    world.start(machine);
  }

  void kill(uint32_t machine) {
    world.kill(machine, false);
    const bool stays_away = dice.below(2) == 0;
    watch(stays_away ? 1000 : dice.below(300), false);
    if (stays_away) expect_leaders_own(machine);
    world.start(machine);
    watch(2000, false);
  }

  void kill_beside_new_node(uint32_t machine) {
    world.kill(machine, false);
    world.start(machine);
    const auto serves = [&] {
      return world.running(machine) && world.sentinel_map(machine).primaries[1].has_value();
    };
    expect(world.run_until(serves, Duration::seconds(10), Duration::millis(10)),
           "a new node names no primary");
    const uint32_t peer = (machine + 1) % world.machines();
    world.kill(peer, false);
    watch(2000, false);
    expect_no_dismissal();
    world.start(peer);
    watch(5000, false);
  }

  // A client has asked another node for the primary.
  void cut_off(uint32_t machine) {
    world.sentinel_map((machine + 1) % world.machines()).askers["127.0.0.7"] = Instant::never();
    add_services();
    watch(500, false);
    expect_services_shared();
    for (uint32_t other = 0; other < world.machines(); ++other)
      if (other != machine) world.cut(machine, other);
    watch(2500, false);
    expect(world.slot_map(machine).is_down, "a node that is cut off offers its map");
    expect(!world.sentinel_map(machine).primaries[1], "a node that is cut off names a primary");
    expect_leaders_own(machine);
    watch(1000, false);
    const auto& hosts = world.sentinel_map(machine).client_hosts;
    expect(hosts.size() == 1 && hosts.contains("127.0.0.7"), "a node does not know the Sentinel clients");
    expect(std::exchange(world.sentinel_map(machine).must_dismiss, false),
           "a node that is cut off keeps its clients");
    watch(1500, false);
    expect_no_dismissal();
  }

  void settle() {
    watch(5000, true);
    watch(500, false);
    expect_leaders_own(world.machines());
    expect(unanswered_ == 0, "planned work fails or delays a request");
    expect_no_dismissal();
  }

 private:
  // Each node is asked for a name of its own, and makes a failover that differs from the others in its epoch.
  void add_services() {
    for (uint32_t machine = 0; machine < world.machines(); ++machine) {
      topology::SentinelMap& map = world.sentinel_map(machine);
      map.names.insert(world.name(machine));
      map.failovers["db1"] = {.target = "db1", .number = 1, .epoch = machine};
      map.has_news = true;
    }
  }

  void expect_services_shared() const {
    for (uint32_t machine = 0; machine < world.machines(); ++machine) {
      const topology::SentinelMap& map = world.sentinel_map(machine);
      expect(map.names.size() == world.machines(), "a Sentinel lacks a service name");
      expect(map.failovers.at("db1").epoch + 1 == world.machines(), "the Sentinels disagree on a failover");
    }
  }

  void expect_no_dismissal() const {
    for (uint32_t machine = 0; machine < world.machines(); ++machine)
      expect(!world.sentinel_map(machine).must_dismiss, "a node dismisses its clients without a new outage");
  }

  uint32_t owner_at(uint32_t machine, size_t partition) const {
    const topology::SlotMap& map = world.slot_map(machine);
    return world.machine(map.members[map.routes[partition].owner].number);
  }

  uint32_t primary_at(uint32_t machine, size_t database) const {
    const topology::SentinelMap& map = world.sentinel_map(machine);
    expect(map.primaries.at(database).has_value(), "a Sentinel names no primary");
    return world.machine(map.members[map.primaries.at(database).value_or(0)].number);
  }

  // Returns the machine at which a client's redirections end.
  uint32_t follow(uint32_t machine, size_t partition) const {
    for (uint32_t hops = 0; world.running(machine) && world.slot_map(machine).routes[partition].redirects;
         ++hops) {
      expect(hops < world.machines(), "redirections form a loop");
      machine = owner_at(machine, partition);
    }
    return machine;
  }

  void expect_leaders_own(uint32_t absent) const {
    for (uint32_t machine = 0; machine < world.machines(); ++machine)
      for (size_t partition = 0; partition < world.options().partitions && machine != absent; ++partition) {
        const uint32_t owner = owner_at(machine, partition);
        expect(owner != absent && world.slot_map(owner).routes[partition].is_led_here &&
                   follow(machine, partition) == owner && !world.slot_map(machine).is_down,
               world.name(machine) + " does not send clients to the coordinator");
        expect(primary_at(machine, partition) == owner, "a Sentinel does not name the coordinator");
      }
  }

  void increment() {
    const auto asked = static_cast<uint32_t>(dice.below(world.machines()));
    if (!world.running(asked) || world.draining(asked) || world.slot_map(asked).is_down) return;
    region::Request request{.op = region::Op::add, .key = Key("key" + std::to_string(dice.below(100)))};
    request.amount = 1;
    const uint32_t owner = follow(asked, raw(world.topology().placement.place(request.key).partition));
    ++unanswered_;
    world.request(
        owner, std::move(request),
        [this, due = world.now() + Duration::seconds(1)](const region::Response* response) {
          if (response != nullptr && response->outcome == region::Outcome::done && world.now() <= due)
            --unanswered_;
        });
  }

  void watch(uint64_t ms, bool under_load) {
    for (uint64_t step = 0; step < ms / 5; ++step) {
      if (under_load && step % 4 == 0) increment();
      world.run_for(Duration::millis(5));
      for (uint32_t machine = 0; machine < world.machines(); ++machine)
        for (size_t partition = 0; partition < world.options().partitions; ++partition)
          follow(machine, partition);
    }
  }

  size_t unanswered_ = 0;
};

}  // namespace

void slot_maps_follow(uint64_t seed) {
  SlotStage at(seed);
  const auto any = [&] { return static_cast<uint32_t>(at.dice.below(at.world.machines())); };
  at.settle();
  for (int round = 0; round < 2; ++round) {
    at.stop(any());
    at.settle();
    at.kill(any());
    at.settle();
  }
  at.kill_beside_new_node(any());
  at.cut_off(any());
}

}  // namespace atolldb::sim
