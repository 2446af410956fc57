#include "tests/sim/copy_runs.h"

#include <algorithm>

#include "tests/sim/redis_client.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

constexpr int64_t kCopiedFields = 600;

WorldOptions copy_options(uint64_t seed, uint32_t regions, uint32_t nodes) {
  WorldOptions out = Stage::options(seed, regions, nodes);
  out.partitions = 1;
  out.by_slots = true;
  out.disk.memtable_bytes = 32U << 10;  // Each merge needs several checkpoints.
  out.clears.merged_at_once_max = 50;
  out.clears.merged_a_step = 1;  // A row takes a millisecond.
  return out;
}

// The hash {k}a begins with counters that the last machine has set to 5.
class CopyStage : public Stage {
 public:
  explicit CopyStage(const WorldOptions& chosen) : Stage(chosen), redis(world) {
    increment_all(world.machines() - 1, "{k}a", 5);
    settle();
  }

  RedisReply command(uint32_t machine, const Bytes& line) {
    const auto reply = std::make_shared<std::optional<RedisReply>>();
    redis.send(machine, line + "\r\n", [reply](const RedisReply& got) { *reply = got; });
    world.run_until([&] { return reply->has_value(); }, Duration::seconds(10), Duration::millis(1));
    RedisReply got = reply->value_or(RedisReply());
    expect(got.is_done(), line + " has failed: " + got.error);
    return got;
  }
  void increment_all(uint32_t machine, const Bytes& key, int amount) {
    command(machine, "EVAL \"for i = 1, ARGV[1] + 0 do redis.call('HINCRBY', KEYS[1], i, ARGV[2]) end\" 1 " +
                         key + " " + std::to_string(kCopiedFields) + " " + std::to_string(amount));
  }
  void settle() {
    world.run_for(Duration::seconds(3));
    expect(wait([this] { return world.serving() && world.converged(); }), "the replicas differ");
  }
  void run_between(int64_t least_ms, uint64_t further_ms) {
    world.run_for(Duration::millis(least_ms + static_cast<int64_t>(dice.below(further_ms))));
  }
  // An empty `value` stands for an absent key.
  void expect_fields(const Bytes& key, const Bytes& value) {
    for (const uint32_t machine : {0U, world.machines() - 1}) {
      const std::vector<Bytes> found = command(machine, "HVALS " + key).words;
      expect(found == std::vector<Bytes>(value.empty() ? 0 : kCopiedFields, value),
             key + " has " + std::to_string(found.size()) + " fields, or wrong values");
    }
  }

  RedisClient redis;
};

}  // namespace

void copy_meets_increments(uint64_t seed) {
  CopyStage at(copy_options(seed, 2, 1));
  at.world.cut(0, 1);
  at.increment_all(1, "{k}a", 1);
  at.command(0, "RENAME {k}a {k}b");
  at.world.join(0, 1);
  at.settle();
  at.expect_fields("{k}a", "1");
  at.expect_fields("{k}b", "5");
  at.command(1, "DEL {k}b");
  at.settle();
  at.expect_fields("{k}b", "");
}

// The second merge follows the first merge at once, so usually no checkpoint lies between them.
void copy_loses_power(uint64_t seed) {
  CopyStage at(copy_options(seed, 1, seed % 2 == 0 ? 3 : 1));
  at.command(0, "RENAME {k}a {k}b");
  at.command(0, "RENAME {k}b {k}c");
  for (int round = 0; round < 2; ++round) {
    at.run_between(round == 0 ? 300 : 0, 400);
    for (uint32_t machine = 0; machine < at.world.machines(); ++machine)
      if (at.world.running(machine)) at.world.kill(machine, true);
    at.world.start_all();
  }
  at.settle();
  for (const char* key : {"{k}a", "{k}b"}) at.expect_fields(key, "");
  at.expect_fields("{k}c", "5");
}

// The other replicas are down, so the reset has to wait. Weak writes of another partition cause checkpoints.
void copy_meets_damage(uint64_t seed) {
  WorldOptions options = copy_options(seed, 1, 3);
  options.partitions = 2;
  CopyStage at(options);
  const uint32_t own = at.set(0, "{k}other", "value");
  at.command(own, "RENAME {k}a {k}b");
  std::vector<Bytes> rows = at.world.disk(own).row_keys();
  std::erase_if(rows, [](const Bytes& row) { return row.find("{k}a") == Bytes::npos; });
  expect(!rows.empty() && at.world.disk(own).damage_row(rows.back()), "no checkpoint has the source");
  for (const uint32_t further : {1U, 2U}) at.world.kill((own + further) % 3, false);
  const auto has_seen_part = std::make_shared<bool>(false);
  for (int i = 0; i < 60; ++i) {
    at.world.run_for(Duration::millis(50));
    region::Request write{.op = region::Op::set, .key = Key(std::to_string(i)), .value = Bytes(4'000, 'v')};
    write.w = 1;
    at.world.request(own, std::move(write), [](const region::Response*) {});
  }
  at.world.kill(own, false);
  at.world.start_all();
  for (int i = 0; i < 100; ++i) {
    at.world.run_for(Duration::millis(20));
    region::Request read{.op = region::Op::hlen, .key = Key("{k}b")};
    at.world.request(own, std::move(read), [has_seen_part](const region::Response* got) {
      *has_seen_part |=
          got != nullptr && got->outcome == region::Outcome::done && got->number != kCopiedFields;
    });
  }
  expect(!*has_seen_part, "a restart shows a part of an update");
  at.settle();
  at.expect_fields("{k}b", "5");
}

// A small packed update does not wait for the running merge, and is merged in portions.
void copies_overlap(uint64_t seed) {
  CopyStage at(copy_options(seed, 2, 1));
  at.increment_all(0, "{j}a", 7);
  at.settle();
  at.command(0, "RENAME {k}a {k}b");
  at.command(0, "RENAME {j}a {j}b");
  at.settle();
  for (const char* key : {"{k}a", "{j}a"}) at.expect_fields(key, "");
  at.expect_fields("{k}b", "5");
  at.expect_fields("{j}b", "7");
}

void huge_copy_meets_faults(uint64_t seed) {
  WorldOptions options = copy_options(seed, 2, 3);
  options.clears.huge_bytes_min = 1'000;
  options.clears.huge_rows_min = kCopiedFields;
  options.clears.merged_a_step = 4;
  CopyStage at(options);
  const uint32_t coordinator = at.set(0, "other", "value");
  at.command(0, "RENAME {k}a {k}b");
  at.world.run_for(Duration::seconds(3));
  at.expect_fields("{k}b", "5");
  const auto is_done = std::make_shared<bool>(false);
  at.redis.send(coordinator, "RENAME {k}b {k}c\r\n",
                [is_done](const RedisReply& reply) { *is_done = reply.is_done(); });
  at.run_between(0, 600);
  const auto victim = seed % 2 == 1 ? coordinator : static_cast<uint32_t>(at.dice.below(at.world.machines()));
  at.world.kill(victim, true);
  at.run_between(0, 4'000);
  at.world.start(victim);
  at.settle();
  const bool is_renamed = *is_done || !at.command(0, "HVALS {k}c").words.empty();
  at.expect_fields("{k}b", is_renamed ? "" : "5");
  at.expect_fields("{k}c", is_renamed ? "5" : "");
}

}  // namespace atolldb::sim
