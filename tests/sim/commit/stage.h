#pragma once
// The cluster of the scripted runs of commits across groups, with clients whose requests a run can hold back.

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/transaction_records.h"
#include "region/request/request_commit.h"
#include "tests/sim/commit/story.h"
#include "tests/sim/redis_client.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {

inline constexpr const char* kPreparedValue = "prepared-value";

// A client's commands, whose requests a run can hold back.
struct HeldCall {
  struct Held {
    region::Request request;
    OnResponse done;
  };
  std::function<bool(const region::Request&)> holds;
  uint32_t machine = 0;
  std::vector<region::Request> seen = {};
  std::vector<Held> held = {};
  std::optional<RedisReply> reply = {};
  bool is_alive = true;  // The client's node still renews its locks.

  bool has_reply(const std::vector<Bytes>& last_words) const {
    return reply && reply->is_done() && reply->words.size() >= last_words.size() &&
           std::equal(last_words.rbegin(), last_words.rend(), reply->words.rbegin());
  }
};

// The first region has three nodes. The keys `prepared` and `deciding` lie in partitions with different
// coordinators, and clients use the third node.
class TwoPhaseStage : public Stage {
 public:
  using Call = std::shared_ptr<HeldCall>;

  explicit TwoPhaseStage(uint64_t seed, uint32_t regions = 1, bool folds = false)
      : TwoPhaseStage(two_phase_options(seed, regions, folds)) {}
  explicit TwoPhaseStage(const WorldOptions& chosen) : Stage(chosen), redis_(world) {
    prepared_at = set(0, prepared, "old");
    for (int number = 0; deciding.empty() || deciding_at == prepared_at; ++number) {
      expect(number < 100, "one node coordinates all partitions");
      deciding = "deciding" + std::to_string(number);
      deciding_at = set(0, deciding, "old");
    }
    client_at = 3 - prepared_at - deciding_at;
    run_ms(1'000);
  }

  static WorldOptions two_phase_options(uint64_t seed, uint32_t regions, bool folds) {
    WorldOptions out = Stage::options(seed, regions, 3);
    out.partitions = 3;
    out.by_slots = true;
    if (folds) out.folds = kFastFolds;
    return out;
  }

  void share_commits(RedisClient::ForwardedRelay relay = {}) { redis_.share_commits(std::move(relay)); }
  void note_meeting(uint32_t machine, const Bytes& key) { redis_.note_meeting(machine, Key(key)); }
  void run_ms(int64_t ms) { world.run_for(Duration::millis(ms)); }

  // Returns when the port has replied, or when a tenth of a second has passed.
  Call start(uint32_t machine, const Bytes& lines, std::function<bool(const region::Request&)> holds = {}) {
    Call call = begin(machine, lines, std::move(holds));
    world.run_until([&] { return call->reply.has_value(); }, Duration::millis(100), Duration::millis(1));
    return call;
  }
  Call begin(uint32_t machine, const Bytes& lines, std::function<bool(const region::Request&)> holds = {}) {
    auto call = std::make_shared<HeldCall>(HeldCall{std::move(holds), machine});
    calls_.push_back(call);
    const auto relay = [this, at = call.get()](region::Request&& request, OnResponse&& done, BytesView name) {
      at->seen.push_back(request);
      if (at->holds && at->holds(request)) return at->held.push_back({std::move(request), std::move(done)});
      // Only the request of a named connection gets a second timeout for its inquiry.
      const bool is_forwarded = request.op == region::Op::forwarded_transaction;
      world.request(at->machine, std::move(request), std::move(done), is_forwarded ? name : BytesView());
    };
    redis_.send(
        machine, lines, [at = call.get()](const RedisReply& reply) { at->reply = reply; }, relay);
    return call;
  }
  void release(const Call& call) {
    call->holds = nullptr;
    for (HeldCall::Held& one : std::exchange(call->held, {}))
      world.request(call->machine, std::move(one.request), std::move(one.done));
  }
  void await(const Call& call) {
    expect(
        world.run_until([&] { return call->reply.has_value(); }, Duration::seconds(20), Duration::millis(1)),
        "a command gets no reply");
  }
  Bytes ask(uint32_t machine, const Bytes& line) {
    const Call call = start(machine, line);
    await(call);
    expect(call->reply->is_done(), line + " has failed: " + call->reply->error);
    return call->reply->words.empty() ? "" : call->reply->words.back();
  }

  static bool is_last_of(const region::Request& request, const Bytes& key) {
    return region::is_transaction(request.op) && request.key.bytes() == key && !region::stays_open(request);
  }
  // Returns when the transaction has come to its last request for `key`. That request is held back, and its
  // lock is renewed.
  Call hold_last(const Bytes& commands, const Bytes& key) {
    Call call = start(client_at, "MULTI\n" + commands + "\nEXEC",
                      [key](const region::Request& request) { return is_last_of(request, key); });
    expect(call->held.size() == 1, "the transaction does not come to its last request");
    renew_while_held(call);
    return call;
  }
  // Returns once `command` is prepared. The decision is held back.
  Call prepare(const Bytes& command) {
    return hold_last(command + "\nSET " + deciding + " " + decided_, deciding);
  }
  // The client's node stalls, so its locks expire.
  static void stall(const Call& call) {
    call->is_alive = false;
    call->holds = [](const region::Request&) { return true; };
  }
  Call prepare() { return prepare("SET " + prepared + " " + kPreparedValue); }
  void decide(const Call& call) {
    release(call);
    await(call);
    expect(call->reply->is_done(), "the transaction has failed: " + call->reply->error);
  }
  // The prepared group does not hear of the decision before it inquires.
  void lose_applies(const Call& call) {
    const Bytes id(region::name_of_transaction(call->seen.front()).substr(0, kTransactionIdBytes));
    world.network().loses = [this, id](uint32_t from, uint32_t to, BytesView frame) {
      return from == deciding_at && to == prepared_at && frame.find(id) != BytesView::npos;
    };
  }
  void await_failover(const Bytes& key_of_partition) {
    const auto serves = [&] {
      return start(client_at, "GET {" + key_of_partition + "}other")->has_reply({});
    };
    expect(world.run_until(serves, Duration::seconds(10)), "nobody takes over");
  }

  void settle() {
    world.network().loses = nullptr;
    for (uint32_t machine = 0; machine < world.machines(); ++machine)
      if (!world.running(machine)) world.start(machine);
    const auto is_clean = [this] {
      for (uint32_t machine = 0; machine < world.machines(); ++machine)
        if (stores_transaction_record(world, machine)) return false;
      return world.serving() && world.converged();
    };
    expect(wait(is_clean, Duration::seconds(30)), "records are left, or the replicas differ");
  }
  void expect_outcome(bool has_committed, const Bytes& value = kPreparedValue) {
    settle();
    for (const uint32_t machine : {client_at, world.machines() - 1}) {
      expect(ask(machine, "GET " + deciding) == (has_committed ? decided_ : "old"),
             "the deciding group has the wrong outcome");
      expect(ask(machine, "GET " + prepared) == (has_committed ? value : "old"),
             "the prepared group has another outcome than the deciding group");
    }
  }

  void expect_listed_conflict(const Bytes& key) {
    settle();
    for (uint32_t machine = 0; machine < world.machines(); ++machine)
      expect(nlohmann::json::parse(world.ask(machine, region::Op::inspect, key))["conflicts"] != 0,
             world.name(machine) + " does not list the conflict with a prepared update");
  }

  const Bytes prepared = "prepared";
  Bytes deciding;
  uint32_t prepared_at = 0, deciding_at = 0, client_at = 0;

 private:
  // The port regards a held request as sent, and no longer renews the lock of its group.
  void renew_while_held(const Call& call) {
    if (call->held.empty() || !call->is_alive) return;
    const region::Request& last = call->held.front().request;
    world.request(
        call->machine,
        region::request_to_settle(region::SettleAction::renew, last.key, region::name_of_transaction(last)),
        [](const region::Response*) {});
    world.at(world.now() + Duration::millis(500), [this, call] { renew_while_held(call); });
  }

  const Bytes decided_ = Bytes(20'000, 'd');  // The largest update decides.
  RedisClient redis_;
  std::vector<Call> calls_;
};

}  // namespace atolldb::sim
