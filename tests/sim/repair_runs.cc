#include "tests/sim/repair_runs.h"

#include <algorithm>
#include <optional>
#include <set>
#include <vector>

#include "crdt/rows/row_key.h"
#include "tests/region/frames.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

// The last machine receives a partition of 1 MB in about ten seconds. Its senders' logs have a quarter of
// that.
class RepairStage : public Stage {
 public:
  static constexpr uint64_t kValueBytes = 4'000, kKeys = 250, kBytes = kKeys * kValueBytes;

  explicit RepairStage(const WorldOptions& chosen) : Stage(chosen), receiver(world.machines() - 1) {
    world.network().on_send = [this](Instant, uint32_t, uint32_t to, BytesView frame) {
      if (to != receiver) return;
      if (testing::has(frame, region::MessageType::chunk)) synced += frame.size();
      if (testing::has(frame, region::MessageType::append)) streamed += frame.size();
    };
    world.network().loses = [this](uint32_t from, uint32_t to, BytesView frame) {
      return (to == receiver && silent.contains(from) && testing::has(frame, region::MessageType::chunk)) ||
             (loses && loses(to, frame));
    };
  }
  static WorldOptions options(uint64_t seed, uint32_t regions, uint32_t nodes) {
    WorldOptions out = Stage::options(seed, regions, nodes);
    out.partitions = 1;
    out.by_slots = seed % 2 == 1;
    out.disk = {.memtable_bytes = 256U << 10, .log_segment_bytes = 64U << 10, .log_bytes_max = 256U << 10};
    out.network.far_bytes_per_second = kBytes / 10;
    out.clears.sync_chunk_bytes = 8U << 10;
    out.clears.replayed_into_gap_max = 8;
    return out;
  }
  static WorldOptions with_new_region(uint64_t seed, uint32_t regions, uint32_t nodes) {
    WorldOptions out = options(seed, regions, nodes);
    out.spare_regions = 1;
    return out;
  }

  void put(uint32_t machine, const Bytes& key, size_t bytes) {
    Bytes value = std::to_string(++writes_);
    value.resize(bytes, 'v');
    set(machine, key, value);
    expected_[key] = value;
    written += bytes;
  }
  void erase(uint32_t machine, const Bytes& key) {
    call(machine, {.op = region::Op::del, .key = key});
    expected_[key].clear();
  }
  void fill() {
    for (uint64_t i = 0; i < kKeys; ++i) put(0, "key" + std::to_string(i), kValueBytes);
    world.run_for(Duration::seconds(12));
    synced = streamed = written = 0;
  }
  // Overwrites, deletes and adds keys through `writer` until the condition holds.
  void write_until(const std::function<bool()>& condition, const std::string& otherwise, size_t bytes = 100) {
    for (const Instant end = world.now() + Duration::seconds(120); !condition();) {
      expect(world.now() < end, otherwise);
      const Bytes key = "key" + std::to_string(dice.below(kKeys + kKeys / 10));
      dice.chance(1, 5) ? erase(writer, key) : put(writer, key, bytes);
      world.run_for(Duration::millis(100));
    }
  }
  void write_until_synced(uint64_t bytes) {
    write_until([&] { return synced >= bytes; }, "the sync does not go on");
  }
  void await(const std::function<bool()>& condition, const std::string& otherwise) {
    expect(world.run_until(condition, Duration::seconds(90), Duration::millis(20)), otherwise);
  }
  void add_region() {
    expect(world.apply(world.topology(), 0), "the file with the new region is refused");
    world.apply_again();
  }
  void slow_down_links() {
    for (uint32_t from = 0; from < receiver; ++from) world.slow_down(from, receiver, kBytes / 10);
  }
  void replace_disk() {
    world.kill(receiver, false);
    world.wipe(receiver);
    world.start(receiver);
    slow_down_links();
    await([&] { return synced > 0; }, "the sync does not begin");
  }
  void restart(uint32_t machine) {
    world.kill(machine, dice.chance(1, 2));
    world.run_for(Duration::seconds(1));
    world.start(machine);
    world.run_for(Duration::millis(300));
  }
  bool votes() { return world.running(receiver) && world.has_vote(receiver); }
  void expect_synced_once(uint64_t copies = 1) const {
    expect(synced <= copies * (kBytes + written) * 125 / 100,
           "the syncs have sent " + std::to_string(synced) + " bytes");
  }
  // The replicas must agree before the comparison of rule 25 could repair them.
  void expect_all_values() {
    expect(wait([&] { return world.converged(); }, Duration::seconds(20)), "the replicas stay different");
    for (const auto& [key, value] : expected_)
      expect(nlohmann::json::parse(world.ask(receiver, region::Op::inspect, key))
                     .value("value", "")
                     .substr(0, 20) == value.substr(0, 20),
             "the receiver has a wrong value of " + key);
  }

  uint32_t receiver;
  uint32_t writer = 0;
  uint64_t synced = 0, streamed = 0, written = 0;
  std::set<uint32_t> silent;  // The chunks of these machines are lost.
  std::function<bool(uint32_t to, BytesView frame)> loses;

 private:
  std::map<Bytes, Bytes> expected_;
  uint64_t writes_ = 0;
};

// The writes during the sync are several times the log's limit.
void replace_disk_under_writes(uint64_t seed) {
  RepairStage s(RepairStage::options(seed, 1, 3));
  s.fill();
  s.replace_disk();
  s.write_until([&] { return s.votes(); }, "the node does not vote while clients write", 5'000);
  expect(s.written > 2 * s.world.options().disk.log_bytes_max, "the log has not turned over");
  s.expect_synced_once();
  s.expect_all_values();
}

// Only the holds keep the writes for the second pull, and that pull must not read the rows again.
void pull_again_from_backlog(uint64_t seed) {
  RepairStage s(RepairStage::options(seed, 1, 3));
  s.fill();
  s.loses = [](uint32_t to, BytesView frame) {
    return to == 1 && testing::has(frame, region::MessageType::pull);
  };
  s.replace_disk();
  s.await([&] { return s.world.rows_stored(s.receiver) >= RepairStage::kKeys; },
          "the first pull does not end");
  s.world.run_for(Duration::seconds(2));
  for (int i = 0; i < 170; ++i) s.put(0, "key" + std::to_string(i), RepairStage::kValueBytes);
  s.erase(0, "key200");
  const auto rows_read = [&] { return s.world.rows_passed(1); };
  s.world.run_for(Duration::seconds(2));
  const uint64_t before = rows_read();
  s.world.kill(s.receiver, false);
  s.loses = {};
  s.silent = {0};
  s.world.start(s.receiver);
  s.await([&] { return s.world.rows_stored(s.receiver) < RepairStage::kKeys; },
          "the second pull does not end");
  expect(rows_read() - before < 20, "the sender has read rows for a sync that its backlog covers");
  s.silent.clear();
  s.await([&] { return s.votes(); }, "the node does not vote");
  s.expect_all_values();
}

void refresh_while_recovering(uint64_t seed) {
  WorldOptions options = RepairStage::options(seed, 1, 3);
  options.clears.sync_refreshed_every = Duration::seconds(5);
  RepairStage s(options);
  s.fill();
  s.world.pause(1);
  s.world.run_for(Duration::seconds(3));
  s.world.resume(1);
  s.loses = [](uint32_t to, BytesView frame) {
    return to == 1 && testing::has(frame, region::MessageType::pull);
  };
  s.replace_disk();
  const Instant end = s.world.now() + Duration::seconds(90);
  s.write_until([&] { return s.world.now() > end; }, "time stands still", 5'000);
  expect(!s.votes(), "the node votes after one pull");
  expect(s.status(0)["log_bytes"].get<uint64_t>() < s.written / 2, "the log is held since the first pull");
  s.loses = {};
  s.await([&] { return s.votes(); }, "the node does not vote");
  s.expect_all_values();
}

void resume_for_new_region(uint64_t seed, uint32_t restarted) {
  RepairStage s(RepairStage::with_new_region(seed, 2, 1));
  s.fill();
  s.add_region();
  s.write_until_synced(RepairStage::kBytes * 7 / 10);
  s.restart(restarted);
  s.write_until([&] { return s.votes(); }, "the region does not open");
  s.expect_synced_once();
  s.expect_all_values();
}

// The new region's other replicas are empty, and a pull from them must not replace the stored chunks.
// While the sender is silent, the resumed pull must not give way to such a pull either.
void resume_in_region_of_three(uint64_t seed, Duration silence) {
  RepairStage s(RepairStage::with_new_region(seed, 2, 3));
  s.fill();
  s.receiver = s.world.machine(s.world.ring(1).replicas(PartitionId{}).front());
  s.add_region();
  s.write_until_synced(RepairStage::kBytes * 6 / 10);
  s.loses = [&](uint32_t to, BytesView frame) {
    return to < 3 && testing::has(frame, region::MessageType::pull);
  };
  s.restart(s.receiver);
  s.world.run_for(silence);
  s.loses = {};
  s.write_until([&] { return s.votes(); }, "the region does not open");
  s.expect_synced_once();
  s.expect_all_values();
}

// The sender has long confirmed the third region's writes, for which its stream to the new region does not
// wait.
void resume_beside_third_region(uint64_t seed) {
  RepairStage s(RepairStage::with_new_region(seed, 3, 1));
  s.fill();
  s.world.run_for(Duration::seconds(20));
  s.writer = 1;
  s.add_region();
  s.write_until_synced(RepairStage::kBytes * 7 / 10);
  s.restart(s.receiver);
  s.write_until_synced(RepairStage::kBytes * 8 / 10);
  s.restart(0);
  s.write_until([&] { return s.votes(); }, "the region does not open");
  s.expect_synced_once();
  s.expect_all_values();
}

// An operator removes the sender during the sync. The receiver never counts that node as down.
void resume_after_removed_sender(uint64_t seed) {
  WorldOptions options = RepairStage::options(seed, 2, 4);
  options.n = 3;
  options.r = options.w = 2;
  options.by_slots = false;  // The coordinator would delegate the sync (rule 51).
  RepairStage s(options);
  const uint32_t sender = s.set(0, "probe", "value");
  s.writer = (sender + 1) % 4;
  s.receiver = s.set(4, "probe", "value");
  s.world.run_for(Duration::seconds(2));
  s.loses = [](uint32_t to, BytesView) { return to >= 4; };
  s.fill();
  s.loses = {};
  s.await([&] { return s.synced > RepairStage::kBytes / 10; }, "the sync does not begin");
  s.silent = {sender};
  topology::Topology fewer = s.world.revision().file;
  std::erase(fewer.regions[0].nodes, s.world.node(sender));
  std::erase_if(fewer.nodes, [&](const topology::Node& node) { return node.number == s.world.node(sender); });
  expect(s.world.apply(fewer, 0), "the smaller ring is refused");
  s.await([&] { return s.world.end_change(); }, "the change does not end");
  const Instant removed = s.world.now();
  s.await([&] { return s.status(s.receiver)["repair"]["partitions"] == 0; }, "the sync does not end");
  expect(s.world.now() - removed < Duration::seconds(20), "the sync has waited for the removed node");
  s.expect_all_values();
}

// Restarts follow each other so closely that some hit the deltas, and some the merge.
void resume_at_every_chunk(uint64_t seed) {
  WorldOptions options = RepairStage::options(seed, 1, 3);
  options.clears.sync_chunk_bytes = 32U << 10;
  RepairStage s(options);
  s.fill();
  s.replace_disk();
  for (int restarts = 0; !s.votes(); ++restarts) {
    expect(restarts < 150, "the sync does not end");
    const uint64_t goal = s.synced + 3 * options.clears.sync_chunk_bytes;
    s.write_until([&] { return s.synced >= goal || s.votes(); }, "the sync does not go on", 1'000);
    if (s.votes()) break;
    s.restart(s.dice.chance(2, 3) ? s.receiver : static_cast<uint32_t>(s.dice.below(2)));
    s.await([&] { return s.world.has_vote(0) && s.world.has_vote(1); }, "a sender does not join");
    s.world.run_for(Duration::millis(200));
  }
  s.expect_all_values();
}

// The sender has some deletes, but not the values that they remove. It gets those values between two scans.
void resume_after_trimmed_contexts(uint64_t seed) {
  WorldOptions options = RepairStage::options(seed, 1, 3);
  options.by_slots = false;
  RepairStage s(options);
  s.world.use_old_clients();
  s.fill();
  s.world.kill(s.receiver, false);
  s.world.run_for(Duration::seconds(3));
  const uint32_t leader = s.set(0, "probe", "value");
  s.world.start(s.receiver);
  s.await([&] { return s.votes(); }, "the node does not join");
  s.loses = [&](uint32_t to, BytesView frame) {
    return to == 1 - leader && frame.find("revived") != BytesView::npos;
  };
  for (int i = 0; i < 20; ++i) s.set(leader, "late" + std::to_string(i), "revived");
  for (int i = 0; i < 20; ++i) {
    s.world.run_for(Duration::millis(20));
    s.erase(leader, "late" + std::to_string(i));
  }
  s.silent = {leader};
  s.replace_disk();
  s.await([&] { return s.status(s.receiver)["repair"]["bytes_done"] > RepairStage::kBytes / 5; },
          "the sync does not go on");
  s.world.kill(s.receiver, false);
  s.loses = {};
  s.world.run_for(Duration::seconds(40));
  s.world.start(s.receiver);
  s.await([&] { return s.world.rows_stored(s.receiver) >= RepairStage::kKeys; },
          "the first pull does not end");
  s.silent.clear();
  s.await([&] { return s.votes(); }, "the node does not vote");
  s.expect_all_values();
}

// Two large hashes are two leaves, and the sync is interrupted in the second leaf.
void resume_beside_lost_row(uint64_t seed, bool is_lost_at_first_sender) {
  constexpr size_t kFields = 101;
  RepairStage s(RepairStage::options(seed, 1, 3));
  for (size_t i = 0; i < 2 * kFields; ++i)
    s.call(0, {.op = region::Op::hset,
               .key = i < kFields ? "first" : "second",
               .args = {std::to_string(i), Bytes(RepairStage::kValueBytes, 'v')}});
  for (int i = 0; i < 100; ++i) s.put(0, "filler", RepairStage::kValueBytes);
  s.erase(0, "filler");
  s.world.run_for(Duration::seconds(12));
  const size_t rows = s.world.rows_stored(0);
  std::vector<Bytes> fields = s.world.disk(1).row_keys();
  std::erase_if(fields, [](const Bytes& key) {
    const auto parts = crdt::parse_row_key(key);
    return !parts || parts->name.tag != crdt::RowTag::field;
  });
  expect(fields.size() == 2 * kFields, "the fields are not checkpointed");
  if (is_lost_at_first_sender) s.world.disk(1).lose_row(fields[kFields + 5]);
  s.silent = {0};
  s.replace_disk();
  s.await([&] { return s.status(s.receiver)["repair"]["bytes_done"] > RepairStage::kBytes * 6 / 10; },
          "the sync does not go on");
  s.world.kill(s.receiver, false);
  if (is_lost_at_first_sender)
    s.silent = {1};
  else
    s.world.disk(1).lose_row(fields[kFields - 1]);
  s.world.start(s.receiver);
  s.await([&] { return s.world.rows_stored(s.receiver) + 1 >= rows; }, "the first pull does not end");
  s.world.run_for(Duration::seconds(1));
  expect(s.world.rows_stored(s.receiver) == rows, "a lost row has travelled as a delete");
}

// The follower misses more than the log holds.
void begin_gap(RepairStage& s) {
  s.world.kill(s.receiver, false);
  s.world.run_for(Duration::seconds(3));
  s.fill();
  s.world.start(s.receiver);
  s.slow_down_links();
  s.await([&] { return s.synced > RepairStage::kBytes / 10; }, "the sync does not begin");
}

void withhold_stream_in_gap(uint64_t seed) {
  RepairStage s(RepairStage::options(seed, 1, 3));
  begin_gap(s);
  s.write_until([&] { return s.synced >= RepairStage::kBytes / 2; }, "the sync does not go on", 2'000);
  expect(s.streamed < 10'000, "the backlog is replayed into a gap");
  s.write_until([&] { return s.status(s.receiver)["repair"]["partitions"] == 0; }, "the sync does not end",
                2'000);
  s.expect_synced_once();
  s.expect_all_values();
}

void stream_to_needed_follower(uint64_t seed) {
  RepairStage s(RepairStage::options(seed, 1, 3));
  begin_gap(s);
  s.writer = s.set(0, "probe", "value");
  s.world.kill(1 - s.writer, false);
  s.world.run_for(Duration::seconds(1));
  const Instant before = s.world.now();
  s.put(s.writer, "urgent", 10);
  expect(s.world.now() - before < Duration::seconds(2), "a write has waited for the sync");
  s.world.start(1 - s.writer);
  s.await([&] { return s.status(s.receiver)["repair"]["partitions"] == 0; }, "the sync does not end");
  s.expect_all_values();
}

void report_repair(uint64_t seed) {
  RepairStage s(RepairStage::with_new_region(seed, 2, 1));
  s.fill();
  s.add_region();
  const auto figure = [&](const char* name) { return s.status(s.receiver)["repair"][name].get<uint64_t>(); };
  s.await([&] { return figure("bytes_done") > RepairStage::kBytes / 2; }, "no progress is reported");
  const uint64_t all = figure("bytes_done") + figure("bytes_left"), rate = figure("bytes_per_second");
  expect(all > RepairStage::kBytes * 8 / 10 && all < RepairStage::kBytes * 12 / 10, "the size is wrong");
  expect(rate > RepairStage::kBytes / 20 && rate < RepairStage::kBytes / 5, "the rate is wrong");
  s.world.kill(0, false);
  s.world.run_for(Duration::seconds(70));
  expect(figure("stalled_ms") > 60'000 &&
             s.status(s.receiver)["repair"]["obstacle"].get<std::string>().starts_with(s.world.name(0) +
                                                                                       " is down"),
         "the status does not say why the repair stands still");
  s.world.run_for(s.world.options().clears.sync_resumed_within);
  expect(figure("restarts") == 1, "the chunks wait for ever, or go without a word");
  s.world.start(0);
  s.await([&] { return s.votes(); }, "the region does not open");
  s.expect_all_values();
}

}  // namespace

std::map<std::string, void (*)(uint64_t), std::less<>> repair_scripts() {
  return {
      {"repair: under writes", replace_disk_under_writes},
      {"repair: second pull", pull_again_from_backlog},
      {"repair: refresh", refresh_while_recovering},
      {"repair: sender restarts", [](uint64_t seed) { resume_for_new_region(seed, 0); }},
      {"repair: receiver restarts", [](uint64_t seed) { resume_for_new_region(seed, 1); }},
      {"repair: region of three", [](uint64_t seed) { resume_in_region_of_three(seed, {}); }},
      {"repair: silent sender", [](uint64_t seed) { resume_in_region_of_three(seed, Duration::seconds(5)); }},
      {"repair: third region", resume_beside_third_region},
      {"repair: removed sender", resume_after_removed_sender},
      {"repair: every chunk", resume_at_every_chunk},
      {"repair: trimmed contexts", resume_after_trimmed_contexts},
      {"repair: first sender lacks a row", [](uint64_t seed) { resume_beside_lost_row(seed, true); }},
      {"repair: next sender lacks a row", [](uint64_t seed) { resume_beside_lost_row(seed, false); }},
      {"repair: gap", withhold_stream_in_gap},
      {"repair: needed follower", stream_to_needed_follower},
      {"repair: report", report_repair}};
}

}  // namespace atolldb::sim
