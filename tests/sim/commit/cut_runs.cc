#include "tests/sim/commit/cut_runs.h"

#include <set>

#include "tests/sim/commit/cut_reader.h"
#include "tests/sim/commit/stage.h"

namespace atolldb::sim {
namespace {

// The clocks of each region differ by less than the nodes would correct.
class CutStage : public TwoPhaseStage {
 public:
  static constexpr uint64_t kKeys = 6;
  static constexpr Duration kLoadTime = Duration::seconds(12);

  CutStage(uint64_t seed, uint32_t regions) : TwoPhaseStage(cut_options(seed, regions)), load_(world) {}

  static Bytes key(uint64_t number) { return "cut:" + std::to_string(number); }

  // Runs clients in the first region, each with commands on two different keys, beside a reader in `region`.
  void run_load(const std::function<Bytes(const Bytes&, const Bytes&)>& commands, uint32_t region,
                const std::function<bool(const CutReader::Keys&)>& is_right, size_t cuts_min,
                std::function<Duration(size_t)> delay = {}) {
    const Instant until = world.now() + kLoadTime;
    size_t cuts = 0, wrong = 0;
    CutReader reader(world, region, "cut:", until, [&](const CutReader::Keys& keys) {
      ++cuts;
      wrong += is_right(keys) ? 0 : 1;
    });
    reader.delay = std::move(delay);
    for (uint32_t machine = 0; machine < 3; ++machine) go_on(machine, until, commands);
    world.run_until(until + Duration::seconds(6));
    trace(std::to_string(cuts) + " cuts beside " + std::to_string(committed_) + " transactions");
    expect(wrong == 0,
           std::to_string(wrong) + " of " + std::to_string(cuts) + " cuts show a part of a transaction");
    expect(committed_ > 100, "the clients are too slow");
    expect(cuts >= cuts_min, "only " + std::to_string(cuts) + " cuts have succeeded");
  }

 private:
  static WorldOptions cut_options(uint64_t seed, uint32_t regions) {
    WorldOptions out = two_phase_options(seed, regions, false);
    out.partitions = 8;
    out.feed_bytes_max = 1U << 30;
    out.sync_time = Duration::millis(3);
    for (uint32_t machine = 0; machine < 3 * regions; ++machine)
      out.clocks_ahead_ms.push_back(static_cast<int64_t>((machine + seed) % 3) * 60);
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

}  // namespace

void cuts_meet_transfers(uint64_t seed) { CutStage(seed, 1).run_load(transfer, 0, has_total_of_zero, 15); }

// Some requests arrive after the time of their cut.
void cut_comes_late(uint64_t seed) {
  CutStage s(seed, 1);
  s.run_load(transfer, 0, has_total_of_zero, 3,
             [&s](size_t) { return Duration::millis(s.dice.chance(1, 24) ? 700 : 0); });
}

// The reader's region gets each group by itself, so a job may be there twice.
void cuts_meet_arriving_moves(uint64_t seed) {
  constexpr uint64_t kJobs = 60;
  CutStage s(seed, 2);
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
  s.run_load(move, 1, has_all_jobs, 15);
}

}  // namespace atolldb::sim
