#include "tests/sim/sync_runs.h"

#include <algorithm>
#include <string>

#include "tests/region/frames.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

// Two regions are a round trip of 150 ms apart. Chunks are small, so that little data makes a long sync.
class SyncStage : public Stage {
 public:
  static constexpr uint64_t kValueBytes = 4'000, kKeys = 250, kBytes = kKeys * kValueBytes;

  explicit SyncStage(const WorldOptions& chosen) : Stage(chosen) {
    world.network().on_send = [this](Instant, uint32_t from, uint32_t to, BytesView frame) {
      if (world.region_of(from) == 0 && is_far_chunk(from, to, frame)) crossed += frame.size();
    };
  }
  static WorldOptions options(uint64_t seed, uint32_t nodes, uint32_t spare_regions) {
    WorldOptions out = Stage::options(seed, 2, nodes);
    out.partitions = 1;
    out.spare_regions = spare_regions;
    out.network.distance_us = {{0, 75'000}, {75'000, 0}};
    out.clears.sync_chunk_bytes = 8U << 10;
    return out;
  }
  // The log is too short for the data of fill(), and the data needs ten seconds to cross the link.
  static WorldOptions with_short_log(uint64_t seed, uint32_t nodes) {
    WorldOptions out = options(seed, nodes, 0);
    out.by_slots = true;
    out.whole_databases = UINT16_MAX;
    out.has_cluster_ports = true;
    out.disk = {.memtable_bytes = 64U << 10, .log_segment_bytes = 64U << 10, .log_bytes_max = 256U << 10};
    out.network.far_bytes_per_second = kBytes / 10;
    return out;
  }

  bool is_far_chunk(uint32_t from, uint32_t to, BytesView frame) const {
    return world.region_of(from) != world.region_of(to) && testing::has(frame, region::MessageType::chunk);
  }
  uint32_t replica(uint32_t region, size_t rank) const {
    return world.machine(world.members(region, PartitionId{}).front().nodes[rank]);
  }
  bool has(uint32_t machine, const Bytes& key) {
    return !nlohmann::json::parse(world.ask(machine, region::Op::inspect, key)).value("value", "").empty();
  }
  void fill() {
    for (uint64_t i = 0; i < kKeys; ++i) set(0, "key" + std::to_string(i), Bytes(kValueBytes, 'v'));
  }
  void await(const std::function<bool()>& condition, const std::string& otherwise) {
    expect(world.run_until(condition, Duration::seconds(45), Duration::millis(50)), otherwise);
  }
  void await_bytes(uint64_t bytes) {
    await([&] { return crossed >= bytes; }, "the sync does not go on");
  }
  void add_region() {
    expect(world.apply(world.topology(), 0), "the file with the new region is refused");
    world.apply_again();
  }
  void replace_disk(uint32_t machine) {
    world.kill(machine, false);
    world.wipe(machine);
    world.start(machine);
  }
  // Waits until all running nodes of the second region vote. Each must have the key as soon as it votes.
  void await_votes(const Bytes& key = "key0") {
    const auto all_vote = [&] {
      bool all = true;
      for (uint32_t i = world.machine(1, 0); i < world.machines(); ++i) {
        if (!world.running(i)) continue;
        const bool votes = world.has_vote(i);
        expect(!votes || has(i, key), "a replica votes without the other region's data");
        all = all && votes;
      }
      return all;
    };
    await(all_vote, "the region does not get its votes");
  }
  void expect_crossed_once() const {
    expect(crossed <= kBytes * 12 / 10, std::to_string(crossed) + " bytes have crossed the link");
  }
  // Writes during a cut, and returns when half of the data has crossed the link.
  void begin_long_sync() {
    const uint32_t nodes = world.options().nodes;
    for (uint32_t i = 0; i < nodes * nodes; ++i) world.cut(i / nodes, nodes + i % nodes);
    world.run_for(Duration::seconds(12));
    fill();
    world.run_for(Duration::seconds(3));
    for (uint32_t i = 0; i < nodes * nodes; ++i) world.join(i / nodes, nodes + i % nodes);
    await_bytes(kBytes / 2);
  }
  // Returns the former coordinator, which keeps running.
  uint32_t hand_over(uint32_t region) {
    const uint32_t former = set(replica(region, 0), "probe", "value");
    world.withdraw(former);
    await([&] { return set(replica(region, 1), "probe", "value") != former; }, "nobody takes over");
    return former;
  }
  void expect_round_trips(int64_t most) {
    await_bytes(1);
    const Instant began = world.now();
    await_votes();
    const int64_t taken = (world.now() - began).as_millis() / 150;
    expect(taken <= most, "the sync has taken " + std::to_string(taken) + " round trips");
  }

  uint64_t crossed = 0;
};

void sync_beyond_handover(uint64_t seed, uint32_t region) {
  SyncStage s(SyncStage::with_short_log(seed, 3));
  s.begin_long_sync();
  s.world.on_line = [](Instant, uint32_t, LogLevel, std::string_view line) {
    expect(!line.starts_with("a sync resumes"), "a handover has interrupted the sync");
  };
  s.hand_over(region);
  for (int i = 0; i < 20; ++i) s.set(s.replica(0, 1), "later" + std::to_string(i), "value");
  s.await([&] { return s.has(s.replica(1, 1), "key0"); }, "the sync does not arrive");
  s.expect_crossed_once();
  expect(s.wait([&] { return s.world.converged(); }), "the regions stay different");
}

}  // namespace

void sync_in_few_round_trips(uint64_t seed) {
  SyncStage s(SyncStage::options(seed, 1, 1));
  s.fill();
  s.add_region();
  s.expect_round_trips(20);
}

void sync_empty_partitions(uint64_t seed) {
  WorldOptions options = SyncStage::options(seed, 1, 1);
  options.partitions = 256;
  SyncStage s(options);
  s.set(0, "key0", "value");
  s.add_region();
  s.expect_round_trips(10);
}

// The link needs ten seconds for the only value.
void sync_over_slow_link(uint64_t seed) {
  WorldOptions options = SyncStage::options(seed, 1, 1);
  options.network.far_bytes_per_second = SyncStage::kBytes / 10;
  SyncStage s(options);
  s.set(0, "key0", Bytes(SyncStage::kBytes, 'v'));
  s.add_region();
  s.await_bytes(1);
  for (int i = 0; i < 120; ++i) {
    s.world.run_for(Duration::millis(100));
    expect(s.world.network().backlog(s.world.now(), 0, 1).value_or(Duration{}) < Duration::millis(450),
           "other messages wait behind a sync");
    if (s.world.has_vote(1)) return s.expect_crossed_once();
  }
  expect(false, "the sync leaves the link idle");
}

// Hardly any attempt would bring all parts of the value.
void sync_over_lossy_link(uint64_t seed) {
  SyncStage s(SyncStage::options(seed, 1, 1));
  s.set(0, "key0", Bytes(SyncStage::kBytes, 'v'));
  s.world.on_line = [](Instant, uint32_t, LogLevel, std::string_view line) {
    expect(!line.starts_with("a peer's frame is broken"), "a chunk has wrong bytes");
  };
  s.world.network().loses = [&s](uint32_t, uint32_t, BytesView) { return s.dice.chance(1, 5); };
  s.add_region();
  s.await_bytes(1);
  s.await_votes();
}

void sync_to_stalled_disk(uint64_t seed) {
  WorldOptions options = SyncStage::options(seed, 1, 1);
  options.disk.memtable_bytes = options.clears.sync_grant_bytes = 64U << 10;
  SyncStage s(options);
  s.fill();
  s.add_region();
  s.await_bytes(SyncStage::kBytes / 4);
  s.world.set_sync_time(1, Duration::seconds(20));
  const uint64_t before = s.crossed;
  s.world.run_for(Duration::seconds(10));
  expect(s.crossed - before < 4 * options.clears.sync_grant_bytes, "chunks pile up at the receiver");
  s.world.set_sync_time(1, options.sync_time);
  s.await_votes();
  s.expect_crossed_once();
}

void fetch_once_for_region(uint64_t seed) {
  WorldOptions options = SyncStage::options(seed, 3, 1);
  options.partitions = 4;
  SyncStage s(options);
  s.fill();
  s.add_region();
  s.await_bytes(1);
  s.await_votes();
  s.expect_crossed_once();
  s.crossed = 0;
  for (size_t rank = 0; rank < 3; ++rank) s.replace_disk(s.replica(1, rank));
  s.await_votes();
  s.expect_crossed_once();
}

void fetch_after_fetcher_dies(uint64_t seed) {
  SyncStage s(SyncStage::options(seed, 3, 1));
  s.fill();
  s.add_region();
  s.await_bytes(SyncStage::kBytes / 10);
  s.world.kill(s.replica(1, 0), seed % 2 == 0);
  s.world.run_for(Duration::millis(100));
  s.crossed = 0;
  s.await_votes();
  s.expect_crossed_once();
}

void fetch_beside_stuck_fetcher(uint64_t seed) {
  SyncStage s(SyncStage::options(seed, 3, 1));
  s.set(0, "key0", "value");
  s.add_region();
  s.world.network().loses = [&s, first = s.replica(1, 0)](uint32_t from, uint32_t to, BytesView frame) {
    return to == first && s.is_far_chunk(from, to, frame);
  };
  s.await_bytes(1);
  s.await_votes();
}

// The first replica fetches for its region. Later it misses a write, which the others lose with their disks.
void fetch_after_second_loss(uint64_t seed) {
  SyncStage s(SyncStage::options(seed, 3, 0));
  s.set(0, "key0", "value");
  for (size_t rank = 0; rank < 3; ++rank) s.replace_disk(s.replica(1, rank));
  s.await_votes();
  const uint32_t first = s.replica(1, 0), second = s.replica(1, 1);
  s.world.network().loses = [first](uint32_t, uint32_t to, BytesView frame) {
    return to == first && frame.find("precious") != BytesView::npos;
  };
  s.world.pause(first);
  s.world.run_for(Duration::seconds(5));
  s.set(second, "missed", "precious");
  s.await([&] { return s.has(0, "missed") && s.has(1, "missed") && s.has(2, "missed"); }, "no write crosses");
  for (size_t rank = 1; rank < 3; ++rank) s.replace_disk(s.replica(1, rank));
  s.world.resume(first);
  s.await([&] { return s.world.has_vote(second); }, "the replica does not recover");
  expect(s.has(second, "missed"), "a replica votes without a write that the other region has");
}

void sync_beyond_handover_of_sender(uint64_t seed) { sync_beyond_handover(seed, 0); }
void sync_beyond_handover_of_receiver(uint64_t seed) { sync_beyond_handover(seed, 1); }

// The deposed sender gets a queue entry, but not its job.
void sync_from_deposed_sender_with_hole(uint64_t seed) {
  SyncStage s(SyncStage::with_short_log(seed, 3));
  s.begin_long_sync();
  const uint32_t former = s.hand_over(0);
  s.world.network().loses = [former](uint32_t, uint32_t to, BytesView frame) {
    return to == former && frame.find("the job") != BytesView::npos;
  };
  s.world.use_old_clients();
  s.set(s.replica(0, 1), "job", "the job");
  s.set(s.replica(0, 1), "queue", "entry");
  s.await([&] { return s.has(former, "queue"); }, "the deposed sender lacks the queue entry, too");
  const uint32_t fetcher = s.replica(1, 2);
  s.await([&] { return s.has(fetcher, "queue"); }, "the sync does not arrive");
  s.world.run_for(Duration::millis(700));
  expect(s.has(fetcher, "job"), "a sync has brought a queue entry without its job");
}

}  // namespace atolldb::sim
