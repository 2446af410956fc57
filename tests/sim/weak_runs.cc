#include "tests/sim/weak_runs.h"

#include <array>
#include <map>

#include "region/core/formats/message.h"
#include "tests/region/frames.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

constexpr uint8_t kSloppyTwo = 2 + region::kSloppy;

region::Request weak_request(region::Op op, const Bytes& key, uint8_t r, uint8_t w) {
  region::Request request;
  request.op = op;
  request.key = key;
  request.r = r;
  request.w = w;
  request.deadline_ms = 2'000;
  return request;
}

WorldOptions one_partition(uint64_t seed, uint32_t nodes, uint32_t n) {
  WorldOptions out = Stage::options(seed, 1, nodes);
  out.n = n;
  out.r = out.w = n / 2 + 1;
  out.partitions = 1;
  return out;
}

// One region with one partition. x coordinates it, y is the second replica, and z is the last.
class OnePartition : public Stage {
 public:
  using Op = region::Op;

  OnePartition(uint64_t seed, uint32_t nodes, uint32_t n = 3) : OnePartition(one_partition(seed, nodes, n)) {}
  explicit OnePartition(const WorldOptions& chosen) : Stage(chosen) {
    for (const NodeNumber node : world.ring(0).replicas(PartitionId{}))
      replicas.push_back(world.machine(node));
    for (uint32_t i = 0; i < world.machines(); ++i)
      if (std::ranges::count(replicas, i) == 0) stand_ins.push_back(i);
    x = replicas[0];
    y = replicas[1];
    z = replicas.back();
    expect(soon([this] { return coordinator(x) == x; }), "the first replica does not coordinate");
  }

  // Returns the response, whatever its outcome is.
  region::Response ask(uint32_t machine, region::Request&& request) {
    const auto answer = std::make_shared<std::optional<region::Response>>();
    world.request(machine, std::move(request),
                  [answer](const region::Response* response) { *answer = response ? *response : nothing(); });
    world.run_until([&] { return answer->has_value(); }, Duration::seconds(10), Duration::micros(200));
    return answer->value_or(nothing());
  }
  bool put(uint32_t machine, const Bytes& key, BytesView value, uint8_t w) {
    region::Request request = weak_request(Op::set, key, 0, w);
    request.value = Bytes(value);
    return ask(machine, std::move(request)).outcome == region::Outcome::done;
  }
  region::Response add(uint32_t machine, uint8_t w, std::optional<region::RequestId> id = {},
                       uint32_t attempt = 1) {
    region::Request request = weak_request(Op::add, "counter", 0, w);
    request.amount = 1;
    request.id = id;
    request.attempt = attempt;
    return ask(machine, std::move(request));
  }
  bool adds(uint32_t machine, uint8_t w, std::optional<region::RequestId> id = {}, uint32_t attempt = 1) {
    return add(machine, w, id, attempt).outcome == region::Outcome::done;
  }
  // A fresh id under the epoch that the machine names when it refuses a blank one.
  region::RequestId id_from(uint32_t machine) {
    const region::Response refusal = add(machine, 1, region::RequestId{});
    expect(refusal.code == Errc::behind, "a blank request id is not refused: " + refusal.message);
    return {RegionId{}, refusal.epoch, refusal.stamp_ms, dice.next()};
  }
  Bytes get(uint32_t machine, const Bytes& key, uint8_t r = 0) {
    return call(machine, weak_request(Op::get, key, r, 0)).value;
  }
  std::optional<uint32_t> coordinator(uint32_t asked) {
    const region::Response route = ask(asked, weak_request(Op::route, "key", 0, 0));
    if (route.outcome != region::Outcome::done) return std::nullopt;
    return world.machine(route.coordinator);
  }

  // Cuts these machines off from all others, or heals those cuts.
  void part(const std::vector<uint32_t>& side, bool cuts = true) {
    for (const uint32_t a : side)
      for (uint32_t b = 0; b < world.machines(); ++b)
        if (std::ranges::count(side, b) == 0) cuts ? world.cut(a, b) : world.join(a, b);
  }
  void isolate(uint32_t machine) {
    part({machine});
    world.run_for(Duration::seconds(3));
  }
  void leave_only_z() {
    world.kill(x, false);
    world.kill(y, false);
    world.run_for(Duration::seconds(2));
  }
  void lose_disk(uint32_t machine) {
    world.kill(machine, true);
    world.wipe(machine);
  }
  // Applies a topology file in which z is no replica.
  void drop_last_replica() {
    topology::Topology file = world.revision().file;
    topology::Region& home = file.regions[0];
    home.w = --home.n / 2 + 1;
    home.r = home.n + 1 - home.w;
    expect(world.apply(file, 0), "the smaller ring is refused");
    world.apply_again();
    world.run_for(Duration::seconds(10));
  }
  // The lone write makes z a candidate, and z takes over when the cut heals.
  void let_z_coordinate() {
    isolate(z);
    expect(put(z, "key", "alone", 1), "a lone write fails");
    part({z}, false);
    expect(soon([this] { return coordinator(z) == z; }), "the lone replica does not take over");
  }
  void forget_baselines() {
    world.run_for(Duration::seconds(5));
    const auto has_forgotten = [this] {
      return status(x)["baselines_waiting"] == 0 && status(y)["baselines_waiting"] == 0;
    };
    expect(wait(has_forgotten, Duration::seconds(300)), "the new ring keeps its baselines");
  }
  bool soon(const std::function<bool()>& condition) {
    return world.run_until(condition, Duration::seconds(60), Duration::millis(200));
  }
  void converge() {
    expect(soon([this] { return world.serving() && world.converged(); }), "the replicas do not converge");
  }
  uint64_t weak(const char* field) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < world.machines(); ++i)
      if (world.running(i)) sum += status(i)["weak"][field].get<uint64_t>();
    return sum;
  }

  std::vector<uint32_t> replicas, stand_ins;
  uint32_t x = 0, y = 0, z = 0;

 private:
  static region::Response nothing() {
    region::Response out;
    out.outcome = region::Outcome::unknown;
    return out;
  }
};

// -- rule 34

void repair_on_read(uint64_t seed) {
  OnePartition s(seed, 3);
  expect(s.put(s.x, "key", "old", 3), "a write fails");
  s.world.run_for(Duration::millis(500));
  const Bytes large(2'000, 'v');
  s.world.network().loses = [&](uint32_t, uint32_t to, BytesView frame) {
    return to == s.z && frame.find(large) != BytesView::npos;
  };
  expect(s.put(s.x, "key", large, 0), "a write fails");
  s.world.network().loses = nullptr;
  s.world.run_for(Duration::millis(250));
  expect(s.holders("key", large) == 2, "the last replica has not missed the write");
  for (int i = 0; i < 8; ++i) {
    expect(s.get(s.z, "key", 1) == large, "a replica that knows that it is behind shows the old value");
    s.world.run_for(Duration::millis(100));
  }
  expect(s.holders("key", large) == 3, "reads have not repaired the replica");
  expect(s.weak("reads_passed_on") > 0, "no read repair was counted");
}

void keep_a_connections_order(uint64_t seed) {
  OnePartition s(seed, 4);
  for (const uint32_t machine : {s.z, s.stand_ins[0]}) {
    std::vector<Bytes> shown, expected;
    for (int i = 0; i < 20; ++i) {
      region::Request write = weak_request(region::Op::set, "key", 1, 1);
      write.value = expected.emplace_back(std::to_string(100 * machine + static_cast<uint32_t>(i)));
      s.world.request(
          machine, std::move(write), [](const region::Response*) {}, "client1");
      s.world.request(
          machine, weak_request(region::Op::get, "key", 1, 1),
          [&shown](const region::Response* read) { shown.push_back(read ? read->value : ""); }, "client1");
    }
    s.world.run_for(Duration::seconds(3));
    expect(shown == expected, "a pipelined read does not show the write before it");
  }
}

// -- rule 35

void serve_at_the_last_replica(uint64_t seed) {
  OnePartition s(seed, 4);
  const uint32_t other = s.stand_ins[0];
  expect(s.put(s.x, "key", "before", 3) && s.adds(s.x, 3), "a write fails");
  // Until z hears that the guarded increment is committed, that increment blocks the weak writes of its key.
  s.world.run_for(Duration::millis(500));
  s.leave_only_z();
  expect(s.get(other, "key", 1) == "before", "the last replica cannot be read");
  expect(s.put(other, "key", "alone", 1) && s.adds(other, 1) && s.adds(s.z, 1),
         "the last replica refuses W = 1");
  expect(s.get(other, "key", 1) == "alone" && s.get(s.z, "counter", 1) == "3", "lone writes are not shown");
  expect(!s.put(s.z, "key", "ordinary", 0), "an ordinary write is acknowledged without a quorum");
  expect(s.ask(s.z, weak_request(region::Op::get, "key", 0, 0)).outcome == region::Outcome::rejected,
         "an ordinary read is answered without a quorum");
  expect(s.weak("writes") == 3, "the status does not count the lone writes");
  s.world.kill(s.z, true);
  for (const uint32_t machine : {s.x, s.y, s.z}) s.world.start(machine);
  s.converge();
  expect(s.get(s.x, "key") == "alone" && s.get(s.x, "counter") == "3",
         "lone writes are lost in a power failure");
  expect(s.weak("writes") == 0, "the status still counts lone writes");
}

void reply_after_syncs(uint64_t seed) {
  constexpr Duration kSlowSync = Duration::millis(400);
  OnePartition s(seed, 4);
  const auto waits_for = [&](uint32_t slow, uint8_t w) {
    s.world.set_sync_time(slow, kSlowSync);
    const Instant began = s.world.now();
    expect(s.put(s.z, "key", "value", w), "a weak write fails");
    s.world.set_sync_time(slow, Duration::micros(150));
    return s.world.now() - began > Duration::millis(100);
  };
  expect(!waits_for(s.y, 1), "a write with W = 1 waits for a second disk");
  expect(waits_for(s.x, 1), "a write with W = 1 is acknowledged before its disk has synced it");
  s.world.run_for(Duration::seconds(1));
  s.leave_only_z();
  expect(s.put(s.z, "key", "value", kSloppyTwo), "a sloppy write fails");
  expect(waits_for(s.stand_ins[0], kSloppyTwo), "a sloppy write is acknowledged before its hint is synced");
}

// The client loses each first reply, and repeats the increment on the other side of the cut.
void count_retries_once(uint64_t seed) {
  OnePartition s(seed, 3);
  const region::RequestId of_coordinator = s.id_from(s.x);
  s.isolate(s.z);
  s.add(s.z, 1, of_coordinator);
  expect(s.adds(s.x, 1, of_coordinator, 2), "the coordinator refuses the retry of its own id");
  const region::RequestId of_lone = s.id_from(s.z);
  expect(s.adds(s.z, 1, of_lone) && s.adds(s.z, 1, of_lone, 2), "the lone replica refuses its own id");
  s.add(s.x, 1, of_lone, 2);
  s.part({s.z}, false);
  s.converge();
  expect(s.adds(s.x, 0, of_lone, 3), "the retry stays undecided when all replicas are back");
  const Bytes sum = s.get(s.x, "counter");
  expect(sum == "2", "two increments have counted as " + sum);
}

// y still waits for the verdict when x dies, and takes over with z.
void keep_a_verdict(uint64_t seed) {
  OnePartition s(seed, 3);
  s.isolate(s.z);
  expect(s.put(s.z, "other key", "alone", 1), "a lone write fails");
  region::Request lock = weak_request(region::Op::set, "lock", 0, 0);
  lock.value = "mine";
  lock.condition = region::Condition::absent;
  expect(s.ask(s.x, std::move(lock)).number == 1, "a conditional write fails");
  s.world.kill(s.x, true);
  s.part({s.z}, false);
  expect(s.soon([&] { return s.coordinator(s.y).has_value(); }), "nobody takes over");
  expect(s.get(s.y, "lock") == "mine", "an acknowledged conditional write is superseded");
}

// z has a running total from an earlier cut. It misses the delete, and adds to that total much later.
void keep_a_deleted_sum_away(uint64_t seed) {
  OnePartition s(seed, 3);
  s.isolate(s.z);
  expect(s.adds(s.z, 1) && s.adds(s.z, 1), "a lone write fails");
  s.part({s.z}, false);
  s.converge();
  expect(s.soon([&] { return s.coordinator(s.x) == s.x; }), "the first replica does not coordinate again");
  s.world.run_for(Duration::seconds(1));
  s.isolate(s.z);
  s.call(s.x, weak_request(region::Op::del, "counter", 0, 0));
  s.world.run_for(Duration::seconds(150));
  expect(s.adds(s.z, 1), "a lone write fails");
  s.part({s.z}, false);
  s.converge();
  expect(s.get(s.x, "counter") == "1", "a deleted sum has come back");
  expect(s.wait([&] { return s.total("baselines_waiting") == 0; }, Duration::seconds(300)),
         "the baseline stays when all replicas are back");
}

// -- rule 36

void outlast_a_lost_disk(uint64_t seed) {
  OnePartition s(seed, 4);
  const uint32_t stand_in = s.stand_ins[0];
  expect(s.put(s.x, "key", "old", 3) && s.put(s.x, "deleted", "old", 3), "a write fails");
  s.leave_only_z();
  expect(s.put(s.z, "key", "first", kSloppyTwo) && s.put(stand_in, "key", "second", kSloppyTwo),
         "a sloppy write fails");
  s.call(s.z, weak_request(region::Op::del, "deleted", 0, kSloppyTwo));
  expect(!s.put(s.z, "key", "third", 3 + region::kSloppy), "two disks acknowledge W = 3");
  expect(!s.adds(s.z, kSloppyTwo), "a sloppy increment is acknowledged without a quorum");
  s.lose_disk(s.z);
  s.world.kill(stand_in, true);
  for (const uint32_t machine : {s.x, s.y, s.z, stand_in}) s.world.start(machine);
  expect(s.weak("hints") == 3, "hints do not survive a power failure");
  s.converge();
  expect(s.get(s.x, "key") == "second" && s.get(s.x, "deleted").empty(), "sloppy writes are lost");
}

void keep_hints_until_their_commit(uint64_t seed) {
  OnePartition s(seed, 4);
  s.leave_only_z();
  expect(s.put(s.z, "key", "value", kSloppyTwo), "a sloppy write fails");
  s.lose_disk(s.z);
  s.part(s.stand_ins);
  s.world.start(s.x);
  s.world.start(s.y);
  expect(s.soon([&] { return s.put(s.x, "other key", "value", 0); }), "nobody takes over");
  expect(s.soon([&] { return s.total("unsettled") == 0; }), "a write is not committed");
  s.world.set_sync_time(s.y, Duration::seconds(60));
  s.part(s.stand_ins, false);
  expect(s.soon([&] { return s.total("unsettled") > 0; }), "the hint is not handed off");
  s.world.run_for(Duration::millis(2'500));
  expect(s.weak("hints") == 1, "a hint is dropped although only one replica has synced its update");
  s.world.set_sync_time(s.y, Duration::micros(150));
  expect(s.soon([&] { return s.weak("hints") == 0; }), "the hint stays");
}

// A write that overwrites siblings records the hidden one, and the key's next write has to follow it.
void refuse_hints_without_predecessors(uint64_t seed) {
  OnePartition s(seed, 4);
  s.isolate(s.z);
  expect(s.put(s.z, "key", "one", 1) && s.put(s.x, "key", "another", 0), "a write fails");
  s.part({s.z}, false);
  s.converge();
  s.leave_only_z();
  expect(s.put(s.z, "key", "on one disk", 1), "a lone write fails");
  expect(!s.put(s.z, "key", "hinted", kSloppyTwo), "a hint follows a write that only one disk has");
  expect(s.put(s.z, "other key", "hinted", kSloppyTwo), "a sloppy write fails");
}

// -- rule 41

// z has two increments when its power fails. The client repeats one of them in the new ring.
void hand_off_when_leaving(uint64_t seed) {
  OnePartition s(seed, 3);
  s.isolate(s.z);
  const region::RequestId id = s.id_from(s.z);
  expect(s.adds(s.z, 1, id) && s.adds(s.z, 1) && s.put(s.z, "key", "alone", 1), "a lone write fails");
  s.world.kill(s.z, true);
  s.drop_last_replica();
  s.add(s.x, 1, id, 2);
  expect(s.adds(s.x, 0), "the new ring takes no increment");
  s.part({s.z}, false);
  s.world.start(s.z);
  s.converge();
  expect(s.get(s.x, "key") == "alone", "a lone write is lost with its replica's place in the ring");
  const Bytes sum = s.get(s.x, "counter");
  expect(sum == "3", "three increments have counted as " + sum);
  expect(s.adds(s.x, 1, id, 3) && s.get(s.x, "counter") == "3", "the retry does not find its increment");
  expect(s.weak("writes_dropped") == 0 && s.weak("hints") == 0, "hints are dropped or left");
}

void hand_off_what_the_log_has_dropped(uint64_t seed) {
  WorldOptions options = one_partition(seed, 3, 3);
  options.disk = {.memtable_bytes = 64U << 10, .log_segment_bytes = 64U << 10, .log_bytes_max = 64U << 10};
  OnePartition s(options);
  s.isolate(s.z);
  expect(s.adds(s.z, 1) && s.put(s.z, "key", "alone", 1), "a lone write fails");
  for (int i = 0; i < 40; ++i) s.put(s.z, "large", Bytes(10'000, 'v'), 1);
  expect(s.adds(s.z, 1), "a lone write fails");
  s.world.run_for(Duration::seconds(2));
  s.world.kill(s.z, true);
  s.drop_last_replica();
  s.part({s.z}, false);
  s.world.start(s.z);
  s.converge();
  expect(s.get(s.x, "key") == "alone" && s.get(s.x, "counter") == "2", "lone writes are lost with the log");
  expect(s.weak("writes_dropped") == 0 && s.weak("hints") == 0, "hints are dropped or left");
}

// z has coordinated, and has logged an ordinary increment that the new ring counts again.
void drop_unanswered_increments(uint64_t seed) {
  OnePartition s(seed, 3);
  s.let_z_coordinate();
  const region::RequestId id = s.id_from(s.z);
  s.part({s.z});
  expect(!s.adds(s.z, 0, id), "an ordinary increment is acknowledged without a quorum");
  expect(s.adds(s.z, 1), "a weak write fails");
  s.drop_last_replica();
  expect(s.adds(s.x, 0, id, 2), "the new ring cannot decide the retry");
  s.part({s.z}, false);
  s.converge();
  const Bytes sum = s.get(s.x, "counter");
  expect(sum == "2", "two increments have counted as " + sum);
}

// z adds to running totals that the new ring has deleted and forgotten.
void hand_off_without_deleted_sums(uint64_t seed) {
  OnePartition s(seed, 3);
  const auto adds_to_both = [&](int64_t amount) {
    region::Request key = weak_request(region::Op::add, "counter", 0, 1);
    region::Request field = weak_request(region::Op::hadd, "hash", 0, 1);
    field.args = {"field"};
    key.amount = field.amount = amount;
    s.call(s.z, std::move(key));
    s.call(s.z, std::move(field));
  };
  s.isolate(s.z);
  adds_to_both(100);
  s.part({s.z}, false);
  s.converge();
  s.isolate(s.z);
  adds_to_both(-3);
  adds_to_both(10);
  for (const char* key : {"counter", "hash"}) s.call(s.x, weak_request(region::Op::del, key, 0, 0));
  s.drop_last_replica();
  s.forget_baselines();
  s.part({s.z}, false);
  s.converge();
  region::Request read = weak_request(region::Op::hget, "hash", 0, 0);
  read.args = {"field"};
  const Bytes sums = s.get(s.x, "counter") + " and " + s.call(s.x, std::move(read)).value;
  expect(sums == "7 and 7", "increments of 7 have counted as " + sums);
}

// A stand-in brings z's delete long before z brings the increment that the delete has seen.
void keep_deleted_increments_away(uint64_t seed) {
  OnePartition s(seed, 4);
  const uint32_t stand_in = s.stand_ins[0];
  s.part({s.z, stand_in});
  s.world.run_for(Duration::seconds(3));
  expect(s.adds(s.z, 1), "a lone write fails");
  s.call(s.z, weak_request(region::Op::del, "counter", 0, kSloppyTwo));
  s.part({s.z, stand_in}, false);
  s.isolate(s.z);
  s.drop_last_replica();
  s.forget_baselines();
  s.part({s.z}, false);
  s.converge();
  expect(s.get(s.x, "counter").empty(), "a deleted increment has come back");
}

// z's write has to follow a write of x that has resolved a conflict. z does not know that it is committed.
void hand_off_with_predecessors(uint64_t seed) {
  OnePartition s(seed, 3);
  s.isolate(s.z);
  expect(s.put(s.z, "key", "one", 1) && s.put(s.x, "key", "another", 0), "a write fails");
  s.part({s.z}, false);
  s.converge();
  expect(s.soon([&] { return s.coordinator(s.x) == s.x; }), "the first replica does not coordinate again");
  s.world.run_for(Duration::seconds(1));
  s.world.network().loses = [&](uint32_t from, uint32_t to, BytesView) { return from == s.z || to == s.y; };
  expect(s.put(s.x, "key", "resolved", 1), "a weak write fails");
  s.world.run_for(Duration::millis(20));
  s.part({s.z});
  s.world.network().loses = nullptr;
  s.world.run_for(Duration::seconds(3));
  expect(s.get(s.z, "key", 1) == "resolved" && s.put(s.z, "key", "later", 1), "a lone write fails");
  s.drop_last_replica();
  s.part({s.z}, false);
  s.converge();
  expect(s.get(s.x, "key") == "later", "a lone write is lost because it follows an uncommitted write");
}

// Only y has an ordinary increment of z. z leaves the ring, and returns before y does.
void fill_gaps_with_all_promises(uint64_t seed) {
  OnePartition s(seed, 5, 5);
  s.world.use_old_clients();  // A guarded increment never appears late.
  s.let_z_coordinate();
  s.part({s.y, s.z});
  expect(!s.adds(s.z, 0), "an ordinary increment is acknowledged without a quorum");
  expect(s.put(s.z, "key", "weak", 1), "a weak write fails");
  s.world.run_for(Duration::seconds(5));
  s.drop_last_replica();
  s.part({s.y});
  s.part({s.y, s.z}, false);
  s.world.run_for(Duration::seconds(15));
  s.part({s.y}, false);
  s.converge();
  expect(s.get(s.x, "counter") == "1", "an increment that a replica has kept is lost");
}

// -- rule 37

// x is deposed without learning of it. Neither the promise that came with an earlier read, nor a forwarding
// replica that has promised x's successor, may confirm x's epoch. Reads with an explicit quorum use no
// barrier.
void read_at_a_deposed_coordinator(uint64_t seed) {
  OnePartition s(seed, 3);
  const auto shows_old = [&](uint32_t machine) {
    const region::Response read = s.ask(machine, weak_request(region::Op::get, "key", 2, 0));
    return read.outcome == region::Outcome::done && read.value == "old";
  };
  expect(s.put(s.x, "key", "old", 3) && shows_old(s.y) && shows_old(s.z), "a forwarded read fails");
  s.isolate(s.x);
  expect(s.put(s.y, "key", "new", 0), "the other replicas do not take over");
  expect(s.put(s.y, "added", "new", 0), "the new coordinator does not serve");
  expect(!shows_old(s.x), "an earlier read has confirmed a later one");
  s.world.network().loses = [&](uint32_t, uint32_t to, BytesView frame) {
    using region::MessageType;
    return to == s.x &&
           std::ranges::any_of(std::array{MessageType::fenced, MessageType::handover, MessageType::prepare},
                               [&](MessageType type) { return testing::has(frame, type); });
  };
  s.world.cut(s.y, s.z);
  s.world.join(s.x, s.z);
  for (int i = 0; i < 3; ++i) {
    s.world.run_for(Duration::seconds(1));
    expect(!shows_old(s.z), "a replica has confirmed an epoch below its promise");
    const region::Response removal = s.ask(s.z, weak_request(region::Op::del, "added", 0, 0));
    expect(removal.outcome != region::Outcome::done,
           "a deposed coordinator has answered that a write finds nothing");
  }
}

const std::map<std::string, void (*)(uint64_t), std::less<>>& weak_scripts() {
  static const std::map<std::string, void (*)(uint64_t), std::less<>> kRuns{
      {"weak: read repair", repair_on_read},
      {"weak: deposed coordinator", read_at_a_deposed_coordinator},
      {"weak: order", keep_a_connections_order},
      {"weak: last replica", serve_at_the_last_replica},
      {"weak: syncs", reply_after_syncs},
      {"weak: retries", count_retries_once},
      {"weak: verdict", keep_a_verdict},
      {"weak: deleted sum", keep_a_deleted_sum_away},
      {"weak: lost disk", outlast_a_lost_disk},
      {"weak: slow commit", keep_hints_until_their_commit},
      {"weak: predecessor", refuse_hints_without_predecessors},
      {"weak: leaving", hand_off_when_leaving},
      {"weak: leaving, short log", hand_off_what_the_log_has_dropped},
      {"weak: unanswered increment", drop_unanswered_increments},
      {"weak: leaving, deleted sum", hand_off_without_deleted_sums},
      {"weak: leaving, deleted increment", keep_deleted_increments_away},
      {"weak: leaving, predecessor", hand_off_with_predecessors},
      {"weak: filler", fill_gaps_with_all_promises}};
  return kRuns;
}

}  // namespace

std::vector<std::string> weak_runs() {
  std::vector<std::string> out;
  for (const auto& [name, script] : weak_scripts()) out.push_back(name);
  return out;
}

std::optional<std::string> run_weak(std::string_view name, uint64_t seed) {
  const auto at = weak_scripts().find(name);
  if (at == weak_scripts().end()) return "there is no run " + std::string(name);
  return what_fails([&] { at->second(seed); });
}

}  // namespace atolldb::sim
