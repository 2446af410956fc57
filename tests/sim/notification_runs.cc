#include "tests/sim/notification_runs.h"

#include <algorithm>
#include <array>
#include <map>

#include "crdt/encoding/wire.h"
#include "region/core/formats/message.h"
#include "region/services/peer_port.h"
#include "region/services/pubsub/key_events.h"
#include "tests/sim/stage.h"
#include "wan/core/message.h"

namespace atolldb::sim {
namespace {

// Each machine has one subscriber of all keys, and there is one partition.
class NotifiedStage : public Stage {
 public:
  using Op = region::Op;

  NotifiedStage(uint64_t seed, uint32_t regions, uint32_t nodes, const char* flags = "KA")
      : Stage(one_partition(seed, regions, nodes)) {
    world.on_message = [this](uint32_t machine, const pubsub::Message& message) {
      Bytes& events = heard_[{machine, Bytes(notified_key(message).bytes())}];
      events += (events.empty() ? "" : " ") + message.payload;
    };
    for (uint32_t i = 0; i < world.machines(); ++i) {
      expect(world.subscriptions(i).add(pubsub::Kind::pattern, "__key*", 1).has_value(), "no subscription");
      call(i, {.op = Op::announce});
      if (i % nodes == 0) call(i, {.op = Op::set_event_flags, .value = flags});
    }
  }

  region::Response write(uint32_t machine, Op op, const Bytes& key, uint64_t ttl_ms = 0,
                         std::vector<Bytes> args = {}) {
    region::Request request{.op = op, .key = key};
    request.args = std::move(args);
    if (op == Op::add) request.amount = 1;
    if (ttl_ms > 0) request.expiry = {region::Expiry::Kind::in, ttl_ms};
    return call(machine, std::move(request));
  }
  // Cuts or joins the links between the machines `first` to `last` and all others.
  void isolate(uint32_t first, uint32_t last, bool is_cut) {
    for (uint32_t inside = first; inside <= last; ++inside)
      for (uint32_t other = 0; other < world.machines(); ++other)
        if (other < first || other > last) is_cut ? world.cut(inside, other) : world.join(inside, other);
  }
  void expect_heard(uint32_t machine, const Bytes& key, const Bytes& events) {
    const Bytes heard = take_heard(machine, key);
    expect(heard == events,
           world.name(machine) + " heard '" + heard + "' of " + key + ", expected '" + events + "'");
  }
  Bytes take_heard(uint32_t machine, const Bytes& key) { return std::exchange(heard_[{machine, key}], {}); }
  void await_removals(uint64_t count) {
    expect(wait([&] { return total("expired") >= count && world.converged(); }), "expired keys stay");
  }

 private:
  static WorldOptions one_partition(uint64_t seed, uint32_t regions, uint32_t nodes) {
    WorldOptions out = options(seed, regions, nodes);
    out.partitions = 1;
    out.disk.memtable_bytes = 64U << 10;
    return out;
  }

  std::map<std::pair<uint32_t, Bytes>, Bytes> heard_;
};

void notify_without_quorum(uint64_t seed) {
  using region::Op;
  NotifiedStage stage(seed, 1, 3);
  const uint32_t old = stage.set(0, "committed", "value");
  stage.isolate(old, old, true);
  stage.world.request(old, {.op = Op::sadd, .key = "lost", .args = {"a"}}, [](const region::Response*) {});
  stage.world.use_old_clients();
  stage.world.request(old, {.op = Op::set, .key = "unguarded"}, [](const region::Response*) {});
  stage.world.run_for(Duration::seconds(1));
  stage.expect_heard(old, "committed", "set");
  stage.expect_heard(old, "lost", "");
  stage.expect_heard(old, "unguarded", "");
}

void notify_from_deposed(uint64_t seed) {
  using region::Op;
  NotifiedStage stage(seed, 1, 3);
  const uint32_t old = stage.world.machine(stage.write(0, Op::set, "lease", 6'000).node),
                 other = (old + 1) % 3;
  stage.world.run_for(Duration::millis(50));
  stage.isolate(old, old, true);
  stage.world.run_for(Duration::seconds(4));
  stage.write(other, Op::expire, "lease", 4'000);
  stage.world.run_for(Duration::seconds(3));
  stage.expect_heard(old, "lease", "set expire");
  stage.expect_heard(other, "lease", "set expire expire");
  stage.world.run_for(Duration::millis(1'200));
  stage.expect_heard(other, "lease", "expired");
}

// The other region is cut off, so the expired keys stay in the index.
void notify_across_failover(uint64_t seed) {
  using region::Op;
  NotifiedStage stage(seed, 2, 3, "Kgx");
  stage.isolate(3, 5, true);
  const std::map<Bytes, uint64_t> ttls{{"before", 100}, {"during", 600}, {"after", 5'000}};
  for (const auto& [key, ttl_ms] : ttls) stage.write(0, Op::set, key, ttl_ms);
  const uint32_t old = stage.set(0, "other", "value"), other = (old + 1) % 3;
  stage.world.run_for(Duration::millis(400));
  stage.world.kill(old, true);
  stage.world.run_for(Duration::seconds(5));
  for (const auto& [key, ttl_ms] : ttls) stage.expect_heard(other, key, "expire expired");
  const auto gaps = [&](uint32_t machine) {
    return stage.status(machine)["pubsub"].value("notification_gaps", 0);
  };
  expect(gaps(other) + gaps((old + 2) % 3) > 0, "the failover is not counted");
  stage.world.start(old);
  stage.isolate(3, 5, false);
  stage.await_removals(ttls.size());
  for (const auto& [key, ttl_ms] : ttls) {
    stage.expect_heard(other, key, "");
    stage.expect_heard(3, key, "expire expired");
  }
}

// Keys expire and both regions write while the coordinator stops, and while it gets the partition back.
void notify_across_restart(uint64_t seed) {
  using region::Op;
  NotifiedStage stage(seed, 2, 3, "Ksx");
  World& world = stage.world;
  const uint32_t old = stage.set(0, "other", "value"), other = (old + 1) % 3;
  std::map<Bytes, Bytes> expected;
  const auto send = [&](uint32_t machine, region::Request&& request, const char* events) {
    const Bytes key = std::to_string(expected.size());
    expected[key] = events;
    request.key = key;
    world.request(machine, std::move(request), [](const region::Response*) {});
  };
  const auto write_until = [&](Duration every, const auto& is_done) {
    for (int step = 0; !is_done(step); ++step) {
      expect(step < 1'000, "the coordinator does not change");
      region::Request expiring{.op = Op::set};
      expiring.expiry = {region::Expiry::Kind::in, 30};
      send(other, std::move(expiring), "expired");
      for (const uint32_t machine : {other, 3U}) send(machine, {.op = Op::sadd, .args = {"a"}}, "sadd");
      world.run_for(every);
    }
  };
  write_until(Duration::millis(2), [](int step) { return step == 50; });
  world.drain(old);
  write_until(Duration::millis(2), [](int step) { return step == 100; });
  expect(stage.wait([&] { return !world.running(old); }), "the node does not stop");
  world.start(old);
  write_until(Duration::millis(40), [&](int) { return stage.set(other, "other", "value") == old; });
  world.run_for(Duration::seconds(5));
  for (const auto& [key, events] : expected) stage.expect_heard(other, key, events);
  expect(stage.status(old)["pubsub"]["notification_gaps"] == 0, "a handover counts as a gap");
}

// A returning node gets the partition back. Clients rewrite the expired keys before it has the handover.
void notify_after_late_handover(uint64_t seed) {
  using region::Op;
  constexpr int kRewritten = 20;
  NotifiedStage stage(seed, 1, 3, "Kx");
  World& world = stage.world;
  const uint32_t first = stage.set(0, "other", "value"), other = (first + 1) % 3;
  world.drain(first);
  expect(stage.wait([&] { return !world.running(first); }), "the node does not stop");
  uint32_t sender = 0;
  Bytes handover;
  world.network().loses = [&](uint32_t from, uint32_t, BytesView frame) {
    if (!handover.empty()) return false;
    const Bytes header = region::encode_header(region::decode_header(frame).value());
    Bytes rest = header;
    for (crdt::Reader reader(frame); reader.ok() && !reader.at_end();) {
      const Bytes message(reader.value());
      if (wan::type_of(message) == services::message_type::event_handover)
        handover = header + message;
      else
        rest += message;
    }
    if (handover.empty()) return false;
    sender = from;
    stage.send(from, first, rest);
    return true;
  };
  world.start(first);
  world.run_for(Duration::seconds(1));  // All links are up by then, and the handover is two seconds away.
  int keys = 0;
  for (; handover.empty(); ++keys) {
    expect(keys < 5'000, "the coordinator does not change");
    region::Request expiring{.op = Op::set, .key = std::to_string(keys)};
    expiring.expiry = {region::Expiry::Kind::in, 2};
    world.request(first, std::move(expiring), [](const region::Response*) {});
    world.run_for(Duration::millis(5));
  }
  world.run_for(Duration::millis(100));
  for (int i = keys - kRewritten; i < keys; ++i) stage.write(first, Op::set, std::to_string(i));
  stage.send(sender, first, handover);
  world.run_for(Duration::seconds(2));
  for (int i = keys - kRewritten; i < keys; ++i) stage.expect_heard(other, std::to_string(i), "expired");
}

// Each life of a key begins with `new`, and ends with either `del` or `expired`. The replies count the lives.
void notify_random_lives(uint64_t seed) {
  using region::Op;
  NotifiedStage stage(seed, 2, 1, "Kgxn");
  stage.isolate(1, 1, seed % 2 == 1);
  std::map<Bytes, Bytes> expected;
  std::map<Bytes, bool> lives;
  const auto note = [&](const Bytes& key, const char* event) {
    expected[key] += (expected[key].empty() ? "" : " ") + Bytes(event);
  };
  const auto found = [&](const Bytes& key, bool is_present) {
    if (std::exchange(lives[key], is_present) && !is_present) note(key, "expired");
    return is_present;
  };
  const auto expire = [&](const Bytes& key, uint64_t ttl_ms) {
    if (found(key, stage.write(0, Op::expire, key, ttl_ms).number == 1)) note(key, "expire");
  };
  for (int step = 0; step < 400; ++step) {
    stage.world.run_for(Duration::millis(static_cast<int64_t>(stage.dice.next() % 20)));
    const uint64_t number = stage.dice.next() % 6, action = stage.dice.next() % 10;
    const Bytes key = "k" + std::to_string(number);
    if (action == 0) {
      if (found(key, stage.write(0, Op::del, key).number == 1)) note(key, "del");
      lives[key] = false;
    } else if (action < 6) {
      expire(key, 1 + stage.dice.next() % 200);
    } else {
      const bool is_new = number < 2   ? stage.write(0, Op::add, key).value == "1"
                          : number < 4 ? stage.write(0, Op::sadd, key, 0, {"a"}).number == 1
                                       : stage.write(0, Op::hset, key, 0, {"a", "b"}).number == 1;
      if (!found(key, !is_new)) note(key, "new");
      lives[key] = true;
    }
  }
  for (const auto& [key, events] : expected)
    for (const uint64_t ttl_ms : {100U, 300U}) expire(key, ttl_ms);
  stage.world.run_for(Duration::millis(500));
  for (const auto& [key, events] : expected) {
    found(key, false);
    stage.expect_heard(0, key, events);
  }
  stage.isolate(1, 1, false);
  stage.await_removals(1);
  stage.world.run_for(Duration::seconds(5));
  for (const auto& [key, events] : expected) stage.expect_heard(0, key, "");
}

void keep_notification_setting(uint64_t seed) {
  using region::Op;
  NotifiedStage stage(seed, 1, 3);
  const auto expect_flags = [&](uint32_t machine, const std::string& when) {
    const auto bits = static_cast<uint32_t>(stage.call(machine, {.op = Op::event_flags}).number);
    expect(pubsub::EventFlags{bits}.letters() == "$K",
           stage.world.name(machine) + " lacks the setting " + when);
  };
  const auto restart_all = [&](const std::string& when) {
    for (uint32_t i = 0; i < 3; ++i)
      if (stage.world.running(i)) stage.world.kill(i, true);
    stage.world.start_all();
    expect_flags(1, when);
    expect(stage.wait([&] { return stage.world.serving(); }), "nobody serves");
    stage.set(0, when, "value");
    stage.world.run_for(Duration::millis(100));
    for (uint32_t i = 0; i < 3; ++i) {
      expect_flags(i, when);
      stage.expect_heard(i, when, "set");
    }
  };
  stage.world.kill(2, false);
  stage.call(0, {.op = Op::set_event_flags, .value = "K$"});
  restart_all("after a power failure");
  for (int i = 0; i < 40; ++i) stage.set(0, std::to_string(i), Bytes(16U << 10, 'x'));
  stage.world.kill(0, false);
  stage.world.wipe(0);
  restart_all("after checkpoints and a lost disk");
}

struct NotificationRun {
  std::string_view name;
  void (*run)(uint64_t seed);
};
constexpr std::array kNotificationRuns{
    NotificationRun{"notifications: deposed coordinator", notify_from_deposed},
    NotificationRun{"notifications: failover", notify_across_failover},
    NotificationRun{"notifications: late handover", notify_after_late_handover},
    NotificationRun{"notifications: random lives", notify_random_lives},
    NotificationRun{"notifications: setting", keep_notification_setting},
    NotificationRun{"notifications: no quorum", notify_without_quorum},
    NotificationRun{"notifications: planned restart", notify_across_restart},
};

}  // namespace

std::vector<std::string> notification_runs() {
  std::vector<std::string> names;
  names.reserve(kNotificationRuns.size());
  for (const NotificationRun& one : kNotificationRuns) names.emplace_back(one.name);
  return names;
}

std::optional<std::string> run_notifications(std::string_view name, uint64_t seed) {
  const auto* found = std::ranges::find(kNotificationRuns, name, &NotificationRun::name);
  if (found == kNotificationRuns.end()) return "there is no run named " + std::string(name);
  return what_fails([&] { found->run(seed); });
}

}  // namespace atolldb::sim
