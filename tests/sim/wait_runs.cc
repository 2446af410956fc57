#include "tests/sim/wait_runs.h"

#include <map>

#include "region/resp/dispatch/written.h"
#include "tests/sim/redis_client.h"
#include "tests/sim/replica_stage.h"
#include "topology/places.h"

namespace atolldb::sim {
namespace {

class WaitStage : public ReplicaStage {
 public:
  static constexpr int64_t kOneWayMs = 30;

  explicit WaitStage(const WorldOptions& chosen) : ReplicaStage(chosen) {}
  WaitStage(uint64_t seed, uint32_t regions) : ReplicaStage(spaced(seed, regions)) {}
  static WorldOptions spaced(uint64_t seed, uint32_t regions) {
    WorldOptions out = options(seed, regions);
    out.by_slots = true;
    out.network.distance_us.assign(regions, std::vector<int64_t>(regions, kOneWayMs * 1'000));
    for (uint32_t i = 0; i < regions; ++i) out.network.distance_us[i][i] = 0;
    return out;
  }

  // Returns the first word of the first error, or else the last word of the replies, or "" if they are late.
  Bytes say(const Bytes& lines, Duration limit = Duration::seconds(8)) {
    said_ = std::make_shared<Bytes>();
    redis_.send(y, lines, [said = said_](const RedisReply& reply) {
      *said = reply.words.empty() ? reply.error.substr(0, reply.error.find(' ')) : reply.words.back();
    });
    return await_reply(limit);
  }
  Bytes await_reply(Duration limit) {
    world.run_until([&] { return !said_->empty(); }, limit, Duration::millis(1));
    return *said_;
  }
  void expect_reply(const Bytes& lines, const Bytes& expected, Duration limit = Duration::seconds(8)) {
    const Bytes said = say(lines, limit);
    expect(said == expected, lines.substr(0, 100) + ": found '" + said + "', expected '" + expected + "'");
  }
  static region::Request far_set(const Bytes& key) {
    region::Request out = request(Op::set, key, "far");
    out.regions = 2;
    return out;
  }
  static region::Request wait_for_two() {
    return resp::request_to_await(std::array{PartitionId{}}, false, 2, 4'000);
  }
  // From now on, the network loses the frames to other regions that contain the text.
  void keep_at_home(const Bytes& text) { withhold(text, {x, y, z}); }

 private:
  RedisClient redis_{world, world.topology().regions.front()};
  std::shared_ptr<Bytes> said_;
};

void link_regions(World& world, uint32_t a, uint32_t b, bool is_up) {
  for (uint32_t i = 0; i < world.machines(); ++i)
    for (uint32_t j = 0; j < world.machines(); ++j)
      if (world.region_of(i) == a && world.region_of(j) == b) is_up ? world.join(i, j) : world.cut(i, j);
}

void waits_take_one_round_trip(uint64_t seed) {
  WaitStage s(seed, 3);
  const Duration limit = Duration::millis(2 * WaitStage::kOneWayMs + 10);
  s.expect_reply("ATOLL.REGIONS 3\nINCR n", "1", limit);
  s.expect_reply("INCR n\nATOLL.WAIT 3 0", "3", limit);
  s.expect_reply("INCR n\nWAIT 2 0", "2", limit);
  expect(WaitStage::is_done(s.start(s.z, WaitStage::far_set("k"), limit)), "a request takes too long");
  Bytes pipeline = "ATOLL.REGIONS 2\n";
  for (int i = 0; i < 5; ++i)
    pipeline += "MULTI\nINCR a\nINCR b\nEXEC\nSET c 1 NX\nLPUSH q 1\nBLPOP q 1\nINCR d\n";
  s.expect_reply(pipeline + "GET d", "5", Duration::millis(4 * WaitStage::kOneWayMs - 1));
}

void every_write_waits(uint64_t seed) {
  WaitStage s(seed, 2);
  s.expect_reply("RPUSH q 1 2\nSADD from a", "1");
  link_regions(s.world, 0, 1, false);
  s.expect_reply("ATOLL.REGIONS 2 100\nRPOP q", "2");
  for (const char* write :
       {"SET k v NX", "SADD s a", "MSET a 1 b 2", "MSETNX {t}a 1 {t}b 2", "DEL a b", "SMOVE from to a",
        "COPY k copy", "MULTI\nSET a 1\nSET b 1\nEXEC", "MULTI\nSET a 1\nEXEC\nPING",
        "EVAL \"redis.call('SET',KEYS[1],1) return {err='mine'}\" 1 k", "ATOLL.QUORUM 1 1\nSET k w",
        "FLUSHALL"})
    for (int attempt = 0; attempt < 2; ++attempt)
      s.expect_reply(Bytes("ATOLL.REGIONS 2 100\n") + write, "-UNREPLICATED");
  s.expect_reply("SET k v\nATOLL.WAIT 2 100", "1");
  s.expect_reply("ATOLL.REGIONS 2\nLPUSH k v", "-WRONGTYPE");
  s.expect_reply("ATOLL.QUORUM 1 1\nSET k v\nATOLL.WAIT 2 100", "-NOTOFFERED");
}

void wait_outlasts_cut_and_handover(uint64_t seed) {
  WaitStage s(seed, 2);
  s.world.network().loses = [&](uint32_t from, uint32_t to, BytesView) {
    return s.world.region_of(from) < s.world.region_of(to);
  };
  const auto answer = s.start(s.y, WaitStage::far_set("k"));
  s.expect_reply("APPEND k !\nGET k", "far!", Duration::millis(10));
  s.world.drain(s.x);
  s.world.run_for(Duration::seconds(1));
  expect(s.set(s.y, "other", "v") != s.x, "a wait delays a handover");
  expect(!WaitStage::is_done(answer), "a write is acknowledged during a cut");
  s.world.network().loses = {};
  s.world.run_for(Duration::seconds(8));
  expect(WaitStage::is_done(answer), "a wait does not notice that the link is back");
}

void stopping_node_finishes_waits(uint64_t seed) {
  WaitStage s(seed, 2);
  const auto answer = s.start(s.x, WaitStage::far_set("k"), Duration::micros(150));
  s.world.drain(s.x);
  s.world.run_for(Duration::seconds(5));
  expect(WaitStage::is_done(answer) && !s.world.running(s.x), "a stopping node does not finish its waits");
}

void wait_takes_detour(uint64_t seed) {
  WaitStage s(seed, 3);
  link_regions(s.world, 0, 1, false);
  s.world.run_for(Duration::seconds(30));
  s.expect_reply("ATOLL.REGIONS 3\nINCR n", "1", Duration::millis(4 * WaitStage::kOneWayMs + 10));
}

void deposed_coordinator_is_asked(uint64_t seed) {
  WaitStage s(seed, 2);
  s.keep_at_home("unsent");
  s.world.pause(s.x);
  s.world.cut(s.x, s.y);
  s.world.cut(s.x, s.z);
  s.world.run_for(Duration::millis(1'500));
  s.set(s.y, "k", "unsent");
  const auto answer = s.start(s.x, WaitStage::wait_for_two());
  s.world.resume(s.x);
  s.world.run_for(Duration::seconds(5));
  expect(answer->number == 1, "a deposed coordinator vouches for a write that it has missed");
}

// Slow disks keep the acknowledged write uncommitted for a while after the election.
void new_coordinator_is_asked(uint64_t seed) {
  WaitStage s(seed, 2);
  s.withhold("unsent", {s.x, s.y});
  s.set(s.x, "k", "unsent");
  s.world.kill(s.x, false);
  s.keep_at_home("unsent");
  for (const uint32_t machine : {s.y, s.z}) s.world.set_sync_time(machine, Duration::millis(100));
  const auto answer = s.start(s.y, WaitStage::wait_for_two(), Duration::seconds(5));
  expect(answer->number == 1, "a new coordinator omits a write that its predecessor has acknowledged");
}

// The script's reply is lost with its coordinator. Without the receipt's effects, the wait would not end.
void receipt_keeps_effects(uint64_t seed) {
  WaitStage s(seed, 2);
  s.withhold("unsent", {s.x, s.z});
  s.expect_reply("ATOLL.REGIONS 2 100\nEVAL \"redis.call('SET',KEYS[1],ARGV[1]) return ARGV[1]\" 1 k unsent",
                 "", Duration::millis(20));
  expect(s.held(s.x, "k") == "unsent", "the script has not run before the failover");
  s.world.kill(s.x, false);
  s.keep_at_home("unsent");
  expect(s.await_reply(Duration::seconds(8)) == "-UNREPLICATED", "a receipt lacks the script's effects");
}

void one_remote_replica_is_too_few(uint64_t seed) {
  WaitStage s(seed, 2);
  s.withhold("unsent", {s.x, s.y, s.z, s.set(s.world.machine(1, 0), "other", "v")});
  s.expect_reply("ATOLL.REGIONS 2 500\nSET k unsent", "-UNREPLICATED");
  s.converge();
  s.withhold("partial", {s.x, s.y});
  s.expect_reply("SET k partial\nWAIT 2 300", "1");
}

void leaving_region_does_not_count(uint64_t seed) {
  WaitStage s(seed, 2);
  topology::Topology file = s.world.revision().target();
  vacate(file, RegionId{1});
  expect(s.world.apply(file, seed), "the region cannot be removed");
  s.world.apply_again();
  s.expect_reply("SET k v\nATOLL.WAIT 2 500", "1");
  expect(s.start(s.y, WaitStage::far_set("new"))->outcome == region::Outcome::rejected &&
             s.get(s.y, "new").empty(),
         "a write that needs more regions than there are is not rejected");
}

// Clients write under random faults until their region is destroyed. Each client repeats its write until the
// write is acknowledged, so many acknowledgements belong to commands without an effect.
class RegionLoss : public Stage {
 public:
  explicit RegionLoss(uint64_t seed) : Stage(drawn(seed)) {}

  void run() {
    for (int client = 0; client < 10; ++client) write_next();
    expect(world.run_until([this] { return !acknowledged_.empty(); }, Duration::seconds(10)),
           "no write succeeds");
    for (uint64_t faults = dice.below(4); faults > 0; --faults) disturb();
    world.run_for(some_ms(500));
    destroy_first_region();
    topology::Topology file = world.revision().target();
    vacate(file, RegionId{0});
    expect(world.apply(file, dice.next(), {RegionId{0}}), "the region cannot be given up");
    expect(wait([this] { return world.serving() && world.equal(); }), "the survivors do not converge");
    for (const Bytes& key : acknowledged_)
      expect(call(world.machine(1, 0), {.op = region::Op::type, .key = key}).found,
             "G16: " + key + " is lost");
  }

 private:
  // In these commands, # stands for the key that has to survive.
  static constexpr std::array kWrites{"SET # v NX",
                                      "SADD # a",
                                      "INCR #",
                                      "MSET a# 1 # 1 b# 1",
                                      "MULTI\nINCR n\nHSET # f v\nEXEC",
                                      "EVAL \"return redis.call('SETNX',KEYS[1],1)\" 1 #",
                                      "RPUSH {#}q a\nBLMOVE {#}q # LEFT LEFT 1",
                                      "ATOLL.QUORUM 1 1\nSET # v",
                                      "ATOLL.REGIONS 1\nSETNX # v\nSET a# v\nATOLL.WAIT 2 700"};

  static WorldOptions drawn(uint64_t seed) {
    WorldOptions out = options(seed, seed % 2 == 0 ? 2 : 3, 3);
    out.by_slots = true;
    if (seed % 3 == 0) out.backlog_sync_bytes = 1;
    return out;
  }
  Duration some_ms(uint64_t most) { return Duration::millis(static_cast<int64_t>(1 + dice.below(most))); }
  uint32_t any_below(uint32_t end) { return static_cast<uint32_t>(dice.below(end)); }

  void write_next() { write("k" + std::to_string(++keys_), dice.below(kWrites.size() + 1)); }
  void write(const Bytes& key, size_t kind) {
    if (is_destroyed_) return;
    const auto then = [this, key, kind](bool is_acknowledged) {
      if (is_acknowledged) acknowledged_.push_back(key);
      world.at(world.now() + some_ms(100), [=, this] { is_acknowledged ? write_next() : write(key, kind); });
    };
    if (kind == kWrites.size())
      return world.request(any_below(3), WaitStage::far_set(key), [then](const region::Response* response) {
        then(response != nullptr && response->outcome == region::Outcome::done);
      });
    Bytes lines = dice.chance(1, 3) ? "ATOLL.REGIONS 2 10\n" : "ATOLL.REGIONS 2\n";
    for (const char letter : BytesView(kWrites.at(kind))) lines += letter == '#' ? key : Bytes(1, letter);
    redis_.send(any_below(3), lines, [then, counts = kind + 1 == kWrites.size()](const RedisReply& reply) {
      then(reply.is_done() && (!counts || reply.words.back() != "1"));
    });
  }

  void disturb() {
    const uint32_t machine = any_below(6), kind = any_below(4);
    trace("fault " + std::to_string(kind) + " at " + world.name(machine));
    if (!world.serves(machine) || world.draining(machine)) return;
    if (kind == 0) world.kill(machine, dice.chance(1, 2));
    if (kind == 1) world.drain(machine);
    if (kind == 2) world.pause(machine);
    if (kind == 3) link_regions(world, 0, 1, false);
    world.run_for(some_ms(kind == 3 ? 6'000 : 2'000));
    if (kind == 2) world.resume(machine);
    if (kind == 3) link_regions(world, 0, 1, true);
    if (!world.running(machine)) world.start(machine);
    world.run_for(some_ms(500));
  }

  // The region's last frames are lost, while it still hears the others. The survivors may lose power, too.
  void destroy_first_region() {
    world.network().loses = [this](uint32_t from, uint32_t to, BytesView) {
      return world.region_of(from) == 0 && world.region_of(to) != 0;
    };
    world.run_for(some_ms(300));
    is_destroyed_ = true;
    const bool all_fail = dice.chance(1, 4);
    for (uint32_t i = 0; i < world.machines(); ++i) {
      if (world.running(i) && (world.region_of(i) == 0 || all_fail || world.draining(i))) world.kill(i, true);
      if (world.region_of(i) != 0 && !world.running(i)) world.start(i);
    }
  }

  RedisClient redis_{world, world.topology().regions.front()};
  uint64_t keys_ = 0;
  std::vector<Bytes> acknowledged_;
  bool is_destroyed_ = false;
};

const auto& runs_of_waits() {
  static const std::map<std::string, void (*)(uint64_t), std::less<>> runs{
      {"wait: latency", waits_take_one_round_trip},
      {"wait: every write", every_write_waits},
      {"wait: healed", wait_outlasts_cut_and_handover},
      {"wait: stopping", stopping_node_finishes_waits},
      {"wait: detour", wait_takes_detour},
      {"wait: deposed", deposed_coordinator_is_asked},
      {"wait: new coordinator", new_coordinator_is_asked},
      {"wait: receipt", receipt_keeps_effects},
      {"wait: remote minority", one_remote_replica_is_too_few},
      {"wait: leaving region", leaving_region_does_not_count},
      {"wait: destroyed", [](uint64_t seed) { RegionLoss(seed).run(); }}};
  return runs;
}

}  // namespace

std::vector<std::string> wait_runs() {
  std::vector<std::string> names;
  for (const auto& [name, run] : runs_of_waits()) names.push_back(name);
  return names;
}

std::optional<std::string> run_wait(std::string_view name, uint64_t seed) {
  const auto run = runs_of_waits().find(name);
  ensure(run != runs_of_waits().end(), "a scripted run has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim
