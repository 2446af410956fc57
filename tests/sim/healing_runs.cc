#include "tests/sim/healing_runs.h"

#include <map>

#include "region/request/request_revision.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

constexpr uint32_t kHealingKeys = 40;

struct WardSize {
  uint32_t regions = 1, nodes = 5, zones = 5, partitions = 32;
  int64_t out_after_s = 5;
  bool strict_disks = false, clones = false;
};

// Machine 0 has the lowest number, so it is the steward of region 0.
class Ward : public Stage {
 public:
  Ward(uint64_t seed, const WardSize& size) : Stage(options_of(seed, size)) {}

  void pass(int64_t seconds) { world.run_for(Duration::seconds(seconds)); }
  void await(const std::function<bool()>& condition, int64_t seconds, const std::string& what) {
    expect(world.run_until(condition, Duration::seconds(seconds), Duration::millis(20)), what);
  }
  bool is_out(uint32_t machine) const { return world.revision().is_out(world.node(machine)); }
  void await_out(uint32_t machine, int64_t seconds = 30) {
    await([&] { return is_out(machine) && !world.revision().moves(); }, seconds,
          world.name(machine) + " has not gone out of the ring");
  }
  void await_in(uint32_t machine, int64_t seconds = 30) {
    await([&] { return !is_out(machine) && !world.revision().moves(); }, seconds,
          world.name(machine) + " has not come back into the ring");
  }
  std::string reason(uint32_t machine = 0) { return status(machine)["healing"].value("reason", ""); }
  // Lets the time pass, in which no revision may follow. The steward then gives this reason.
  void expect_waiting(int64_t seconds, const std::string& why, uint32_t steward = 0) {
    const uint64_t number = world.revision().number;
    pass(seconds);
    expect(world.revision().number == number,
           "a revision has followed although the steward has to wait: " + why);
    expect(reason(steward) == why, "the steward waits for \"" + reason(steward) + "\", expected " + why);
  }

  void write_all(BytesView value) {
    for (uint32_t k = 0; k < kHealingKeys; ++k) set(0, "key " + std::to_string(k), value);
  }
  void expect_three_copies(BytesView value) {
    for (uint32_t k = 0; k < kHealingKeys; ++k) {
      size_t copies = 0;
      for (uint32_t i = 0; i < world.options().nodes; ++i) {
        if (!world.running(i)) continue;
        const auto found =
            nlohmann::json::parse(world.ask(i, region::Op::inspect, Bytes("key " + std::to_string(k))));
        copies += found.value("value", "") == value ? 1 : 0;
      }
      expect(copies == 3, "a key has " + std::to_string(copies) + " copies");
    }
  }

  // Cuts or joins all links inside region 0 for which `is_meant` holds.
  void set_links(bool cut, const std::function<bool(uint32_t, uint32_t)>& is_meant) {
    for (uint32_t a = 0; a < world.options().nodes; ++a)
      for (uint32_t b = a + 1; b < world.options().nodes; ++b)
        if (is_meant(a, b)) cut ? world.cut(a, b) : world.join(a, b);
  }
  // Returns the next revision, in which the machine is held for so long.
  topology::Revision with_hold(uint32_t machine, int64_t seconds) {
    topology::Revision next = world.revision();
    ++next.number;
    next.holds.push_back({world.node(machine),
                          world.clock(0).now(world.now()).wall_ms + static_cast<uint64_t>(seconds) * 1000});
    return next;
  }

 private:
  static WorldOptions options_of(uint64_t seed, const WardSize& size) {
    WorldOptions out = Stage::options(seed, size.regions, 3);
    out.nodes = size.nodes;
    out.zones = size.zones;
    out.strict_disks = size.strict_disks;
    out.clones = size.clones;
    out.partitions = size.partitions;
    out.out_after = Duration::seconds(size.out_after_s);
    return out;
  }
};

// The first of two nodes is a quorum by itself. Its proposal stands for the claim of a token.
void lone_quorum_proposes(uint64_t seed) {
  Stage stage(Stage::options(seed, 2, 1));
  World& world = stage.world;
  uint64_t number_of_revision = 0;
  world.answer_join = [&](BytesView, const topology::Revision& now, uint64_t, const auto& propose) {
    number_of_revision = now.number;
    topology::Revision next = now;
    ++next.number;
    return Result<Bytes>(propose(std::move(next)));
  };
  world.kill(0, true);
  world.start(0);
  world.run_for(Duration::seconds(5));
  const auto chooses_within = [&](int64_t ms) {
    const uint64_t number = number_of_revision;
    for (int64_t waited_ms = 0; waited_ms < ms && number_of_revision == number; waited_ms += 100) {
      stage.call(0, {.op = region::Op::join});
      world.run_for(Duration::millis(100));
    }
    return number_of_revision > number;
  };
  expect(chooses_within(500), "a node with a witness chooses no revision");
  world.run_for(Duration::seconds(3));
  world.kill(1, true);
  number_of_revision = stage.status(0)["file_number"];
  expect(!chooses_within(1'500), "a node chooses a revision before any peer can have voted");
  expect(chooses_within(3'000), "a lone quorum waits for a dead peer");
}

void two_nodes_die_and_return(uint64_t seed) {
  Ward ward(seed, {.out_after_s = 10});
  ward.write_all("first");
  ward.world.kill(4, true);
  ward.pass(9);
  expect(!ward.is_out(4), "a node goes out before its time");
  ward.await_out(4, 51);
  ward.expect_three_copies("first");
  ward.world.kill(3, true);
  ward.expect_waiting(20, "too_many_out");
  ward.write_all("second");
  ward.world.start(3);
  ward.world.start(4);
  ward.await_in(4);
  ward.pass(3);
  ward.expect_three_copies("second");
}

void node_restarts_with_strict_disks(uint64_t seed) {
  Ward ward(seed, {.partitions = 8, .strict_disks = true});
  ward.world.kill(4, true);
  ward.await_out(4);
  ward.world.kill(1, false);
  ward.world.start(1);
  ward.await([&] { return ward.world.has_vote(1); }, 10, "a node that starts waits for a node that is out");
}

void steward_dies(uint64_t seed) {
  Ward ward(seed, {.nodes = 7, .zones = 7});
  ward.world.kill(0, true);
  ward.await([&] { return ward.is_out(0); }, 20, "no other node has become the steward");
  ward.world.kill(1, false);
  ward.pass(2);
  ward.world.start(1);
  ward.await_out(0);
}

// Both sides reach the other regions, which are enough to agree on a revision.
void region_splits(uint64_t seed) {
  Ward ward(seed, {.regions = 3});
  ward.set_links(true, [](uint32_t a, uint32_t b) { return a < 2 && b >= 2; });
  ward.expect_waiting(15, "minority");
  expect(ward.reason(2) == "no_quorum", "the majority does not say that partitions lack a quorum");
}

void steward_alone_misses_a_node(uint64_t seed) {
  Ward ward(seed, {});
  ward.world.cut(0, 3);
  ward.expect_waiting(20, "disputed");
}

void network_returns_unevenly(uint64_t seed) {
  Ward ward(seed, {.out_after_s = 30});
  ward.set_links(true, [](uint32_t, uint32_t) { return true; });
  ward.pass(40);
  ward.set_links(false, [](uint32_t, uint32_t b) { return b != 4; });
  ward.expect_waiting(25, "");
}

void node_is_held(uint64_t seed) {
  Ward ward(seed, {});
  const topology::Revision held = ward.with_hold(4, 25);
  expect(ward.world.agree(held), "the nodes refuse a hold");
  ward.world.take(held, seed);
  ward.world.apply_again();
  ward.world.kill(4, true);
  ward.expect_waiting(20, "held");
  ward.await_out(4);
}

void node_is_out_by_hand(uint64_t seed) {
  Ward ward(seed, {});
  ward.write_all("first");
  expect(ward.world.set_out({{ward.world.node(0), true}}, seed), "the nodes refuse to take a node out");
  ward.pass(2);  // Only some nodes were given the file, and they pass it on.
  ward.expect_waiting(10, "");
  ward.write_all("second");  // The node that is out forwards these.
  expect(ward.status(0)["partitions"] == 0 && ward.status(0)["ready"],
         "a node that is out does not only forward");
}

// The node holds no partition, so its removal moves nothing. Its clients send reads until it refuses one.
void forwarding_node_is_removed(uint64_t seed) {
  constexpr uint32_t kLeaver = 4;
  Ward ward(seed, {.partitions = 8, .out_after_s = 600});
  World& world = ward.world;
  expect(world.set_out({{world.node(kLeaver), true}}, seed), "the nodes refuse to take a node out");
  ward.await([&] { return world.end_change(); }, 30, "the node has not gone out of the ring");
  ward.pass(2);
  uint64_t sent = 0, answered = 0;
  bool refuses = false;
  const Duration pause = world.options().network.local_delay;  // Some read is always on its way to a peer.
  const auto read_for = [&](Duration time) {
    for (const Instant end = world.now() + time; world.now() < end; world.run_for(pause))
      if (!refuses)
        world.request(kLeaver, {.op = region::Op::get, .key = Bytes("key " + std::to_string(++sent))},
                      [&, due = world.now() + Duration::millis(100)](const region::Response* reply) {
                        answered += reply != nullptr && world.now() < due ? 1 : 0;
                        refuses = refuses || reply == nullptr || reply->outcome != region::Outcome::done;
                      });
  };
  read_for(Duration::millis(20));
  expect(!refuses, "a node that is out does not forward");

  topology::Topology file = world.revision().file;
  file.nodes.pop_back();
  file.regions[0].nodes.pop_back();
  expect(world.apply(file, seed), "the nodes refuse to remove the node");
  world.apply_again();
  for (int looks = 0; looks < 50 && !world.end_change(); ++looks) read_for(Duration::millis(100));
  expect(world.revision().has_left(world.node(kLeaver)), "the removal does not end");
  ward.pass(2);
  expect(answered == sent,
         "G2: " + std::to_string(sent - answered) + " forwarded reads get no answer in time");
}

// All frames for a node reach its clone, so the node goes out of the ring without learning of it.
void clone_takes_the_address(uint64_t seed) {
  Ward ward(seed, {.out_after_s = 1, .clones = true});
  ward.world.start_clone(1, UINT64_MAX);
  ward.await([&] { return ward.is_out(1); }, 6, "the node has not gone out of the ring");
  ward.await([&] { return !ward.world.running(ward.world.clone_of(1)); }, 10, "G12: the clone keeps running");
  ward.await_in(1, 90);
}

void node_returns_briefly(uint64_t seed) {
  Ward ward(seed, {.partitions = 8, .out_after_s = 100});
  ward.world.kill(4, true);
  ward.await_out(4, 130);
  ward.world.start(4);
  ward.expect_waiting(9, "");
  ward.await_in(4);
}

void node_crashes_in_a_loop(uint64_t seed) {
  Ward ward(seed, {.partitions = 8, .out_after_s = 40});
  for (int round = 0; round < 8 && !ward.is_out(4); ++round) {
    ward.world.kill(4, true);
    ward.pass(10);
    ward.world.start(4);
    ward.pass(2);
  }
  expect(ward.is_out(4), "a node that crashes again and again stays in the ring");
}

void returning_node_dies(uint64_t seed) {
  Ward ward(seed, {.out_after_s = 10});
  ward.write_all("first");
  ward.world.kill(4, true);
  ward.await_out(4, 40);
  ward.world.start(4);
  ward.await([&] { return !ward.is_out(4); }, 20, "the node does not begin to come in");
  ward.world.kill(4, true);
  ward.expect_waiting(8, "newcomer_down");
  ward.await_out(4);
  ward.pass(3);
  ward.expect_three_copies("first");
}

void zone_fails(uint64_t seed) {
  Ward ward(seed, {.nodes = 6, .zones = 3});
  ward.world.kill(5, true);
  ward.await_out(5);
  ward.world.kill(2, true);
  ward.expect_waiting(15, "zone_down");
}

void disk_is_small(uint64_t seed) {
  Ward ward(seed, {});
  ward.world.disk(2).capacity_bytes = ward.world.disk(2).used_bytes() + (uint64_t{100} << 20);
  ward.world.disk(3).capacity_bytes = ward.world.disk(3).used_bytes() + (uint64_t{100} << 20);
  ward.world.kill(4, true);
  ward.expect_waiting(15, "disk_space");
  ward.world.disk(2).capacity_bytes = ward.world.disk(3).capacity_bytes = UINT64_MAX;
  ward.await_out(4);
}

void two_nodes_die_at_once(uint64_t seed) {
  Ward ward(seed, {});
  ward.world.kill(3, true);
  ward.world.kill(4, true);
  ward.expect_waiting(15, "no_quorum");
  ward.world.start(3);
  ward.await_out(4);
}

// All nodes have accepted the revision, and its proposer has stopped before it told anybody.
topology::Revision leave_proposal(Ward& ward, bool by_steward) {
  topology::Revision begun = ward.with_hold(1, 3'600);
  if (by_steward) begun.steward_number = begun.number;
  for (uint32_t i = 0; i < ward.world.machines(); ++i)
    ward.world.ask_vote(i, {begun.number, 1, region::encode_revision(begun)});
  return begun;
}

void operator_was_interrupted(uint64_t seed) {
  Ward ward(seed, {});
  const topology::Revision begun = leave_proposal(ward, false);
  ward.world.kill(4, true);
  ward.expect_waiting(15, "begun_by_operator");
  ward.world.take(begun, seed);
  ward.await_out(4);
}

void steward_was_interrupted(uint64_t seed) {
  Ward ward(seed, {});
  leave_proposal(ward, true);
  ward.await([&] { return ward.world.revision().number == 1; }, 10, "nobody completes a steward's proposal");
  expect(!ward.world.revision().holds.empty(), "a revision that was agreed on has been replaced");
}

// The operator has not waited for the change, which therefore has arrived and not ended.
void operator_has_left(uint64_t seed) {
  Ward ward(seed, {.nodes = 6, .zones = 6});
  expect(ward.world.set_out({{ward.world.node(5), true}}, seed), "the nodes refuse to take a node out");
  ward.expect_waiting(15, "");
  ward.world.kill(4, true);
  ward.await_out(4);
}

void file_was_edited(uint64_t seed) {
  Ward ward(seed, {});
  topology::Topology edited = ward.world.revision().file;
  edited.outbox_bytes_max *= 2;
  ward.world.give_topology(2, edited);
  ward.world.kill(2, false);
  ward.world.start(2);
  ward.world.kill(4, true);
  ward.expect_waiting(15, "files_differ");
}

void node_dies_after_new_file(uint64_t seed) {
  Ward ward(seed, {});
  ward.pass(4);  // Nodes that have just met report their files often.
  topology::Topology file = ward.world.revision().file;
  file.outbox_bytes_max *= 2;
  expect(ward.world.apply(file, seed), "the nodes refuse another file");
  ward.pass(2);  // Only some nodes were given the file, and they pass it on.
  ward.world.kill(4, true);
  ward.await([&] { return ward.is_out(4); }, 12, "the steward waits although all nodes have the same file");
}

// The first two regions lose a node each while the third is dead. Then the first region is left alone.
void regions_heal_in_turn(uint64_t seed) {
  Ward ward(seed, {.regions = 3, .nodes = 4, .zones = 4, .partitions = 8});
  for (const uint32_t machine : {3U, 7U, 8U, 9U, 10U, 11U}) ward.world.kill(machine, true);
  ward.await([&] { return ward.is_out(3) && ward.is_out(7) && !ward.world.revision().moves(); }, 50,
             "two regions do not both heal");
  expect(!ward.world.two_revisions(), "two stewards have agreed on different revisions");
  ward.pass(2);  // The first region has to hear that the change has ended.
  for (const uint32_t machine : {4U, 5U, 6U}) ward.world.kill(machine, true);
  ward.world.start(3);
  ward.expect_waiting(15, "no_agreement");
}

void quorums_change(uint64_t seed) {
  Ward ward(seed, {.nodes = 3, .zones = 3, .partitions = 256, .out_after_s = 0});
  topology::Topology file = ward.world.revision().file;
  file.regions[0].r = 3;
  expect(ward.world.apply(file, seed), "the nodes refuse other quorums");
  expect(ward.world.run_until([&] { return ward.world.end_change(); }, Duration::seconds(2),
                              Duration::millis(500)),
         "a change that moves no data takes more than two seconds");
}

using HealingRun = void (*)(uint64_t);
const std::map<std::string, HealingRun, std::less<>>& all_healing_runs() {
  static const std::map<std::string, HealingRun, std::less<>> kRuns{
      {"healing: two kills", two_nodes_die_and_return},
      {"healing: dead steward", steward_dies},
      {"healing: strict disks", node_restarts_with_strict_disks},
      {"healing: split", region_splits},
      {"healing: one link", steward_alone_misses_a_node},
      {"healing: outage", network_returns_unevenly},
      {"healing: hold", node_is_held},
      {"healing: clone", clone_takes_the_address},
      {"healing: by hand", node_is_out_by_hand},
      {"healing: removal", forwarding_node_is_removed},
      {"healing: brief return", node_returns_briefly},
      {"healing: crash loop", node_crashes_in_a_loop},
      {"healing: undo", returning_node_dies},
      {"healing: zone", zone_fails},
      {"healing: small disk", disk_is_small},
      {"healing: two at once", two_nodes_die_at_once},
      {"healing: interrupted operator", operator_was_interrupted},
      {"healing: interrupted steward", steward_was_interrupted},
      {"healing: lone quorum", lone_quorum_proposes},
      {"healing: absent operator", operator_has_left},
      {"healing: edited file", file_was_edited},
      {"healing: applied file", node_dies_after_new_file},
      {"healing: regions", regions_heal_in_turn},
      {"healing: quorums", quorums_change}};
  return kRuns;
}

}  // namespace

std::vector<std::string> healing_runs() {
  std::vector<std::string> names;
  for (const auto& run : all_healing_runs()) names.push_back(run.first);
  return names;
}

std::optional<std::string> run_healing(std::string_view name, uint64_t seed) {
  const auto run = all_healing_runs().find(name);
  ensure(run != all_healing_runs().end(), "a run with stewards has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim
