#include "tests/sim/expiry_runs.h"

#include <algorithm>
#include <array>

#include "crdt/bits/sketch.h"
#include "region/request/arguments.h"
#include "tests/sim/checkers/checker.h"
#include "tests/sim/dated_key.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

using region::Op;

constexpr Duration kShortTtl = Duration::seconds(20), kLongTtl = Duration::seconds(200'000);
// A counter, a set and a hash, as tests/sim/dated_key.h names them. All keys are in one partition.
constexpr std::array<const char*, 3> kTtlKeys{"d1", "d2", "d3"};

// Performs the same step on each of the three keys, and keeps the history.
class TtlStage : public Stage {
 public:
  TtlStage(uint64_t seed, uint32_t regions, uint32_t nodes, bool by_slots = false)
      : Stage(one_partition(seed, regions, nodes, by_slots)) {}

  void write(uint32_t machine, const Bytes& item) {
    for (const char* key : kTtlKeys) perform(machine, write_of(key, item));
  }
  void expire(uint32_t machine, Duration ttl) {
    for (const char* key : kTtlKeys) perform(machine, expire_of(key, ttl));
  }
  void remove(uint32_t machine) {
    for (const char* key : kTtlKeys) perform(machine, request_of(Op::del, key));
  }
  // Returns how many of the keys have the item. The counter has it if its value is `sum`.
  size_t count_holders(uint32_t machine, const Bytes& item, int sum) {
    size_t count = perform(machine, request_of(Op::get, kTtlKeys[0])).value == std::to_string(sum) ? 1 : 0;
    count += perform(machine, request_of(Op::sismember, kTtlKeys[1], {item})).found ? 1 : 0;
    return count + (perform(machine, request_of(Op::hget, kTtlKeys[2], {item})).found ? 1 : 0);
  }
  void expect_kept(uint32_t machine, const Bytes& item, int sum) {
    const size_t count = count_holders(machine, item, sum);
    const History none;
    Evidence evidence{none, world.facts()};
    evidence.expiring = history_;
    evidence.clock_error = Duration::seconds(1);
    const Verdict verdict = check_expiry_loses_nothing(evidence);
    expect(!verdict.violation, verdict.violation ? "G4: " + verdict.violation->what : "");
    expect(count == kTtlKeys.size(), "a key lacks the write of " + item);
  }
  void send_unanswered(uint32_t machine, const std::function<region::Request(const char*)>& make) {
    for (const char* key : kTtlKeys) world.request(machine, make(key), [](const region::Response*) {});
    world.run_for(Duration::millis(50));
  }
  void isolate(uint32_t machine, bool is_cut) {
    for (uint32_t other = 0; other < world.machines(); ++other)
      if (other != machine) is_cut ? world.cut(machine, other) : world.join(machine, other);
  }
  // Waits until the nodes agree, and have had the time to remove what has expired.
  void settle() {
    expect(wait([this] { return world.converged(); }), "the replicas do not converge");
    world.run_for(Duration::seconds(15));
  }
  nlohmann::json inspect(uint32_t machine, const char* key) {
    return nlohmann::json::parse(world.ask(machine, Op::inspect, Bytes(key)));
  }
  uint32_t coordinator() { return set(0, "other", "value"); }

  static region::Request request_of(Op op, const char* key, std::vector<Bytes> args = {}) {
    region::Request request;
    request.op = op;
    request.key = Bytes(key);
    request.args = std::move(args);
    return request;
  }
  static region::Request write_of(const char* key, const Bytes& item) {
    const DatedType type = type_of_dated(key);
    if (type == DatedType::set) return request_of(Op::sadd, key, {item});
    if (type == DatedType::map) return request_of(Op::hset, key, {item, "value"});
    region::Request request = request_of(Op::add, key);
    request.amount = 1;
    return request;
  }
  static region::Request expire_of(const char* key, Duration ttl) {
    region::Request request = request_of(Op::expire, key);
    request.expiry = {region::Expiry::Kind::in, static_cast<uint64_t>(ttl.ns / 1'000'000)};
    return request;
  }

 private:
  static WorldOptions one_partition(uint64_t seed, uint32_t regions, uint32_t nodes, bool by_slots) {
    WorldOptions out = options(seed, regions, nodes);
    out.partitions = 1;
    out.by_slots = by_slots;
    return out;
  }

  region::Response perform(uint32_t machine, region::Request&& request) {
    Operation o;
    o.id = static_cast<uint32_t>(history_.size());
    o.region = world.region_of(machine);
    o.op = request.op;
    o.key = request.key.bytes();
    o.elements = request.args;
    o.lives_ms = request.expiry.ms;
    world.run_for(Duration::millis(1));
    o.invoked = world.now();
    region::Response response = call(machine, std::move(request));
    o.returned = world.now();
    o.answered = true;
    o.outcome = response.outcome;
    o.found = response.found;
    o.number = response.number;
    o.shown = response.value;
    history_.push_back(std::move(o));
    return response;
  }

  std::vector<Operation> history_;
};

void extension_across_cut(uint64_t seed) {
  TtlStage stage(seed, 2, 1);
  stage.write(0, "old");
  stage.settle();
  stage.write(1, "old");
  stage.world.run_for(Duration::seconds(2));
  stage.expire(0, kShortTtl);
  stage.world.run_for(Duration::seconds(2));
  stage.isolate(1, true);
  stage.expire(0, kLongTtl);
  stage.world.run_for(kShortTtl);
  stage.write(1, "new");
  expect(stage.count_holders(1, "old", 3) == 0, "an expired key does not start empty");
  stage.isolate(1, false);
  stage.settle();
  stage.expect_kept(0, "old", 3);
  stage.expect_kept(1, "new", 3);
}

void extension_behind_paused_coordinator(uint64_t seed) {
  TtlStage stage(seed, 1, 3);
  stage.world.use_old_clients();  // A guarded write never appears late.
  const uint32_t old = stage.coordinator(), other = (old + 1) % 3;
  stage.write(old, "old");
  stage.expire(old, kShortTtl);
  stage.world.run_for(Duration::seconds(1));
  stage.world.pause(old);
  stage.isolate(old, true);
  stage.world.run_for(Duration::seconds(8));
  stage.expire(other, kLongTtl);
  stage.world.run_for(kShortTtl);
  stage.send_unanswered(old, [](const char* key) { return TtlStage::write_of(key, "new"); });
  stage.world.resume(old);
  stage.world.run_for(Duration::millis(200));
  stage.isolate(old, false);
  stage.settle();
  stage.expect_kept(other, "old", 2);
}

void high_scores_with_ttl(uint64_t seed) {
  TtlStage stage(seed, 2, 1);
  const auto raise = [&](uint32_t machine, const char* score) {
    region::Request request = TtlStage::request_of(Op::zadd_if, "board", {"ada", score});
    region::arg::ZaddOptions::set(request, region::kOnlyGreater);
    stage.call(machine, std::move(request));
    stage.call(machine, TtlStage::expire_of("board", kLongTtl));
    stage.world.run_for(Duration::seconds(2));
  };
  stage.settle();
  raise(0, "1");
  stage.isolate(1, true);
  raise(0, "900");
  raise(1, "100");
  stage.isolate(1, false);
  stage.settle();
  for (const uint32_t machine : {0U, 1U})
    expect(stage.call(machine, TtlStage::request_of(Op::zscore, "board", {"ada"})).values ==
               std::vector<Bytes>{"900"},
           "a high score has gone down");
}

void ttls_of_fields(uint64_t seed) {
  TtlStage stage(seed, 2, 1);
  const auto send = [&](uint32_t machine, Op op, std::vector<Bytes> args) {
    return stage.call(machine, TtlStage::request_of(op, "hash", std::move(args)));
  };
  const auto expire = [&](uint32_t machine, Duration ttl, std::vector<Bytes> fields) {
    region::Request request = TtlStage::expire_of("hash", ttl);
    request.op = Op::hexpire;
    request.args = std::move(fields);
    stage.call(machine, std::move(request));
    stage.world.run_for(Duration::seconds(2));
  };
  send(0, Op::hset, {"counted", "1", "expired", "old", "extended", "old", "written", "old"});
  stage.settle();
  expire(0, kShortTtl, {"expired", "extended"});
  stage.isolate(1, true);
  expire(1, kLongTtl, {"extended"});
  send(1, Op::hset, {"written", "new"});
  region::Request increment = TtlStage::request_of(Op::hadd, "hash", {"counted"});
  increment.amount = 1;
  stage.call(1, std::move(increment));
  expire(0, kShortTtl, {"counted", "written"});
  stage.world.run_for(Duration::seconds(60));
  expect(!send(0, Op::type, {}).found, "a hash outlives its fields");
  stage.isolate(1, false);
  stage.settle();
  for (const uint32_t machine : {0U, 1U}) {
    expect(send(machine, Op::hmget, {"expired", "extended", "written"}).values ==
               std::vector<Bytes>{"", "=old", "=new"},
           "a field has expired at the wrong time");
    expect(stage.inspect(machine, "hash")["fields"].size() == 2, "an expired field keeps its row");
  }
}

// One region appends to two strings. The other extends their TTLs, and appends to the first after the old
// time.
void kept_ttl(uint64_t seed) {
  TtlStage stage(seed, 2, 1);
  const auto append = [&](uint32_t machine, const char* key, const char* value) {
    region::Request request = TtlStage::request_of(Op::append, key);
    request.value = value;
    stage.call(machine, std::move(request));
  };
  for (const char* key : {"d1", "d2"}) append(0, key, "a");
  stage.expire(0, kShortTtl);
  stage.world.run_for(Duration::seconds(2));
  stage.isolate(0, true);
  for (const char* key : {"d1", "d2"}) append(0, key, "b");
  stage.expire(1, kLongTtl);
  stage.world.run_for(kShortTtl);
  append(1, "d1", "c");
  stage.isolate(0, false);
  stage.settle();
  for (const uint32_t machine : {0U, 1U})
    expect(stage.call(machine, TtlStage::request_of(Op::get, "d1")).hidden == 1 &&
               stage.call(machine, TtlStage::request_of(Op::get, "d2")).value == "ab",
           "G4: a string has expired at the old time");
}

// Region 0 overwrites a string and two fields and deletes a third field, while region 1 gives them TTLs.
// Region 2 receives both updates, and its own updates reach region 1 before the overwrites do.
void overtaken_overwrite(uint64_t seed) {
  TtlStage stage(seed, 3, 1, true);
  const auto write = [&](const char* value) {
    stage.set(0, "string", value);
    stage.call(0, TtlStage::request_of(Op::hset, "hash", {"idle", value, "replaced", value}));
  };
  const auto expire_fields = [&](uint32_t machine, const char* key, Duration ttl, std::vector<Bytes> fields) {
    region::Request request = TtlStage::expire_of(key, ttl);
    request.op = Op::hexpire;
    request.args = std::move(fields);
    stage.call(machine, std::move(request));
  };
  const auto expire = [&](uint32_t machine, Duration ttl, std::vector<Bytes> fields) {
    stage.call(machine, TtlStage::expire_of("string", ttl));
    expire_fields(machine, "hash", ttl, std::move(fields));
    stage.world.run_for(Duration::millis(500));
  };
  const auto fields = [&] {
    return stage.call(1, TtlStage::request_of(Op::hmget, "hash", {"idle", "replaced"})).values;
  };
  write("old");
  stage.call(0, TtlStage::request_of(Op::hset, "deleted", {"field", "old"}));
  stage.settle();
  stage.world.cut(0, 1);  // The cut ends before the regions find a detour.
  write("new");
  stage.call(0, TtlStage::request_of(Op::hdel, "deleted", {"field"}));
  expire_fields(1, "deleted", Duration::millis(1'500), {"field"});
  expire(1, Duration::millis(1'500), {"idle", "replaced"});
  expire(2, Duration::seconds(1), {"replaced"});
  stage.world.run_for(Duration::seconds(1));
  expect(!stage.call(1, TtlStage::request_of(Op::get, "string")).found, "G4: a string has lost its TTL");
  expect(fields() == std::vector<Bytes>{"", ""}, "G4: a field has lost its TTL");
  expect(!stage.call(1, TtlStage::request_of(Op::type, "deleted")).found,
         "G4: a deleted field has lost its TTL");
  stage.world.join(0, 1);
  stage.settle();
  expect(fields() == std::vector<Bytes>{"=new", ""}, "a field has expired at the wrong time");
}

void late_expire(uint64_t seed) {
  TtlStage stage(seed, 1, 3);
  stage.world.use_old_clients();  // A guarded write never appears late.
  const uint32_t old = stage.coordinator(), other = (old + 1) % 3;
  stage.write(old, "old");
  stage.world.run_for(Duration::seconds(1));
  stage.isolate(old, true);
  stage.send_unanswered(old, [](const char* key) { return TtlStage::expire_of(key, Duration::seconds(2)); });
  stage.world.run_for(Duration::seconds(8));
  expect(!stage.inspect(old, kTtlKeys[2])["timers"].empty(), "the old coordinator has not logged the EXPIRE");
  stage.remove(other);
  stage.write(other, "new");
  stage.isolate(old, false);
  stage.settle();
  stage.expect_kept(other, "new", 1);
}

void ttl_of_deleted_key(uint64_t seed) {
  TtlStage stage(seed, 2, 1);
  stage.write(1, "old");
  stage.settle();
  stage.isolate(1, true);
  stage.expire(0, kShortTtl);
  stage.remove(1);
  stage.write(1, "new");
  stage.world.run_for(kShortTtl);
  stage.isolate(1, false);
  stage.settle();
  stage.expect_kept(1, "new", 1);
}

void concurrent_ttl(uint64_t seed) {
  TtlStage stage(seed, 2, 1);
  stage.write(0, "old");
  stage.settle();
  stage.isolate(1, true);
  stage.expire(0, kShortTtl);
  stage.world.run_for(kShortTtl);
  stage.write(1, "new");
  stage.isolate(1, false);
  stage.settle();
  for (const char* key : kTtlKeys) {
    const nlohmann::json found = stage.inspect(0, key);
    expect(found["type"] == "none" && found["timers"].empty(), "an expired key stays");
    expect(found["journal"].size() == 1, std::string("the journal lacks the concurrent write of ") + key);
  }
}

void silent_region(uint64_t seed) {
  TtlStage stage(seed, 2, 1);
  stage.write(0, "first");
  stage.expire(0, Duration::seconds(1));
  stage.settle();  // Removals have asked for watermarks.
  stage.write(1, "old");
  stage.expire(1, kShortTtl);
  stage.world.run_for(Duration::seconds(2));
  stage.isolate(1, true);
  stage.expire(1, kLongTtl);
  for (uint32_t machine = 0; machine < 2; ++machine) stage.world.pause(machine);
  stage.world.run_for(Duration::seconds(90'000));
  for (uint32_t machine = 0; machine < 2; ++machine) stage.world.resume(machine);
  stage.world.run_for(Duration::seconds(30));
  stage.isolate(1, false);
  stage.settle();
  stage.expect_kept(1, "old", 1);
}

// A rate limiter goes through many lives while the other region is away.
void many_lives(uint64_t seed) {
  TtlStage stage(seed, 2, 1);
  stage.isolate(1, true);
  for (int life = 0; life < 60; ++life) {
    const Bytes item = "item " + std::to_string(life);
    stage.write(0, item);
    stage.expire(0, Duration::seconds(1));
    expect(stage.count_holders(0, item, 1) == kTtlKeys.size(), "a new life does not start empty");
    stage.world.run_for(Duration::seconds(2));
  }
  for (const char* key : kTtlKeys)
    expect(stage.inspect(0, key)["timers"].size() <= 2 * crdt::kExpiredLivesKept + 2,
           "expired lives pile up");
  stage.isolate(1, false);
  stage.settle();
  expect(stage.wait([&] { return stage.world.rows_stored(0) + stage.world.rows_stored(1) == 0; }),
         "rows of expired keys stay");
}

// A timer needs its anchor only if it has missed a delete.
void begin_with_missed_delete(TtlStage& stage) {
  stage.settle();
  stage.isolate(1, true);
  stage.write(1, "deleted");
  stage.remove(1);
}

void anchor_written_again(uint64_t seed) {
  TtlStage stage(seed, 2, 1);
  begin_with_missed_delete(stage);
  stage.write(0, "anchor");
  stage.expire(0, kShortTtl);
  stage.write(1, "unseen");
  stage.isolate(1, false);
  expect(stage.wait([&] { return stage.world.converged(); }), "the replicas do not converge");
  stage.isolate(1, true);  // The removal has to wait.
  stage.expire(1, kLongTtl);
  stage.world.run_for(kShortTtl);
  stage.write(0, "anchor");
  stage.call(0, TtlStage::request_of(Op::srem, kTtlKeys[1], {"anchor"}));
  stage.call(0, TtlStage::request_of(Op::hdel, kTtlKeys[2], {"anchor"}));
  expect(stage.count_holders(0, "unseen", -1) == 0, "an expired item has come back");
  stage.isolate(1, false);
  stage.settle();
  for (const uint32_t machine : {0U, 1U}) {
    expect(stage.count_holders(machine, "anchor", -1) == 0, "G6: a deleted item has come back");
    expect(stage.count_holders(machine, "unseen", -1) == 2, "an extended item is missing");
  }
}

// The anchor is an increment, so the new life continues the anchor's total, and then deletes that total.
void anchor_incremented_again(uint64_t seed) {
  TtlStage stage(seed, 2, 1);
  const auto call = [&stage](uint32_t machine, Op op, const Bytes& field) {
    region::Request request = TtlStage::request_of(op, kTtlKeys[2], {field});
    request.amount = op == Op::hadd ? 1 : 0;
    return stage.call(machine, std::move(request));
  };
  begin_with_missed_delete(stage);
  call(0, Op::hadd, "anchor");
  stage.expire(0, kShortTtl);
  call(1, Op::hadd, "unseen");
  stage.isolate(1, false);
  expect(stage.wait([&] { return stage.world.converged(); }), "the replicas do not converge");
  stage.isolate(1, true);  // The removal has to wait.
  stage.world.run_for(kShortTtl);
  call(0, Op::hadd, "anchor");
  call(0, Op::hdel, "anchor");
  expect(!call(0, Op::hget, "unseen").found, "an expired field has come back");
  stage.isolate(1, false);
  stage.settle();
  expect(stage.inspect(1, kTtlKeys[2])["journal"].size() == 1, "the journal lacks the expired field");
  expect(stage.wait([&] { return stage.world.rows_stored(0) + stage.world.rows_stored(1) == 2; },
                    Duration::seconds(300)),
         "more than the journal record stays");
}

// Region 1 still receives the lives of a key, and extends one of them, but region 0 does not hear that.
void one_way_cut(uint64_t seed) {
  constexpr Duration kHalfLife = Duration::millis(150);
  TtlStage stage(seed, 2, 1);
  for (int life = 0; life < 60; ++life) {
    if (life == 20) stage.world.cut(1, 0, false);
    stage.write(0, "item " + std::to_string(life));
    stage.expire(0, kHalfLife * 2);
    stage.world.run_for(kHalfLife);
    if (life == 22) stage.expire(1, kLongTtl);
    stage.world.run_for(kHalfLife * 2);
  }
  stage.isolate(1, false);
  stage.settle();
  expect(stage.count_holders(0, "item 22", -1) == kTtlKeys.size() - 1, "an extended life has been removed");
}

// One region adds to two HyperLogLogs. The other extends their TTLs, and then adds to the first (rule 53).
void concurrent_sketches(uint64_t seed) {
  TtlStage stage(seed, 2, 1);
  const auto add = [&](uint32_t machine, const char* key, BytesView element) {
    region::Request request = TtlStage::request_of(Op::pfadd, key);
    crdt::Sketch::append_mark(request.value, element);
    stage.call(machine, std::move(request));
  };
  const auto expect_count = [&](const char* key, int64_t count) {
    for (const uint32_t machine : {0U, 1U}) {
      const region::Response read = stage.call(machine, TtlStage::request_of(Op::get, key));
      crdt::Sketch sketch;
      if (read.found) sketch.merge(read.value);
      expect(sketch.estimate() == count && read.hidden == 0, "G4: a HyperLogLog has a wrong count");
    }
  };
  for (const char* key : {"d1", "d2"}) add(0, key, "a");
  stage.expire(0, kShortTtl);
  stage.world.run_for(Duration::seconds(2));
  stage.isolate(0, true);
  for (const char* key : {"d1", "d2"}) add(0, key, "b");
  stage.expire(1, kLongTtl);
  add(1, "d1", "c");
  // Both regions create two more HyperLogLogs. One of these gets a single TTL, and the other gets two.
  for (const char* key : {"short", "new"}) {
    add(0, key, "a");
    stage.call(0, TtlStage::expire_of(key, kShortTtl));
    add(1, key, "b");
  }
  stage.call(1, TtlStage::expire_of("new", kLongTtl));
  stage.world.run_for(kShortTtl);
  stage.isolate(0, false);
  stage.settle();
  expect_count("d1", 3);
  expect_count("d2", 2);
  expect_count("new", 2);
  expect_count("short", 0);
  // A shorter TTL ends all siblings, and a later addition does not bring them back.
  stage.expire(0, Duration::seconds(1));
  stage.world.run_for(Duration::millis(1'100));
  add(0, "d1", "d");
  stage.settle();
  expect_count("d1", 1);
  expect_count("d2", 0);
}

// A replica learns of a timestamp far ahead from a watermark, which does not advance its node's clock. The
// other region is down, so the expired key stays.
void expired_by_predecessor(uint64_t seed) {
  TtlStage stage(seed, 2, 3);
  const uint32_t first = stage.coordinator();
  stage.write(first, "a");
  stage.expire(first, Duration::seconds(3'600));
  for (uint32_t i = 0; i < 3; ++i) stage.world.kill(stage.world.machine(1, i), false);
  for (const int64_t offset_ms : {7'200'000, 0}) {
    for (uint32_t i = 0; i < 3; ++i) stage.world.clock(i).set_wall_offset(offset_ms);
    stage.world.run_for(Duration::seconds(10));
    stage.count_holders(first, "a", 1);
  }
  const size_t before = stage.count_holders(first, "a", 1);
  stage.world.kill(first, false);
  expect(stage.count_holders((first + 1) % 3, "a", 1) == before,
         "a failover changes which keys have expired");
}

struct ExpiryRun {
  std::string_view name;
  void (*run)(uint64_t seed);
};
constexpr std::array kExpiryRuns{
    ExpiryRun{"expiry: extended across a cut", extension_across_cut},
    ExpiryRun{"expiry: paused coordinator", extension_behind_paused_coordinator},
    ExpiryRun{"expiry: predecessor's clock", expired_by_predecessor},
    ExpiryRun{"expiry: kept TTL", kept_ttl},
    ExpiryRun{"expiry: overtaken overwrite", overtaken_overwrite},
    ExpiryRun{"expiry: late EXPIRE", late_expire},
    ExpiryRun{"expiry: TTL of a deleted key", ttl_of_deleted_key},
    ExpiryRun{"expiry: concurrent TTL", concurrent_ttl},
    ExpiryRun{"expiry: concurrent sketches", concurrent_sketches},
    ExpiryRun{"expiry: high scores with a TTL", high_scores_with_ttl},
    ExpiryRun{"expiry: TTLs of fields", ttls_of_fields},
    ExpiryRun{"expiry: silent region", silent_region},
    ExpiryRun{"expiry: many lives", many_lives},
    ExpiryRun{"expiry: anchor written again", anchor_written_again},
    ExpiryRun{"expiry: anchor incremented again", anchor_incremented_again},
    ExpiryRun{"expiry: one-way cut", one_way_cut},
};

}  // namespace

std::vector<std::string> expiry_runs() {
  std::vector<std::string> names;
  names.reserve(kExpiryRuns.size());
  for (const ExpiryRun& one : kExpiryRuns) names.emplace_back(one.name);
  return names;
}

std::optional<std::string> run_expiry(std::string_view name, uint64_t seed) {
  const auto* found = std::ranges::find(kExpiryRuns, name, &ExpiryRun::name);
  if (found == kExpiryRuns.end()) return "there is no run named " + std::string(name);
  return what_fails([&] { found->run(seed); });
}

}  // namespace atolldb::sim
