#include "tests/sim/fold_runs.h"

#include <map>

#include "region/request/request_backup.h"
#include "region/services/feed/changes.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

constexpr const char* kRareValue = "a value that few disks have";

// One partition, whose coordinators fold every finished start. In the first region, x coordinates, y is the
// second replica, and z is the last.
class FoldStage : public Stage {
 public:
  using Op = region::Op;

  FoldStage(uint64_t seed, uint32_t regions, uint32_t nodes, uint64_t feed_bytes = 0)
      : Stage(folding(seed, regions, nodes, feed_bytes)) {
    const auto& replicas = world.ring(0).replicas(PartitionId{});
    x = world.machine(replicas.front());
    y = world.machine(replicas[replicas.size() / 2]);
    z = world.machine(replicas.back());
    await_coordinator(x);
    set(x, "key", "old");
    world.run_for(Duration::seconds(2));
  }

  static region::Request request_for(Op op, const Bytes& key, uint8_t w = 0) {
    region::Request request;
    request.op = op;
    request.key = key;
    request.value = op == Op::set ? kRareValue : "";
    request.amount = op == Op::add ? 1 : 0;
    request.w = w;
    request.deadline_ms = 2'000;
    return request;
  }
  // Returns the response, whatever its outcome is.
  region::Response ask(uint32_t machine, region::Request request) {
    const auto answer = std::make_shared<std::optional<region::Response>>();
    world.request(machine, std::move(request), [answer](const region::Response* response) {
      if (response != nullptr) *answer = *response;
    });
    world.run_until([&] { return answer->has_value(); }, Duration::seconds(10), Duration::millis(1));
    expect(answer->has_value(), "a request gets no response");
    return answer->value();
  }
  void soon(const std::function<bool()>& condition, const std::string& otherwise) {
    expect(world.run_until(condition, Duration::seconds(90), Duration::millis(200)), otherwise);
  }
  void await_coordinator(uint32_t machine) {
    soon([&] { return world.running(machine) && status(machine)["epochs_held"] == 1; },
         "the first replica does not coordinate");
  }
  void restart(uint32_t machine) {
    world.kill(machine, false);
    world.start(machine);
    await_coordinator(machine);
  }
  void start_from(uint32_t machine, const World::Image& image) {
    world.kill(machine, true);
    world.restore(machine, image);
    world.start(machine);
  }
  void start_empty(uint32_t machine) {
    world.kill(machine, true);
    world.wipe(machine);
    world.start(machine);
  }
  void isolate(uint32_t machine, bool cuts) {
    for (uint32_t other = 0; other < world.machines(); ++other)
      if (other != machine) cuts ? world.cut(machine, other) : world.join(machine, other);
  }
  void lose_frames_with(const Bytes& bytes) {
    world.network().loses = [bytes](uint32_t, uint32_t, BytesView frame) {
      return frame.find(bytes) != BytesView::npos;
    };
  }
  void forget_disk(uint32_t machine) {
    soon([&] { return world.has_vote(machine); }, "a new disk does not get its vote");
    expect(call(machine, request_for(Op::forget_disk, "")).found, "a node has not noticed its lost disk");
  }

  // The entries of the machine's version vector whose names begin with `prefix`.
  size_t entries(uint32_t machine, const std::string& prefix = "") {
    const auto clock = nlohmann::json::parse(world.ask(machine, Op::inspect, "key"))["clock"];
    size_t count = 0;
    for (const auto& [actor, counters] : clock.items()) count += actor.starts_with(prefix) ? 1 : 0;
    return count;
  }
  std::string floor_of(uint32_t machine) const { return std::to_string(raw(world.node(machine))) + ".1-"; }
  void await_fold(uint32_t at) {
    soon([&] { return entries(at, floor_of(x)) == 1; }, "a finished start is not folded");
  }
  void expect_no_fold(const std::string& reason) {
    world.run_for(Duration::seconds(15));
    std::string reasons;
    for (uint32_t i = 0; i < world.machines(); ++i) {
      if (!world.running(i)) continue;
      const auto report = status(i)["folding"];
      expect(report["folds"] == 0, "a start is folded despite the obstacle " + reason);
      for (const auto& obstacle : report["obstacles"]) reasons += obstacle["reason"].get<std::string>();
    }
    expect(reasons == reason, "the status names \"" + reasons + "\" instead of " + reason);
  }
  void expect_everywhere(const Bytes& key, BytesView value) {
    soon([this] { return world.serving() && world.converged(); }, "the replicas do not converge");
    expect(holders(key, value) == size_t{world.options().regions} * world.options().n,
           "a replica lacks the value of " + key);
    expect(total("differences_found") == 0, "replicas differed, and had to be repaired");
  }

  uint32_t x = 0, y = 0, z = 0;

 private:
  static WorldOptions folding(uint64_t seed, uint32_t regions, uint32_t nodes, uint64_t feed_bytes) {
    WorldOptions out = Stage::options(seed, regions, nodes);
    out.n = std::min(nodes, 3U);
    out.r = out.w = out.n / 2 + 1;
    out.partitions = 1;
    out.folds = kFastFolds;
    out.feed_bytes_max = feed_bytes;
    return out;
  }
};

// -- rule 38

void fold_many_starts(uint64_t seed) {
  FoldStage s(seed, 2, 3);
  for (int i = 0; i < 6; ++i) {
    s.restart(s.x);
    s.set(s.x, "key", std::to_string(i));
  }
  s.world.run_for(Duration::seconds(10));
  s.expect_everywhere("key", "5");
  for (uint32_t i = 0; i < s.world.machines(); ++i) {
    expect(s.entries(i, std::to_string(raw(s.world.node(s.x))) + ".") == 2,
           "a floor and one start are not all");
    const auto regions = s.status(i)["regions"];
    for (const auto& lag : regions)
      expect(lag["lag_entries"] == 0 && lag["exchanges"] == 0, "a floor counts as lag, or takes an exchange");
  }
}

void keep_a_running_start(uint64_t seed) {
  FoldStage s(seed, 1, 3);
  s.world.kill(s.x, false);
  s.await_coordinator(s.y);
  s.set(s.y, "key", "new");
  s.world.start(s.x);
  s.await_fold(s.z);
  s.world.run_for(Duration::seconds(15));
  const auto report = s.status(s.x)["folding"];
  expect(s.world.running(s.y) && s.entries(s.z, s.floor_of(s.y)) == 0, "a start that still runs is folded");
  expect(report["waiting"] == 0, "a coordinator tries to fold a start that still runs");
}

// Only z has the last write of x's first start.
void wait_for_a_silent_replica(uint64_t seed) {
  FoldStage s(seed, 1, 3);
  s.world.cut(s.x, s.y);
  s.world.set_sync_time(s.x, Duration::seconds(100));
  s.world.request(s.x, s.request_for(region::Op::set, "late"), [](const region::Response*) {});
  s.world.run_for(Duration::millis(50));
  s.world.kill(s.z, false);
  s.world.kill(s.x, true);
  s.world.set_sync_time(s.x, Duration::micros(150));
  s.world.join(s.x, s.y);
  s.world.start(s.x);
  s.expect_no_fold("silent");
  s.world.start(s.z);
  s.await_fold(s.y);
  s.expect_everywhere("late", kRareValue);
}

void wait_for_another_region(uint64_t seed) {
  FoldStage s(seed, 2, 1);
  s.lose_frames_with(kRareValue);
  s.set(s.x, "key", kRareValue);
  s.restart(s.x);
  s.world.run_for(Duration::seconds(15));
  expect(s.entries(s.x, s.floor_of(s.x)) == 0,
         "a start is folded although a region lacks one of its updates");
  s.world.network().loses = nullptr;
  s.await_fold(1);
  s.expect_everywhere("key", kRareValue);
}

void wait_for_hints(uint64_t seed) {
  FoldStage s(seed, 1, 5);
  s.world.kill(s.y, false);
  s.world.kill(s.z, false);
  s.world.run_for(Duration::seconds(3));
  s.call(s.x, s.request_for(region::Op::set, "hinted", 2 + region::kSloppy));
  s.lose_frames_with(kRareValue);
  s.start_empty(s.x);
  s.world.start(s.y);
  s.world.start(s.z);
  s.forget_disk(s.x);
  s.expect_no_fold("hints");
  s.world.network().loses = nullptr;
  s.await_fold(s.y);
  s.expect_everywhere("hinted", kRareValue);
}

// x leaves the cluster, and returns under its number with an empty disk.
void fold_a_node_that_has_left(uint64_t seed) {
  FoldStage s(seed, 1, 4);
  topology::Topology all = s.world.revision().file;
  all.nodes[s.x].public_key = "Only a node with a key may return.";
  expect(s.world.apply(all, 0), "the key is refused");
  topology::Topology fewer = all;
  std::erase(fewer.regions[0].nodes, s.world.node(s.x));
  std::erase_if(fewer.nodes, [&](const topology::Node& node) { return node.number == s.world.node(s.x); });
  expect(s.world.apply(fewer, 0), "the smaller ring is refused");
  s.soon([&] { return s.world.end_change(); }, "the change does not end");
  s.world.run_for(Duration::seconds(6));
  s.await_fold(s.y);
  s.world.wipe(s.x);
  expect(s.world.apply(all, 0), "the node may not return");
  s.soon([&] { return s.world.end_change(); }, "the node does not return");
  s.await_coordinator(s.x);
  s.set(s.x, "key", "new");
  s.expect_everywhere("key", "new");
}

void wait_for_a_change(uint64_t seed) {
  FoldStage s(seed, 1, 4);
  topology::Topology file = s.world.revision().file;
  file.regions[0].n = 4;
  file.regions[0].w = 3;
  expect(s.world.apply(file, 0), "the larger ring is refused");
  s.world.apply_again();
  s.restart(s.x);
  s.expect_no_fold("topology");
  s.soon([&] { return s.world.end_change(); }, "the change does not end");
  s.await_fold(s.y);
}

// A region loses an update with its disk after it has agreed to the fold, which is still on its way.
void merge_a_fold_after_its_updates(uint64_t seed) {
  FoldStage s(seed, 2, 1);
  const World::Image before = s.world.image(1);
  s.set(s.x, "key", "new");
  s.world.run_for(Duration::seconds(3));
  s.lose_frames_with("atoll:fold:");
  s.restart(s.x);
  s.await_fold(s.x);
  s.isolate(1, true);
  s.start_from(1, before);
  s.await_coordinator(1);
  s.world.network().loses = nullptr;
  s.isolate(1, false);
  s.expect_everywhere("key", "new");
}

// -- rule 39

// Makes a weak write that only x has, and gives x a new disk. Returns the earlier disk.
World::Image lose_a_weak_write(FoldStage& s, const region::Request& write) {
  s.isolate(s.x, true);
  s.world.run_for(Duration::seconds(3));
  s.call(s.x, region::Request(write));
  World::Image earlier = s.world.image(s.x);
  s.start_empty(s.x);
  s.isolate(s.x, false);
  return earlier;
}

void wait_for_an_earlier_disk(uint64_t seed) {
  FoldStage s(seed, 1, 3);
  const World::Image earlier = lose_a_weak_write(s, s.request_for(region::Op::set, "weak", 1));
  s.await_coordinator(s.x);
  s.restart(s.x);
  s.expect_no_fold("lost_disk");
  s.start_from(s.x, earlier);
  s.expect_everywhere("weak", kRareValue);
  s.forget_disk(s.x);
  s.await_fold(s.y);
  s.restart(s.x);
  expect(s.status(s.x)["folding"]["earlier_disk"] == false, "a restart forgets the operator's word");
}

void empty_a_forgotten_disk(uint64_t seed) {
  FoldStage s(seed, 1, 3);
  const World::Image earlier = lose_a_weak_write(s, s.request_for(region::Op::set, "key", 1));
  s.forget_disk(s.x);
  s.await_fold(s.y);
  s.start_from(s.x, earlier);
  s.await_coordinator(s.x);
  expect(s.ask(s.x, s.request_for(region::Op::get, "key")).value == "old",
         "a write that was given up has removed a committed value");
  s.expect_everywhere("key", "old");
}

void distrust_ids_of_a_forgotten_disk(uint64_t seed) {
  FoldStage s(seed, 1, 3);
  region::Request add = s.request_for(region::Op::add, "counter", 1);
  add.id = region::RequestId{};
  const region::Response refusal = s.ask(s.x, add);
  add.id = region::RequestId{RegionId{}, refusal.epoch, refusal.stamp_ms, 1};
  const World::Image earlier = lose_a_weak_write(s, add);
  s.forget_disk(s.x);
  s.await_fold(s.y);
  s.start_from(s.x, earlier);
  s.await_coordinator(s.x);
  add.attempt = 2;
  add.w = 0;
  expect(s.ask(s.x, add).outcome != region::Outcome::done, "an increment that was given up counts as done");
}

// A whole region returns from a cold copy while it is cut off, and takes writes.
void keep_writes_after_a_cold_copy(uint64_t seed) {
  FoldStage s(seed, 2, 1);
  const World::Image copy = s.world.image(s.x);
  for (int i = 0; i < 3; ++i) {
    s.restart(s.x);
    s.set(s.x, "key", "new");
  }
  s.world.run_for(Duration::seconds(10));
  s.await_fold(1);
  s.isolate(s.x, true);
  s.start_from(s.x, copy);
  s.await_coordinator(s.x);
  s.set(s.x, "after", kRareValue);
  s.isolate(s.x, false);
  s.world.run_for(Duration::seconds(10));
  if (!s.world.running(s.x)) s.world.start(s.x);
  s.expect_everywhere("after", kRareValue);
  expect(s.status(s.x)["folding"]["earlier_disk"] == true, "a node does not notice that it had another disk");
  s.expect_everywhere("key", "new");
}

// -- rule 40

void increment_at(FoldStage& s, uint32_t machine) {
  s.call(machine, s.request_for(region::Op::add, "counter"));
}

// Three further starts of x each add 1. The fourth has folded the earlier starts, and is about to add.
void count_in_three_more_starts(FoldStage& s) {
  for (int i = 0; i < 3; ++i) {
    s.restart(s.x);
    increment_at(s, s.x);
  }
  s.restart(s.x);
  s.world.run_for(Duration::seconds(10));
}

void delete_beside_folding_totals(uint64_t seed) {
  FoldStage s(seed, 2, 1);
  count_in_three_more_starts(s);
  s.isolate(s.x, true);
  s.call(1, s.request_for(region::Op::del, "counter"));
  increment_at(s, s.x);
  const auto found = nlohmann::json::parse(s.world.ask(s.x, region::Op::inspect, "counter"));
  expect(found["value"] == "4" && found["totals"].size() == 3, "an increment does not fold the old totals");
  s.isolate(s.x, false);
  s.expect_everywhere("counter", "1");
}

// The other region deletes the increments of two starts, and that delete arrives after the fold.
void await_a_delete_of_some_totals(uint64_t seed) {
  FoldStage s(seed, 2, 1);
  increment_at(s, s.x);
  s.restart(s.x);
  increment_at(s, s.x);
  s.world.run_for(Duration::seconds(3));
  s.world.network().loses = [](uint32_t from, uint32_t, BytesView frame) {
    return from == 1 && frame.find("counter") != BytesView::npos;
  };
  s.call(1, s.request_for(region::Op::del, "counter"));
  count_in_three_more_starts(s);
  s.await_fold(s.x);
  s.world.run_for(Duration::seconds(3));
  increment_at(s, s.x);
  s.world.network().loses = nullptr;
  s.expect_everywhere("counter", "4");
}

// A replica of the other region deletes the first increment alone, and is down when it loses its place in the
// ring.
void await_a_delete_of_a_former_replica(uint64_t seed) {
  FoldStage s(seed, 2, 3);
  const uint32_t former = s.world.machine(s.world.ring(1).replicas(PartitionId{}).back());
  increment_at(s, s.x);
  s.world.run_for(Duration::seconds(3));
  s.isolate(former, true);
  s.world.run_for(Duration::seconds(3));
  s.call(former, s.request_for(region::Op::del, "counter", 1));
  s.world.kill(former, false);
  topology::Topology file = s.world.revision().file;
  file.regions[1].n = file.regions[1].w = 2;
  file.regions[1].r = 1;
  expect(s.world.apply(file, 0), "the smaller ring is refused");
  s.world.apply_again();
  s.soon([&] { return s.world.end_change(); }, "the change does not end");
  count_in_three_more_starts(s);
  s.expect_no_fold("silent");
  increment_at(s, s.x);
  s.isolate(former, false);
  s.world.start(former);
  s.await_fold(s.x);
  s.world.run_for(Duration::seconds(10));
  increment_at(s, s.x);
  s.soon([&] { return s.world.serving() && s.world.converged(); }, "the replicas do not converge");
  expect(s.holders("counter", "5") == 5, "a deleted increment still counts");
}

void refuse_an_old_context(uint64_t seed) {
  FoldStage s(seed, 1, 1);
  increment_at(s, s.x);
  const Bytes context = s.call(s.x, s.request_for(region::Op::siblings, "counter")).value;
  count_in_three_more_starts(s);
  increment_at(s, s.x);
  region::Request write = s.request_for(region::Op::set_context, "counter");
  write.value = "1";
  write.args = {context};
  expect(s.ask(s.x, write).message.starts_with("the context is too old"), "an old context is taken");
  s.expect_everywhere("counter", "5");
  write.args = {s.call(s.x, s.request_for(region::Op::siblings, "counter")).value};
  s.call(s.x, std::move(write));
  s.expect_everywhere("counter", "1");
}

// The delete has seen one of the backup's two increments, and the restore comes after the totals were folded.
void restore_after_a_partial_delete(uint64_t seed) {
  FoldStage s(seed, 2, 1);
  increment_at(s, s.x);
  s.world.run_for(Duration::seconds(3));
  s.isolate(s.x, true);
  increment_at(s, s.x);
  const region::Response page = s.call(s.x, region::dump_request("counter", {.prefix = "counter"}));
  const crdt::PutBack saved{region::dump_page_of(page)->pieces.at(0), crdt::PutBackMode::beneath_increments,
                            1};
  increment_at(s, s.x);
  s.call(1, s.request_for(region::Op::del, "counter"));
  s.isolate(s.x, false);
  count_in_three_more_starts(s);
  increment_at(s, s.x);
  s.expect_everywhere("counter", "6");
  for (const uint32_t machine : {s.x, 1U, s.x}) s.call(machine, region::put_back_request(saved));
  s.expect_everywhere("counter", "7");
}

// -- rule 59

// A reader has seen a write, and returns after the entry of that write's fold has been trimmed.
void skip_a_fold_in_the_feed(uint64_t seed, bool loses_write, uint32_t page_size) {
  FoldStage s(seed, 1, 1, 2048);
  region::ChangeQuery query{.page_size = page_size};
  const auto read_page = [&] {
    region::ChangePage page =
        *region::change_page_of(s.call(s.x, region::changes_request(Key("key"), query)));
    query.cursor = page.cursor;
    return page;
  };
  read_page();
  s.set(s.x, "key", "kept");
  const World::Image earlier = s.world.image(s.x);
  s.set(s.x, "key", kRareValue);
  expect(read_page().complete == (page_size > 1), "the page does not end where the run needs it to");
  s.start_from(s.x, loses_write ? earlier : s.world.image(s.x));
  s.await_fold(s.x);
  for (int i = 0; i < 40; ++i) s.set(s.x, Bytes(200, 'k'), "filler");
  s.world.run_for(Duration::seconds(15));
  const region::ChangePage page = read_page();
  expect(page.reset == region::ResetCause::trimmed, "the feed is not trimmed");
  expect(page.has_all_shown != loses_write,
         loses_write ? "a reset vouches for a lost write" : "a harmless gap looks like a loss");
}

void vouch_for_folded_writes(uint64_t seed) {
  for (const bool loses_write : {false, true})
    for (const uint32_t page_size : {100U, 1U}) skip_a_fold_in_the_feed(seed, loses_write, page_size);
}

const std::map<std::string, void (*)(uint64_t), std::less<>>& fold_scripts() {
  static const std::map<std::string, void (*)(uint64_t), std::less<>> kRuns{
      {"fold: many starts", fold_many_starts},
      {"fold: running start", keep_a_running_start},
      {"fold: silent replica", wait_for_a_silent_replica},
      {"fold: other region", wait_for_another_region},
      {"fold: hints", wait_for_hints},
      {"fold: left node", fold_a_node_that_has_left},
      {"fold: change", wait_for_a_change},
      {"fold: order", merge_a_fold_after_its_updates},
      {"fold: earlier disk", wait_for_an_earlier_disk},
      {"fold: forgotten disk", empty_a_forgotten_disk},
      {"fold: forgotten id", distrust_ids_of_a_forgotten_disk},
      {"fold: totals", delete_beside_folding_totals},
      {"fold: late delete", await_a_delete_of_some_totals},
      {"fold: former replica", await_a_delete_of_a_former_replica},
      {"fold: old context", refuse_an_old_context},
      {"fold: restore", restore_after_a_partial_delete},
      {"fold: feed gap", vouch_for_folded_writes},
      {"fold: cold copy", keep_writes_after_a_cold_copy}};
  return kRuns;
}

}  // namespace

std::vector<std::string> fold_runs() {
  std::vector<std::string> out;
  for (const auto& [name, script] : fold_scripts()) out.push_back(name);
  return out;
}

std::optional<std::string> run_fold(std::string_view name, uint64_t seed) {
  const auto at = fold_scripts().find(name);
  if (at == fold_scripts().end()) return "there is no run " + std::string(name);
  return what_fails([&] { at->second(seed); });
}

}  // namespace atolldb::sim
