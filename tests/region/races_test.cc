// Race reports in a simulated cluster (docs/internals/replication/regions.md, Race reports).

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "region/node/races/grant_log.h"
#include "region/node/races/race_records.h"
#include "tests/region/conditional.h"
#include "tests/region/serving.h"
#include "tests/region/transaction_world.h"

namespace atolldb::testing {
namespace {

struct RacingRegions : TransactionWorld {
  explicit RacingRegions(WorldOptions options) : TransactionWorld(with_reports(options)) {}
  static WorldOptions with_reports(WorldOptions options) {
    options.partitions = 1;
    options.reports_races = options.by_slots = true;
    return options;
  }

  void run(uint32_t region, const Commands& commands) {
    RedisClient& client = connect(node(region, 0));
    ask(client, {"SELECT", "1"});
    for (const Words& words : commands) {
      const Bytes answer = ask(client, words);
      INFO(words.front() << ": " << answer);
      CHECK((!answer.starts_with("-") || answer.starts_with("-TOOLARGE")));
    }
    clients.clear();
  }
  void settle() {
    heal();
    require_converged(*this);
    run_for(Duration::seconds(2));
  }
  // Returns the races that the region has counted since the last call, as in "pop 2".
  std::string take_races(RegionId region) {
    std::map<std::string, int> counts;
    for (const NodeNumber one : topology().region(region).nodes) {
      const nlohmann::json races = nlohmann::json::parse(report(one, region::Op::status))["races"];
      for (const auto& [kind, count] : races.items()) counts[kind] += count.get<int>();
    }
    std::string text;
    for (const auto& [kind, count] : counts)
      if (const int more = count - std::exchange(taken[region][kind], count); more != 0)
        text += kind + " " + std::to_string(more);
    return text;
  }

  std::map<RegionId, std::map<std::string, int>> taken;
};

struct ConcurrentCommands {
  std::string races;
  Commands before, in_eu;
  Commands in_us = in_eu;
};

Words script_on_k(const char* source) { return {"EVAL", source, "1", "k"}; }

std::vector<ConcurrentCommands> concurrent_commands() {
  const Commands list{{"RPUSH", "k", "a", "a", "c"}}, zset{{"ZADD", "k", "1", "a", "2", "b"}},
      set{{"SADD", "k", "a"}},
      stream{{"XADD", "k", "1", "f", "v"},
             {"XGROUP", "CREATE", "k", "g", "0"},
             {"XGROUP", "CREATE", "k", "h", "0"}};
  const Words pop{"LPOP", "k"}, lock{"SET", "k", "1", "NX", "EX", "60"}, del{"DEL", "k"},
      read{"XREADGROUP", "GROUP", "g", "c", "STREAMS", "k", ">"};
  const Commands delivered{stream[0], stream[1], read};
  return {
      {"pop 2", list, {{"LPOP", "k", "3"}}, {pop, {"BRPOP", "k", "0"}}},
      {"pop 1", list, {{"RPOPLPUSH", "k", "other"}}, {{"RPOPLPUSH", "k", "k"}}},
      {"pop 1", list, {script_on_k("redis.call('lpop', 'k')")}, {{"MULTI"}, pop, del, {"EXEC"}}},
      {"pop 1",
       zset,
       {{"ZPOPMIN", "k"}},
       {script_on_k("redis.call('zrem', 'k', redis.call('zrangebyscore', 'k', 0, 1)[1])")}},
      {"pop 1", set, {{"SPOP", "k"}}, {{"SMOVE", "k", "other", "a"}}},
      {"pop 1", {{"SET", "k", "v"}}, {{"GETDEL", "k"}}},
      {"lock 1", {}, {lock}, {{"MSETNX", "k", "2", "other", "2"}}},
      {"lock 2", {}, {lock, del, {"SETNX", "k", "2"}, del}},
      {"lock 1",
       {},
       {script_on_k("if redis.call('exists', 'k') == 0 then redis.call('setex', 'k', 9, 1) end")}},
      {"lock 1", {}, {{"HSETNX", "k", "f", "1"}}},
      {"delivery 1", stream, {read}, {{"XREADGROUP", "GROUP", "g", "d", "NOACK", "STREAMS", "k", ">"}}},
      {"delivery 1",
       delivered,
       {{"XCLAIM", "k", "g", "d", "0", "1"}},
       {{"XAUTOCLAIM", "k", "g", "e", "0", "0"}}},

      {"", list, {pop}, {{"RPOP", "k"}}},
      {"", list, {pop}, {del}},
      {"", list, {pop, pop}, {{"LTRIM", "k", "1", "-1"}, {"LREM", "k", "0", "a"}}},
      {"", list, {pop}, {script_on_k("redis.call('lpop', 'k') redis.call('srandmember', 's', -9999999)")}},
      {"", list, {{"MULTI"}, del, list[0], {"EXEC"}, pop}},
      {"", zset, {{"ZRANGE", "k", "0", "0"}, {"ZREM", "k", "a"}, {"ZREMRANGEBYSCORE", "k", "0", "9"}}},
      {"", set, {{"SREM", "k", "a"}}},
      {"", {}, {zset[0], {"ZPOPMIN", "k"}}},
      {"", {}, {{"EXISTS", "k"}, {"SETEX", "k", "60", "v"}, lock}},
      {"", {}, {{"SET", "k", Bytes(200, 'v'), "NX"}, {"SET", "other", "0", "NX"}}},
      {"", {}, {{"SET", "k", "1", "NX", "PX", "20"}}},
      {"", {}, {lock}, {{"SELECT", "2"}, lock}},
      {"", {}, {{"HSETNX", "k", "f", "1"}}, {{"HSETNX", "k", "g", "1"}}},
      {"", {{"HSET", "k", "f", "1"}}, {{"HSETNX", "k", "f", "2"}}},
      {"", {lock}, {script_on_k("redis.call('setnx', 'k', 1)")}},
      {"", {lock, del}, {}, {lock, del, lock}},
      {"", {{"SETEX", "other", "60", "v"}}, {{"RENAME", "other", "k"}}},
      {"", stream, {read}, {{"XREADGROUP", "GROUP", "h", "c", "STREAMS", "k", ">"}}},
      {"", delivered, {{"XREADGROUP", "GROUP", "g", "c", "STREAMS", "k", "0"}, {"XACK", "k", "g", "1"}}},
      {"", delivered, {}, {{"XGROUP", "SETID", "k", "g", "0"}, read}},
  };
}

constexpr WorldOptions kTwoLoneNodes{.regions = 2, .nodes = 1, .n = 1, .r = 1, .w = 1};

TEST_CASE("races: regions write concurrently, and only duplicate grants count") {
  RacingRegions world(kTwoLoneNodes);
  size_t row = 0;
  for (const ConcurrentCommands& commands : concurrent_commands()) {
    INFO("row " << ++row);
    world.run(0, {{"DEL", "k", "other"}});
    world.run(0, commands.before);
    world.settle();
    world.cut_regions(kEu, kUs);
    world.run(0, commands.in_eu);
    world.run_for(Duration::millis(50));
    world.run(1, commands.in_us);
    world.settle();
    CHECK(world.take_races(kEu) == commands.races);
    CHECK(world.take_races(kUs) == commands.races);
  }
}

TEST_CASE("races: two pops remove the same hidden version of a list, which is no race") {
  RacingRegions world(kTwoLoneNodes);
  world.cut_regions(kEu, kUs);
  for (const uint32_t region : {0, 1})
    world.run(region, {{"MULTI"}, {"DEL", "k"}, {"RPUSH", "k", "a", "b", "c"}, {"EXEC"}});
  world.settle();
  world.cut_regions(kEu, kUs);
  world.run(0, {{"LPOP", "k", "2"}});
  world.run(1, {{"RPOP", "k", "2"}});
  world.settle();
  CHECK(world.take_races(kEu) == "pop 1");
}

TEST_CASE("races: a third region is away and a coordinator changes, and each region counts once") {
  RacingRegions world({});
  for (const auto& [a, b] : {std::pair(kEu, kUs), {kEu, kAp}, {kUs, kAp}}) world.cut_regions(a, b);
  for (const uint32_t region : {0, 1, 2}) world.run(region, {{"SETNX", "k", "1"}});
  world.run_for(Duration::seconds(1));
  world.pause(world.coordinator);
  REQUIRE(world.run_until([&] { return world.set(world.other, "x", "v").outcome == region::Outcome::done; }));
  world.resume(world.coordinator);
  world.heal();
  for (const RegionId region : {kEu, kUs}) world.cut_regions(region, kAp);
  world.run_for(Duration::seconds(5));
  CHECK(world.take_races(kEu) == "lock 1");
  world.settle();
  CHECK(world.take_races(kEu).empty());
  for (const RegionId region : {kUs, kAp}) CHECK(world.take_races(region) == "lock 1");
}

TEST_CASE("races: a failover supersedes a lock, which then races with nothing") {
  RacingRegions world({.regions = 2});
  for (const NodeNumber one : world.all())
    if (one != world.coordinator) world.cut(one, world.coordinator);
  world.send(world.coordinator, set_if(region::Condition::absent, "k", "eu"));
  REQUIRE(world.call(world.node(1, 0), set_if(region::Condition::absent, "k", "us")).number == 1);
  REQUIRE(world.run_until([&] { return world.set(world.other, "x", "v").outcome == region::Outcome::done; }));
  world.settle();
  for (const RegionId region : {kEu, kUs}) CHECK(world.take_races(region).empty());
}

TEST_CASE("races: regions take turns while frames are lost and disks are repaired, and nothing counts") {
  RacingRegions world({.regions = 2, .datagrams = true});
  world.run(0, {{"RPUSH", "q", "a", "a", "a", "a"}});
  world.settle();
  Prng random(1);
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView frame) {
    if (world.topology().find(from)->region == world.topology().find(to)->region) return false;
    if (random.next() % 8 == 0) world.send_late(from, to, Bytes(frame));
    return random.next() % 8 == 0;
  };
  for (const uint32_t region : {1, 0, 1, 0}) {
    world.run(region, {{"LPOP", "q"}, {"SETNX", "k", "1"}, {"DEL", "k"}});
    world.settle();
    for (const RegionId one : {kEu, kUs}) CHECK(world.take_races(one).empty());
    const NodeNumber victim = coordinates(world, world.node(region, 0));
    world.kill(victim);
    if (region == 0) world.wipe(victim);
    testing::start(world);
  }
}

TEST_CASE("races: a log drops its oldest grants, and announces each other grant once") {
  node::GrantLog log;
  const Actor actor{NodeNumber{1}, 1, 1};
  crdt::DotSet held;
  held.insert(actor, 1, 10'000);
  for (uint64_t i = 1; i <= 10'000; ++i) log.add({}, {actor, i}, {}, {{.key = Key("k"), .subject = i}});
  CHECK(log.take_notices(kUs, held).empty());
  log.note_committed({}, held);
  CHECK(log.take_notices(kUs, {}).empty());
  CHECK(log.take_notices(kUs, held).size() == node::GrantLog::kAnnouncedAtOnceMax);
  log.shrink_to(log.bytes() / 10);
  CHECK(!log.has_unannounced(kUs));
  CHECK(log.take_notices(kAp, held).at(0).dot.counter == 9'001);
}

TEST_CASE("races: regions fill a cache with SET NX, and a later lock is still named") {
  constexpr auto kLock = region::Grant::Kind::lock;
  node::RaceRecords records;
  for (int i = 0; i < 100; ++i) records.add({}, {kLock, Key("page:" + std::to_string(i) + ":title")}, "us");
  records.add({}, {kLock, Key("invoice:7")}, "us");
  nlohmann::json status;
  records.add_to_status({}, status);
  CHECK(status["recent_races"].back()["key"] == "invoice:7");
}

TEST_CASE("races: noisy keys have all records, and other families and databases are still named") {
  const bool is_one_family = GENERATE(false, true);
  node::RaceRecords records;
  const auto make_noise = [&] {
    for (char letter = 'g'; letter < 'q'; ++letter)
      records.add({}, {.key = Key(Bytes(is_one_family ? "page:" : "page") + letter)}, "us");
  };
  make_noise();
  records.add({}, {.key = Key(KeyView("mail", is_one_family ? 0 : 1))}, "us");
  make_noise();
  nlohmann::json status;
  records.add_to_status({}, status);
  CHECK(status["recent_races"].size() == node::RaceRecords::kKeysOfKindMax + 1);
  CHECK(status["recent_races"].back()["key"] == "mail");
  int sum = 0;
  for (const nlohmann::json& race : status["recent_races"]) sum += race["count"].get<int>();
  CHECK(sum == 21);
}

TEST_CASE("races: keys differ in numbers or in their last part, and take turns as one family") {
  std::vector<KeyFamily> keys;
  for (const char* key : {":1:page.9f3a", ":1:page.c01d", "views/home", "views/cart", ":1:import"})
    keys.push_back(KeyFamily::of(0, key));
  keys.push_back(KeyFamily::of(1, "views/home"));
  CHECK(choose_in_turns(keys, 2) == std::vector<size_t>{0, 5});
  CHECK(choose_in_turns(keys, 4) == std::vector<size_t>{0, 2, 4, 5});
  CHECK(choose_in_turns(keys, 9).size() == keys.size());
}

TEST_CASE("races: many keys race, few are named, and their records end") {
  using node::RaceRecords;
  RaceRecords records;
  for (int i = 0; i < 100; ++i) records.add({}, {.key = Key("\n" + std::to_string(i))}, "us");
  nlohmann::json status;
  records.add_to_status({}, status);
  REQUIRE(status["recent_races"].size() == RaceRecords::kKeysOfKindMax + 1);
  CHECK(status["recent_races"].front()["key"] == "\\x0a0");
  CHECK(status["recent_races"].back()["count"] == 100 - RaceRecords::kKeysOfKindMax);
  records.add_to_status(Instant{} + RaceRecords::kShownFor, status);
  CHECK(status["recent_races"].empty());
  CHECK(status["races"]["pop"] == 100);
}

}  // namespace
}  // namespace atolldb::testing
