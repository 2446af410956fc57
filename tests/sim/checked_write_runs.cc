#include "tests/sim/checked_write_runs.h"

#include <map>
#include <set>

#include "region/request/arguments.h"
#include "region/request/write_checks.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

using region::CheckResult;
using region::Op;

class RetryingClients : public Stage {
 public:
  static constexpr uint32_t kReplicas = 3;

  explicit RetryingClients(uint64_t seed) : Stage(with_spare(seed)) {}

  static region::Request checked(const Bytes& name, const region::Request& write,
                                 region::WriteChecks checks = {}) {
    checks.record_id = region::record_id_of({}, "user", name);
    checks.fingerprint = region::fingerprint_of_parts({write.value});
    return region::checked_write({.by_user = true}, write, checks);
  }
  static region::Request increment(int number) {
    return checked(std::to_string(number), {.op = Op::add, .key = "counter", .amount = 1});
  }

  void send_copies() {
    for (const int end = sent_ + 4; sent_ < end; ++sent_) {
      for (uint32_t machine = 0; machine < kReplicas; ++machine)
        world.request(machine, increment(sent_), [this, number = sent_](const region::Response* response) {
          if (response != nullptr && response->outcome == region::Outcome::done) note(number, *response);
        });
      world.run_for(Duration::micros(static_cast<int64_t>(dice.below(600))));
    }
  }

  void retry_all(uint32_t machine) {
    for (int number = 0; number < sent_; ++number) {
      note(number, call(machine, increment(number)));
      expect(replies_[number].size() == 1, "the copies of a request have different replies");
    }
    expect(call(machine, {.op = Op::get, .key = "counter"}).value == std::to_string(sent_),
           "an increment has not counted exactly once");
  }

  void lose_coordinator(bool pauses) {
    const uint32_t leader = world.machine(call(0, {.op = Op::get, .key = "counter"}).node);
    send_copies();
    pauses ? world.pause(leader) : world.kill(leader, true);
    send_copies();
    world.run_for(Duration::seconds(3));
    retry_all((leader + 1) % kReplicas);
    pauses ? world.resume(leader) : world.start(leader);
    settle();
  }

  void lose_all_power() {
    send_copies();
    for (uint32_t machine = 0; machine < kReplicas; ++machine) world.kill(machine, true);
    for (uint32_t machine = 0; machine < kReplicas; ++machine) world.start(machine);
    settle();
    retry_all(0);
  }

  // The spare machine becomes the only replica, so it must have received all records.
  void move_to_spare() {
    topology::Topology file = world.revision().file;
    topology::Region& home = file.regions[0];
    home.n = home.r = home.w = 1;
    home.nodes = {world.node(kReplicas)};
    file.nodes = {world.topology().nodes[kReplicas]};
    expect(world.apply(file, 0), "the topology file is refused");
    world.apply_again();
    send_copies();
    expect(wait([this] { return world.has_arrived(); }), "the ring change does not end");
    retry_all(kReplicas);
  }

 private:
  static WorldOptions with_spare(uint64_t seed) {
    WorldOptions out = options(seed, 1, kReplicas);
    out.nodes += out.spares = 1;
    out.by_slots = seed % 2 == 0;
    return out;
  }
  void note(int number, const region::Response& response) {
    replies_[number].insert(response.values.at(region::kCheckedReplyAt));
  }
  void settle() {
    expect(wait([this] { return world.serving() && world.converged(); }), "the replicas differ");
  }

  int sent_ = 0;
  std::map<int, std::set<Bytes>> replies_;
};

void reply_record_expires(RetryingClients& at) {
  const auto remove = [&at] {
    return check_result_of(
        at.call(0, RetryingClients::checked("brief", {.op = Op::del, .key = "none"}, {.kept_ms = 500})));
  };
  const size_t rows = at.world.rows_stored(0);
  expect(remove() == CheckResult::ran, "a new idempotency key is known");
  expect(remove() == CheckResult::replayed, "a write without effect has no record");
  at.world.run_for(Duration::millis(510));
  expect(remove() == CheckResult::ran, "a record outlives its TTL");
  expect(at.wait([&] { return at.world.rows_stored(0) <= rows; }), "an expired record stays on the disk");
}

}  // namespace

void retries_get_original_replies(uint64_t seed) {
  RetryingClients at(seed);
  reply_record_expires(at);
  const auto replace = [&at](const Bytes& value) {
    const region::WriteChecks if_old{.preconditions = {{region::entity_tag_of("old")}, {}}};
    return at.call(1,
                   RetryingClients::checked("swap", {.op = Op::set, .key = "key", .value = value}, if_old));
  };
  expect(replace("new").values.at(region::kCheckedReplyAt).empty(), "an absent key matches an entity tag");
  at.set(0, "key", "old");
  at.lose_coordinator(false);
  at.lose_coordinator(true);
  at.lose_all_power();
  replace("new");
  expect(at.call(0, {.op = Op::get, .key = "key"}).value == "old", "a refused write has taken effect later");
  expect(check_result_of(replace("other")) == CheckResult::reused, "another request passes as a retry");
  at.move_to_spare();
}

void context_names_own_write(uint64_t seed) {
  RetryingClients at(seed);
  const auto put = [](const Bytes& value) {
    region::Request request = RetryingClients::checked(value, {.op = Op::set, .key = "key", .value = value});
    region::arg::WantsContext::set(request, true);
    return request;
  };
  std::map<Bytes, Bytes> value_by_context;
  for (const char* value : {"a", "b", "c", "d"})
    at.world.request(0, put(value), [&value_by_context, value](const region::Response* response) {
      if (response != nullptr) value_by_context[response->values.at(region::kCheckedContextAt)] = value;
    });
  at.world.run_for(Duration::millis(200));
  expect(value_by_context.size() == 4, "two writes have the same context");
  for (const auto& [context, value] : value_by_context)
    expect(at.call(1, put(value)).values.at(region::kCheckedContextAt) == context,
           "a retry has another context");
  const region::Response last = at.call(2, {.op = Op::siblings, .key = "key"});
  expect(last.values == std::vector{region::kSibling + value_by_context[last.value]},
         "the context of the last write differs from that of a read");
}

}  // namespace atolldb::sim
