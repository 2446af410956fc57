#include "tests/sim/backlog_runs.h"

#include <map>

#include "tests/sim/stage.h"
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

  CutRegions(uint64_t seed, uint32_t nodes) : Stage(two_regions(seed, nodes)), far(nodes) {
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

 private:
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

const std::map<std::string, void (*)(uint64_t), std::less<>>& backlog_scripts() {
  static const std::map<std::string, void (*)(uint64_t), std::less<>> kRuns{
      {"backlog: increments", count_a_backlog_of_increments},
      {"backlog: conflicts", keep_conflicts_of_a_backlog},
      {"backlog: sessions", serve_sessions_after_a_sync},
      {"backlog: distinct keys", stream_distinct_keys},
      {"backlog: large leaves", stream_beside_large_leaves},
      {"backlog: lost sync", stream_when_the_sync_is_lost}};
  return kRuns;
}

}  // namespace

std::vector<std::string> backlog_runs() {
  std::vector<std::string> out;
  for (const auto& [name, script] : backlog_scripts()) out.push_back(name);
  return out;
}

std::optional<std::string> run_backlog(std::string_view name, uint64_t seed) {
  const auto at = backlog_scripts().find(name);
  if (at == backlog_scripts().end()) return "there is no run " + std::string(name);
  return what_fails([&] { at->second(seed); });
}

}  // namespace atolldb::sim
