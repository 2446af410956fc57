#include "tests/sim/backlog_runs.h"

#include <map>
#include <utility>

#include "region/core/formats/message.h"
#include "region/request/request_backup.h"
#include "tests/region/frames.h"
#include "tests/sim/repair_runs.h"
#include "tests/sim/stage.h"
#include "tests/sim/sync_runs.h"
#include "wan/core/port.h"

namespace atolldb::sim {
namespace {

WorldOptions two_regions(uint64_t seed, uint32_t nodes) {
  WorldOptions out = Stage::options(seed, 2, nodes);
  out.partitions = 1;
  return out;
}

// Two regions with one partition. Machine 0 is in the first region, and `far` is in the second.
class CutRegions : public Stage {
 public:
  using Op = region::Op;

  CutRegions(uint64_t seed, uint32_t nodes) : CutRegions(two_regions(seed, nodes)) {}
  explicit CutRegions(const WorldOptions& chosen) : Stage(chosen), far(chosen.nodes) {
    world.network().loses = [this](uint32_t from, uint32_t to, BytesView frame) {
      if (world.region_of(from) == world.region_of(to)) return false;
      bytes += frame.size();
      return loses_pulls && frame.size() > size_t{8} * kTreeLeaves && from >= far;
    };
  }

  static region::Request request_of(Op op, const Bytes& key, std::vector<Bytes>&& args = {}) {
    region::Request request;
    request.op = op;
    request.key = key;
    request.args = std::move(args);
    request.amount = op == Op::add ? 1 : 0;
    return request;
  }
  // Sends the requests in portions, and expects that all of them are done.
  void repeat(uint32_t machine, int count, const std::function<region::Request(int)>& make) {
    const auto done = std::make_shared<int>(0);
    for (int i = 0; i < count;) {
      world.request(machine, make(i++), [done](const region::Response* response) {
        *done += response != nullptr && response->outcome == region::Outcome::done ? 1 : 0;
      });
      if (i % 100 != 0 && i != count) continue;
      expect(world.run_until([&] { return *done == i; }, Duration::seconds(10), Duration::millis(1)),
             "a write fails");
    }
  }
  // Writes `count` values of 200 bytes to `keys` keys in turn.
  void overwrite(uint32_t machine, int keys, int count) {
    repeat(machine, count, [&](int i) {
      region::Request request = request_of(Op::set, "key" + std::to_string(i % keys));
      request.value = std::to_string(i).append(200, machine == 0 ? 'n' : 'f');
      return request;
    });
  }
  void cut() {
    for_links([this](uint32_t a, uint32_t b) { world.cut(a, b); });
    world.run_for(Duration::seconds(12));
  }
  // Returns the bytes that cross the link until the regions are equal.
  uint64_t heal(Duration within = Duration::seconds(8)) {
    bytes = 0;
    for_links([this](uint32_t a, uint32_t b) { world.join(a, b); });
    expect(world.run_until([this] { return world.converged(); }, within),
           "the regions do not converge in time");
    return bytes;
  }
  uint64_t syncs() {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < world.machines(); ++i) {
      const nlohmann::json regions = status(i)["regions"];
      for (const nlohmann::json& other : regions) sum += other["backlog_syncs"].get<uint64_t>();
    }
    return sum;
  }
  void heal_by_syncs(uint64_t count, uint64_t bytes_max) {
    const uint64_t sent = heal();
    world.run_for(Duration::seconds(2));
    expect(total("outbox_entries") == 0, "the backlog stays although the regions are equal");
    expect(syncs() == count && sent < bytes_max, "the backlog has taken " + std::to_string(syncs()) +
                                                     " syncs and " + std::to_string(sent) + " bytes");
  }
  region::Response read(uint32_t machine, Op op, const Bytes& key) {
    return call(machine, request_of(op, key));
  }

  const uint32_t far;
  uint64_t bytes = 0;
  bool loses_pulls = false;

 protected:
  void for_links(const std::function<void(uint32_t, uint32_t)>& change) const {
    for (uint32_t a = 0; a < far; ++a)
      for (uint32_t b = far; b < 2 * far; ++b) change(a, b);
  }
};

void count_a_backlog_of_increments(uint64_t seed) {
  CutRegions s(seed, 1);
  s.cut();
  const auto increment = [](int) { return CutRegions::request_of(region::Op::add, "counter"); };
  s.repeat(0, 10'000, increment);
  s.repeat(s.far, 7, increment);
  s.heal_by_syncs(1, 20'000);
  for (const uint32_t machine : {0U, s.far})
    expect(s.read(machine, region::Op::get, "counter").value == "10007",
           "the increments do not count exactly");
}

// Both regions overwrite the same keys, so both offer a sync at once.
void keep_conflicts_of_a_backlog(uint64_t seed) {
  CutRegions s(seed, 3);
  s.cut();
  s.overwrite(0, 4, 400);
  s.overwrite(s.far, 2, 400);
  s.heal_by_syncs(2, 40'000);
  for (const uint32_t machine : {0U, s.far}) {
    expect(s.read(machine, region::Op::siblings, "key1").values.size() == 2, "a sibling is lost");
    expect(s.read(machine, region::Op::siblings, "key3").values.size() == 1, "an old value has stayed");
  }
  uint64_t counted = 0;
  for (uint32_t i = 0; i < s.world.machines(); ++i) counted += s.status(i)["conflicts"].empty() ? 0 : 1;
  expect(s.total("conflicts_open") >= 4 && counted == 2, "a region does not list or count the conflicts");
}

// The backlog is a queue whose members come and go, a deleted key, and a key with a TTL.
void serve_sessions_after_a_sync(uint64_t seed) {
  CutRegions s(seed, 3);
  s.world.use_old_clients();  // Guarded writes would share updates, and leave a small backlog.
  s.set(0, "deleted", "old");
  s.world.run_for(Duration::seconds(1));
  s.cut();
  s.repeat(0, 801, [](int i) {
    const Bytes member = std::to_string(i / 2).append(100, 'm');
    return CutRegions::request_of(i % 2 == 0 ? region::Op::sadd : region::Op::srem, "queue", {member});
  });
  s.read(0, region::Op::del, "deleted");
  region::Request dated = CutRegions::request_of(region::Op::set, "dated");
  dated.value = "new";
  dated.expiry = {region::Expiry::Kind::in, 15'000};
  dated.session = true;
  region::Request read = CutRegions::request_of(region::Op::get, "dated");
  read.session = true;
  read.seen = {{RegionId{0}, s.call(0, std::move(dated)).seen}};
  s.heal_by_syncs(1, 20'000);
  expect(s.call(s.far, std::move(read)).value == "new", "a session does not read its write");
  expect(s.read(s.far, region::Op::scard, "queue").number == 1, "the queue has other members");
  expect(!s.read(s.far, region::Op::get, "deleted").found, "a deleted key has stayed");
  expect(s.wait([&] { return s.world.rows_stored(s.far) == 1; }), "the expired key is not removed");
}

void stream_distinct_keys(uint64_t seed) {
  CutRegions s(seed, 1);
  s.cut();
  s.overwrite(0, 1'000, 1'200);
  s.heal();
  s.world.run_for(Duration::seconds(2));  // A sync is counted when it is acknowledged.
  expect(s.syncs() == 0, "distinct keys have travelled as a sync");
}

// A sync would list all members of the set.
void stream_beside_large_leaves(uint64_t seed) {
  CutRegions s(seed, 1);
  std::vector<Bytes> members;
  members.reserve(3'000);
  for (int i = 0; i < 3'000; ++i) members.push_back(std::to_string(i));
  s.call(0, CutRegions::request_of(region::Op::sadd, "set", std::move(members)));
  s.world.run_for(Duration::seconds(1));
  s.cut();
  s.repeat(0, 1'200, [](int) { return CutRegions::request_of(region::Op::sadd, "set", {"again"}); });
  s.heal();
  s.world.run_for(Duration::seconds(2));
  expect(s.syncs() == 0, "a large set was listed for a small backlog");
}

void stream_when_the_sync_is_lost(uint64_t seed) {
  CutRegions s(seed, 1);
  s.set(s.far, "other", "value");
  s.world.run_for(Duration::seconds(1));
  s.cut();
  s.overwrite(0, 2, 400);
  s.loses_pulls = true;
  expect(s.heal(Duration::seconds(20)) > 80'000 && s.syncs() == 0, "the sync has not been lost");
}

// A delayed SET arrives just after the second region has asked for the sync. The first region has deleted the
// key, so the key's leaf looks equal, and the sync skips that leaf (hazard 102).
void delete_a_value_that_arrives_late(uint64_t seed) {
  CutRegions s(seed, 1);
  s.set(s.far, "other", "value");  // An empty replica would ask for all leaves.
  s.world.run_for(Duration::seconds(1));
  Bytes delayed;
  s.world.network().loses = [&](uint32_t, uint32_t, BytesView frame) {
    if (frame.find("delayed") == BytesView::npos) return false;
    delayed = Bytes(frame);
    return true;
  };
  s.set(0, "deleted", "delayed");
  s.world.run_for(Duration::seconds(1));
  s.cut();
  s.overwrite(0, 2, 400);
  s.read(0, region::Op::del, "deleted");
  s.world.network().loses = [&](uint32_t, uint32_t, BytesView frame) {
    if (!delayed.empty() && testing::has(frame, region::MessageType::pull))
      s.send(0, s.far, std::exchange(delayed, {}));
    return false;
  };
  s.world.join(0, s.far);
  const auto has_value = [&] { return s.holders("deleted", "delayed") > 0; };
  expect(s.world.run_until(has_value, Duration::seconds(8), Duration::millis(1)) && delayed.empty(),
         "the SET does not arrive during the sync");
  expect(s.wait([&] { return s.syncs() == 1; }), "the backlog has not travelled as a sync");
  expect(!has_value(), "a deleted value has outlived the sync");
}

// Only the second region has received the last write of the first region, which never returns (rule 19).
void pass_on_the_backlog_of_a_silent_region(uint64_t seed) {
  Stage s(seed, 3, 1);
  s.world.network().loses = [](uint32_t, uint32_t to, BytesView frame) {
    return to == 2 && frame.find("last write") != BytesView::npos;
  };
  s.set(0, "key", "last write");
  s.world.run_for(Duration::seconds(1));
  s.world.kill(0, true);
  s.world.run_for(Duration::seconds(1));
  s.world.network().loses = {};
  const auto has_arrived = [&] { return s.call(2, CutRegions::request_of(region::Op::get, "key")).found; };
  expect(!has_arrived(), "the third region has not missed the write");
  expect(s.wait(has_arrived), "the third region never gets the write of the silent region");
}

// Database 0 is whole. Each key takes a chunk of its own, so merging a few hundred keys takes seconds.
WorldOptions large_partition(uint64_t seed, uint32_t nodes) {
  WorldOptions out = two_regions(seed, nodes);
  out.by_slots = true;
  out.whole_databases = UINT16_MAX;
  out.disk = {.memtable_bytes = 64U << 10, .log_segment_bytes = 64U << 10, .log_bytes_max = 128U << 10};
  out.clears.sync_chunk_bytes = 1;
  return out;
}

// The first region has written more than its log holds, and the link has just healed.
class LongSync : public CutRegions {
 public:
  static constexpr int kKeys = 200;
  static constexpr Duration kWithin = Duration::seconds(240);

  explicit LongSync(uint64_t seed) : LongSync(large_partition(seed, 3)) {}
  explicit LongSync(const WorldOptions& chosen) : CutRegions(chosen) {
    coordinator = set(far, "own", "0");
    cut();
    for (int i = 0; i < kKeys; ++i) set(0, "key" + std::to_string(i), Bytes(3'000, 'v'));
    world.run_for(Duration::seconds(3));
    world.on_line = [this](Instant, uint32_t, LogLevel, std::string_view line) {
      delegations += line.starts_with("the followers fetch") ? 1 : 0;
    };
    world.network().loses = nullptr;
    for_links([this](uint32_t a, uint32_t b) { world.join(a, b); });
  }
  void await_convergence() {
    expect(wait([this] { return world.converged(); }, kWithin), "the sync does not arrive");
    expect(read(coordinator, Op::get, "key0").found, "the sync has lost a key");
  }
  // Expects prompt answers in the second region until the condition holds.
  void serve_until(const std::function<bool()>& condition) {
    for (const Instant end = world.now() + kWithin; !condition(); world.run_for(Duration::millis(250))) {
      const Instant began = world.now();
      expect(began < end, "the sync does not go on");
      read(coordinator, Op::add, "counter");
      has_arrived = read(coordinator, Op::get, "key0").found;
      expect(world.now() - began < Duration::millis(300), "requests wait for a sync");
    }
  }
  uint32_t follower() const { return coordinator == far ? far + 1 : far; }
  void postpone() {
    world.kill(follower(), false);
    serve_until([this] {
      const nlohmann::json syncs = status(coordinator)["long_syncs"];
      return !syncs.empty() && syncs[0]["postponed_ms"] > 0;
    });
  }

  bool has_arrived = false;
  uint32_t coordinator = 0, delegations = 0;
};

// Both regions keep writing, so the sync has trailing deltas.
void serve_during_a_long_sync(uint64_t seed) {
  LongSync s(seed);
  const Instant end = s.world.now() + LongSync::kWithin;
  bool has_arrived = false, is_back = false;
  for (int i = 1; !is_back; ++i) {
    expect(s.world.now() < end, "the sync does not arrive, or the first coordinator does not return");
    if (i % 8 == 0) s.set(0, "key" + std::to_string(s.dice.below(LongSync::kKeys)), "later");
    const Instant began = s.world.now();
    expect(s.read(s.far, region::Op::add, "counter").value == std::to_string(i),
           "an increment does not count once");
    const region::Response read = s.read(s.far, region::Op::get, "key" + std::to_string(i % LongSync::kKeys));
    expect(s.world.now() - began < Duration::millis(300), "requests wait for a sync");
    expect(read.found || !has_arrived, "a reader sees a part of a sync");
    has_arrived = read.found;
    is_back = has_arrived && s.world.machine(read.node) == s.coordinator;
    s.world.run_for(Duration::millis(200));
  }
  s.await_convergence();
  expect(s.delegations == 1, "the sync has taken " + std::to_string(s.delegations) + " delegations");
}

void postpone_until_a_replica_returns(uint64_t seed) {
  LongSync s(seed);
  s.postpone();
  s.serve_until([&s, end = s.world.now() + Duration::seconds(10)] { return s.world.now() > end; });
  s.world.start(s.follower());
  s.serve_until([&] { return s.has_arrived; });
  expect(s.status(s.coordinator)["long_syncs"].empty(), "the sync is still reported");
}

void postpone_in_vain(uint64_t seed) {
  WorldOptions options = large_partition(seed, 3);
  options.clears.sync_postponed_max = Duration::seconds(5);
  LongSync s(options);
  s.postpone();
  s.await_convergence();
}

// The second region gets a fourth replica. In odd seeds, a follower has just merged the sync.
void change_the_ring_during_a_long_sync(uint64_t seed) {
  WorldOptions options = large_partition(seed, 3);
  options.nodes = options.zones = 4;
  LongSync s(options);
  for (int i = 0; i < 20 && seed % 2 == 1; ++i)
    s.serve_until([&] { return s.holders("key" + std::to_string(i), Bytes(3'000, 'v')) > 3; });
  topology::Topology file = s.world.revision().file;
  file.regions[1].n = 4;
  file.regions[1].w = 3;
  expect(s.world.apply(file, 0), "the topology file is refused");
  s.world.apply_again();
  s.serve_until([&] { return s.has_arrived && s.world.has_arrived(); });
}

void sync_without_the_followers(uint64_t seed) {
  LongSync s(seed);
  for (uint32_t a = 0; a < s.far; ++a)
    for (uint32_t b = s.far; b < 2 * s.far; ++b)
      if (b != s.coordinator) s.world.cut(a, b);
  s.await_convergence();
}

// Some node of either region restarts when the first follower has begun to merge, or a little later.
void fail_over_during_a_long_sync(uint64_t seed) {
  LongSync s(seed);
  expect(s.world.run_until([&] { return s.holders("key0", Bytes(3'000, 'v')) > s.far; }, LongSync::kWithin,
                           Duration::millis(500)),
         "no follower merges the sync");
  s.world.run_for(Duration::millis(static_cast<int64_t>(s.dice.below(2'000))));
  const auto victim = static_cast<uint32_t>((s.coordinator + seed - 1) % s.world.machines());
  s.world.kill(victim, true);
  s.world.run_for(Duration::seconds(5));
  s.world.start(victim);
  s.await_convergence();
}

// The receiver acknowledges new writes during its sync, so all replicas have them before the scan ends.
void catch_up_beside_conditional_writes(uint64_t seed) {
  WorldOptions options = large_partition(seed, 3);
  options.regions = 1;
  CutRegions s(options);
  const uint32_t coordinator = s.set(0, "missed", "old"), follower = (coordinator + 1) % 3;
  s.world.kill(follower, false);
  s.set(coordinator, "missed", "new");
  s.overwrite(coordinator, 1'500, 1'500);
  s.world.run_for(Duration::seconds(3));
  s.world.start(follower);
  for (int i = 0; s.holders("missed", "new") < 3; ++i) {
    expect(i < 300, "a sync does not end while clients write");
    s.read(coordinator, region::Op::add, "counter");
    s.world.run_for(Duration::millis(50));
  }
}

// Changes a key of some type. Among the keys are long keys, and a set that takes several pages.
void change_some_key(CutRegions& s) {
  using region::Op;
  const uint64_t number = s.dice.below(40);
  const Bytes key = std::to_string(number).append(number % 7 == 0 ? 500 : 0, 'k');
  const Bytes item = std::to_string(s.dice.below(1'500));
  std::array requests{CutRegions::request_of(Op::set, key), CutRegions::request_of(Op::add, key),
                      CutRegions::request_of(Op::rpush, key, {item}),
                      CutRegions::request_of(Op::hset, key, {item, item}),
                      CutRegions::request_of(s.dice.chance(1, 2) ? Op::sadd : Op::srem, "large", {item})};
  requests[0].value = item + Bytes(3'000, 'v');
  s.call(0, s.dice.chance(1, 4) ? CutRegions::request_of(Op::del, key)
                                : std::move(requests[number % requests.size()]));
}

void dump_beside_writes(uint64_t seed) {
  WorldOptions options = large_partition(seed, 1);
  options.regions = 1;
  options.clears = {.at_once_max = 2, .rows_a_step = 16, .spilled_from_bytes = 2'000};
  CutRegions s(options);
  std::vector<Bytes> members(1'200);
  for (size_t i = 0; i < members.size(); ++i) members[i] = std::to_string(i);
  s.call(0, CutRegions::request_of(region::Op::sadd, "large", std::move(members)));
  for (int i = 0; i < 100; ++i) change_some_key(s);
  region::Request dated = CutRegions::request_of(region::Op::set, "dated");
  dated.expiry = {region::Expiry::Kind::in, 1'000};
  s.call(0, std::move(dated));
  const auto dump = [&s](region::DumpQuery query, const std::function<void(int)>& after_page) {
    std::vector<Bytes> pieces;
    for (int page = 0; page == 0 || !query.cursor.empty(); after_page(page++)) {
      region::Response response = s.call(0, region::dump_request("reader", query));
      std::ranges::move(response.values, std::back_inserter(pieces));
      query.cursor = response.value;
    }
    return pieces;
  };
  const std::vector<Bytes> before = dump({}, [](int) {});
  const auto disturb = [&](int page) {
    for (int i = 0; i < 10; ++i) change_some_key(s);
    if (page == 3) s.read(0, region::Op::del, "large");
    s.world.run_for(Duration::millis(300));
  };
  expect(dump({.page_keys = static_cast<uint32_t>(1 + seed % 4), .at_one_moment = true}, disturb) == before,
         "the dump does not show the moment of its first page");
  for (const Bytes& piece : dump({}, [](int) {}))
    s.read(0, region::Op::del, region::decode_piece(piece)->key.bytes());
  expect(s.wait([&] { return s.world.rows_stored(0) == 0; }), "the rows of a snapshot stay in the store");
}

void measure_a_partition(uint64_t seed) {
  CutRegions s(seed, 1);
  s.set(0, "large", Bytes(2'000'000, 'v'));
  s.world.kill(0, false);
  s.world.start(0);
  expect(s.wait([&] { return !s.status(0)["largest_partitions"].empty(); }), "the partition is not measured");
  const nlohmann::json size = s.status(0)["largest_partitions"][0];
  expect(size["bytes"].get<uint64_t>() / 1'000 == 2'000 && size["largest_leaf_bytes"] == size["bytes"],
         "the size is wrong");
}

std::map<std::string, void (*)(uint64_t), std::less<>> backlog_scripts() {
  std::map<std::string, void (*)(uint64_t), std::less<>> runs{
      {"backlog: increments", count_a_backlog_of_increments},
      {"backlog: conflicts", keep_conflicts_of_a_backlog},
      {"backlog: sessions", serve_sessions_after_a_sync},
      {"backlog: distinct keys", stream_distinct_keys},
      {"backlog: large leaves", stream_beside_large_leaves},
      {"backlog: late value", delete_a_value_that_arrives_late},
      {"backlog: silent region", pass_on_the_backlog_of_a_silent_region},
      {"large: sync", serve_during_a_long_sync},
      {"large: followers cut off", sync_without_the_followers},
      {"large: replica down", postpone_until_a_replica_returns},
      {"large: replica gone", postpone_in_vain},
      {"large: ring change", change_the_ring_during_a_long_sync},
      {"large: failover", fail_over_during_a_long_sync},
      {"large: busy sender", catch_up_beside_conditional_writes},
      {"large: dump", dump_beside_writes},
      {"large: round trips", sync_in_few_round_trips},
      {"large: empty partitions", sync_empty_partitions},
      {"large: slow link", sync_over_slow_link},
      {"large: lossy link", sync_over_lossy_link},
      {"large: stalled disk", sync_to_stalled_disk},
      {"large: new region", fetch_once_for_region},
      {"large: fetcher dies", fetch_after_fetcher_dies},
      {"large: fetcher cut off", fetch_beside_stuck_fetcher},
      {"large: second loss", fetch_after_second_loss},
      {"large: sender hands over", sync_beyond_handover_of_sender},
      {"large: receiver hands over", sync_beyond_handover_of_receiver},
      {"large: sender has a hole", sync_from_deposed_sender_with_hole},
      {"large: size", measure_a_partition},
      {"backlog: lost sync", stream_when_the_sync_is_lost}};
  runs.merge(repair_scripts());
  return runs;
}

}  // namespace

std::vector<std::string> backlog_runs() {
  std::vector<std::string> out;
  for (const auto& [name, script] : backlog_scripts()) out.push_back(name);
  return out;
}

std::optional<std::string> run_backlog(std::string_view name, uint64_t seed) {
  const auto scripts = backlog_scripts();
  const auto at = scripts.find(name);
  if (at == scripts.end()) return "there is no run " + std::string(name);
  return what_fails([&] { at->second(seed); });
}

}  // namespace atolldb::sim
