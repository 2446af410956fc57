#include "tests/sim/cleanup_runs.h"

#include <algorithm>
#include <array>

#include "crdt/base/causes.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

using region::Op;

class CleanupStage : public Stage {
 public:
  using Stage::Stage;

  static WorldOptions small_disks(uint64_t seed, uint32_t regions, uint32_t nodes) {
    WorldOptions out = options(seed, regions, nodes);
    out.by_slots = true;
    out.disk.memtable_bytes = 256U << 10;
    return out;
  }
  static region::Request request(Op op, const Key& key, uint64_t ttl_ms = 0, size_t value_bytes = 0) {
    region::Request out{.op = op, .key = key, .value = Bytes(value_bytes, 'v')};
    if (ttl_ms > 0) out.expiry = {region::Expiry::Kind::in, ttl_ms};
    return out;
  }
  static Bytes page(size_t number) { return "page:" + std::to_string(number); }

  void start(uint32_t machine, region::Request&& write) {
    ++started;
    world.request(machine, std::move(write), [this](const region::Response* response) {
      ++answered;
      if (response != nullptr && response->outcome == region::Outcome::done) ++done;
    });
  }
  void write_pages(uint32_t machine, size_t count, uint64_t ttl_ms, size_t value_bytes) {
    while (count-- > 0) start(machine, request(Op::set, page(started), ttl_ms, value_bytes));
  }
  void leave_space(uint32_t machine, uint64_t bytes) {
    world.disk(machine).capacity_bytes = world.disk(machine).used_bytes() + bytes;
  }
  // Writes 600 KB a second through each of the `writers`. All keys expire 30 s after the call. Few writes
  // are in flight, because they have to fit into reserves that are a hundred times smaller than usual.
  void flood(const std::vector<uint32_t>& writers) {
    for (uint64_t ms = 0; ms < 20'000; ms += 50) {
      for (const uint32_t machine : writers)
        if (started - answered < 4 * writers.size()) write_pages(machine, 3, 30'000 - ms, 10'000);
      world.run_for(Duration::millis(50));
    }
  }
  size_t full_disks() {
    size_t count = 0;
    for (uint32_t i = 0; i < world.machines(); ++i) count += status(i)["disk_full"].get<bool>() ? 1 : 0;
    return count;
  }
  void expect_recovery(Duration limit) {
    expect(wait([this] { return full_disks() == 0 && world.converged(); }, limit),
           "a disk stays full of expired keys");
    world.run_for(Duration::seconds(1));
    for (uint32_t i = 0; i < world.machines(); ++i) set(i, "after", "value");
  }

  size_t started = 0, answered = 0, done = 0;
};

// The node runs five times a second, and accepts 1,000 keys in that second.
void removal_in_late_loop(uint64_t seed) {
  CleanupStage s(seed, 1, 1);
  for (int turn = 0; turn < 100; ++turn) {
    s.world.pause(0);
    s.write_pages(0, 200, 1'000, 10);
    s.world.run_for(Duration::millis(198));
    s.world.resume(0);
    s.world.run_for(Duration::millis(2));
  }
  expect(s.done > 19'000, "the node has not accepted the writes");
  expect(s.world.rows_stored(0) < 8'000, "expired keys pile up");
}

// The first region is slow, and needs longer for these keys than the other regions wait for a single key.
void burst_is_removed_once(uint64_t seed) {
  CleanupStage s(seed, 3, 1);
  for (uint64_t ms = 0; ms < 1'000; ms += 10) {
    s.write_pages(1, 100, 5'000 - ms, 10);
    s.world.run_for(Duration::millis(10));
  }
  for (int turn = 0; turn < 600; ++turn) {
    s.world.pause(0);
    s.world.run_for(Duration::millis(20));
    s.world.resume(0);
    s.world.run_for(Duration::millis(5));
  }
  expect(s.wait([&s] { return s.world.rows_stored(1) == 0 && s.world.converged(); }), "expired keys stay");
  expect(s.total("expired") == s.done, "several regions have removed the same key");
}

void full_region_recovers(uint64_t seed, uint32_t nodes) {
  CleanupStage s(CleanupStage::small_disks(seed, 1, nodes));
  for (uint32_t i = 0; i < nodes; ++i) s.leave_space(i, (4 + i) << 20);
  s.flood({0});
  s.world.run_for(Duration::seconds(9));
  expect(s.full_disks() > nodes / 2, "the disks do not fill up");
  s.world.run_for(Duration::millis(1'200));
  expect(!s.call(0, s.request(Op::get, s.page(0))).found, "an expired key is shown");
  s.expect_recovery(Duration::seconds(20));
}

// The removals reach the follower only behind megabytes of writes that it refuses.
void full_follower_recovers(uint64_t seed) {
  CleanupStage s(CleanupStage::small_disks(seed, 1, 3));
  s.leave_space(2, 4U << 20);
  s.flood({0});
  s.world.run_for(Duration::seconds(5));
  expect(s.full_disks() == 1, "the disk does not fill up");
  s.expect_recovery(Duration::seconds(60));
}

// Each region has extended a TTL, and neither has room for the other's updates.
void full_regions_recover(uint64_t seed, uint32_t nodes) {
  CleanupStage s(CleanupStage::small_disks(seed, 2, nodes));
  const std::vector<uint32_t> writers{0, nodes};
  const auto session = [](uint32_t machine) { return "session:" + std::to_string(machine); };
  for (const uint32_t machine : writers) s.call(0, s.request(Op::set, session(machine), 15'000, 1));
  s.world.run_for(Duration::seconds(2));
  for (uint32_t i = 0; i < nodes * nodes; ++i) s.world.cut(i / nodes, nodes + i % nodes);
  for (const uint32_t machine : writers) s.call(machine, s.request(Op::expire, session(machine), 3'600'000));
  for (uint32_t i = 0; i < 2 * nodes; ++i) s.leave_space(i, 4U << 20);
  s.flood(writers);
  for (uint32_t i = 0; i < nodes * nodes; ++i) s.world.join(i / nodes, nodes + i % nodes);
  s.world.run_for(Duration::seconds(9));
  expect(s.full_disks() > nodes, "the disks do not fill up");
  s.expect_recovery(Duration::seconds(30));
  for (const uint32_t machine : writers)
    expect(s.call(0, s.request(Op::get, session(machine))).found, "an extended key is lost");
}

constexpr uint64_t kCacheBytes = 256U << 10;

// Database 0 is a cache, and shares a partition with database 1.
class EvictionStage : public CleanupStage {
 public:
  EvictionStage(uint64_t seed, uint32_t regions, uint32_t nodes, uint32_t partitions = 1,
                bool is_volatile = false)
      : CleanupStage(with_cache(seed, regions, nodes, partitions, is_volatile)) {}

  // Returns false if the cache has refused the write for lack of room.
  bool try_write(region::Request&& write) {
    const auto answer = std::make_shared<std::optional<region::Response>>();
    world.request(0, std::move(write), [answer](const region::Response* response) {
      if (response != nullptr) *answer = *response;
    });
    world.run_until([&] { return answer->has_value(); }, Duration::seconds(10), Duration::millis(1));
    const region::Response response = answer->value_or(region::Response{.outcome = region::Outcome::unknown});
    expect(response.outcome == region::Outcome::done || response.cause == cause::kOutOfMemory,
           "a write has failed");
    return response.outcome == region::Outcome::done;
  }
  bool has(uint32_t machine, const Bytes& key) {
    return call(machine, {.op = Op::get, .key = key, .by_user = true}).found;
  }
  uint64_t percent(uint32_t machine) { return 100 * cache_bytes(machine) / kCacheBytes; }
  uint64_t cache_bytes(uint32_t machine) { return status(machine)["databases"][0]["bytes"].get<uint64_t>(); }
  void expect_size(uint32_t machine, uint64_t percent_min) {
    const uint64_t found = percent(machine);
    expect(found >= percent_min && found <= 110,
           "the cache has " + std::to_string(found) + " % of its limit");
  }
  void fill(const std::vector<uint32_t>& writers, int turns, uint64_t ttl_ms = 0) {
    while (turns-- > 0) {
      for (const uint32_t machine : writers) write_pages(machine, 4, ttl_ms, 1'000);
      world.run_for(Duration::millis(2));
    }
  }

 private:
  static WorldOptions with_cache(uint64_t seed, uint32_t regions, uint32_t nodes, uint32_t partitions,
                                 bool is_volatile) {
    WorldOptions out = options(seed, regions, nodes);
    out.partitions = partitions;
    out.by_slots = true;
    out.clears.at_once_max = 100;
    out.databases = {{0, kCacheBytes, true, is_volatile}};
    return out;
  }
};

void cache_beside_large_database(uint64_t seed) {
  EvictionStage s(seed, 1, 1);
  constexpr size_t kCarts = 5'000;
  for (size_t i = 0; i < kCarts; ++i) s.call(0, s.request(Op::set, Key(s.page(i), 1), 0, 100));
  s.fill({0}, 100);
  for (int i = 0; i < 100; ++i) {
    s.call(0, s.request(Op::get, s.page(399)));
    s.fill({0}, 3);
    s.expect_size(0, 90);
  }
  expect(s.call(0, s.request(Op::get, s.page(399))).found, "a key is evicted although it is read often");
  expect(s.done == s.started, "a cache has refused a write");
  for (size_t i = 0; i < kCarts; ++i)
    expect(s.call(0, s.request(Op::get, Key(s.page(i), 1))).found, "another database has lost a key");
}

void cache_across_cut(uint64_t seed) {
  EvictionStage s(seed, 2, 1);
  s.world.cut(0, 1);
  s.fill({0, 1}, 300);
  for (const uint32_t machine : {0U, 1U}) s.expect_size(machine, 90);
  s.world.kill(0, false);
  s.world.start(0);
  s.world.join(0, 1);
  s.world.run_for(Duration::seconds(20));
  expect(s.world.converged() && s.cache_bytes(0) == s.cache_bytes(1), "the regions differ");
  s.expect_size(0, 50);
  for (int i = 0; i < 200; ++i) {
    s.fill({0, 1}, 1);
    s.world.run_for(Duration::millis(50));
  }
  s.expect_size(0, 80);
}

void large_key_is_evicted(uint64_t seed) {
  EvictionStage s(seed, 1, 1);
  region::Request add = s.request(Op::sadd, Bytes("large"));
  for (size_t i = 0; i < 1'500; ++i) add.args.push_back(s.page(i));
  s.call(0, std::move(add));
  const uint64_t of_set = s.cache_bytes(0);
  s.world.run_for(Duration::seconds(1));
  for (int i = 0; i < 3; ++i) s.call(0, s.request(Op::set, s.page(i), 0, (kCacheBytes - of_set / 2) / 3));
  s.world.run_for(Duration::seconds(2));
  expect(s.world.rows_stored(0) == 3, "the cache has not evicted exactly its oldest key");
}

// A set grows in a full cache, far beyond its partition's share.
void growing_key_stays_whole(uint64_t seed) {
  EvictionStage s(seed, 1, 1, 4);
  s.fill({0}, 100);
  int64_t members = 0;
  for (bool has_room = true; has_room;) {
    region::Request add = s.request(Op::sadd, Bytes("ranking"));
    while (add.args.size() < 20) add.args.push_back(s.page(static_cast<size_t>(members) + add.args.size()));
    has_room = s.try_write(std::move(add));
    members += has_room ? 20 : 0;
    s.world.run_for(Duration::millis(20));
    expect(s.call(0, s.request(Op::scard, Bytes("ranking"))).number == members, "a growing key is evicted");
  }
  s.world.run_for(Duration::seconds(1));
  s.expect_size(0, 90);
  expect(members > 2'500, "a key is refused at " + std::to_string(members) + " members");
}

void volatile_cache_spares_keys(uint64_t seed) {
  EvictionStage s(seed, 1, 1, 4, true);
  const auto tag = [](size_t number) { return "tag:" + std::to_string(number); };
  // The rows of another database hide the keys with a TTL from most samples.
  for (size_t i = 0; i < 2'000; ++i) s.call(0, s.request(Op::set, Key(s.page(i), 1), 0, 10));
  size_t tags = 0;
  while (s.try_write(s.request(Op::set, tag(tags), 0, 1'000))) {
    s.fill({0}, 1, 3'600'000);
    expect(++tags < 300, "the keys without a TTL outgrow the cache");
  }
  s.expect_size(0, 100);
  expect(tags > 230, "a write is refused although keys with a TTL are left");
  for (size_t i = 0; i < tags; ++i) expect(s.has(0, tag(i)), "a key without a TTL is evicted");
  for (size_t i = 0; i < 50; ++i) s.call(0, s.request(Op::expire, tag(i), 3'600'000));
  s.world.run_for(Duration::seconds(1));
  expect(s.try_write(s.request(Op::set, tag(tags), 0, 1'000)), "the cache stays full of keys with a TTL");
}

void reads_of_follower_count(uint64_t seed) {
  EvictionStage s(seed, 1, 3);
  const uint32_t follower = (s.set(0, "menu", "value") + 1) % 3;
  for (int turn = 0; turn < 200; ++turn) {
    s.fill({0}, 2);
    s.world.run_for(Duration::millis(20));
    expect(s.has(follower, "menu"), "a key is evicted although a follower reads it often");
  }
  expect(s.total("evicted") > 1'000, "the cache has not turned over");
}

// A counter has no timestamp, so only its uses keep it. The second region evicts too, and spares the
// counters.
void writes_of_other_region_count(uint64_t seed) {
  EvictionStage s(seed, 2, 1);
  for (int64_t turn = 1; turn <= 200; ++turn) {
    s.fill({0}, 1);
    for (const char* key : {"hits:a", "hits:b", "hits:c", "hits:d", "hits:e", "hits:f"})
      expect(s.call(1, {.op = Op::add, .key = Bytes(key), .amount = 1}).value == std::to_string(turn),
             "a counter is evicted although another region increments it often");
    s.world.run_for(Duration::millis(50));
  }
  expect(s.status(0)["evicted"] > 100, "the first region has not evicted");
}

void stale_deadlines_are_erased(uint64_t seed) {
  CleanupStage s(seed, 1, 3);
  constexpr size_t kKept = 100;
  s.write_pages(0, 5 * kKept, 60'000, 10);
  s.world.run_for(Duration::seconds(1));
  for (size_t i = kKept; i < 5 * kKept; ++i) s.call(0, s.request(Op::del, s.page(i)));
  for (size_t i = 0; i < 2 * kKept; ++i) {
    s.call(0, s.request(Op::del, s.page(0)));
    s.call(0, s.request(Op::set, s.page(0), 60'000, 10));
  }
  s.world.run_for(Duration::seconds(20));
  for (uint32_t i = 0; i < 3; ++i)
    expect(s.world.expiry_entries(i) <= kKept, "deleted keys keep their entries in the expiry index");
  expect(s.wait([&s] { return s.world.rows_stored(0) == 0; }), "expired keys stay");
}

// Each new member takes the set's latest expiry time, and so adds an entry to the expiry index.
void sliding_ttl_keeps_few_entries(uint64_t seed) {
  CleanupStage s(seed, 1, 1);
  for (size_t i = 0; i < 200; ++i) {
    region::Request add = s.request(Op::sadd, Bytes("visitors"));
    add.args.push_back(s.page(i));
    s.call(0, std::move(add));
    s.call(0, s.request(Op::expire, Bytes("visitors"), 60'000));
    s.world.run_for(Duration::millis(5));
  }
  s.world.run_for(Duration::seconds(20));
  expect(s.world.expiry_entries(0) <= 8, "a set keeps an entry for each of its former expiry times");
  expect(s.call(0, s.request(Op::scard, Bytes("visitors"))).number == 200, "a set expires early");
  expect(s.wait([&s] { return s.world.rows_stored(0) == 0; }), "an expired set stays");
}

struct CleanupRun {
  std::string_view name;
  void (*run)(uint64_t seed);
};

constexpr std::array kCleanupRuns{
    CleanupRun{"cleanup: late loop", removal_in_late_loop},
    CleanupRun{"cleanup: burst", burst_is_removed_once},
    CleanupRun{"cleanup: small cache", cache_beside_large_database},
    CleanupRun{"cleanup: cache across a cut", cache_across_cut},
    CleanupRun{"cleanup: large victim", large_key_is_evicted},
    CleanupRun{"cleanup: growing key", growing_key_stays_whole},
    CleanupRun{"cleanup: volatile cache", volatile_cache_spares_keys},
    CleanupRun{"cleanup: follower reads", reads_of_follower_count},
    CleanupRun{"cleanup: remote writes", writes_of_other_region_count},
    CleanupRun{"cleanup: stale deadlines", stale_deadlines_are_erased},
    CleanupRun{"cleanup: sliding TTL", sliding_ttl_keeps_few_entries},
    CleanupRun{"cleanup: full node", [](uint64_t seed) { full_region_recovers(seed, 1); }},
    CleanupRun{"cleanup: full region", [](uint64_t seed) { full_region_recovers(seed, 3); }},
    CleanupRun{"cleanup: full follower", full_follower_recovers},
    CleanupRun{"cleanup: full regions", [](uint64_t seed) { full_regions_recover(seed, 1); }},
    CleanupRun{"cleanup: six full nodes", [](uint64_t seed) { full_regions_recover(seed, 3); }},
};

}  // namespace

std::vector<std::string> cleanup_runs() {
  std::vector<std::string> names;
  names.reserve(kCleanupRuns.size());
  for (const CleanupRun& one : kCleanupRuns) names.emplace_back(one.name);
  return names;
}

std::optional<std::string> run_cleanup(std::string_view name, uint64_t seed) {
  const auto* found = std::ranges::find(kCleanupRuns, name, &CleanupRun::name);
  if (found == kCleanupRuns.end()) return "there is no run named " + std::string(name);
  return what_fails([&] { found->run(seed); });
}

}  // namespace atolldb::sim
