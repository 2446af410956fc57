#include "tests/sim/fence_runs.h"

#include <algorithm>
#include <array>

#include "tests/sim/fence_story.h"
#include "tests/sim/redis_client.h"
#include "tests/sim/run.h"
#include "tests/sim/stage.h"
#include "topology/places.h"

namespace atolldb::sim {
namespace {

// The deletes of database 0 win. Machine 0 is in the first region, and `far` is in the second.
class FenceStage : public Stage {
 public:
  FenceStage(uint64_t seed, uint32_t regions, uint32_t nodes, uint64_t cache_bytes = 0)
      : FenceStage(with_fences(seed, regions, nodes, cache_bytes)) {}
  explicit FenceStage(const WorldOptions& chosen) : Stage(chosen), far(chosen.nodes) {}

  // Returns the last word of the replies.
  Bytes run(uint32_t machine, const Bytes& lines) {
    const auto answer = std::make_shared<std::optional<RedisReply>>();
    client.send(machine, lines, [answer](const RedisReply& reply) { *answer = reply; });
    world.run_until([&] { return answer->has_value(); }, Duration::seconds(10), Duration::millis(1));
    const RedisReply reply = answer->value_or(RedisReply());
    expect(reply.is_done(), lines + " has failed: " + reply.error);
    return reply.words.empty() ? "" : reply.words.back();
  }
  void expect_everywhere(const Bytes& read, const Bytes& wanted) {
    for (uint32_t i = 0; i < world.machines(); ++i)
      if (world.running(i)) expect_reply(i, read, wanted);
  }
  void expect_reply(uint32_t machine, const Bytes& read, const Bytes& wanted) {
    const Bytes found = run(machine, read);
    expect(found == wanted,
           read + " yields '" + found + "' on " + world.name(machine) + ", not '" + wanted + "'");
  }
  void converge(Duration limit = kRepairedWithin) {
    expect(world.run_until([this] { return world.converged(); }, limit), "the regions do not converge");
  }
  // These two cut the last region off, and connect it again.
  void cut() { for_links(&World::cut); }
  void heal(Duration limit = kRepairedWithin) {
    for_links(&World::join);
    converge(limit);
  }
  void await_removal() {
    expect(wait([this] { return total("fenced_keys") == 0 && world.converged(); }, Duration::seconds(60)),
           "fences remain for a minute");
  }
  void expect_lasting(const Bytes& read, const Bytes& wanted) {
    expect_everywhere(read, wanted);
    await_removal();
    expect_everywhere(read, wanted);
  }

  const uint32_t far;
  RedisClient client{world, world.topology().regions.front()};

  static WorldOptions with_fences(uint64_t seed, uint32_t regions, uint32_t nodes, uint64_t cache_bytes) {
    WorldOptions out = options(seed, regions, nodes);
    out.partitions = 1;
    out.by_slots = true;
    out.backlog_sync_bytes = 32U << 10;
    out.databases = {{0, cache_bytes, true}};
    return out;
  }

 private:
  void for_links(void (World::*change)(uint32_t, uint32_t, bool)) {
    const uint32_t last = world.machines() - far;
    for (uint32_t i = 0; i < last * far; ++i) (world.*change)(i / far, last + i % far, true);
  }
};

void logouts_across_cut(uint64_t seed) {
  FenceStage s(seed, 2, 1);
  s.run(0, "MSET a 1 b 1 c 1 {d} 1 e 1");
  s.converge();
  s.cut();
  s.run(0, "DEL a absent\nGETDEL b\nEXPIRE c -1\nRENAME {d} {d}new\nUNLINK e");
  s.world.run_for(Duration::seconds(40));
  s.run(s.far, "SET a 2\nSET absent 2 NX\nAPPEND b 2\nSET c 2 EX 900\nSET {d} 2 XX\nSET e 2\nEXPIRE e 900");
  s.heal();
  s.expect_lasting("EXISTS a absent b c {d} e", "0");
  expect(s.world.rows_stored(0) == 1, "deleted keys leave rows");
}

void refill_behind_fence(uint64_t seed) {
  FenceStage s(seed, 2, 1);
  s.cut();
  s.run(0, "DEL k");
  s.run(0, "SET k new");
  s.expect_reply(0, "GET k", "new");
  s.run(0, "MULTI\nDEL both\nSET both new\nEXEC");
  s.run(s.far, "MSET k stale both stale");
  s.heal();
  s.expect_lasting("GET k", "new");
  s.expect_everywhere("GET both", "new");
}

// The later writes make a checkpoint, so the node cannot take the fence from its log.
void fences_after_restart(uint64_t seed) {
  FenceStage s(seed, 2, 1);
  s.cut();
  s.run(0, "DEL stored");
  for (int i = 0; i < 30; ++i) s.set(0, "filler" + std::to_string(i), Bytes(100'000, 'v'));
  s.run(0, "DEL logged");
  s.world.kill(0, true);
  s.world.start(0);
  s.world.run_for(Duration::seconds(15));
  expect(s.total("fenced_keys") == 2, "a restart changes the number of fences");
  s.run(0, "SET stored new");
  s.run(s.far, "MSET stored stale logged stale");
  s.heal();
  s.expect_lasting("GET stored", "new");
  s.expect_everywhere("EXISTS logged", "0");
}

void fences_after_failover(uint64_t seed) {
  FenceStage s(seed, 2, 3);
  const uint32_t first = s.set(0, "k", "old");
  s.cut();
  s.run(first, "DEL k gone");
  s.world.kill(first, false);
  s.world.run_for(Duration::seconds(5));
  s.run((first + 1) % 3, "SET k new");
  s.run(s.far, "MSET k stale gone stale");
  s.world.start(first);
  s.heal();
  s.expect_lasting("GET k", "new");
  s.expect_everywhere("EXISTS gone", "0");
}

// The last replica of a region writes without a coordinator.
void fences_of_weak_writes(uint64_t seed) {
  FenceStage s(seed, 2, 3);
  s.cut();
  s.run(0, "DEL k");
  s.world.run_for(Duration::seconds(1));
  for (const uint32_t machine : {1U, 2U}) s.world.kill(machine, false);
  s.world.run_for(Duration::seconds(5));
  s.run(0, "ATOLL.QUORUM 1 1\nSET k new\nDEL gone");
  s.run(s.far, "MSET k stale gone stale");
  s.world.start_all();
  s.heal();
  s.expect_lasting("GET k", "new");
  s.expect_everywhere("EXISTS gone", "0");
}

// An isolated replica takes a weak write, and its region takes that replica out of the ring.
void fences_await_excluded_node(uint64_t seed) {
  WorldOptions options = FenceStage::with_fences(seed, 2, 3, 0);
  options.nodes = 5;
  options.out_after = Duration::seconds(5);
  FenceStage s(options);
  const uint32_t isolated = s.set(0, "k", "old");
  s.converge();
  for (uint32_t other = 0; other < s.world.machines(); ++other)
    if (other != isolated) s.world.cut(isolated, other);
  s.world.run_for(Duration::seconds(4));
  s.run(isolated, "ATOLL.QUORUM 1 1\nSET k stale");
  s.run(s.far, "DEL k");
  s.world.run_for(Duration::seconds(40));
  expect(s.world.revision().is_out(s.world.node(isolated)), "the isolated node is still in the ring");
  for (uint32_t other = 0; other < s.world.machines(); ++other)
    if (other != isolated) s.world.join(isolated, other);
  s.world.run_for(Duration::seconds(30));
  s.expect_lasting("EXISTS k", "0");
}

// The second region is down, so that no removal of a fence can make up for a faulty sync.
void fences_in_sync(uint64_t seed) {
  FenceStage s(seed, 3, 1);
  s.world.kill(1, false);
  s.cut();
  s.world.run_for(Duration::seconds(12));
  for (int i = 0; i < 2'000; ++i) {
    s.set(0, "busy", Bytes(500, 'v'));
    if (i == 1'000) s.run(0, "DEL k gone\nSET k new");
  }
  s.run(2, "MSET k stale gone stale");
  s.heal(Duration::seconds(15));
  s.expect_everywhere("EXISTS gone", "0");
  s.world.start(1);
  s.converge();
  s.expect_lasting("GET k", "new");
  s.expect_everywhere("EXISTS gone", "0");
  uint64_t syncs = 0;
  for (const uint32_t machine : {0U, 2U})
    for (const auto status = s.status(machine); const auto& other : status["regions"])
      syncs += other["backlog_syncs"].get<uint64_t>();
  expect(syncs > 0, "the backlog has not travelled as a sync");
}

void hidden_bitmap_is_collected(uint64_t seed) {
  FenceStage s(seed, 2, 1);
  s.cut();
  s.run(0, "DEL k");
  for (int i = 1; i <= 20; ++i) s.run(s.far, "SETBIT k " + std::to_string(i * 100'000) + " 1");
  expect(s.world.rows_stored(s.far) > 20, "the bitmap has no extents");
  s.heal();
  s.expect_lasting("EXISTS k", "0");
  expect(s.wait([&s] { return s.world.rows_stored(0) + s.world.rows_stored(s.far) == 0; }),
         "a hidden bitmap leaves rows");
}

// Without the delete, the bits of both regions would merge.
void bitmap_behind_fence(uint64_t seed) {
  FenceStage s(seed, 2, 1);
  s.cut();
  s.run(0, "DEL k");
  s.run(0, "SETBIT k 200000 1");
  s.run(s.far, "SETBIT k 100000 1");
  s.heal();
  s.expect_lasting("BITPOS k 1", "200000");
  s.world.run_for(Duration::seconds(60));
  s.expect_everywhere("BITPOS k 1", "200000");
}

void fences_of_dead_region(uint64_t seed) {
  FenceStage s(seed, 3, 1);
  s.run(2, "DEL theirs");
  s.converge();
  s.world.kill(2, true);
  s.run(0, "DEL ours\nSET theirs new");
  s.run(1, "SET ours stale");
  s.world.run_for(Duration::seconds(40));
  expect(s.total("fenced_keys") >= 2, "fences do not wait for an absent region");
  topology::Topology file = s.world.revision().target();
  vacate(file, RegionId{2});
  expect(s.world.apply(file, seed, {RegionId{2}}), "the region cannot be given up");
  region::RegionProgress steps;
  const auto has_left = [&] {
    region::RegionReports reports;
    for (const uint32_t machine : {0U, 1U})
      reports[s.world.node(machine)] = s.world.report_on_regions(machine);
    if (const auto next = steps.note(s.world.revision(), reports)) s.world.take(*next, 0);
    s.world.apply_again();
    return !s.world.revision().changes_regions();
  };
  expect(s.wait(has_left), "the region does not leave");
  s.expect_lasting("GET theirs", "new");
  s.expect_everywhere("EXISTS ours", "0");
}

// The far coordinator has logged the save before the delete arrives, but its followers do not get the save.
void save_pending_in_horizon(uint64_t seed) {
  FenceStage s(seed, 2, 3);
  const uint32_t coordinator = s.set(s.far, "k", "old");
  s.converge();
  s.world.network().loses = [](uint32_t, uint32_t, BytesView frame) {
    return frame.find("pending-save") != BytesView::npos;
  };
  s.client.send(coordinator, "SET k pending-save XX", [](const RedisReply&) {});
  s.run(0, "DEL k");
  s.world.run_for(Duration::seconds(8));
  s.world.network().loses = {};
  s.converge();
  s.expect_lasting("EXISTS k", "0");
}

// The far region changes each key while the first region evicts that key.
void cached_keys_stay_whole(uint64_t seed) {
  FenceStage s(seed, 2, 1, 64U << 10);
  s.run(0, "MSET number 1000 text " + Bytes(5'000, 't'));
  s.run(0, "HSET hash base 1\nSADD set base\nZADD zset 1 base\nRPUSH list base\nXADD stream * base 1");
  s.converge();
  s.cut();
  s.run(s.far, "INCR number\nSETBIT text 20000 1\nHINCRBY hash n 1\nSADD set a\nZADD zset 2 a");
  s.run(s.far, "RPUSH list a\nXADD stream * a 1");
  s.world.run_for(Duration::seconds(1));
  for (int i = 0; i < 100; ++i) s.set(0, "page" + std::to_string(i), Bytes(8'000, 'p'));
  s.expect_reply(0, "EXISTS number text hash set zset list stream", "0");
  s.run(0, "FLUSHDB");
  s.heal();
  s.expect_lasting("EXISTS number hash set zset list stream", "0");
  s.expect_everywhere("GETRANGE text 0 1", "tt");
}

// Without a fence, the increment would outlive the new value's TTL.
void replaced_number_stays_whole(uint64_t seed) {
  FenceStage s(seed, 2, 1, 64U << 10);
  s.run(0, "SET k 1000");
  s.converge();
  s.cut();
  s.run(s.far, "INCR k");
  s.run(0, "SET k 1000 PX 100");
  s.world.run_for(Duration::seconds(1));
  s.heal();
  s.expect_lasting("EXISTS k", "0");
}

// The first region has no room for the fence of "k" during the outage.
void fences_of_long_outage(uint64_t seed) {
  FenceStage s(seed, 2, 1, 64U << 10);
  s.run(0, "HSET k base 1");
  s.converge();
  s.cut();
  s.run(s.far, "HSET k change 1");
  s.run(0, "DEL k");
  for (int i = 0; i < 2'000; ++i) {
    s.run(0, "DEL page:" + std::to_string(i));
    s.world.run_for(Duration::millis(10));
  }
  s.world.run_for(Duration::seconds(5));
  expect(s.total("fenced_keys") < 500 && s.world.rows_stored(0) < 500, "the fences exceed half of the cache");
  s.run(0, "SET new value");
  s.heal();
  s.expect_lasting("EXISTS k", "0");
  s.expect_everywhere("GET new", "value");
}

// The story of the general seeds runs under random faults, with almost no other load.
void fence_story_alone(uint64_t seed) {
  Scenario scenario;
  scenario.regions = {2, 3};
  scenario.nodes = {1, 3};
  scenario.partitions = scenario.operations_per_second = {1, 1};
  scenario.seconds = {8, 20};
  scenario.fault_every_ms = {300, 2'000};
  scenario.by_slots = true;
  scenario.loads = {Load{}};
  Plan plan = make_plan(scenario, seed);
  plan_fence_story(plan);
  const RunResult result = run(plan, {.keep_lines = Stage::trace_to != nullptr});
  for (const auto& [at, text] : result.lines) *Stage::trace_to << at.ns / 1'000'000 << ' ' << text << '\n';
  if (result.violation) expect(false, result.violation->property + ": " + result.violation->what);
}

struct FenceRun {
  std::string_view name;
  void (*run)(uint64_t seed);
};

constexpr std::array kFenceRuns{
    FenceRun{"fences: story", fence_story_alone},
    FenceRun{"fences: logouts", logouts_across_cut},
    FenceRun{"fences: refill", refill_behind_fence},
    FenceRun{"fences: restart", fences_after_restart},
    FenceRun{"fences: failover", fences_after_failover},
    FenceRun{"fences: weak writes", fences_of_weak_writes},
    FenceRun{"fences: excluded node", fences_await_excluded_node},
    FenceRun{"fences: sync", fences_in_sync},
    FenceRun{"fences: hidden bitmap", hidden_bitmap_is_collected},
    FenceRun{"fences: new bitmap", bitmap_behind_fence},
    FenceRun{"fences: dead region", fences_of_dead_region},
    FenceRun{"fences: pending save", save_pending_in_horizon},
    FenceRun{"fences: whole keys", cached_keys_stay_whole},
    FenceRun{"fences: replacement", replaced_number_stays_whole},
    FenceRun{"fences: long outage", fences_of_long_outage},
};

}  // namespace

std::vector<std::string> fence_runs() {
  std::vector<std::string> names;
  names.reserve(kFenceRuns.size());
  for (const FenceRun& one : kFenceRuns) names.emplace_back(one.name);
  return names;
}

std::optional<std::string> run_fences(std::string_view name, uint64_t seed) {
  const auto* found = std::ranges::find(kFenceRuns, name, &FenceRun::name);
  if (found == kFenceRuns.end()) return "there is no run named " + std::string(name);
  return what_fails([&] { found->run(seed); });
}

}  // namespace atolldb::sim
