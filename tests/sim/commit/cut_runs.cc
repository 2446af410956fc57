#include "tests/sim/commit/cut_runs.h"

#include <list>
#include <set>

#include "region/request/request_backup.h"
#include "tests/sim/commit/cut_reader.h"
#include "tests/sim/commit/stage.h"

namespace atolldb::sim {
namespace {

// The clocks of each region differ by less than the nodes would correct.
class CutStage : public TwoPhaseStage {
 public:
  static constexpr uint64_t kKeys = 6;
  static constexpr Duration kLoadTime = Duration::seconds(12);

  CutStage(uint64_t seed, uint32_t regions, int64_t clock_step_ms = 60)
      : TwoPhaseStage(cut_options(seed, regions, clock_step_ms)), load_(world) {}

  static Bytes key(uint64_t number) { return "cut:" + std::to_string(number); }
  static Bytes step_key(uint64_t number) { return "cut:step:" + std::to_string(number); }

  // One client increments the step keys in turn, and begins each write after the previous one is
  // acknowledged.
  void count_up(Instant until) {
    if (world.now() >= until) return;
    load_.send(client_at, "INCR " + step_key(steps % kKeys),
               [this, until, began = world.now()](const RedisReply& reply) {
                 longest_step = std::max(longest_step, world.now() - began);
                 has_step_failed = !reply.is_done();
                 ++steps;
                 if (!has_step_failed)
                   world.at(world.now() + Duration::micros(1), [this, until] { count_up(until); });
               });
  }

  // Runs clients in the first region, each with commands on two different keys, beside a reader in `region`.
  void run_load(const std::function<Bytes(const Bytes&, const Bytes&)>& commands, uint32_t region,
                const std::function<bool(const CutReader::Keys&)>& is_right, size_t cuts_min,
                const std::function<Duration(size_t)>& delay = {}) {
    const Instant until = world.now() + kLoadTime;
    size_t cuts = 0, wrong = 0;
    const auto check = [&](const CutReader::Keys& keys) {
      ++cuts;
      wrong += is_right(keys) ? 0 : 1;
    };
    std::list<CutReader> readers;
    while (readers.size() < std::max<size_t>(barrier_readers, 1))
      readers.emplace_back(world, region, "cut:", until, check, barrier_readers > 0).delay = delay;
    for (uint32_t machine = 0; machine < 3; ++machine) go_on(machine, until, commands);
    world.run_until(until + Duration::seconds(6));
    trace(std::to_string(cuts) + " cuts beside " + std::to_string(committed_) + " transactions");
    expect(wrong == 0, std::to_string(wrong) + " of " + std::to_string(cuts) +
                           " cuts show a part of a transaction, or lack an earlier write");
    expect(!has_step_failed, "a write has failed");
    expect(committed_ > 100, "the clients are too slow");
    expect(cuts >= cuts_min, "only " + std::to_string(cuts) + " cuts have succeeded");
  }

  size_t barrier_readers = 0;  // So many readers make barriers, in place of one reader of timed cuts.
  uint64_t steps = 0;
  Duration longest_step;
  bool has_step_failed = false;

 private:
  static WorldOptions cut_options(uint64_t seed, uint32_t regions, int64_t clock_step_ms) {
    WorldOptions out = two_phase_options(seed, regions, false);
    out.partitions = 8;
    out.feed_bytes_max = 1U << 30;
    out.sync_time = Duration::millis(3);
    for (uint32_t machine = 0; machine < 3 * regions; ++machine)
      out.clocks_ahead_ms.push_back(static_cast<int64_t>((machine + seed) % 3) * clock_step_ms);
    return out;
  }

  void go_on(uint32_t machine, Instant until,
             const std::function<Bytes(const Bytes&, const Bytes&)>& commands) {
    if (world.now() >= until) return;
    const uint64_t from = dice.below(kKeys), to = (from + 1 + dice.below(kKeys - 1)) % kKeys;
    load_.send(machine, commands(key(from), key(to)), [=, this, &commands](const RedisReply& reply) {
      committed_ += reply.is_done() ? 1 : 0;
      world.at(world.now() + Duration::micros(1), [=, this, &commands] { go_on(machine, until, commands); });
    });
  }

  RedisClient load_;
  size_t committed_ = 0;
};

Bytes transfer(const Bytes& from, const Bytes& to) {
  return "MULTI\nDECRBY " + from + " 7\nINCRBY " + to + " 7\nEXEC";
}

bool has_total_of_zero(const CutReader::Keys& keys) {
  int64_t total = 0;
  for (uint64_t number = 0; number < CutStage::kKeys; ++number)
    for (const Bytes& balance : words_of(keys, Key(CutStage::key(number)))) total += std::stoll(balance);
  return total == 0;
}

bool has_steps_in_order(const CutReader::Keys& keys) {
  std::vector<int64_t> counts;
  for (uint64_t number = 0; number < CutStage::kKeys; ++number) {
    const std::vector<Bytes> words = words_of(keys, Key(CutStage::step_key(number)));
    counts.push_back(words.empty() ? 0 : std::stoll(words.front()));
  }
  return std::ranges::is_sorted(counts, std::greater()) && counts.front() - counts.back() <= 1;
}

// The requests of a barrier arrive at different times, and one in `late_among` arrives after the first hold.
void run_barriers(CutStage& s, size_t readers, size_t barriers_min, uint64_t late_among = 0) {
  s.barrier_readers = readers;
  s.count_up(s.world.now() + CutStage::kLoadTime);
  const auto is_moment = [](const CutReader::Keys& keys) {
    return has_total_of_zero(keys) && has_steps_in_order(keys);
  };
  s.run_load(transfer, 0, is_moment, barriers_min, [&](size_t) {
    const bool is_late = late_among > 0 && s.dice.chance(1, late_among);
    return Duration::millis(is_late ? 150 : static_cast<int64_t>(s.dice.below(30)));
  });
}

// The reader's region gets each group by itself, so a job may be there twice.
void run_arriving_moves(CutStage& s, size_t cuts_min, const std::function<Duration(size_t)>& delay = {}) {
  constexpr uint64_t kJobs = 60;
  for (uint64_t job = 0; job < kJobs; ++job)
    s.ask(0, "RPUSH " + CutStage::key(job % CutStage::kKeys) + " job" + std::to_string(job));
  s.run_ms(1'000);
  const auto has_all_jobs = [](const CutReader::Keys& keys) {
    std::set<Bytes> jobs;
    for (uint64_t number = 0; number < CutStage::kKeys; ++number)
      jobs.insert_range(words_of(keys, Key(CutStage::key(number))));
    return jobs.size() == kJobs;
  };
  const auto move = [](const Bytes& from, const Bytes& to) {
    return "LMOVE " + from + " " + to + " LEFT RIGHT";
  };
  s.run_load(move, 1, has_all_jobs, cuts_min, delay);
}

}  // namespace

void cuts_meet_transfers(uint64_t seed) { CutStage(seed, 1).run_load(transfer, 0, has_total_of_zero, 15); }

// Some requests arrive after the time of their cut.
void cut_comes_late(uint64_t seed) {
  CutStage s(seed, 1);
  s.run_load(transfer, 0, has_total_of_zero, 3,
             [&s](size_t) { return Duration::millis(s.dice.chance(1, 24) ? 700 : 0); });
}

void cuts_meet_arriving_moves(uint64_t seed) {
  CutStage s(seed, 2);
  run_arriving_moves(s, 15);
}

void barriers_meet_writes(uint64_t seed) {
  CutStage s(seed, 1);
  run_barriers(s, 1, 18);
}

void barrier_comes_late(uint64_t seed) {
  CutStage s(seed, 1);
  run_barriers(s, 1, 3, 24);
}

// The slowest clock may not follow the fastest one at once.
void barriers_meet_far_clocks(uint64_t seed) {
  CutStage s(seed, 1, 220);
  run_barriers(s, 1, 2);
}

void two_readers_make_barriers(uint64_t seed) {
  CutStage s(seed, 1);
  run_barriers(s, 2, 30);
}

void barriers_meet_arriving_moves(uint64_t seed) {
  CutStage s(seed, 2);
  s.barrier_readers = 1;
  run_arriving_moves(s, 18,
                     [&s](size_t) { return Duration::millis(static_cast<int64_t>(s.dice.below(30))); });
}

// The first two lengths of a hold are too short for this reader.
void distant_reader_makes_barriers(uint64_t seed) {
  CutStage s(seed, 1);
  s.barrier_readers = 1;
  s.run_load(transfer, 0, has_total_of_zero, 1, [](size_t) { return Duration::millis(300); });
}

// The held partition has not yet heard of an acknowledged transaction, but has a later write.
void barrier_holds_one_database(uint64_t seed) {
  WorldOptions options = TwoPhaseStage::two_phase_options(seed, 1, false);
  options.feed_bytes_max = 1U << 30;
  TwoPhaseStage s(options);
  const Placement& placement = s.world.topology().placement;
  const PartitionId partition = placement.partition_of_key(Key(s.prepared));
  region::ChangeQuery query{.database = static_cast<uint8_t>(raw(partition) + placement.partitions)};
  const auto read = [&, key = region::routing_keys(placement, 0, true)[raw(partition)]] {
    return s.call(s.prepared_at, region::changes_request(key, query));
  };
  query.cursor = region::change_page_of(read()).value().cursor;

  const Bytes select = "SELECT " + std::to_string(*query.database) + "\n";
  const TwoPhaseStage::Call call = s.prepare(select + "SET earlier 1\nSELECT 0");
  s.lose_applies(call);
  s.decide(call);
  s.ask(s.prepared_at, select + "SET later 1");
  query.hold = {.begins_ms = 100};
  const region::CutState held = region::cut_state_of(read());
  query.hold = {.ends = held.hold};
  query.cut = crdt::Hlc::from_wall(held.latest.wall_ms() + 1);
  region::Response closing = read();

  const region::CutState closed = region::cut_state_of(closing);
  expect(closed.hold != 0 && closed.latest <= closed.closed, "the barrier has failed");
  std::set<Bytes> keys;
  for (const region::Response& response : region::split_pages(std::move(closing))) {
    const region::ChangePage page = region::change_page_of(response).value();
    for (const region::Change& change : page.changes) keys.emplace(change.piece.key.bytes());
  }
  expect(keys == std::set<Bytes>{"earlier", "later"}, "the barrier lacks an acknowledged write");
}

// A reader asks all partitions for the longest hold again and again, and never ends a hold.
void reader_abuses_holds(uint64_t seed) {
  CutStage s(seed, 1);
  const Instant until = s.world.now() + CutStage::kLoadTime;
  s.count_up(until);
  while (s.world.now() < until) {
    for (const Key& key : region::routing_keys(s.world.topology().placement, 0, true))
      s.world.request(0, region::changes_request(key, {.hold = {.begins_ms = UINT32_MAX}}),
                      [](const region::Response*) {});
    s.run_ms(100);
  }
  s.run_ms(6'000);
  s.trace(std::to_string(s.steps) + " writes, the longest in " + std::to_string(s.longest_step.as_millis()) +
          " ms");
  expect(s.longest_step > Duration::millis(region::kHoldMsMax / 2), "no write has been held");
  expect(!s.has_step_failed && s.longest_step < Duration::millis(1'400) && s.steps > 500,
         "the holds starve the writes");
}

}  // namespace atolldb::sim
