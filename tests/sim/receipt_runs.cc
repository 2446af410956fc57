#include "tests/sim/receipt_runs.h"

#include <array>
#include <deque>

#include "region/request/request_move.h"
#include "region/request/request_receipt.h"
#include "region/resp/connection/request_order.h"
#include "tests/resp/encode.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

using region::Op;
using region::Outcome;

// One connection with a key of its own, and what a single server would hold in that key.
struct Pipeline {
  Bytes name;
  std::vector<Op> ops;
  std::optional<int64_t> number = {};
  std::deque<Bytes> items = {};
  std::vector<std::pair<region::Request, region::Response>> burst = {};
  size_t unanswered = 0;
  std::shared_ptr<resp::RequestOrder> order = {};

  Bytes shown() const { return number ? std::to_string(*number) : Bytes(); }
  Bytes increment() {
    number = number.value_or(0) + 1;
    return shown();
  }
  // Applies the request, and returns whether the reply is right.
  bool apply(const region::Request& request, const region::Response& reply) {
    switch (request.op) {
      case Op::add:
      case Op::hadd:
        return reply.value == increment();
      case Op::script:
        return reply.value == ":" + increment() + "\r\n";
      case Op::transaction:
        return reply.values == std::vector{":" + increment() + "\r\n"};
      case Op::set:
        if (number && request.condition == region::Condition::absent) return reply.number == 0;
        number = std::stoll(request.value);
        return reply.number == 1;
      case Op::sadd:
        return reply.number == (std::exchange(number, 1) ? 0 : 1);
      case Op::del:
      case Op::hdel:
      case Op::srem:
        return reply.number == (std::exchange(number, std::nullopt) ? 1 : 0);
      case Op::spop:
        return reply.values.size() == (std::exchange(number, std::nullopt) ? 1U : 0U);
      case Op::scard:
        return reply.number == number.value_or(0);
      case Op::rpush:
        items.push_back(request.args[0]);
        [[fallthrough]];
      case Op::llen:
        return reply.number == std::ssize(items);
      case Op::lpop:
        if (items.empty()) return reply.values.empty();
        if (reply.values != std::vector{items.front()}) return false;
        items.pop_front();
        return true;
      default:
        if (reply.value != shown() || reply.hidden != 0) return false;
        if (request.op == Op::getdel) number.reset();
        return true;
    }
  }
};

class PipelineRun : public Stage {
 public:
  explicit PipelineRun(const WorldOptions& chosen) : Stage(chosen) {
    // The first operation of each pipeline reads its key.
    pipelines_ = {{"Rstring", {Op::get, Op::add, Op::add, Op::set, Op::del, Op::getdel}},
                  {"Rplains", {Op::get, Op::set, Op::set, Op::set}},
                  {"Rresets", {Op::get, Op::set, Op::add}},
                  {"Rscript", {Op::get, Op::add, Op::script, Op::transaction}},
                  {"Rcounts", {Op::get, Op::add}},
                  {"Rfields", {Op::hget, Op::hadd, Op::hadd, Op::hdel}},
                  {"Rmember", {Op::scard, Op::sadd, Op::sadd, Op::srem, Op::spop}},
                  {"Rqueues", {Op::llen, Op::rpush, Op::lpop}}};
    port_.placement = world.topology().placement;
    port_.n = chosen.n;
    port_.r = chosen.r;
    port_.w = chosen.w;
    for (Pipeline& one : pipelines_) one.order = std::make_shared<resp::RequestOrder>(port_);
  }

  void run() {
    for (int round = 0; round < 3 && wrong_.empty(); ++round) {
      strike();
      expect(wait([this] { return world.serving() && world.converged(); }), "the replicas differ");
    }
    expect(wrong_.empty(), wrong_);
    for (Pipeline& one : pipelines_) {
      const region::Request read = draw(one, one.ops.front());
      expect(one.unanswered == 0, "a request has no answer");
      expect(one.apply(read, call(world.machines() - 1, region::Request(read))),
             one.name + " ends with another value");
      expect(call(0, {.op = Op::conflicts, .key = one.name}).values.empty(),
             "a write has come back as a conflict");
    }
  }

 private:
  Duration micros_below(uint64_t most) { return Duration::micros(static_cast<int64_t>(dice.below(most))); }

  // The clients' node is machine 0. It only pauses, for so long that it is deposed.
  void strike() {
    constexpr std::array kFaults{"pause", "cut", "stop", "power failure", "kill", "loss of the disk"};
    const auto victim = static_cast<uint32_t>(dice.below(world.options().nodes));
    const uint64_t kind = victim == 0 ? 0 : dice.below(6);
    const auto each_link = [&](void (World::*change)(uint32_t, uint32_t, bool)) {
      for (uint32_t other = 0; other < world.options().nodes; ++other)
        if (other != victim) (world.*change)(victim, other, true);
    };
    begin_load();
    trace("fault at " + world.name(victim) + ": " + kFaults.at(kind));
    if (kind == 0) world.pause(victim);
    if (kind == 1) each_link(&World::cut);
    if (kind == 2) world.drain(victim);
    if (kind > 2) world.kill(victim, kind == 3);
    if (kind == 5) world.wipe(victim);
    world.run_for(micros_below(victim == 0 ? 2'000'000 : 3'000'000));
    if (kind == 2) wait([&] { return !world.running(victim); });
    begin_load();
    trace("the fault ends");
    if (kind == 0) world.resume(victim);
    if (kind == 1) each_link(&World::join);
    if (kind >= 2) world.start(victim);
    world.run_for(Duration::seconds(6));
  }

  // The load is dense only around the faults, which keeps a run cheap.
  void begin_load() {
    load_ends_ = world.now() + Duration::millis(20);
    for (Pipeline& one : pipelines_) send_burst(one);
    world.run_for(micros_below(10'000));
  }

  region::Request draw(const Pipeline& pipeline, Op op) {
    region::Request out{.op = op, .key = pipeline.name, .by_user = true};
    const Bytes number = std::to_string(dice.below(1'000'000));
    if (op == Op::add || op == Op::hadd || op == Op::lpop || op == Op::spop) out.amount = 1;
    if (pipeline.ops.front() == Op::hget || pipeline.ops.front() == Op::scard) out.args = {Bytes(16, 'm')};
    if (op == Op::rpush) out.args = {number};
    if (op == Op::script) out.value = "return redis.call('INCR', KEYS[1])";
    if (op == Op::transaction) out.value = resp::encode({"INCR", pipeline.name});
    if (op != Op::set) return out;
    out.value = number;
    if (pipeline.name != "Rstring") return out;
    if (dice.chance(1, 3)) out.condition = region::Condition::absent;
    // A TTL closes the partition's fast path of INCR, so only some runs have one.
    if (world.options().seed % 4 == 1) out.expiry = {region::Expiry::Kind::in, 3'600'000};
    return out;
  }

  static std::string name_in_burst(const Pipeline& pipeline, uint32_t slot) {
    return pipeline.name + " #" + std::to_string(slot) + " " +
           std::string(region::info_of(pipeline.burst[slot].first.op).name);
  }

  void send_burst(Pipeline& pipeline) {
    if (pipeline.unanswered > 0 || world.now() >= load_ends_) return;
    pipeline.unanswered = 1 + dice.below(6);
    pipeline.burst.assign(pipeline.unanswered, {});
    std::vector<resp::Asked> asked;
    for (uint32_t slot = 0; slot < pipeline.burst.size(); ++slot) {
      pipeline.burst[slot].first = draw(pipeline, pipeline.ops[dice.below(pipeline.ops.size())]);
      trace(name_in_burst(pipeline, slot));
      asked.emplace_back(slot, 0, region::Request(pipeline.burst[slot].first), region::Who{});
      pipeline.order->admit(asked, resp::EntryKind::none, slot + 1 == pipeline.burst.size());
    }
    send_released(pipeline, std::move(asked));
  }

  void send_released(Pipeline& pipeline, std::vector<resp::Asked> asked) {
    pipeline.order->release(asked);
    for (resp::Asked& one : asked) {
      const auto heard = [this, &pipeline, slot = one.slot,
                          number = one.number](const region::Response* reply) {
        take_answer(pipeline,
                    {slot, number,
                     reply != nullptr ? *reply : region::uncertain(Errc::io, "the client's node has ended")});
      };
      world.request(0, std::move(one.request), heard, pipeline.name);
    }
  }

  void take_answer(Pipeline& pipeline, resp::RequestOrder::Answer answer) {
    std::vector<resp::RequestOrder::Answer> answers;
    if (pipeline.order->finish(answer.number, answer.response, answers)) answers.push_back(std::move(answer));
    for (auto& [slot, number, reply] : answers) {
      trace(name_in_burst(pipeline, slot) + " -> " +
            (reply.outcome == Outcome::done ? "done" : reply.message));
      pipeline.burst[slot].second = std::move(reply);
    }
    pipeline.unanswered -= answers.size();
    send_released(pipeline, {});
    if (pipeline.unanswered > 0) return;
    check_burst(pipeline);
    send_burst(pipeline);
  }

  // With slots, no request may fail. A cluster without slots has no bundles, and may reject a request that
  // has had no effect if a later request of its pipeline was answered. One of the two must be a write.
  void check_burst(Pipeline& pipeline) {
    for (auto at = pipeline.burst.begin(); at != pipeline.burst.end() && wrong_.empty(); ++at) {
      const auto& [request, reply] = *at;
      const auto overtakes = [&at](const auto& later) {
        return later.second.outcome == Outcome::done &&
               !(region::is_read(at->first.op) && region::is_read(later.first.op));
      };
      const bool is_overtaken = !world.options().by_slots && reply.outcome == Outcome::rejected &&
                                reply.code == Errc::timeout &&
                                std::any_of(at, pipeline.burst.end(), overtakes);
      if (is_overtaken || (reply.outcome == Outcome::done && pipeline.apply(request, reply))) continue;
      wrong_ = std::string(region::info_of(request.op).name) + " of " + pipeline.name +
               " has a wrong reply at " + std::to_string(world.now().ns / 1'000'000) + " ms: " + reply.value +
               reply.message;
    }
  }

  resp::Node port_;
  std::vector<Pipeline> pipelines_;
  Instant load_ends_;
  std::string wrong_;
};

// A client that names its own writes, as the C++ library does.
class InquiringClient : public Stage {
 public:
  explicit InquiringClient(uint64_t seed)
      : Stage(seed, 1, 3), leader(set(0, "key", "5")), other((leader + 1) % 3) {}

  region::Request guarded(Op op) {
    const uint64_t now_ms = call(other, {.op = Op::ping}).stamp_ms;
    return {.op = op,
            .key = "key",
            .amount = op == Op::add ? 1 : 0,
            .id = region::make_receipt_id({}, world.node(0), now_ms, dice.next())};
  }
  std::shared_ptr<region::Response> begin(uint32_t machine, region::Request request,
                                          BytesView connection = {}) {
    auto kept = std::make_shared<region::Response>(region::uncertain(Errc::io, "there is no answer"));
    world.request(
        machine, std::move(request),
        [kept](const region::Response* reply) {
          if (reply != nullptr) *kept = *reply;
        },
        connection);
    return kept;
  }
  // Returns the value of the write's reply, "cancelled" or "unknown".
  Bytes inquire(uint32_t machine, const region::Request& write) {
    const auto response = begin(machine, region::inquiry_about(write));
    world.run_for(Duration::seconds(1));
    expect(region::ends_inquiry(*response), "an inquiry has failed: " + response->message);
    const auto reply = region::reply_from_inquiry(std::move(*response));
    return !reply ? "cancelled" : reply->outcome == Outcome::done ? reply->value : "unknown";
  }
  void restart_leader(bool with_empty_disk) {
    if (world.running(leader)) world.kill(leader, false);
    if (with_empty_disk) world.wipe(leader);
    world.start(leader);
    world.run_for(Duration::seconds(10));
    expect(call(other, {.op = Op::route, .key = "key"}).node == world.node(leader), "the leader is not back");
  }
  Bytes value() { return call(other, {.op = Op::get, .key = "key"}).value; }

  const uint32_t leader, other;
};

}  // namespace

void pipelines_survive_failovers(uint64_t seed) {
  WorldOptions options = Stage::options(seed, seed % 7 == 0 ? 2 : 1, seed % 5 == 0 ? 5 : 3);
  if (seed % 3 == 0) options.nodes = options.zones = 5;
  options.partitions = 4;
  options.by_slots = seed % 2 == 0;
  options.disk.memtable_bytes = 64U << 10;
  PipelineRun(options).run();
}

void missed_write_returns(uint64_t seed) {
  InquiringClient at(seed);
  const region::Request write = at.guarded(Op::add);
  at.world.network().loses = [&](uint32_t from, uint32_t, BytesView) { return from == at.leader; };
  at.begin(at.leader, write);
  at.world.run_for(Duration::millis(50));
  at.world.kill(at.leader, false);
  at.world.network().loses = nullptr;
  at.world.run_for(Duration::seconds(2));
  expect(at.inquire(at.other, write) == "cancelled", "a missed write is not cancelled");
  expect(at.call(at.other, at.guarded(Op::add)).value == "6", "the repeated write has another reply");
  at.restart_leader(false);
  expect(at.value() == "6", "a write has taken effect twice");
  expect(at.inquire(at.other, write) == "cancelled", "a superseded write has a receipt");
}

// A late SET would lie beneath the increment, where no later write has removed it.
void missed_set_returns(uint64_t seed) {
  InquiringClient at(seed);
  at.world.network().loses = [&](uint32_t from, uint32_t, BytesView) { return from == at.leader; };
  const auto reply = at.begin(at.other, {.op = Op::set, .key = "key", .value = "10", .by_user = true});
  at.world.run_for(Duration::millis(50));
  at.world.kill(at.leader, false);
  at.world.network().loses = nullptr;
  at.world.run_for(Duration::seconds(3));
  expect(reply->outcome == Outcome::done && at.value() == "10", "a missed SET has failed: " + reply->message);
  at.call(at.other, at.guarded(Op::del));
  at.call(at.other, at.guarded(Op::add));
  at.restart_leader(false);
  expect(at.value() == "1", "an answered SET has come back");
}

namespace {
// Each region's write is pending when the write of the other region arrives. The rounds take turns at `ops`.
void pending_writes_cross(uint64_t seed, const std::vector<Op>& ops) {
  WorldOptions options = Stage::options(seed, 2, 3);
  options.network.distance_us.assign(2, std::vector<int64_t>(2, 2'000));
  Stage at(options);
  for (int64_t round = 0; round < 40; ++round) {
    const Bytes key = "key" + std::to_string(round);
    const Op op = ops[static_cast<size_t>(round) % ops.size()];
    const std::vector<Bytes> item(op == Op::set ? 0 : 1, "item");
    const auto write = [&](uint32_t value) {
      region::Request request{.op = op, .key = key, .args = item, .by_user = true};
      (item.empty() ? request.value : request.args.emplace_back()) = std::to_string(value);
      return request;
    };
    at.call(0, write(9));
    at.world.run_for(Duration::millis(200));
    for (const uint32_t machine : {0U, 3U}) {
      at.world.request(machine, write(machine), [](const region::Response*) {});
      at.world.run_for(Duration::micros(250 * round));
    }
    at.world.run_for(Duration::millis(200));
    const auto siblings = [&](uint32_t machine) {
      return at.call(machine, {.op = Op::siblings, .key = key, .args = item}).values;
    };
    expect(!siblings(0).empty(), "the writes have left no value");
    expect(siblings(0) == siblings(3), "a write has replaced a value that it had not seen");
  }
  expect(at.wait([&] { return at.world.converged(); }, Duration::seconds(4)), "the replicas differ");
}
}  // namespace

void pending_sets_cross(uint64_t seed) { pending_writes_cross(seed, {Op::set}); }
void pending_items_cross(uint64_t seed) { pending_writes_cross(seed, {Op::hset, Op::zadd}); }

// Moves of different members share their updates, and each of them is answered across a failover.
void moves_survive_failover(uint64_t seed) {
  constexpr int64_t kMoves = 8;
  InquiringClient at(seed);
  at.call(at.other, {.op = Op::del, .key = "key"});
  std::vector<region::Request> removals;
  for (int64_t i = 0; i < kMoves; ++i) {
    region::Request step{.op = Op::sadd, .key = "key", .args = {std::to_string(i)}, .by_user = true};
    at.call(at.other, region::Request(step));
    step.op = Op::sismember;
    step.value.assign(region::kMoveNameBytes, step.args.front().front());
    region::MoveStepArg::set(step, region::MoveStep::hold);
    const auto held = at.begin(at.other, step, "Rmover" + step.args.front());
    at.world.run_for(Duration::millis(20));
    expect(held->number == 1, "a move has got no hold");
    step.value += held->value;
    step.op = Op::srem;
    region::MoveStepArg::set(step, region::MoveStep::finish);
    removals.push_back(std::move(step));
  }
  at.world.network().loses = [&](uint32_t from, uint32_t to, BytesView) {
    return from == at.leader && to == at.other;
  };
  std::vector<std::shared_ptr<region::Response>> replies;
  replies.reserve(removals.size());
  for (const region::Request& removal : removals)
    replies.push_back(at.begin(at.other, removal, "Rmover" + removal.args.front()));
  at.world.run_for(Duration::micros(static_cast<int64_t>(at.dice.below(8'000))));
  at.world.kill(at.leader, false);
  at.world.run_for(Duration::seconds(3));
  for (const auto& reply : replies)
    expect(reply->outcome == Outcome::done && reply->number == 1, "a move has failed: " + reply->message);
  expect(at.call(at.other, {.op = Op::scard, .key = "key"}).number == 0, "a moved member has stayed");
}

void write_arrives_after_inquiry(uint64_t seed) {
  InquiringClient at(seed);
  const region::Request pending = at.guarded(Op::add), delayed = at.guarded(Op::add);
  at.begin(at.leader, pending);
  expect(at.inquire(at.leader, pending) == "6", "an inquiry misses a pending write");
  region::Request of_another_key = pending;
  of_another_key.key.move_to(1);
  expect(at.inquire(at.leader, of_another_key) == "cancelled", "an inquiry reads the receipt of another key");
  expect(at.inquire(at.leader, delayed) == "cancelled", "a write that has not arrived is not cancelled");
  at.restart_leader(false);
  for (int minute = 0; minute < 2; ++minute) {
    at.begin(at.leader, delayed);
    at.world.run_for(Duration::seconds(70));
    expect(at.value() == "6", "a cancelled write has taken effect");
  }
}

void receipts_move_and_expire(uint64_t seed) {
  InquiringClient at(seed);
  const Bytes job(1U << 20, 'j');
  std::vector<region::Request> writes;
  for (const Bytes& value : {job, job + job + job, Bytes("small")}) {
    at.set(at.leader, "key", value);
    at.call(at.leader, region::Request(writes.emplace_back(at.guarded(Op::getdel))));
  }
  at.world.run_for(Duration::seconds(2));
  at.restart_leader(true);
  expect(at.inquire(at.other, writes[0]) == job && at.inquire(at.other, writes[2]) == "small",
         "a sync has lost a receipt");
  expect(at.inquire(at.other, writes[1]) == "unknown", "a reply above the limit is kept, or is denied");
  for (int i = 0; i < 3; ++i) at.set(at.leader, "key", job);  // These writes cause a checkpoint.
  at.restart_leader(false);
  expect(at.inquire(at.other, writes[2]) == "small", "a checkpoint has lost the newest receipt");
  expect(at.inquire(at.other, writes[0]) != "cancelled", "a receipt from before a checkpoint is denied");
  at.world.run_for(Duration::seconds(70));
  expect(at.inquire(at.other, writes[2]) == "unknown", "an old receipt is kept, or is denied");
}

// The loss is too short for any node to be suspected, so only the timeout reveals it.
void reply_is_lost_silently(uint64_t seed) {
  InquiringClient at(seed);
  at.world.network().loses = [&](uint32_t from, uint32_t to, BytesView) {
    return from == at.leader && to == at.other;
  };
  const auto reply =
      at.begin(at.other, {.op = Op::add, .key = "key", .amount = 1, .by_user = true}, "Rpipeln");
  at.world.run_for(Duration::millis(100));
  at.world.network().loses = nullptr;
  at.world.run_for(Duration::seconds(7));
  expect(reply->value == "6" && at.value() == "6", "a lost reply is not fetched: " + reply->message);
}

// The old coordinator has applied a write that its successor inherits as pending. It returns during the
// takeover and hands in the outcome, so the successor never applies that write by a commit of its own.
void outcome_arrives_in_takeover(uint64_t seed) {
  for (int64_t delay_us = 0; delay_us <= 600; delay_us += 100) {
    InquiringClient at(seed);
    at.world.network().loses = [&](uint32_t from, uint32_t, BytesView frame) {
      return from == at.leader && frame.find("inherited") == BytesView::npos;
    };
    at.call(at.leader, {.op = Op::set, .key = "key", .value = "inherited", .by_user = true});
    at.world.pause(at.leader);
    at.world.network().loses = nullptr;
    const std::string takeover =
        "coordinates partition=" +
        std::to_string(raw(at.world.topology().placement.place(Key("key")).partition));
    uint32_t successor = at.leader;
    at.world.on_line = [&](Instant, uint32_t machine, LogLevel, std::string_view line) {
      if (line.starts_with(takeover)) successor = machine;
    };
    expect(at.world.run_until([&] { return successor != at.leader; }, Duration::seconds(3),
                              Duration::micros(50)),
           "nobody takes over");
    at.world.on_line = nullptr;
    const auto read = at.begin(successor, {.op = Op::get, .key = "key"});
    at.world.run_for(Duration::micros(delay_us));
    at.world.resume(at.leader);
    at.world.run_for(Duration::millis(500));
    expect(read->value == "inherited", "a request still waits for a write that has been applied");
  }
}

void lost_write_is_overtaken(uint64_t seed) {
  InquiringClient at(seed);
  at.world.network().loses = [&](uint32_t from, uint32_t, BytesView) { return from == at.other; };
  const auto first = at.begin(at.other, {.op = Op::del, .key = "key", .by_user = true}, "Rpipeln");
  const auto apart =
      at.begin(at.other, {.op = Op::add, .key = "key", .amount = 10, .by_user = true}, "Rothers");
  const auto unread = at.begin(at.other, {.op = Op::del, .key = "key", .by_user = true}, "Rreader");
  at.world.run_for(Duration::millis(10));
  at.world.network().loses = nullptr;
  at.begin(at.other, {.op = Op::add, .key = "key", .amount = 1, .by_user = true}, "Rpipeln");
  const auto read = at.begin(at.other, {.op = Op::get, .key = "key", .by_user = true}, "Rreader");
  at.world.run_for(Duration::millis(50));
  at.world.kill(at.leader, false);
  at.world.run_for(Duration::seconds(3));
  expect(!read->found || unread->outcome == Outcome::rejected, "a read has missed an earlier write");
  expect(first->outcome == Outcome::rejected && apart->value == "16" && at.value() == "16",
         "a pipeline has lost its order");
}

}  // namespace atolldb::sim
