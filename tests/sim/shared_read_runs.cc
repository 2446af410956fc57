#include "tests/sim/shared_read_runs.h"

#include <array>
#include <map>

#include "region/resp/connection/connection.h"
#include "tests/region/frames.h"
#include "tests/resp/abilities.h"
#include "tests/sim/redis_client.h"
#include "tests/sim/replica_stage.h"

namespace atolldb::sim {
namespace {

// A Redis connection whose requests leave only when the run says so.
class SteppedReader {
 public:
  SteppedReader(Stage& stage, uint32_t machine) : stage_(stage), machine_(machine) {
    node_.placement = stage.world.topology().placement;
    resp::set_ability(node_, resp::Ability::transactions, true);
    resp::set_ability(node_, resp::Ability::shared_reads, true);
    node_.n = 3;
    node_.r = node_.w = 2;
  }

  void send(BytesView lines) { connection_.receive(lines, asked_); }
  void stop() { connection_.stop(); }
  // Serves the requests that have been made so far, and returns their number.
  size_t step() {
    std::vector<resp::Asked> all = std::exchange(asked_, {});
    for (resp::Asked& one : all)
      connection_.answer(one.slot, one.number, stage_.call(machine_, std::move(one.request)), asked_);
    return all.size();
  }
  // Returns the replies, with a space for each line end.
  Bytes take_replies() {
    Bytes replies;
    for (const Bytes& part : connection_.take_output()) replies += part;
    std::erase(replies, '\r');
    std::ranges::replace(replies, '\n', ' ');
    return replies;
  }
  void check(BytesView lines, size_t requests, BytesView replies) {
    send(lines);
    size_t served = 0;
    while (const size_t more = step()) served += more;
    const Bytes found = take_replies();
    expect(served == requests && found == replies,
           Bytes(lines) + "took " + std::to_string(served) + " requests, and got " + found.substr(0, 200));
  }

 private:
  Stage& stage_;
  const uint32_t machine_;
  resp::Node node_;
  resp::Connection connection_{1, {}, node_, stage_.dice, {}};
  std::vector<resp::Asked> asked_;
};

struct SharedReadStage : ReplicaStage {
  explicit SharedReadStage(uint64_t seed, uint32_t regions = 1)
      : ReplicaStage(with_slots(options(seed, regions))) {
    get(x, "key");
  }

  static WorldOptions with_slots(WorldOptions chosen) {
    chosen.by_slots = true;
    return chosen;
  }
  bool declines(uint32_t machine, BytesView key) {
    region::Request many{.op = Op::get_many};
    crdt::Writer(many.value).bin(key);
    return call(machine, std::move(many)).number == 0;
  }
};

void reads_share_a_request(uint64_t seed) {
  SharedReadStage s(seed);
  const Bytes large(region::kSharedValueBytesMax + 1, 'v');
  s.set(s.x, "large", large);
  s.set(s.x, "empty", "");
  s.world.run_for(Duration::seconds(1));
  for (const uint32_t machine : {s.x, s.y}) {
    SteppedReader reader(s, machine);
    reader.check("GET key\nGET none\nMGET empty none key\nMGET key\n", 1,
                 "$3 old $-1 *3 $0  $-1 $3 old *1 $3 old ");
    reader.check("GET key\nGET key\nGET large\n", 2, "$3 old $3 old $4096 " + large + " ");
    reader.check("SELECT 1\nGET key\nGET empty\n", 1, "+OK $-1 $-1 ");
    reader.check("SET key 1\nGET key\nGET key\n", 3, "+OK $1 1 $1 1 ");
    reader.check("DEL key\nSELECT 0\n", 1, ":1 +OK ");
    reader.check("ATOLL.QUORUM 1 2\nMGET key none\n", 1, "+OK *2 $3 old $-1 ");
    reader.send("GET key\nGET none\n");
    reader.send("SET key dropped\n");
    reader.stop();
    reader.check("", 1, "$3 old $-1 ");
  }
  expect(s.declines(s.y, "atoll:topology:1"), "a reserved key is read");
  const auto broken = s.start(s.y, s.request(region::Op::get_many, "", "no list"));
  expect(broken->outcome == region::Outcome::rejected, "a malformed list of keys is accepted");
}

// The first GET falls back, because its key is no string yet. Both keys change before it is sent again.
void fallback_keeps_order(uint64_t seed) {
  SharedReadStage s(seed);
  SteppedReader writer(s, s.z), reader(s, s.y);
  writer.check("SADD {key}first a\n", 1, ":1 ");
  reader.send("GET {key}first\nGET key\n");
  reader.step();
  writer.check("MSET {key}first new key new\n", 1, "+OK ");
  while (reader.step() > 0) continue;
  expect(reader.take_replies() == "$3 new $3 new ", "a read overtakes an earlier read of its group");
}

void unsettled_keys_are_declined(uint64_t seed) {
  SharedReadStage s(seed);
  SteppedReader reader(s, s.y);
  reader.check("SET brief 1 PX 20\n", 1, "+OK ");
  s.world.run_for(Duration::millis(21));
  expect(s.declines(s.y, "brief"), "an expiry is shown before W logs have its time");
  reader.check("GET brief\n", 1, "$-1 ");
  reader.check("MGET brief key\n", 1, "*2 $-1 $3 old ");
  s.world.network().loses = [](uint32_t, uint32_t, BytesView frame) {
    return !ReplicaMessages(frame).appends.empty();
  };
  s.world.use_old_clients();
  s.start(s.x, s.request(region::Op::set, "key", "unsafe"));
  expect(s.declines(s.y, "key"), "an uncommitted update is shown");
  region::Request conditional = s.request(region::Op::set, "lock", "unsafe");
  conditional.condition = region::Condition::absent;
  s.start(s.x, std::move(conditional));
  expect(s.declines(s.y, "lock"), "a read passes a pending write");
  expect(!s.declines(s.y, "other"), "a quiet key is declined");
}

void shared_read_needs_confirmation(uint64_t seed) {
  SharedReadStage s(seed);
  expect(!s.declines(s.x, "key") && !s.declines(s.y, "key"), "a quiet key is declined");
  s.world.network().loses = [&](uint32_t from, uint32_t to, BytesView) { return from == s.x || to == s.x; };
  expect(s.declines(s.x, "key"), "a coordinator answers without a confirmation");
  expect(s.declines(s.y, "key"), "a silent coordinator has answered");
  s.world.run_for(Duration::seconds(5));
  s.set(s.y, "key", "new");
  expect(s.declines(s.x, "key"), "a deposed coordinator answers");
}

// Each answer has 4 MiB, and all requests arrive before the first confirmation.
void waiting_findings_are_bounded(uint64_t seed) {
  SharedReadStage s(seed);
  s.set(s.x, "key", Bytes(region::kSharedValueBytesMax, 'v'));
  region::Request many{.op = region::Op::get_many};
  for (size_t i = 0; i < region::kSharedKeysMax; ++i) crdt::Writer(many.value).bin("key");
  int served = 0;
  for (int i = 0; i < 10; ++i)
    s.world.request(s.x, region::Request(many), [&served](const region::Response* response) {
      if (response != nullptr && response->number > 0) ++served;
    });
  s.world.run_for(Duration::millis(50));
  expect(served == 8, std::to_string(served) + " large answers have waited together");
  expect(!s.declines(s.x, "key"), "answers that have left still count as waiting");
}

// -- Read barriers (rule 73)

// The clients are at machine y, which follows x.
struct BarrierStage : SharedReadStage {
  explicit BarrierStage(uint64_t seed, uint32_t regions = 1) : SharedReadStage(seed, regions) {
    world.network().loses = [this](uint32_t from, uint32_t to, BytesView frame) {
      using region::MessageType;
      if (from == y &&
          (testing::has(frame, MessageType::forward) || testing::has(frame, MessageType::read_keys)))
        ++forwards;
      if (from != x || to != y || !withheld || !testing::has(frame, *withheld)) return false;
      if (first_withheld.empty()) first_withheld = frame;
      return true;
    };
  }
  static region::Request read_of(const Bytes& key) { return {.op = Op::get, .key = key, .by_user = true}; }
  Bytes read(const Bytes& key) { return call(y, read_of(key)).value; }

  size_t forwards = 0;
  std::optional<region::MessageType> withheld;  // Frames with this message do not reach y.
  Bytes first_withheld;
};

void follower_reads_its_rows(uint64_t seed) {
  BarrierStage s(seed);
  SteppedReader writer(s, s.x), reader(s, s.y);
  writer.check("HSET map f v\nSET brief 1 PX 2000\n", 2, ":1 +OK ");
  s.world.run_for(Duration::seconds(1));
  reader.check("GET brief\n", 1, "$1 1 ");
  reader.check("HGET map f\n", 1, "$1 v ");
  reader.check("GET key\nMGET none brief\n", 1, "$3 old *2 $-1 $1 1 ");
  region::Request in_session = s.read_of("key");
  in_session.session = true;
  expect(s.call(s.y, region::Request(in_session)).seen == s.call(s.x, region::Request(in_session)).seen,
         "a session gets another timestamp than at the coordinator");
  expect(s.forwards == 0, "a read of a quiet key is forwarded");
  s.world.run_for(Duration::seconds(1));
  expect(s.read("brief").empty(), "an expired key is shown");
  expect(s.forwards == 1, "a follower shows an expiry by itself");
}

void follower_misses_write(uint64_t seed, uint32_t regions) {
  BarrierStage s(seed, regions);
  s.withheld = region::MessageType::append;
  s.set(regions == 1 ? s.x : s.world.machines() - 1, "key", "new");
  for (int i = 0; i < 100 && s.get(s.x, "key") != "new"; ++i) s.world.run_for(Duration::millis(10));
  expect(s.read("key") == "new", "a follower answers although it lacks a write");
}

// The write reaches y, but no acknowledgement reaches x.
void follower_has_uncommitted_write(uint64_t seed) {
  BarrierStage s(seed);
  s.world.network().loses = [](uint32_t, uint32_t, BytesView frame) {
    return testing::has(frame, region::MessageType::ack);
  };
  s.world.use_old_clients();
  s.start(s.x, s.request(region::Op::set, "key", "unsafe"));
  expect(!s.is_done(s.start(s.y, s.read_of("key"))), "a follower shows an uncommitted write");
}

// The answer to the first read's barrier arrives after a write that y has missed, and after a second read.
void barrier_is_answered_late(uint64_t seed) {
  BarrierStage s(seed);
  s.withheld = region::MessageType::read_points;
  s.start(s.y, s.read_of("key"), Duration::millis(5));
  s.withheld = region::MessageType::append;
  s.set(s.x, "key", "new");
  const auto second = s.start(s.y, s.read_of("key"), Duration::millis(5));
  s.send(s.x, s.y, s.first_withheld);
  s.world.run_for(Duration::millis(300));
  expect(second->value == "new", "a barrier serves a read that began after it");
}

void barrier_is_lost(uint64_t seed) {
  BarrierStage s(seed);
  s.withheld = region::MessageType::read_points;
  Bytes shown;
  s.world.request(
      s.y, s.read_of("key"),
      [&shown](const region::Response* read) {
        if (read != nullptr) shown = read->value;
      },
      "Rpipeln");
  s.world.run_for(Duration::millis(5));
  s.world.request(
      s.y, s.request(region::Op::set, "key", "new"), [](const region::Response*) {}, "Rpipeln");
  s.world.run_for(Duration::seconds(1));
  expect(shown == "old", "a write overtakes a read of its connection");
  expect(s.read("key") == "new" && !s.declines(s.y, "key"), "a read fails with its barrier");
}

void barrier_meets_lock(uint64_t seed) {
  BarrierStage s(seed);
  region::Request lock{.op = region::Op::transaction, .key = "key", .args = {"", "holder"}};
  region::set_flag(lock, region::TransactionFlag::goes_on);
  s.call(s.x, std::move(lock));
  s.world.run_for(Duration::millis(500));
  expect(!s.is_done(s.start(s.y, s.read_of("key"))), "a follower shows a key that is locked against reads");
}

// Transactions increment both counters of a group, while clients read all groups, and nodes fail. No read may
// show less than a reply before its start has shown, or than an earlier read of its pipeline.
class SharedReadStory : Stage {
 public:
  explicit SharedReadStory(uint64_t seed) : Stage(options_of(seed)) {}

  void run() {
    for (size_t group = 0; group < kGroups; ++group)
      for (const char* name : {"a", "b"}) set(0, key_of(group, name), "0");
    for (int fault = 0; fault < 3; ++fault) {
      load(Duration::millis(1));
      disturb(any_machine());
    }
    expect(reads_ >= 30, "only " + std::to_string(reads_) + " reads have succeeded");
  }

 private:
  static constexpr size_t kGroups = 4;
  using Counts = std::array<int, kGroups>;

  // In a ring of five, some reads come from nodes that have no promise to attach.
  static WorldOptions options_of(uint64_t seed) {
    WorldOptions out = SharedReadStage::with_slots(options(seed, 1, 3));
    out.nodes = seed % 2 == 0 ? 3 : 5;
    out.partitions = 6;
    return out;
  }
  static Bytes key_of(size_t group, const char* name) { return "{" + std::to_string(group) + "}" + name; }
  uint32_t any_machine() { return static_cast<uint32_t>(dice.below(world.machines())); }

  void disturb(uint32_t victim) {
    const uint64_t kind = dice.below(3);
    if (kind == 0) world.kill(victim, true);
    if (kind == 1) world.pause(victim);
    if (kind == 2)
      world.network().loses = [victim](uint32_t from, uint32_t to, BytesView) {
        return from == victim || to == victim;
      };
    load(Duration::millis(150));
    world.network().loses = {};
    if (kind == 0) world.start(victim);
    if (kind == 1) world.resume(victim);
    load(Duration::millis(100));
  }
  void load(Duration pause_max) {
    for (int i = 0; i < 40; ++i) {
      dice.below(2) == 0 ? write(dice.below(kGroups)) : read();
      world.run_for({static_cast<int64_t>(dice.below(static_cast<uint64_t>(pause_max.ns)))});
    }
  }
  void write(size_t group) {
    redis_.send(any_machine(),
                "MULTI\nINCR " + key_of(group, "a") + "\nINCR " + key_of(group, "b") + "\nEXEC",
                [this, group](const RedisReply& reply) {
                  if (reply.is_done()) note_shown(group, std::stoi(reply.words.back()));
                });
  }
  void read() {
    Bytes lines = "MGET";
    for (size_t group = 0; group < kGroups; ++group) lines += " " + key_of(group, "b");
    const size_t chosen = dice.below(kGroups);
    lines += "\nGET " + key_of(chosen, "a") + "\nMGET " + key_of(chosen, "a") + " " + key_of(chosen, "b");
    redis_.send(any_machine(), lines, [this, chosen, before = shown_](const RedisReply& reply) {
      if (reply.is_done()) judge(reply.words, chosen, before);
    });
  }
  void judge(const std::vector<Bytes>& values, size_t chosen, Counts least) {
    expect(values.size() == kGroups + 3, "a key is missing");
    expect(values[kGroups + 1] == values.back(), "MGET shows a part of a transaction");
    for (size_t i = 0; i < values.size(); ++i) {
      const size_t group = i < kGroups ? i : chosen;
      const int count = std::stoi(values[i]);
      expect(count >= std::exchange(least.at(group), count), "a read shows an outdated value");
      note_shown(group, count);
    }
    ++reads_;
  }
  void note_shown(size_t group, int count) { shown_.at(group) = std::max(shown_.at(group), count); }

  RedisClient redis_{world, world.topology().regions.front()};
  Counts shown_{};
  size_t reads_ = 0;
};

const std::map<std::string, void (*)(uint64_t), std::less<>>& runs_of_shared_reads() {
  static const std::map<std::string, void (*)(uint64_t), std::less<>> runs{
      {"shared reads: one request", reads_share_a_request},
      {"shared reads: order", fallback_keeps_order},
      {"shared reads: unsettled", unsettled_keys_are_declined},
      {"shared reads: deposed", shared_read_needs_confirmation},
      {"shared reads: large answers", waiting_findings_are_bounded},
      {"barriers: own rows", follower_reads_its_rows},
      {"barriers: lost write", [](uint64_t seed) { follower_misses_write(seed, 1); }},
      {"barriers: lost remote write", [](uint64_t seed) { follower_misses_write(seed, 2); }},
      {"barriers: uncommitted", follower_has_uncommitted_write},
      {"barriers: late answer", barrier_is_answered_late},
      {"barriers: lost answer", barrier_is_lost},
      {"barriers: lock", barrier_meets_lock},
      {"shared reads: faults", [](uint64_t seed) { SharedReadStory(seed).run(); }}};
  return runs;
}

}  // namespace

std::vector<std::string> shared_read_runs() {
  std::vector<std::string> names;
  for (const auto& [name, run] : runs_of_shared_reads()) names.push_back(name);
  return names;
}

std::optional<std::string> run_shared_reads(std::string_view name, uint64_t seed) {
  const auto run = runs_of_shared_reads().find(name);
  ensure(run != runs_of_shared_reads().end(), "a scripted run has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim
