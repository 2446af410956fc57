#include "tests/sim/feed_load.h"

#include "crdt/deltas/piece.h"
#include "tests/sim/redis_client.h"

namespace atolldb::sim {

namespace {

// In a pattern, @ is the key, & another key of its group and type, ? an item, # a number, and % a TTL.
using CommandPatterns = std::vector<BytesView>;

const std::vector<CommandPatterns> kWritesByType{
    {"SET @ v#", "SET @ v#", "SET @ v# NX", "SET @ v# XX KEEPTTL", "APPEND @ ?", "GETDEL @", "MSET @ v# & v#",
     "SET @ v# PX %"},
    {"INCR @", "INCR @", "INCRBY @ #", "INCRBYFLOAT @ 0.5", "SET @ #", "SET @ # PX %"},
    {"SADD @ ?", "SADD @ ? ? ? ?", "SADD @ ? ?", "SREM @ ? ?", "SPOP @", "SMOVE @ & ?", "SUNIONSTORE @ &"},
    {"HSET @ ? #", "HSET @ ? # ? # ? #", "HSETNX @ ? #", "HINCRBY @ ? #", "HDEL @ ? ?",
     "HPEXPIRE @ % FIELDS 2 ? ?", "HPERSIST @ FIELDS 2 ? ?"},
    {"ZADD @ # ?", "ZADD @ # ? # ? # ?", "ZADD @ GT # ?", "ZINCRBY @ # ?", "ZREM @ ?", "ZPOPMIN @ 2"},
    {"RPUSH @ ? ? ?", "LPUSH @ ?", "LPOP @", "LSET @ 0 v#", "LTRIM @ 1 3", "LINSERT @ AFTER ? v#",
     "LMOVE @ & LEFT RIGHT"},
    {"XADD @ * ? #", "XADD @ * ? #", "XADD @ MAXLEN 2 * ? #", "XGROUP CREATE @ all 0 MKSTREAM",
     "XREADGROUP GROUP all ? COUNT 2 STREAMS @ >", "XAUTOCLAIM @ all ? 0 0", "XGROUP DELCONSUMER @ all ?"},
};
const CommandPatterns kWritesOfAnyType{"DEL @",       "DEL @ &",     "RENAME & @",      "PEXPIRE @ %",
                                       "PEXPIRE @ %", "PEXPIRE @ %", "EXPIRE @ 100000", "PERSIST @"};

// Each run uses only some types and features, so that the writes meet on their keys.
class FeedWriters {
 public:
  FeedWriters(World& world, uint64_t seed) : world_(world), dice_(seed), client_(world) {
    for (uint64_t left = 2 + dice_.below(3); left > 0; --left)
      types_.push_back(dice_.below(kWritesByType.size()));
  }

  void write() {
    // The facts know keys by their names alone, so the other database has names of its own.
    const bool selects = dice_.chance(1, 8);
    const Bytes group = (dice_.chance(1, 6) ? other_group_ : kFeedGroup) + (selects ? "db" : "");
    Bytes lines = draw_command(group);
    if (dice_.chance(1, 6)) {
      lines = "MULTI\n";
      for (int i = 0; i < 3; ++i) lines += draw_command(group) + "\n";
      lines += "EXEC";
    }
    send(selects ? "SELECT 9\n" + lines : lines);
  }

  // A dump needs several pages for this set.
  void write_large_set() {
    Bytes line = Bytes("SADD ") + kFeedGroup + "2a";
    for (size_t i = 0; i <= crdt::kPieceItemsMax; ++i) line.append(" m").append(std::to_string(i));
    send(line);
  }

 private:
  template <typename T>
  const T& one_of(const std::vector<T>& all) {
    return all[dice_.below(all.size())];
  }

  Bytes draw_command(const Bytes& group) {
    const size_t type = one_of(types_);
    const Bytes stem = group + std::to_string(mixes_types_ && dice_.chance(1, 4) ? types_.front() : type);
    const bool is_first = dice_.chance(3, 4);
    Bytes out;
    for (const char c : one_of(dice_.chance(1, 4) ? kWritesOfAnyType : kWritesByType[type])) {
      if (c == '@' || c == '&')
        out += stem + ((c == '@') == is_first ? "a" : "b");
      else if (c == '?')
        out += static_cast<char>('a' + dice_.below(6));
      else if (c == '#')
        out += std::to_string(dice_.below(1'000));
      else if (c == '%')
        out += std::to_string(draw_ttl_ms());
      else
        out += c;
    }
    return out;
  }

  uint64_t draw_ttl_ms() {
    if (!has_short_ttls_) return 100'000'000;
    return 1 + dice_.below(dice_.chance(1, 2) ? 300 : static_cast<uint64_t>(kFeedTtlMax.as_millis()));
  }

  void send(const Bytes& lines) {
    const auto region = static_cast<uint32_t>(dice_.below(world_.options().regions));
    const uint32_t machine = draw_machine_of(world_, region, dice_);
    client_.send(machine, lines, [&world = world_, machine, lines](const RedisReply& reply) {
      Bytes line = lines + " -> " + reply.error;
      std::ranges::replace(line, '\n', ';');
      for (const Bytes& word : reply.words) line.append(word).append(" ");
      world.on_line(world.now(), machine, LogLevel::info, line);
    });
  }

  World& world_;
  Prng dice_;
  RedisClient client_;
  const bool has_short_ttls_ = dice_.chance(2, 3), mixes_types_ = dice_.chance(1, 2);
  const Bytes other_group_ = "g{2}" + Bytes(dice_.chance(1, 4) ? 500 : 0, 'l');
  std::vector<size_t> types_;
};

}  // namespace

uint32_t draw_machine_of(const World& world, uint32_t region, Prng& dice) {
  std::vector<uint32_t> running;
  for (uint32_t i = 0; i < world.options().nodes; ++i)
    if (world.running(world.machine(region, i))) running.push_back(world.machine(region, i));
  return running.empty() ? world.machine(region, 0) : running[dice.below(running.size())];
}

void schedule_feed_writes(World& world, const Plan& plan) {
  Prng dice(plan.seed ^ 0x77726974);
  const auto writers = std::make_shared<FeedWriters>(world, dice.next());
  if (dice.chance(1, 32)) world.at(kPlanBegins, [writers] { writers->write_large_set(); });
  const uint64_t pause_us_max = plan.has_light_feed ? 600'000 : 120'000;
  // Simultaneous writes can share a batch.
  for (Instant at = kPlanBegins; at < plan.ends;) {
    world.at(at, [writers] { writers->write(); });
    if (dice.chance(2, 3)) at = at + Duration::micros(static_cast<int64_t>(dice.below(pause_us_max)));
  }
}

}  // namespace atolldb::sim
