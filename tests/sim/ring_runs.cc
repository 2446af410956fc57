#include "tests/sim/ring_runs.h"

#include <map>
#include <utility>

#include "region/request/region_progress.h"
#include "tests/region/frames.h"
#include "tests/sim/replica_stage.h"
#include "tests/sim/user_history.h"
#include "topology/places.h"

namespace atolldb::sim {
namespace {

// The first change counts both rings in stage 1, and the new ring alone in stage 2.
constexpr uint32_t kBothRings = 1, kNewRing = 2;
constexpr uint32_t kFirstSpare = 3, kSecondSpare = 4;
constexpr Duration kLongEnough = Duration::seconds(8);  // for a change that nothing holds back

// Machines x, y and z are the old ring. Two spare machines can come.
class MovingRing : public ReplicaStage {
 public:
  explicit MovingRing(uint64_t seed, uint32_t r = 2, uint32_t w = 2) : ReplicaStage(with_spares(seed, r, w)) {
    world.network().on_send = [this](Instant, uint32_t from, uint32_t, BytesView frame) {
      const ReplicaMessages found(frame);
      if (from == x) header_of_x = found.header;
      asked_stage = std::max(asked_stage, found.asked_stage);
      active_stage = std::max(active_stage, found.active_stage);
    };
  }

  // Applies a topology file with these machines, and with R = W = 2. Three of them are not `out`.
  void move_to(std::vector<uint32_t> machines, const topology::OutNodes& out = {}) {
    std::ranges::sort(machines);
    topology::Topology file = world.revision().file;
    topology::Region& home = file.regions[0];
    home.r = home.w = 2;
    home.nodes.clear();
    file.nodes.clear();
    for (const uint32_t machine : machines) {
      home.nodes.push_back(world.node(machine));
      file.nodes.push_back(world.topology().nodes[machine]);
    }
    const auto next = topology::next_revision_with(world.revision(), file, out, false);
    expect(next.has_value(), "the topology file is refused");
    world.take(*next, 0);
    world.apply_again();
  }
  void replace_followers() { move_to({x, kFirstSpare, kSecondSpare}); }
  // The old replicas hear nothing of each other's later stages.
  void keep_old_ring_uninformed() {
    world.network().loses = [](uint32_t, uint32_t to, BytesView frame) {
      const ReplicaMessages found(frame);
      return to < kFirstSpare && std::max(found.asked_stage, found.active_stage) >= kBothRings;
    };
  }
  // The change cannot begin, because the second newcomer is not asked for its promise. Frames with `text`
  // reach only the machines of `but_to`.
  void hold_change(const Bytes& text, const std::vector<uint32_t>& but_to) {
    withhold(text, but_to);
    world.network().loses = [has_text = world.network().loses](uint32_t from, uint32_t to, BytesView frame) {
      return has_text(from, to, frame) ||
             (to == kSecondSpare && testing::has(frame, region::MessageType::prepare));
    };
    replace_followers();
    world.run_for(kLongEnough);
  }
  void expect_change_to_end(BytesView value) {
    converge();
    expect(get(kFirstSpare, "key") == value, "the new ring lacks an acknowledged write");
  }

  // Machine x logs an increment alone, and is paused. The ring then moves on without x, and the client
  // repeats the increment there. Returns the frame that carried the first attempt. `asks_for_sync`: x has
  // told y to fetch the partition.
  Bytes repeat_increment_without_x(bool asks_for_sync = false) {
    const region::Response route = call(x, request(Op::route, "counter"));
    region::Request add = request(Op::add, "counter");
    add.id = region::RequestId{RegionId{}, route.epoch, route.stamp_ms, 1};
    add.attempt = 1;
    Bytes lost;
    world.network().loses = [&lost](uint32_t, uint32_t, BytesView frame) {
      if (ReplicaMessages(frame).appends.empty()) return testing::has(frame, region::MessageType::pull);
      lost = Bytes(frame);
      return true;
    };
    start(x, add);
    if (asks_for_sync) {
      Bytes frame = region::encode_header(header_of_x);
      region::encode(region::NeedExchange{PartitionId{}, route.epoch}, frame);
      send(x, y, frame);
      world.run_for(Duration::millis(10));
    }
    world.pause(x);
    world.network().loses = {};
    // Nobody syncs with a node that the topology file has lost.
    asks_for_sync ? move_to({x, y, z, kFirstSpare}, {{world.node(x), true}}) : move_to({y, z, kFirstSpare});
    expect(wait([this] { return world.has_arrived(); }), "the change does not end without the paused node");
    add.attempt = 2;
    expect(is_done(start(y, add, Duration::seconds(2))), "the new ring does not repeat the increment");
    return lost;
  }
  void expect_one_increment() {
    converge();
    const Bytes sum = get(y, "counter");
    expect(sum == "1", "one increment has counted as " + sum);
  }

  uint32_t asked_stage = 0, active_stage = 0;
  region::FrameHeader header_of_x;  // of its last frame

 private:
  static WorldOptions with_spares(uint64_t seed, uint32_t r, uint32_t w) {
    WorldOptions out = options(seed);
    out.nodes = out.zones = 5;
    out.spares = 2;
    out.r = r;
    out.w = w;
    return out;
  }
};

// The change waits for the second newcomer. Meanwhile the first newcomer only learns.
void change_waits(uint64_t seed) {
  MovingRing s(seed);
  s.hold_change("uncommitted", {kFirstSpare});
  expect(s.asked_stage < kBothRings, "a newcomer counts before it has learned anything");
  bool is_taught = false;
  s.world.network().on_send = [&is_taught](Instant, uint32_t, uint32_t to, BytesView frame) {
    is_taught = is_taught || (to == kFirstSpare && frame.find("committed") != BytesView::npos);
  };
  s.set(s.x, "key", "committed");
  s.world.run_for(Duration::seconds(1));
  expect(std::exchange(is_taught, false), "the first newcomer does not learn");
  const auto write = s.start(s.x, s.request(region::Op::set, "key", "uncommitted"), Duration::millis(300));
  expect(!s.is_done(write), "a write is acknowledged although one replica of the old ring has it");
  expect(!is_taught, "a newcomer is sent a write that the old ring may still lose");
  s.expect_change_to_end("uncommitted");
}

void old_ring_does_not_promise(uint64_t seed) {
  MovingRing s(seed);
  s.keep_old_ring_uninformed();
  s.replace_followers();
  s.world.run_for(kLongEnough);
  expect(s.asked_stage >= kBothRings, "the change has not begun");
  expect(s.active_stage < kBothRings, "a node coordinates both rings without the promises of the old ring");
  s.expect_change_to_end("old");
}

// With R = 1 and W = 3, each old replica can take over and answer reads by itself.
void old_replicas_could_go_on(uint64_t seed) {
  MovingRing s(seed, 1, 3);
  s.keep_old_ring_uninformed();
  s.replace_followers();
  s.world.run_for(kLongEnough);
  expect(s.asked_stage >= kBothRings, "the change has not begun");
  expect(s.asked_stage < kNewRing, "the new ring counts alone while old replicas may still answer reads");
  s.expect_change_to_end("old");
}

void newcomers_lack_a_write(uint64_t seed) {
  MovingRing s(seed);
  s.hold_change("precious", {s.x, s.y, s.z});
  // The first newcomer has learned. It holds the change back while the second newcomer learns.
  s.world.pause(kFirstSpare);
  s.world.run_for(Duration::seconds(3));
  s.withhold("precious", {s.x, s.y, s.z});
  s.world.run_for(kLongEnough);
  s.set(s.x, "key", "precious");
  s.world.resume(kFirstSpare);
  s.world.run_for(kLongEnough);
  expect(s.asked_stage >= kBothRings, "the change has not begun");
  expect(s.asked_stage < kNewRing, "the new ring counts alone although only one of its replicas has a write");
  s.expect_change_to_end("precious");
}

// Each client sends its next write as soon as it has a reply, so the partition is never idle.
void change_ends_beside(uint64_t seed, int clients, const region::Request& write) {
  MovingRing s(seed);
  s.world.network().clog(s.x, Duration::millis(20));
  int done = 0, running = clients;
  bool goes_on = true;
  OnResponse repeat = [&](const region::Response* response) {
    const bool is_done = response != nullptr && response->outcome == region::Outcome::done;
    done += is_done ? 1 : 0;
    if (is_done && goes_on)
      s.world.at(s.world.now(), [&] { s.world.request(s.x, region::Request(write), OnResponse(repeat)); });
    else
      --running;
  };
  for (int i = 0; i < clients; ++i) s.world.request(s.x, region::Request(write), OnResponse(repeat));
  s.replace_followers();
  expect(s.wait([&] { return s.world.has_arrived(); }, kLongEnough * 2),
         "the change does not end while clients write");
  expect(running == clients, "a write fails during the change");
  goes_on = false;
  expect(s.wait([&] { return running == 0; }), "a write gets no reply");
  s.world.kill(s.x, true);
  if (write.op == region::Op::add)
    expect(s.get(kFirstSpare, "busy") == std::to_string(done),
           "the new ring has another sum than the clients");
}

void change_beside_busy_key(uint64_t seed) {
  change_ends_beside(seed, 8, MovingRing::request(region::Op::add, "busy"));
}

// These writes are too large to share an update, so their queue lasts longer than a pause of new requests.
void change_beside_long_queue(uint64_t seed) {
  region::Request guarded = MovingRing::request(region::Op::set, "busy", Bytes(33U << 10, 'x'));
  guarded.by_user = true;
  change_ends_beside(seed, 40, guarded);
}

// The network delivers the increment of x when x has left the ring.
void leaver_sends_late(uint64_t seed) {
  MovingRing s(seed);
  const Bytes lost = s.repeat_increment_without_x();
  const ReplicaMessages first_attempt(lost);
  region::Late late;
  late.entries = first_attempt.appends.front().entries;
  for (region::Entry& entry : late.entries) entry.epoch = first_attempt.appends.front().epoch;
  s.world.resume(s.x);
  s.world.run_for(Duration::millis(300));
  Bytes frame = region::encode_header(s.header_of_x);
  region::encode(late, frame);
  for (const uint32_t machine : {s.y, s.z, kFirstSpare}) s.send(s.x, machine, frame);
  s.world.run_for(Duration::seconds(1));
  s.expect_one_increment();
}

// Machine x answers the sync before it hears that it has left the ring.
void leaver_answers_sync(uint64_t seed) {
  MovingRing s(seed);
  s.repeat_increment_without_x(true);
  bool has_answered = false;
  s.world.network().loses = [&](uint32_t from, uint32_t to, BytesView frame) {
    has_answered = has_answered || (from == s.x && testing::has(frame, region::MessageType::chunk));
    return to == s.x && testing::has(frame, region::MessageType::fenced);
  };
  s.world.resume(s.x);
  s.world.run_for(Duration::seconds(3));
  expect(has_answered, "the former replica has not answered the sync");
  s.expect_one_increment();
}

void leaver_comes_back(uint64_t seed) {
  MovingRing s(seed);
  s.repeat_increment_without_x();
  s.move_to({s.x, s.y, s.z});
  s.world.resume(s.x);
  s.expect_one_increment();
}

// Machine x erases its increment when it leaves, and gets it back with a copy of its disk.
void leaver_gets_old_disk(uint64_t seed) {
  MovingRing s(seed);
  s.repeat_increment_without_x();
  const World::Image copy = s.world.image(s.x);
  s.move_to({s.x, s.y, s.z});
  s.world.resume(s.x);
  s.expect_one_increment();
  s.world.kill(s.x, true);
  s.world.restore(s.x, copy);
  s.world.start(s.x);
  s.world.run_for(kLongEnough);
  s.expect_one_increment();
}

// Only x and the newcomer have an acknowledged write when the change is undone. The newcomer then loses its
// disk. It is neither in the first ring nor in the last, but it counts in the ring between them.
void newcomer_loses_disk_after_undo(uint64_t seed) {
  MovingRing s(seed);
  s.world.pause(s.z);
  s.move_to({s.x, s.y, kFirstSpare});
  expect(s.wait([&] { return s.world.has_arrived(); }), "the change does not end without the paused node");
  s.world.kill(s.y, false);
  s.world.run_for(Duration::seconds(3));
  s.set(s.x, "key", "precious");
  s.world.kill(s.x, false);
  s.world.kill(kFirstSpare, true);
  s.world.wipe(kFirstSpare);
  // An election would tell the newcomer the partition's stage.
  s.world.network().loses = [](uint32_t, uint32_t to, BytesView frame) {
    return to == kFirstSpare && testing::has(frame, region::MessageType::prepare);
  };
  s.world.start(s.y);
  s.world.resume(s.z);
  s.move_to({s.x, s.y, s.z});
  s.world.run_for(Duration::seconds(3));
  s.world.start(kFirstSpare);
  const auto votes = [&] {
    return s.world.running(kFirstSpare) && s.status(kFirstSpare)["standing"] == "vote";
  };
  expect(!s.world.run_until(votes, kLongEnough, Duration::millis(20)),
         "a replica votes without a write that it has acknowledged");
  s.world.network().loses = {};
  s.world.start(s.x);
  s.converge();
  expect(s.get(s.y, "key") == "precious", "the first ring lacks an acknowledged write");
}

// -- regions that come and go (rules 27 and 28)

// Takes the steps of a change of the regions for a while, with the reports of all machines but the `silent`
// ones. Returns whether the change has ended.
bool follow_steps(World& world, const std::vector<uint32_t>& silent) {
  region::RegionProgress steps;
  for (int look = 0; look < 50 && world.revision().changes_regions(); ++look) {
    world.apply_again();
    world.run_for(Duration::millis(300));
    region::RegionReports reports;
    for (uint32_t i = 0; i < world.machines(); ++i)
      if (world.serves(i) && world.belongs(i) && std::ranges::count(silent, i) == 0)
        reports[world.node(i)] = world.report_on_regions(i);
    if (const auto next = steps.note(world.revision(), reports)) world.take(*next, 0);
  }
  world.apply_again();
  return !world.revision().changes_regions();
}

// Machine x hears nobody in its region, and does not know that it is deposed. Only x reports to the operator.
void arrival_beside_deposed_coordinator(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed, 2);
  options.spare_regions = 1;
  ReplicaStage s(options);
  for (const uint32_t other : {s.y, s.z}) s.world.cut(s.x, other);
  s.world.run_for(Duration::seconds(3));
  s.set(s.y, "key", "new");
  expect(s.world.apply(s.world.topology(), 0), "the file with the new region is refused");
  expect(!follow_steps(s.world, {s.y, s.z}), "a region opens by the report of a deposed coordinator");
  expect(follow_steps(s.world, {s.x}), "the new region does not open");
  expect(s.get(s.world.machine(1, 0), "key") == "new", "the new region lacks an acknowledged write");
}

// Machine y succeeds x, and cannot commit the write that x has acknowledged. The new region fetches its data
// from the second region, which lacks the write. At y, a guarded write is pending, and any other is merged.
void arrival_after_failover(uint64_t seed, bool is_guarded) {
  WorldOptions options = ReplicaStage::options(seed, 3);
  options.spare_regions = 1;
  ReplicaStage s(options);
  s.world.network().loses = [&s](uint32_t from, uint32_t to, BytesView frame) {
    if ((s.world.region_of(from) == 0) != (s.world.region_of(to) == 0)) return true;
    if (frame.find("precious") != BytesView::npos) return to != s.y;
    return from == s.x && testing::has(frame, region::MessageType::progress);
  };
  region::Request write = s.request(region::Op::set, "key", "precious");
  write.by_user = is_guarded;
  s.call(s.x, std::move(write));
  s.world.kill(s.x, false);
  expect(s.world.apply(s.world.topology(), 0), "the file with the new region is refused");
  expect(!follow_steps(s.world, {}),
         "a region opens without a write that was acknowledged before a failover");
  s.converge();
  expect(follow_steps(s.world, {}), "the new region does not open");
  expect(s.get(s.world.machine(2, 0), "key") == "precious", "the new region lacks an acknowledged write");
}

// Machine x reports an update that no other replica has, and then dies for good.
void arrival_after_lost_update(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed, 2);
  options.spare_regions = 1;
  ReplicaStage s(options);
  expect(s.world.apply(s.world.topology(), 0), "the file with the new region is refused");
  s.converge();
  s.world.use_old_clients();
  s.withhold("doomed");
  s.start(s.x, s.request(region::Op::set, "key", "doomed"));
  s.world.at(s.world.now() + Duration::millis(500), [&s] { s.world.kill(s.x, false); });
  expect(follow_steps(s.world, {}), "a new region waits for an update that was lost with its coordinator");
}

// A stand-in has the only copy of a sloppy write, and cannot hand it off for a while.
void departure_with_hints(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed, 2);
  options.nodes = options.zones = 4;
  ReplicaStage s(options);
  s.world.network().loses = [](uint32_t, uint32_t, BytesView frame) {
    return testing::has(frame, region::MessageType::handoff);
  };
  for (const uint32_t machine : {s.x, s.y}) s.world.kill(machine, false);
  s.world.run_for(Duration::seconds(2));
  region::Request sloppy = s.request(region::Op::set, "key", "hinted");
  sloppy.w = 2 + region::kSloppy;
  s.call(s.z, std::move(sloppy));
  s.world.kill(s.z, true);
  s.world.wipe(s.z);
  for (const uint32_t machine : {s.x, s.y, s.z}) s.world.start(machine);
  expect(s.wait([&] { return s.world.serving(); }), "the region does not recover");
  topology::Topology file = s.world.revision().file;
  vacate(file, RegionId{});
  expect(s.world.apply(file, 0), "the file without the region is refused");
  expect(!follow_steps(s.world, {}), "a region leaves although a stand-in has a hint");
  s.world.network().loses = {};
  expect(follow_steps(s.world, {}), "the region does not leave");
  expect(s.get(s.world.machine(1, 0), "key") == "hinted", "a sloppy write has left with its region");
}

// Machine z has the only copy of a write with W = 1. It restarts while it is cut off, so it cannot join.
void departure_with_restart(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed, 2));
  for (const uint32_t other : {s.x, s.y}) s.world.cut(s.z, other);
  s.world.run_for(Duration::seconds(3));
  region::Request weak = s.request(region::Op::set, "key", "lone");
  weak.w = 1;
  s.call(s.z, std::move(weak));
  s.world.kill(s.z, false);
  s.world.start(s.z);
  topology::Topology file = s.world.revision().file;
  vacate(file, RegionId{});
  expect(s.world.apply(file, 0), "the file without the region is refused");
  expect(!follow_steps(s.world, {}), "a region leaves although a running node has not reported its writes");
  for (const uint32_t other : {s.x, s.y}) s.world.join(s.z, other);
  expect(follow_steps(s.world, {}), "the region does not leave");
  expect(s.get(s.world.machine(1, 0), "key") == "lone", "a weak write has left with its region");
}

// Only machine z has some writes with W = 1, and only a sync can fetch them. The scrub finds one of their
// rows unreadable, and no other replica can supply that row.
void departure_with_damaged_row(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed, 2);
  options.disk = {64U << 10, 64U << 10, 64U << 10};
  ReplicaStage s(options);
  for (const uint32_t other : {s.x, s.y}) s.world.cut(s.z, other);
  s.world.run_for(Duration::seconds(3));
  for (int i = 0; i < 40; ++i) {
    region::Request weak = s.request(region::Op::set, "lone" + std::to_string(i), Bytes(10'000, 'v'));
    weak.w = 1;
    s.start(s.z, std::move(weak), Duration::millis(50));
  }
  s.world.kill(s.z, false);
  const auto damages = [&s](const Bytes& row) {
    return row.find("lone0") != Bytes::npos && s.world.disk(s.z).damage_row(row);
  };
  expect(std::ranges::any_of(s.world.disk(s.z).row_keys(), damages),
         "no checkpoint has the first weak write");
  s.world.network().loses = [](uint32_t, uint32_t, BytesView frame) {
    return testing::has(frame, region::MessageType::pull);
  };
  for (const uint32_t other : {s.x, s.y}) s.world.join(s.z, other);
  s.world.start(s.z);
  s.world.run_for(Duration::seconds(5));
  s.converge();
  topology::Topology file = s.world.revision().file;
  vacate(file, RegionId{});
  expect(s.world.apply(file, 0) && follow_steps(s.world, {}), "the region does not leave");
}

// The other region has all keys, so only the users keep the first region from leaving.
void departure_with_revocation(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed, 2));
  s.call(s.x,
         {.op = region::Op::merge_users, .value = region::UserSet::founded(shop_with("ab"), 1).encode()});
  s.world.network().loses = [&s](uint32_t from, uint32_t to, BytesView) {
    return s.world.region_of(from) != s.world.region_of(to);
  };
  s.call(s.x, change_users_request(shop_with("ab"), shop_with("b")));
  topology::Topology file = s.world.revision().file;
  vacate(file, RegionId{});
  expect(s.world.apply(file, 0), "the file without the region is refused");
  expect(!follow_steps(s.world, {}), "a region leaves with the only copies of a revocation");
  s.world.network().loses = {};
  expect(follow_steps(s.world, {}), "the region does not leave");
  const Bytes users = s.world.ask(s.world.machine(1, 0), region::Op::users);
  expect(digits_of_shop(region::decode_users(users).value()) == "b", "a revoked password is valid");
}

// Undoing an arrival waits for nothing, so the new region must not hold an acknowledged change alone.
void arrival_with_revocation(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed, 2);
  options.spare_regions = 1;
  ReplicaStage s(options);
  s.call(s.x,
         {.op = region::Op::merge_users, .value = region::UserSet::founded(shop_with("ab"), 1).encode()});
  expect(s.world.apply(s.world.topology(), 0), "the file with the new region is refused");
  s.world.apply_again();
  s.world.run_for(Duration::seconds(5));
  const auto revoke = [&] {
    s.call(s.world.machine(1, 0), change_users_request(shop_with("ab"), shop_with("b")));
  };
  expect(what_fails(revoke).has_value(), "a region that has not opened acknowledges a revocation");
  expect(follow_steps(s.world, {}), "the new region does not open");
  revoke();
}

using RingRun = void (*)(uint64_t);
const std::map<std::string, RingRun, std::less<>>& all_ring_runs() {
  static const std::map<std::string, RingRun, std::less<>> kRuns{
      {"ring: waiting change", change_waits},
      {"ring: old promises", old_ring_does_not_promise},
      {"ring: old readers", old_replicas_could_go_on},
      {"ring: missing write", newcomers_lack_a_write},
      {"ring: busy key", change_beside_busy_key},
      {"ring: long queue", change_beside_long_queue},
      {"ring: late leaver", leaver_sends_late},
      {"ring: returning leaver", leaver_comes_back},
      {"ring: leaver's old disk", leaver_gets_old_disk},
      {"ring: lost disk after an undo", newcomer_loses_disk_after_undo},
      {"ring: sync with leaver", leaver_answers_sync},
      {"ring: arrival beside a deposed coordinator", arrival_beside_deposed_coordinator},
      {"ring: arrival after a failover", [](uint64_t seed) { arrival_after_failover(seed, true); }},
      {"ring: arrival after a failover, old client",
       [](uint64_t seed) { arrival_after_failover(seed, false); }},
      {"ring: arrival after a lost update", arrival_after_lost_update},
      {"ring: departure with a restart", departure_with_restart},
      {"ring: departure with a damaged row", departure_with_damaged_row},
      {"ring: arrival with a revocation", arrival_with_revocation},
      {"ring: departure with a revocation", departure_with_revocation},
      {"ring: departure with hints", departure_with_hints}};
  return kRuns;
}

}  // namespace

std::vector<std::string> ring_runs() {
  std::vector<std::string> names;
  for (const auto& run : all_ring_runs()) names.push_back(run.first);
  return names;
}

std::optional<std::string> run_ring(std::string_view name, uint64_t seed) {
  const auto run = all_ring_runs().find(name);
  ensure(run != all_ring_runs().end(), "a scripted run has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim
