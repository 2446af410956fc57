#include "tests/sim/disk_share_runs.h"

#include <algorithm>

#include "tests/sim/replica_stage.h"

namespace atolldb::sim {

namespace {
// The memtables have 1 MiB. The coordinator's disk is slow if the seed is odd, and its followers' otherwise.
class SlowDisks : public ReplicaStage {
 public:
  static constexpr size_t kValues = 200, kValueBytes = 10'000;

  explicit SlowDisks(const WorldOptions& chosen)
      : ReplicaStage(chosen), slow(chosen.seed % 2 == 1 ? std::vector{x} : std::vector{y, z}) {}
  SlowDisks(uint64_t seed, uint32_t regions) : SlowDisks(options(seed, regions)) {}

  // Checkpoints wait for a merge whose steps take 200 ms each.
  void begin_merges() {
    for (const uint32_t machine : slow) {
      world.set_sync_time(machine, Duration::millis(10));
      world.disk(machine).merge_steps = UINT32_MAX;
    }
  }
  void end_merges() {
    for (const uint32_t machine : slow) world.disk(machine).merge_steps = 0;
    converge();
  }
  void write_values(uint32_t machine, size_t count) {
    for (size_t i = 0; i < count; ++i) set(machine, std::to_string(written_++), Bytes(kValueBytes, 'v'));
  }
  bool have_room() {
    return std::ranges::all_of(slow, [this](uint32_t one) { return status(one)["has_room"] == true; });
  }

  std::vector<uint32_t> slow;

 private:
  size_t written_ = 0;
};
}  // namespace

void stream_meets_slow_disks(uint64_t seed) {
  SlowDisks s(seed, 2);
  s.begin_merges();
  s.write_values(s.world.machine(1, 0), SlowDisks::kValues);
  s.world.run_for(Duration::seconds(2));
  const size_t rows = s.world.rows_stored(s.x);
  s.world.run_for(Duration::seconds(10));
  expect(s.have_room(), "another region fills a memtable");
  expect(s.world.rows_stored(s.x) > rows, "the stream of another region makes no progress");
  expect(s.is_done(s.start(s.x, s.request(region::Op::set, "key", "new"), Duration::millis(500))),
         "a local write waits for another region");
  s.end_merges();
}

void sync_meets_slow_disk(uint64_t seed) {
  SlowDisks s(seed, 1);
  s.write_values(s.x, SlowDisks::kValues);
  s.world.run_for(Duration::seconds(2));
  s.world.kill(s.y, false);
  s.world.wipe(s.y);
  s.slow = {s.y};
  s.begin_merges();
  s.world.start(s.y);
  s.world.run_for(Duration::seconds(5));
  expect(s.have_room(), "a sync fills a memtable");
  s.end_merges();
}

// More guarded writes wait than a memtable holds.
void writes_meet_long_merge(uint64_t seed) {
  SlowDisks s(seed, 1);
  s.begin_merges();
  s.write_values(s.x, 60);
  s.world.run_for(Duration::millis(500));
  std::vector<ReplicaStage::Answer> answers;
  for (size_t i = 0; i < SlowDisks::kValues; ++i) {
    region::Request write =
        s.request(region::Op::set, "w" + std::to_string(i), Bytes(SlowDisks::kValueBytes, 'w'));
    write.by_user = true;
    answers.push_back(s.start(s.x, std::move(write), {}));
  }
  s.world.run_for(Duration::millis(500));
  const auto done = std::ranges::count_if(answers, ReplicaStage::is_done);
  s.world.run_for(Duration::millis(500));
  expect(s.have_room(), "one merge step admits all waiting writes");
  expect(std::ranges::count_if(answers, ReplicaStage::is_done) > done, "writes wait for the whole merge");
  s.end_merges();
}

// Machine y has missed more than the log keeps, and returns while z is down.
void quorum_needs_syncing_follower(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed);
  options.disk.log_segment_bytes = options.disk.log_bytes_max = 64U << 10;
  SlowDisks s(options);
  s.world.kill(s.y, false);
  s.write_values(s.x, seed % 2 == 1 ? 75 : 100);  // These sizes put y's disk behind, and do not fill it.
  s.world.run_for(Duration::seconds(2));
  s.world.kill(s.z, false);
  s.slow = {s.y};
  s.begin_merges();
  s.world.start(s.y);
  s.world.run_for(Duration::seconds(4));
  expect(!s.held(s.y, "0").empty() && s.status(s.y)["exchanging"] == false,
         "the sync of a follower that the quorum needs is throttled");
}

// A checkpoint takes two seconds on all disks of the first region, and the second region sends many
// memtables.
void other_region_saturates_disks(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed, 2);
  options.disk.memtable_bytes = 256U << 10;
  SlowDisks s(options);
  for (const uint32_t machine : {s.x, s.y, s.z}) s.world.set_sync_time(machine, Duration::millis(100));
  s.write_values(s.world.machine(1, 0), SlowDisks::kValues);
  for (int i = 0; i < 50; ++i) {
    const Instant began = s.world.now();
    s.set(s.x, "key", "new");
    const int64_t ms = (s.world.now() - began).as_millis();
    expect(ms < 500, "a local write waits " + std::to_string(ms) + " ms for another region (G2)");
  }
}

}  // namespace atolldb::sim
