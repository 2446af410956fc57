#include "tests/sim/paced_runs.h"

#include <algorithm>
#include <list>
#include <vector>

#include "tests/region/frames.h"
#include "tests/sim/replica_stage.h"
#include "wan/core/message.h"

namespace atolldb::sim {

namespace {
constexpr Duration kPacedStep = Duration::millis(100);

// Two regions, with a checker for starving partitions. The checker writes a probe to each watched partition
// of the first region twice a second, and measures how long the probes take to reach the second region.
class PacedStage : public Stage {
 public:
  PacedStage(uint64_t seed, uint32_t nodes, int64_t one_way_ms, int64_t extra_back_ms = 0)
      : Stage(apart(seed, nodes, one_way_ms, extra_back_ms)), far(nodes) {
    world.network().on_send = [this](Instant, uint32_t from, uint32_t to, BytesView frame) {
      if (from >= far || to < far || !testing::has(frame, wan::MessageType::batch)) return;
      sent_bytes += frame.size();
      ++sent_frames;
    };
  }

  Bytes key_in(uint32_t partition) {
    for (;;)
      if (Bytes key = std::to_string(++keys_);
          raw(world.topology().placement.partition_of_key(Key(key))) == partition)
        return key;
  }
  void write(
      uint32_t machine, const Bytes& key, size_t bytes, OnResponse&& done = [](const region::Response*) {}) {
    world.request(machine, ReplicaStage::request(region::Op::set, key, Bytes(bytes, 'v')), std::move(done));
  }
  void write_endlessly(uint32_t machine, const Bytes& key, size_t bytes) {
    write(machine, key, bytes, [=, this](const region::Response* reply) {
      if (reply != nullptr) write_endlessly(machine, key, bytes);
    });
  }
  bool has_arrived(const Bytes& key) {
    return !nlohmann::json::parse(world.ask(observer, region::Op::inspect, key)).value("value", "").empty();
  }
  nlohmann::json link_of(uint32_t machine) { return status(machine)["regions"].front(); }

  // Runs for `time`, and watches the partitions from `first` on.
  void expect_no_starving(
      uint32_t first, Duration time, Duration lag_max, const std::function<void()>& each_step = [] {}) {
    probes_.clear();
    for (int64_t step = 0; kPacedStep * step < time; ++step) {
      for (uint32_t partition = first; partition < kPartitions && step % 5 == 0; ++partition)
        write(0, probes_.emplace_back(world.now(), key_in(partition)).second, 1);
      world.run_for(kPacedStep);
      probes_.remove_if([this](const auto& probe) { return has_arrived(probe.second); });
      each_step();
      expect(measured_lag() <= lag_max, "a partition starves");
    }
  }
  // Returns the age of the oldest probe that has not arrived.
  Duration measured_lag() { return probes_.empty() ? Duration() : world.now() - probes_.front().first; }

  static constexpr uint32_t kPartitions = 4;
  const uint32_t far;       // This is the first machine of the second region.
  uint32_t observer = far;  // has_arrived() asks this machine.
  uint64_t sent_bytes = 0, sent_frames = 0;

 private:
  static WorldOptions apart(uint64_t seed, uint32_t nodes, int64_t one_way_ms, int64_t extra_back_ms) {
    WorldOptions out = Stage::options(seed, 2, nodes);
    out.partitions = kPartitions;
    out.disk.memtable_bytes = out.disk.log_segment_bytes = 64U << 20;
    out.network.distance_us = {{0, one_way_ms * 1'000}, {(one_way_ms + extra_back_ms) * 1'000, 0}};
    return out;
  }

  uint64_t keys_ = 0;
  std::list<std::pair<Instant, Bytes>> probes_;
};

int64_t distance_ms_of(uint64_t seed) { return 5 + static_cast<int64_t>(Prng(seed).below(70)); }
}  // namespace

// The clients have far more than 128 KiB in each commit. In half of the seeds, the receiver has no clients.
void busy_regions_starve_no_partition(uint64_t seed) {
  PacedStage s(seed, 1, distance_ms_of(seed));
  const uint64_t busy = 1 + s.dice.below(PacedStage::kPartitions);
  for (uint32_t machine = 0; machine < 2; ++machine) {
    s.world.set_sync_time(machine, Duration::millis(150));
    for (int client = 0; client < 50 && machine <= seed % 2; ++client)
      s.write_endlessly(machine, s.key_in(static_cast<uint32_t>(s.dice.below(busy))), 16'000);
  }
  s.expect_no_starving(0, Duration::seconds(8), Duration::seconds(3));
}

// One partition has a backlog that the link needs half a minute for.
void slow_link_queues_little(uint64_t seed) {
  const int64_t one_way_ms = distance_ms_of(seed);
  PacedStage s(seed, 1, one_way_ms);
  const uint64_t rate = 30'000 + s.dice.below(200'000);
  s.world.slow_down(0, 1, rate);
  for (int i = 0; i < 1'500; ++i) s.write(0, s.key_in(0), rate / 50);
  s.world.run_for(Duration::seconds(3));
  s.sent_bytes = 0;
  s.expect_no_starving(1, Duration::seconds(20), Duration::seconds(1), [&] {
    expect(s.world.network().backlog(s.world.now(), 0, 1) < Duration::millis(300 + 2 * one_way_ms),
           "the link queues much more than a round trip");
  });
  expect(s.sent_bytes > rate * 18, "the link is not kept busy");
  const auto behind_ms = s.link_of(1)["behind_ms"].get<uint64_t>();
  expect(behind_ms >= 21'000 && behind_ms <= 23'500, "the receiver does not know its lag");
  expect(s.wait([&] { return s.world.converged(); }), "the backlog does not arrive");
  s.world.run_for(Duration::seconds(2));
  expect(s.link_of(1)["behind_ms"] == 0, "a lag is reported after its end");
}

// Only the direction of the receipts is slow.
void late_receipts_are_no_lag(uint64_t seed) {
  PacedStage s(seed, 1, distance_ms_of(seed), 1'700);
  s.expect_no_starving(0, Duration::seconds(15), Duration::seconds(10));
  s.expect_no_starving(0, Duration::seconds(10), Duration::seconds(1), [&] {
    expect(s.link_of(1)["behind_ms"] < 1'300, "the delay of receipts counts as lag");
  });
}

// The late receipts stop altogether, and the sender counts the receiver as down. The true lag starts only
// then.
void missing_receipts_are_no_lag(uint64_t seed) {
  PacedStage s(seed, 1, distance_ms_of(seed), 1'700);
  s.expect_no_starving(0, Duration::seconds(20), Duration::seconds(10));
  s.world.cut(1, 0, false);
  s.world.link_news(0, 1, false);
  const Instant cut_at = s.world.now();
  s.expect_no_starving(0, Duration::seconds(15), Duration::seconds(20), [&] {
    expect(s.link_of(1)["behind_ms"] < (s.world.now() - cut_at).as_millis() + 900,
           "updates that have arrived count as lag");
  });
  expect(s.link_of(1)["behind_ms"] > 5'000, "the receiver does not know its lag");
}

// A coordinator of the second region loses its power, so the senders notice only its silence. In half of the
// seeds, the receipts are late as well.
void parcels_for_failed_node_are_lag(uint64_t seed) {
  PacedStage s(seed, 3, distance_ms_of(seed), seed % 2 == 0 ? 1'700 : 0);
  s.expect_no_starving(0, Duration::seconds(15), Duration::seconds(10));
  const uint32_t failed = s.set(s.far, s.key_in(0), "v");
  if (failed == s.observer) ++s.observer;
  s.world.kill(failed, true);
  Duration longest_lag;
  s.expect_no_starving(0, Duration::seconds(20), Duration::seconds(20), [&] {
    const Duration reported = Duration::millis(s.link_of(s.observer)["behind_ms"].get<int64_t>());
    expect(reported + Duration::seconds(2) > s.measured_lag(),
           "updates for a failed node count as delivered");
    longest_lag = std::max(longest_lag, s.measured_lag());
  });
  expect(longest_lag > Duration::seconds(2), "the failure has caused no lag");
  expect(s.link_of(s.observer)["behind_ms"] < 1'300, "the failure keeps counting as lag");
}

// The first region uses 70 % of its direction. The second region overloads the opposite direction, with small
// or with large values.
void slow_link_is_busy_both_ways(uint64_t seed) {
  PacedStage s(seed, 1, distance_ms_of(seed));
  const uint64_t rate = 100'000 + s.dice.below(400'000), values_a_second = seed % 2 == 0 ? 2 : 50;
  for (uint32_t from = 0; from < 2; ++from) s.world.slow_down(from, 1 - from, rate);
  for (uint64_t i = 0; i < 25 * values_a_second; ++i) s.write(1, s.key_in(0), rate / values_a_second);
  const Instant began = s.world.now();
  s.expect_no_starving(0, Duration::seconds(22), Duration::seconds(2), [&] {
    for (uint32_t i = 0; i < 7; ++i) s.write(0, s.key_in(i % PacedStage::kPartitions), rate / 100);
  });
  s.world.run_until(began + Duration::seconds(30));
  expect(s.link_of(1)["lag_entries"] == 0, "the overloaded direction is not kept busy");
}

// The old updates of one partition need five seconds, and the other partitions then get as much each.
void oldest_updates_leave_first(uint64_t seed) {
  PacedStage s(seed, 1, distance_ms_of(seed));
  s.world.slow_down(0, 1, 100'000);
  std::vector<Bytes> keys;
  for (uint32_t i = 0; i < 400; ++i) {
    s.write(0, keys.emplace_back(s.key_in(i / 100)), 5'000);
    s.world.run_for(Duration::millis(1));
  }
  s.world.run_for(Duration::seconds(9));
  expect(s.has_arrived(keys[99]), "newer updates pass the oldest ones");
}

// The receiver commits about 128 KiB a second, so parcels wait for longer than a stream's timeout.
void slow_receiver_bounds_its_queue(uint64_t seed) {
  PacedStage s(seed, 1, distance_ms_of(seed));
  s.world.set_sync_time(1, Duration::millis(900));
  std::vector<Bytes> keys;
  for (uint32_t i = 0; i < 500; ++i) {
    s.write(0, keys.emplace_back(s.key_in(i < 400 ? i % 3 : 3)), 10'000);
    s.world.run_for(Duration::millis(20));
  }
  s.world.run_for(Duration::seconds(6));
  const auto has_arrived = [&](const Bytes& key) { return s.has_arrived(key); };
  const auto admitted = static_cast<uint64_t>(std::ranges::count_if(keys, has_arrived));
  expect(std::all_of(keys.begin(), keys.begin() + 50, has_arrived), "new parcels pass the waiting ones");
  expect(s.link_of(0)["streams_stalled"] == 0, "updates that wait at the receiver are sent again");
  expect(s.sent_bytes < admitted * 10'200 + 1'600'000, "the sender exceeds its grant");
}

// The second region's replicas get no update of partition 0, so that partition commits nothing there.
void blocked_partition_leaves_window(uint64_t seed) {
  PacedStage s(seed, 3, distance_ms_of(seed));
  s.set(0, s.key_in(0), "first");
  s.world.run_for(Duration::seconds(1));
  s.world.network().loses = [&](uint32_t from, uint32_t to, BytesView frame) {
    return from >= s.far && to >= s.far && frame.find("vvvvvvvv") != BytesView::npos;
  };
  for (int i = 0; i < 200; ++i) {
    s.write(0, s.key_in(0), 40'000);
    s.world.run_for(Duration::millis(20));
  }
  s.expect_no_starving(1, Duration::seconds(6), Duration::seconds(4));
  expect(s.sent_bytes < 5'500'000, "a blocked partition fills the receiver's memory");
  s.world.network().loses = {};
  expect(s.wait([&] { return s.world.converged(); }), "the blocked partition does not catch up");
}

void receipt_names_only_commits(uint64_t seed) {
  PacedStage s(seed, 1, distance_ms_of(seed));
  s.world.network().loses = [](uint32_t, uint32_t, BytesView frame) {
    return frame.find("withheld") != BytesView::npos;
  };
  for (uint32_t partition = 0; partition < 3; ++partition) {
    s.set(0, s.key_in(partition), partition == 1 ? "withheld" : "delivered");
    s.world.run_for(Duration::millis(21));
  }
  s.world.run_for(Duration::seconds(1));
  expect(s.link_of(0)["lag_entries"] == 1, "a lost parcel counts as committed");
  s.world.set_sync_time(1, Duration::seconds(5));
  s.set(0, s.key_in(3), "unsynced");
  s.world.run_for(Duration::seconds(1));
  expect(s.link_of(0)["lag_entries"] == 2, "an uncommitted parcel counts as committed");
}

// The restarted sender uses the same numbers again, and then gets the receipts of its earlier process.
void receipt_outlives_its_sender(uint64_t seed) {
  PacedStage s(seed, 1, distance_ms_of(seed));
  std::vector<Bytes> receipts;
  s.world.network().loses = [&](uint32_t from, uint32_t, BytesView frame) {
    if (from == 1 && testing::has(frame, wan::MessageType::receipt)) receipts.emplace_back(frame);
    return frame.find("withheld") != BytesView::npos;
  };
  for (int i = 0; i < 10; ++i) {
    s.set(0, "key", "delivered");
    s.world.run_for(Duration::millis(300));
  }
  const std::vector<Bytes> earlier = receipts;
  s.world.kill(0, false);
  s.world.start(0);
  s.world.run_for(Duration::seconds(6));
  s.set(0, "key", "withheld");
  for (const Bytes& frame : earlier) s.send(1, 0, frame);
  s.world.run_for(Duration::seconds(1));
  expect(s.link_of(0)["lag_entries"] == 1, "a receipt counts for another process");
}

void lost_receipt_is_asked_for(uint64_t seed) {
  PacedStage s(seed, 1, distance_ms_of(seed));
  s.world.network().loses = [](uint32_t, uint32_t, BytesView frame) {
    return testing::has(frame, wan::MessageType::receipt);
  };
  for (uint32_t partition = 0; partition < 2; ++partition) s.write(0, s.key_in(partition), 60'000);
  s.world.run_for(Duration::millis(500));
  s.world.network().loses = {};
  s.expect_no_starving(0, Duration::seconds(3), Duration::seconds(2));
  expect(s.sent_bytes < 150'000, "a lost receipt causes a resend");
}

void updates_leave_on_beat(uint64_t seed) {
  PacedStage s(seed, 1, 40);
  for (uint32_t i = 0; i < 500; ++i) {
    s.write(0, s.key_in(i % PacedStage::kPartitions), 10);
    s.world.run_for(Duration::millis(2));
  }
  expect(s.sent_frames >= 45 && s.sent_frames <= 55, "the updates do not leave every 20 ms");
  for (int i = 0; i < 10; ++i) {
    s.set(0, "key", "This write takes the beat.");
    region::Request write = ReplicaStage::request(region::Op::set, "key", "awaited");
    write.regions = 2;
    const Instant began = s.world.now();
    s.call(0, std::move(write));
    expect(s.world.now() - began < Duration::millis(88), "a waiting client waits for the beat");
  }
}

}  // namespace atolldb::sim
