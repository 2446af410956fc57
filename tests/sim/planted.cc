#include "tests/sim/planted.h"

#include <algorithm>
#include <map>

#include "crdt/deltas/delta.h"
#include "region/core/formats/message.h"
#include "region/services/feed/changes.h"
#include "tests/region/frames.h"
#include "tests/sim/stage.h"
#include "wan/core/message.h"

namespace atolldb::sim {
namespace {

constexpr std::string_view kRight = "value: right", kWrong = "value: wrong";

// What a frame carries, as far as these runs care.
class FrameContents final : region::MessageHandler, wan::MessageHandler {
 public:
  explicit FrameContents(BytesView frame) {
    header = *region::decode_header(frame);
    expect(region::dispatch(frame, *this).has_value(), "a frame cannot be read");
  }

  region::FrameHeader header;
  bool opens_stream = false;
  bool asks_for_leaf = false;
  std::vector<region::Ack> local_acks;  // that its appends would get
  std::vector<wan::Ack> far_acks;       // that its batches would get

 private:
  using region::MessageHandler::on;
  using wan::MessageHandler::on;
  void on(const region::Append& m) override {
    region::Ack& ack = local_acks.emplace_back(region::Ack{m.partition, m.epoch, {}, {}});
    for (const region::Entry& entry : m.entries) ack.dots.join(crdt::decode_update(entry.delta)->dots);
  }
  void on(const region::AskLeaf&) override { asks_for_leaf = true; }
  void on_wan(BytesView message) override { (void)wan::dispatch(message, *this); }
  void on(const wan::Open&) override { opens_stream = true; }
  void on(const wan::Parcel& m) override {
    wan::each_batch(m.batches, [this](const wan::Batch& batch, BytesView) { on(batch); });
  }
  void on(const wan::Batch& m) override {
    wan::Ack& ack = far_acks.emplace_back();
    ack.partition = m.partition;
    for (const BytesView delta : m.deltas) ack.committed.join(crdt::decode_update(delta)->dots);
  }
};

void expect_reported_and_repaired(Stage& at) {
  expect(at.wait([&] { return at.world.converged(); }), "the replicas stay different");
  for (uint32_t i = 0; i < at.world.machines(); ++i) expect(at.world.running(i), "a node has stopped");
  expect(at.total("differences_found") > 0, "the difference was not counted");
  expect(at.wait([&] { return at.total("partitions_differing") + at.total("partitions_lacking") == 0; },
                 Duration::seconds(20)),
         "the report does not end");
}

// Frames with the update of `key` do not reach the victims, who seem to acknowledge the update all the same.
void lose_and_acknowledge(Stage& at, const Bytes& key, const std::function<bool(uint32_t)>& is_victim) {
  std::map<uint32_t, region::FrameHeader> headers;
  at.world.network().loses = [&](uint32_t from, uint32_t to, BytesView frame) {
    FrameContents contents(frame);
    headers[from] = contents.header;
    if (!is_victim(to) || frame.find(kRight) == BytesView::npos) return false;
    Bytes forged = region::encode_header(headers.at(to));
    for (const region::Ack& ack : contents.local_acks) region::encode(ack, forged);
    for (wan::Ack& ack : contents.far_acks) {
      ack.coordinator = at.world.node(to);
      wan::encode(ack, forged);
    }
    at.send(to, from, std::move(forged));
    return true;
  };
  at.world.run_for(Duration::seconds(1));
  at.set(at.set(0, key, "before"), key, kRight);
  at.world.run_for(Duration::seconds(5));
  at.world.network().loses = {};
  expect(at.holders(key, kRight) < at.world.machines(), "no difference was planted");
}

// The victims get another value under the same dot.
void alter_value(Stage& at, const Bytes& key, const std::function<bool(uint32_t)>& is_victim) {
  at.world.network().loses = [&](uint32_t from, uint32_t to, BytesView frame) {
    const size_t place = frame.find(kRight);
    if (!is_victim(to) || place == BytesView::npos) return false;
    at.send(from, to, Bytes(frame).replace(place, kWrong.size(), kWrong));
    return true;
  };
  at.set(at.set(0, key, "before"), key, kRight);
  at.world.run_for(Duration::seconds(3));
  at.world.network().loses = {};
  expect(at.holders(key, kWrong) > 0, "no difference was planted");
}

uint32_t some_follower(Stage& at, const Bytes& key) {
  return (at.set(0, key, "first") + 1 + static_cast<uint32_t>(at.dice.below(2))) % 3;
}

// Clients go on writing to the partition, so the regions' clocks are hardly ever at rest.
void region_lacks_update(uint64_t seed) {
  Stage at(seed, 2, 3);
  lose_and_acknowledge(at, "k", [&](uint32_t to) { return at.world.region_of(to) == 1; });
  int writes = 0;
  const auto has_arrived = [&] {
    at.set(0, "other " + std::to_string(++writes % 8), "v");
    return at.holders("k", kRight) == at.world.machines();
  };
  expect(at.wait(has_arrived), "the region never gets the update");
  expect_reported_and_repaired(at);
}

void replica_lacks_update(uint64_t seed) {
  Stage at(seed, 1, 3);
  const uint32_t victim = some_follower(at, "k");
  lose_and_acknowledge(at, "k", [&](uint32_t to) { return to == victim; });
  expect_reported_and_repaired(at);
  expect(at.holders("k", kRight) == at.world.machines(), "the update is lost");
}

// The victim's first request for the right rows is lost, which gives the majority time to err.
void replica_has_other_rows(uint64_t seed) {
  Stage at(seed, 1, 3);
  const uint32_t victim = some_follower(at, "k");
  alter_value(at, "k", [&](uint32_t to) { return to == victim; });
  int requests = 0;
  at.world.network().loses = [&](uint32_t from, uint32_t, BytesView frame) {
    return from == victim && FrameContents(frame).asks_for_leaf && ++requests == 1;
  };
  expect_reported_and_repaired(at);
  expect(at.holders("k", kRight) == at.world.machines(), "the minority has won");
  expect(at.total("leaves_mended") == 1, "a replica of the majority has replaced its rows");
}

void region_has_other_rows(uint64_t seed, uint32_t regions) {
  Stage at(seed, regions, 3);
  alter_value(at, "k", [&](uint32_t to) { return at.world.region_of(to) == 1; });
  expect_reported_and_repaired(at);
  expect(regions == 2 || at.holders("k", kRight) == at.world.machines(), "the minority has won");
  expect(at.total("leaves_mended") == 3, "both sides have replaced their rows");
}

// A reader of the change feed has seen a wrong value, which a repair then replaces without an update. The
// reader must be reset, also by a coordinator that has restarted, or that was a follower at the time.
void feed_has_shown_wrong_rows(uint64_t seed) {
  WorldOptions options = Stage::options(seed, 3, 3);
  options.feed_bytes_max = 1U << 20;
  Stage at(options);
  region::ChangeQuery query;
  uint32_t coordinator = at.world.machine(1, 0);
  const auto read_page = [&] {
    const region::Response response = at.call(coordinator, region::changes_request(Key("k"), query));
    coordinator = at.world.machine(response.node);
    region::ChangePage page = *region::change_page_of(response);
    query.cursor = page.cursor;
    return page;
  };
  read_page();
  alter_value(at, "k", [&](uint32_t to) { return at.world.region_of(to) == 1; });
  const std::vector<region::Change> seen = read_page().changes;
  expect(!seen.empty() && BytesView(seen.back().piece.items.at(0).values.at(0).value) == kWrong,
         "the feed does not show the planted value");
  expect_reported_and_repaired(at);
  if (seed % 3 != 0) at.world.kill(coordinator, true);
  if (seed % 3 == 1) at.world.start(coordinator);
  if (seed % 3 == 2) coordinator = at.world.machine(1, (coordinator + 1) % 3);
  at.world.run_for(Duration::seconds(10));
  // A repair is not logged, so the restarted node may need another one.
  expect(at.wait([&] { return at.world.converged(); }), "the replicas differ after the restart");
  expect(read_page().reset == region::ResetCause::repaired, "the reader of the feed keeps the wrong value");
  expect(read_page().complete, "one repair resets the reader twice");
}

// Region 1 hears region 0, but none of its updates get through. Regions 0 and 2 are cut off from each other,
// and find no detour.
void lag_and_cut_link(uint64_t seed) {
  Stage at(seed, 3, 1);
  at.world.cut(0, 2);
  at.world.network().loses = [](uint32_t from, uint32_t, BytesView frame) {
    return testing::has(frame, wan::MessageType::probe) ||
           (from == 0 && !FrameContents(frame).far_acks.empty());
  };
  for (uint32_t machine = 0; machine < 3; ++machine) at.set(machine, "k" + std::to_string(machine), kRight);
  at.world.run_for(kRepairedWithin);
  expect(at.total("differences_found") == 0, "lag or a cut link is reported as a lasting difference");
  expect(at.holders("k0", kRight) == 1 && at.holders("k2", kRight) == 2, "no lag was planted");
}

// Region 1 returns with an empty disk, and hears which of its own updates it has lost while those of region 0
// have filled its disk, so that it cannot pull them.
void busy_after_restore(uint64_t seed) {
  Stage at(seed, 2, 1);
  for (int i = 0; i < 8; ++i) at.set(1, "own " + std::to_string(i), kRight);
  expect(at.wait([&] { return at.world.converged(); }), "the regions do not converge at first");
  at.world.kill(1, false);
  at.world.wipe(1);
  for (int i = 0; i < 24; ++i) at.set(0, "large " + std::to_string(i), Bytes(150'000, 'v'));
  at.world.cut(0, 1);
  // Region 0 would refuse a second process with the first incarnation number.
  for (int start = 1; start <= 2; ++start) {
    if (at.world.running(1)) at.world.kill(1, false);
    at.world.start(1);
    expect(at.wait([&] { return at.world.serving(); }), "the emptied region does not serve");
  }
  at.world.disk(1).capacity_bytes = 0;
  at.world.network().loses = [](uint32_t from, uint32_t, BytesView frame) {
    return from == 1 && FrameContents(frame).opens_stream;
  };
  at.world.join(0, 1);
  expect(at.wait([&] { return at.status(1)["has_room"] == false; }), "the disk does not fill up");
  at.world.network().loses = {};
  at.world.run_for(Duration::seconds(10));
  at.world.network().loses = {};
  at.world.disk(1).capacity_bytes = UINT64_MAX;
  expect(at.wait([&] { return at.world.converged() && at.holders("own 0", kRight) == 2; },
                 Duration::seconds(20)),
         "the emptied region does not fetch its own updates");
}

// Region 1 is added by editing the files and restarting the nodes, so no arriving step keeps its clients
// away. It must never answer that a key of region 0 is absent (rule 27).
void region_begins_empty(uint64_t seed) {
  WorldOptions options = Stage::options(seed, 2, 3);
  options.spare_regions = 1;
  std::optional<Bytes> first_answer;  // outlives the requests that are still in flight
  Stage at(options);
  at.set(0, "k", kRight);
  for (uint32_t i = 0; i < at.world.machines(); ++i) {
    if (at.world.running(i)) at.world.kill(i, false);
    at.world.give_topology(i, at.world.topology());
    if (at.world.region_of(i) == 0) at.world.start(i);
  }
  expect(at.wait([&] { return at.world.serving(); }), "the old region does not serve under the new file");
  for (uint32_t j = 0; j < options.nodes; ++j) at.world.start(at.world.machine(1, j));
  const auto is_answered = [&] {
    region::Request get;
    get.op = region::Op::get;
    get.key = Bytes("k");
    const uint32_t machine = at.world.machine(1, static_cast<uint32_t>(at.dice.below(options.nodes)));
    at.world.request(machine, std::move(get), [&](const region::Response* response) {
      if (!first_answer && response != nullptr && response->outcome == region::Outcome::done)
        first_answer = response->value;
    });
    return first_answer.has_value();
  };
  expect(at.world.run_until(is_answered, kRepairedWithin, Duration::millis(10)),
         "the new region never serves");
  expect(*first_answer == kRight, "the new region answers that an existing key is absent");
}

using PlantedRun = void (*)(uint64_t);
const std::map<std::string, PlantedRun, std::less<>>& all_planted() {
  static const std::map<std::string, PlantedRun, std::less<>> kRuns{
      {"planted: region lacks", region_lacks_update},
      {"planted: replica lacks", replica_lacks_update},
      {"planted: replica's rows", replica_has_other_rows},
      {"planted: region's rows", [](uint64_t seed) { region_has_other_rows(seed, 3); }},
      {"planted: tied rows", [](uint64_t seed) { region_has_other_rows(seed, 2); }},
      {"planted: feed", feed_has_shown_wrong_rows},
      {"planted: lag", lag_and_cut_link},
      {"planted: new region", region_begins_empty},
      {"planted: restore", busy_after_restore}};
  return kRuns;
}

}  // namespace

std::vector<std::string> planted_runs() {
  std::vector<std::string> names;
  for (const auto& run : all_planted()) names.push_back(run.first);
  return names;
}

std::optional<std::string> run_planted(std::string_view name, uint64_t seed) {
  const auto run = all_planted().find(name);
  ensure(run != all_planted().end(), "a planted run has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim
