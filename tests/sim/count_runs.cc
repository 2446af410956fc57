#include "tests/sim/count_runs.h"

#include <array>

#include "region/request/arguments.h"
#include "tests/sim/replica_stage.h"

namespace atolldb::sim {
namespace {

class CountingStage : ReplicaStage {
 public:
  explicit CountingStage(const WorldOptions& chosen) : ReplicaStage(chosen) {
    // A smaller partition would be listed.
    for (size_t i = 0; i <= 10 * kWalkedRows; ++i) set(x, "lasting" + std::to_string(i), "v");
  }

  void run() {
    constexpr size_t kSteps = 150;
    size_t compared = 0;
    for (size_t step = 0; step < kSteps; ++step) {
      if (dice.chance(1, 10)) disturb();
      for (uint64_t left = dice.below(8); left > 0; --left) write();
      world.run_for(Duration::millis(static_cast<int64_t>(20 + dice.below(100))));
      for (const uint32_t region : {0U, 1U}) compared += try_compare(world.machine(region, 0)) ? 1 : 0;
    }
    expect(compared > kSteps, "the keys have changed during most comparisons");
    expect(counted_ > compared / 2, "most counts have listed the keys");
  }

  // The database is too large for an exact count, and its expired keys stay while the other region is away.
  void run_without_other_region() {
    for (size_t i = 0; i < 10'000; ++i)
      start(x, request(Op::set, "further" + std::to_string(i), "v"),
            Duration::millis(i % 100 == 99 ? 20 : 0));
    expect(walk(x, true).listed.empty(), "a large database is listed");
    for (uint32_t a = 0; a < 3; ++a) world.kill(world.machine(1, a), false);
    // The first entries of the expiry index belong to keys that do not expire.
    const Bytes write = "redis.call('SET',KEYS[1],1,'PX',500) ";
    for (size_t i = 0; i < 50; ++i) {
      call(x, request(Op::script, "brief" + std::to_string(i), write));
      if (i < 20) call(x, request(Op::script, "brief" + std::to_string(i), "redis.call('PERSIST',KEYS[1])"));
    }
    for (int minute = 0; minute < 3; ++minute) {
      world.run_for(Duration::seconds(minute == 0 ? 15 : 60));
      expect(try_compare(x), "the keys have changed during a comparison");
    }
  }

  static constexpr size_t kWalkedRows = 24;

  static WorldOptions options_for(uint64_t seed) {
    WorldOptions out = options(seed, 2);
    if (seed % 2 == 0) out.clears = {2, 2};
    out.walked_max = kWalkedRows;
    return out;
  }

 private:
  uint32_t any_machine() { return static_cast<uint32_t>(dice.below(world.machines())); }

  void disturb() {
    if (dice.chance(1, 6)) {
      const uint32_t machine = any_machine();
      world.kill(machine, dice.chance(1, 2));
      world.start(machine);
      world.run_for(Duration::seconds(3));
      return;
    }
    is_cut_ = !is_cut_;
    for (uint32_t a = 0; a < 3; ++a)
      for (uint32_t b = 0; b < 3; ++b)
        is_cut_ ? world.cut(world.machine(0, a), world.machine(1, b))
                : world.join(world.machine(0, a), world.machine(1, b));
  }

  // In these arguments, k is the key, n is 0 or 1, and t is a TTL.
  void write() {
    constexpr std::array kWrites{"'SET',k,n",        "'SET',k,n,'PX',t",  "'INCR',k",
                                 "'DEL',k",          "'PEXPIRE',k,t",     "'PEXPIRE',k,t",
                                 "'PERSIST',k",      "'SADD',k,n,t,t+1",  "'SREM',k,n",
                                 "'HSET',k,n,1",     "'HINCRBY',k,n,1",   "'HPEXPIRE',k,t,'FIELDS',2,0,1",
                                 "'RPUSH',k,n",      "'LPOP',k",          "'ZINCRBY',k,1,n",
                                 "'XADD',k,'*',n,n", "'SETBIT',k,t*100,n"};
    Bytes script = "local k,n,t = KEYS[1]," + std::to_string(dice.below(2));
    script += "," + std::to_string(1 + dice.below(2000));
    // A string in pieces counts for a while after a delete that was concurrent with a change. Only one key
    // gets the last kind of write, and only one region writes that key.
    const uint64_t key = dice.below(12);
    const bool has_bits = key == 0;
    const size_t kind = has_bits && dice.chance(1, 3) ? kWrites.size() - 1 : dice.below(kWrites.size() - 1);
    script += Bytes(" redis.pcall(") + kWrites.at(kind) + ")";
    start(has_bits ? world.machine(0, 0) : any_machine(), request(Op::script, std::to_string(key), script),
          {});
  }

  struct Walk {
    std::vector<Bytes> listed;
    size_t counted = 0;

    size_t keys() const { return counted + listed.size() / 2; }
  };
  Walk walk(uint32_t machine, bool may_count) {
    Walk out;
    region::Request next{.op = Op::keys};
    region::arg::MayCount::set(next, may_count);
    do {
      const region::Response page = call(machine, region::Request(next));
      out.listed.insert(out.listed.end(), page.values.begin(), page.values.end());
      out.counted += page.hidden;
      next.args = {page.value};
    } while (!next.args.front().empty());
    return out;
  }

  // Returns false if a key has expired or an update has arrived meanwhile.
  bool try_compare(uint32_t machine) {
    const std::string digests = world.ask(machine, Op::digest);
    const Walk before = walk(machine, false), count = walk(machine, true);
    if (walk(machine, false).listed != before.listed || world.ask(machine, Op::digest) != digests)
      return false;
    expect(count.keys() == before.keys(), world.name(machine) + " counts " + std::to_string(count.keys()) +
                                              " keys, and lists " + std::to_string(before.keys()));
    counted_ += count.listed.empty() ? 1 : 0;
    return true;
  }

  bool is_cut_ = false;
  size_t counted_ = 0;
};

}  // namespace

std::optional<std::string> run_key_counts(uint64_t seed) {
  return what_fails([seed] { CountingStage(CountingStage::options_for(seed)).run(); });
}

std::optional<std::string> run_key_counts_in_outage(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed, 2);
  options.walked_max = 512;  // With the usual pages, the database would be listed anyway.
  return what_fails([&options] { CountingStage(options).run_without_other_region(); });
}

}  // namespace atolldb::sim
