#include "tests/sim/disaster_runs.h"

#include <map>

#include "region/core/formats/message.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

// No operator acts unless the run says so. All nodes hold one key, which `leader` coordinates.
class DisasterStage : public Stage {
 public:
  DisasterStage(uint64_t seed, uint32_t regions, uint32_t nodes)
      : Stage(unattended(options(seed, regions, nodes))), leader(set(0, "key", "old")) {
    settle();
  }

  // Other regions log a node's position every ten seconds.
  void settle() { world.run_for(Duration::seconds(12)); }
  void empty(std::initializer_list<uint32_t> machines) {
    for (const uint32_t machine : machines) {
      world.kill(machine, true);
      world.wipe(machine);
      world.start(machine);
    }
    settle();
  }
  void restart(std::initializer_list<uint32_t> machines) {
    for (const uint32_t machine : machines) {
      world.kill(machine, true);
      world.start(machine);
    }
    settle();
  }
  void forget_disk(uint32_t machine, const std::string& dead = "") {
    expect(call(machine, {.op = region::Op::forget_disk, .value = dead}).found, "a node has not waited");
  }
  bool reports_loss(uint32_t machine) { return status(machine)["lost_writes"] == true; }
  void expect_service() {
    expect(wait([this] { return world.serving(); }), "the cluster does not serve again");
    expect(call(0, {.op = region::Op::get, .key = Bytes("key")}).value == "old", "surviving data is gone");
  }

  region::FrameHeader next_header(uint32_t from) {
    region::FrameHeader header;
    world.network().loses = [&](uint32_t sender, uint32_t, BytesView frame) {
      if (const auto decoded = region::decode_header(frame); decoded && sender == from) header = *decoded;
      return false;
    };
    world.run_for(Duration::seconds(1));
    world.network().loses = nullptr;
    return header;
  }
  // An engine cannot be copied, so a witness remembers a future that the machine has not had.
  void roll_back(uint32_t machine, uint32_t witness) {
    const uint32_t random = next_header(machine).random;
    const region::FrameHeader header = next_header(witness);
    Bytes frame = region::encode_header(header);
    encode(region::Witnessed{header.random, random, 1'000, {}}, frame);
    send(witness, machine, frame);
    settle();
  }

  const uint32_t leader;

 private:
  static WorldOptions unattended(WorldOptions chosen) {
    chosen.accepts_losses = false;
    return chosen;
  }
};

void hold_the_only_region(uint64_t seed) {
  DisasterStage s(seed, 1, 3);
  s.empty({0});
  expect(s.world.has_vote(0) && !s.reports_loss(0), "one lost disk of three needs an operator");
  s.empty({0, 1});
  s.restart({0});
  expect(!s.world.has_vote(0) && !s.world.has_vote(1), "the only region serves although it has lost writes");
  for (const uint32_t machine : {0U, 1U}) s.forget_disk(machine);
  s.expect_service();
  expect(!s.reports_loss(0) && !s.reports_loss(1), "an accepted loss is still reported");
  s.empty({1, 2});
  expect(!s.world.has_vote(1), "one acceptance covers a later loss");
}

void report_a_loss_until_accepted(uint64_t seed) {
  for (const uint32_t nodes : {1U, 3U}) {
    DisasterStage s(seed, 2, nodes);
    s.empty({0, nodes - 1});
    s.expect_service();
    s.restart({0});
    expect(s.reports_loss(0), "a region is silent about its loss");
    s.forget_disk(0);
    s.settle();
    s.restart({0});
    expect(!s.reports_loss(0), "a restart forgets that the loss was accepted");
  }
}

void learn_of_a_loss_late(uint64_t seed) {
  DisasterStage s(seed, 1, 3);
  s.world.kill(2, true);
  s.empty({0, 1});
  s.set(0, "longer than the lost log", Bytes(20'000, 'x'));
  s.restart({2});
  s.restart({0, 1});
  expect(s.reports_loss(0) && s.reports_loss(1), "new disks pass for the disks that they have replaced");
}

void recover_without_a_dead_replica(uint64_t seed) {
  DisasterStage s(seed, 1, 3);
  s.world.kill(2, true);
  s.empty({0});
  expect(!s.world.has_vote(0), "a node votes although only a stopped replica may have its writes");
  s.forget_disk(0, s.world.name(2));
  s.expect_service();
}

void recover_all_regions_at_once(uint64_t seed) {
  DisasterStage s(seed, 2, 2);
  for (const uint32_t machine : {2U, 3U}) {
    for (const uint32_t far : {0U, 1U}) s.world.cut(machine, far);
  }
  // Each node that was rolled back still has its data, but no region has a voter.
  std::vector<region::FrameHeader> headers(s.world.machines());
  for (uint32_t i = 0; i < headers.size(); ++i) headers[i] = s.next_header(i);
  for (uint32_t i = 0; i < headers.size(); ++i) {
    Bytes frame = region::encode_header(headers[i]);
    encode(region::Witnessed{headers[i].random, headers[i ^ 1U].random, 1'000, {}}, frame);
    s.send(i, i ^ 1U, frame);
  }
  s.settle();
  expect(s.status(0)["awaits_regions"] == true, "a region does not wait for the other region's data");
  for (const uint32_t machine : {2U, 3U}) {
    for (const uint32_t far : {0U, 1U}) s.world.join(machine, far);
  }
  s.expect_service();
}

void vote_while_recovering(uint64_t seed) {
  DisasterStage s(seed, 2, 3);
  for (const uint32_t machine : {3U, 4U, 5U}) s.world.kill(machine, true);
  s.empty({0, 1});
  expect(s.status(0)["awaits_regions"] == true, "a node does not say that it waits for a dead region");
  expect(s.world.ask_vote(0, {1, 7, {}}).promised == 0, "a recovering node votes on any topology");
  expect(s.world.ask_vote(0, {1, 7, {}, true}).promised == 7, "a recovering node cannot give up a region");
}

void roll_back_the_only_replica(uint64_t seed) {
  DisasterStage s(seed, 2, 1);
  const auto start = s.status(0)["start"];
  s.roll_back(0, 1);
  expect(s.status(0)["start"] > start, "a node goes on issuing dots after a rollback");
  expect(s.reports_loss(0), "a rollback of the only replica is not reported");
  s.expect_service();
}

void roll_back_one_of_three(uint64_t seed) {
  DisasterStage s(seed, 1, 3);
  const auto start = s.status(s.leader)["start"];
  bool is_fetched_again = false;
  s.world.on_line = [&](Instant, uint32_t, LogLevel, std::string_view text) {
    is_fetched_again |= text.starts_with("a damaged row was found");
  };
  region::FrameHeader forgotten = s.next_header(s.leader);
  forgotten.synced.value += 100'000;
  s.send(s.leader, (s.leader + 1) % 3, region::encode_header(forgotten));
  s.settle();
  s.world.on_line = nullptr;
  expect(s.status(s.leader)["start"] > start, "a node ignores that a peer knows a longer log");
  expect(is_fetched_again, "a node keeps a partition in which it may have reused dots");
  s.expect_service();
  expect(s.holders("key", "old") == 3 && !s.reports_loss(s.leader), "one rollback of three is not repaired");
}

// A quorum returns with older disks, while the only witness is stopped or cut off.
void learn_of_a_rollback_late(uint64_t seed) {
  for (const bool is_stopped : {true, false}) {
    DisasterStage s(seed, 1, 3);
    const World::Image images[] = {s.world.image(0), s.world.image(1)};
    s.set(0, "later", "value");
    s.settle();
    for (const uint32_t machine : {0U, 1U}) {
      s.world.cut(machine, 2);
      s.world.kill(machine, true);
      s.world.restore(machine, images[machine]);
    }
    for (const uint32_t machine : {0U, 1U}) s.world.start(machine);
    s.settle();
    if (is_stopped) s.restart({2});
    for (const uint32_t machine : {0U, 1U}) s.world.join(machine, 2);
    s.settle();
    expect(s.reports_loss(0) && s.reports_loss(1), "nodes have served from older disks, and do not say so");
    for (const uint32_t machine : {0U, 1U}) s.forget_disk(machine);
    s.expect_service();
    expect(s.holders("later", "value") == 3, "the write that the witness has kept does not return");
  }
}

// One witness finds the older disk at once. The second witness returns later, and knows nothing new.
void recover_before_the_second_witness(uint64_t seed) {
  DisasterStage s(seed, 1, 3);
  const World::Image image = s.world.image(0);
  s.set(0, "later", "value");
  s.settle();
  for (const uint32_t machine : {0U, 2U}) s.world.kill(machine, true);
  s.world.restore(0, image);
  for (const uint32_t machine : {0U, 2U}) {
    s.world.start(machine);
    s.settle();
  }
  s.expect_service();
  expect(!s.reports_loss(0), "a node reports a loss although it has never served from its older disk");
}

const std::map<std::string, void (*)(uint64_t), std::less<>>& disaster_scripts() {
  static const std::map<std::string, void (*)(uint64_t), std::less<>> kRuns{
      {"disaster: only region", hold_the_only_region},
      {"disaster: one of two regions", report_a_loss_until_accepted},
      {"disaster: late witness", learn_of_a_loss_late},
      {"disaster: late rollback", learn_of_a_rollback_late},
      {"disaster: second witness", recover_before_the_second_witness},
      {"disaster: dead replica", recover_without_a_dead_replica},
      {"disaster: all regions", recover_all_regions_at_once},
      {"disaster: dead region", vote_while_recovering},
      {"disaster: long rollback", roll_back_the_only_replica},
      {"disaster: short rollback", roll_back_one_of_three}};
  return kRuns;
}

}  // namespace

std::vector<std::string> disaster_runs() {
  std::vector<std::string> out;
  for (const auto& [name, script] : disaster_scripts()) out.push_back(name);
  return out;
}

std::optional<std::string> run_disaster(std::string_view name, uint64_t seed) {
  const auto at = disaster_scripts().find(name);
  if (at == disaster_scripts().end()) return "there is no run " + std::string(name);
  return what_fails([&] { at->second(seed); });
}

}  // namespace atolldb::sim
