#include "tests/sim/overload_runs.h"

#include <deque>
#include <map>

#include "region/request/request_transaction.h"
#include "tests/sim/redis_client.h"
#include "tests/sim/replica_stage.h"

namespace atolldb::sim {

namespace {

// Plays the client ports of machine y, which forwards its requests to x.
class OverloadStage : public ReplicaStage {
 public:
  static constexpr size_t kValueBytes = 64U << 10;
  static constexpr uint64_t kLinkBytesASecond = 64 * kValueBytes;

  struct Offer {
    Bytes key;
    region::Deferral deferral;
    Instant offered;
    std::optional<Instant> begun = {}, ended = {};
    bool is_done = false, is_refused = false;
  };

  explicit OverloadStage(uint64_t seed) : ReplicaStage(with_large_memtables(seed)) {}

  // Each call takes a millisecond.
  void offer(region::Request asked, region::Deferral deferral = region::Deferral::refusable,
             uint64_t connection = 0) {
    asked.deadline_ms = region::kDeadlineDefaultMs;
    offers.push_back({Bytes(asked.key.bytes()), deferral, world.now()});
    if (world.engine(y).must_defer(asked))
      world.engine(y).defer(
          now(), {std::to_string(offers.size() - 1), std::move(asked), {}, {}, deferral, connection});
    else
      begin(offers.back(), std::move(asked));
    world.run_for(Duration::millis(1));
  }
  region::Request next_write() const {
    return request(Op::set, std::to_string(offers.size()), Bytes(kValueBytes, 'v'));
  }
  void serve_for(Duration time) {
    for (const Instant end = world.now() + time; world.now() < end; world.run_for(Duration::millis(1)))
      while (auto next = world.engine(y).take_deferred(now())) {
        Offer& one = offers[std::stoul(next->route)];
        one.is_refused = next->is_refused;
        if (!one.is_refused) {
          begin(one, std::move(next->request));
          break;
        }
        one.ended = world.now();
      }
  }
  bool is_all_done() const { return std::ranges::all_of(offers, &Offer::is_done); }

  std::deque<Offer> offers;
  size_t most_in_flight = 0;

 private:
  static WorldOptions with_large_memtables(uint64_t seed) {
    WorldOptions out = options(seed);
    out.disk.memtable_bytes = 64U << 20;
    out.disk.log_segment_bytes = 8U << 20;
    return out;
  }
  Now now() { return world.clock(y).now(world.now()); }
  void begin(Offer& one, region::Request&& asked) {
    one.begun = world.now();
    most_in_flight = std::max(most_in_flight, ++in_flight_);
    world.request(y, std::move(asked), [this, &one](const region::Response* response) {
      --in_flight_;
      one.ended = world.now();
      one.is_done = response != nullptr && response->outcome == region::Outcome::done;
    });
  }

  size_t in_flight_ = 0;
};

// For five seconds, clients offer four times as much as the link to the coordinator carries.
void writes_exceed_capacity(uint64_t seed) {
  using region::Deferral;
  OverloadStage s(seed);
  const uint64_t elections = s.total("elections");
  s.world.slow_down(s.y, s.x, OverloadStage::kLinkBytesASecond);
  for (int i = 0; i < 1250; ++i) {
    s.offer(s.next_write(), i % 100 == 0 ? Deferral::wait : Deferral::refusable);
    s.serve_for(Duration::millis(3));
  }
  expect(std::ranges::count(s.offers, true, &OverloadStage::Offer::is_done) >= 256,
         "the throughput collapses");
  s.serve_for(Duration::seconds(5));
  Instant latest;
  for (const auto& one : s.offers) {
    expect(one.is_done || one.is_refused, "a write fails, or outlasts its timeout");
    expect(one.is_done || one.deferral != Deferral::wait, "a command is refused halfway");
    expect(one.is_done || s.held(s.x, one.key).empty(), "a refused write has an effect");
    expect(one.is_done || *one.ended - one.offered >= region::longest_wait(region::kDeadlineDefaultMs),
           "a write is refused although it could still be served");
    expect(one.is_done || *one.ended - one.offered < Duration::seconds(4), "BUSY comes late");
    if (one.begun)
      expect(std::exchange(latest, *one.begun) <= *one.begun, "a write overtakes an earlier write");
  }
  expect(!s.is_all_done(), "lasting overload causes no refusal");
  expect(s.status(s.y)["overloaded"] == true, "the status hides the overload");
  expect(s.total("elections") == elections, "the load causes an election");
}

// The link has room, but the event loop needs 16 ms for each write, in which four more writes arrive.
void writes_saturate_loop(uint64_t seed) {
  OverloadStage s(seed);
  s.world.slow_down(s.y, s.x, 2 * OverloadStage::kLinkBytesASecond);
  for (int i = 0; i < 100; ++i) s.offer(s.next_write());
  for (int turn = 0; turn < 630; ++turn) {
    for (int i = 0; i < 4 && turn < 330; ++i) s.offer(s.next_write());
    s.serve_for(Duration::millis(1));
    s.world.run_for(Duration::millis(turn < 330 ? 11 : 15));
  }
  for (const auto& one : s.offers) {
    expect(one.is_done || one.is_refused, "a write fails, or outlasts its timeout");
    expect(one.is_done || *one.ended - one.offered < Duration::millis(4600), "BUSY comes late");
  }
}

// For six seconds, one connection submits four times as much as the link carries.
void bulk_load_is_slowed(uint64_t seed) {
  OverloadStage s(seed);
  s.world.slow_down(s.y, s.x, OverloadStage::kLinkBytesASecond);
  for (int i = 0; i < 1500; ++i) {
    s.offer(s.next_write(), region::Deferral::refusable, 1);
    s.serve_for(Duration::millis(3));
  }
  expect(std::ranges::none_of(s.offers, &OverloadStage::Offer::is_refused), "a bulk load is refused");
}

// Many connections submit eight seconds of work, and then nothing more.
void burst_is_served(uint64_t seed) {
  OverloadStage s(seed);
  s.world.slow_down(s.y, s.x, OverloadStage::kLinkBytesASecond);
  for (int i = 0; i < 512; ++i) s.offer(s.next_write());
  s.serve_for(Duration::seconds(10));
  expect(s.is_all_done(), "a write of a single burst is refused");
}

// Sends scripts or transactions that increment one key, and returns their outcomes. Each of them pauses, and
// therefore needs a commit of its own. Only the requests of Redis clients are patient.
std::map<region::Outcome, size_t> queue_scripts(ReplicaStage& s, uint32_t machine, size_t count,
                                                uint32_t timeout_ms, bool are_patient) {
  const Bytes script = "for i=1,3000 do end return redis.call('INCR',KEYS[1])";
  const Bytes key = "counter" + std::to_string(s.dice.next());
  const auto outcomes = std::make_shared<std::map<region::Outcome, size_t>>();
  const auto left = std::make_shared<size_t>(count);
  for (size_t i = 0; i < count; ++i) {
    region::Request request =
        i % 2 == 0 ? s.request(region::Op::script, key, script)
                   : s.request(region::Op::transaction, key, "EVAL \"" + script + "\" 1 " + key + "\r\n");
    request.deadline_ms = timeout_ms;
    request.by_user = true;
    const auto note = [outcomes, left](const region::Response* response) {
      ++(*outcomes)[response != nullptr ? response->outcome : region::Outcome::unknown];
      --*left;
    };
    s.world.request(machine, std::move(request), note, are_patient ? std::to_string(1'000'000 + i) : Bytes());
  }
  expect(s.wait([&] { return *left == 0; }), "a script gets no reply");
  expect((*outcomes)[region::Outcome::unknown] == 0, "overload ends a write as UNKNOWN");
  expect(s.get(s.x, key) == std::to_string((*outcomes)[region::Outcome::done]),
         "a refused script has an effect");
  return *outcomes;
}

// The scripts need longer than their timeout, both at the coordinator's own port and after forwarding.
void scripts_exceed_capacity(uint64_t seed) {
  using region::Outcome;
  WorldOptions options = ReplicaStage::options(seed);
  options.clears.at_once_max = 1;
  ReplicaStage s(options);
  for (const uint32_t machine : {s.x, s.y, s.z}) s.world.set_sync_time(machine, Duration::millis(120));
  for (const uint32_t machine : {s.x, s.y}) {
    expect(queue_scripts(s, machine, 100, region::kDeadlineDefaultMs, true)[Outcome::rejected] == 0,
           "a script of a Redis client is refused while its queue moves");
    auto timed = queue_scripts(s, machine, 100, region::kDeadlineDefaultMs, false);
    expect(timed[Outcome::done] >= 10 && timed[Outcome::rejected] > 0,
           "scripts outlast their clients' timeouts");
    // The last script that begins has too little time left for its commit.
    for (const uint32_t timeout_ms : {400U, 440U, 480U}) queue_scripts(s, machine, 6, timeout_ms, true);
  }
  expect(s.status(s.x)["overloaded"] == true, "the status hides the long waits");
}

// The connection to the coordinator breaks while the scripts wait, so their inquiries queue behind them.
void inquiries_wait_behind_scripts(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed);
  options.clears.at_once_max = 1;
  ReplicaStage s(options);
  for (const uint32_t machine : {s.x, s.y, s.z}) s.world.set_sync_time(machine, Duration::millis(120));
  s.world.at(s.world.now() + Duration::seconds(1),
             [&s] { s.world.network().renew(s.world.now(), s.y, s.x); });
  const Instant began = s.world.now();
  expect(queue_scripts(s, s.y, 200, region::kDeadlineDefaultMs, true)[region::Outcome::rejected] == 0,
         "a script of a Redis client is refused after its connection has broken");
  expect(s.world.now() - began > Duration::seconds(15), "the scripts do not outlast an inquiry's timeout");
}

WorldOptions whole_databases(uint64_t seed) {
  WorldOptions out = ReplicaStage::options(seed);
  out.by_slots = true;
  out.whole_databases = UINT16_MAX;
  return out;
}

// Each script has a queue of its own, and waits for the key that all of them share.
void scripts_share_further_key(uint64_t seed) {
  constexpr size_t kScripts = 100;
  WorldOptions options = whole_databases(seed);
  options.clears.at_once_max = 1;
  ReplicaStage s(options);
  for (const uint32_t machine : {s.x, s.y, s.z}) s.world.set_sync_time(machine, Duration::millis(120));
  std::vector<ReplicaStage::Answer> answers;
  for (size_t i = 0; i < kScripts; ++i) {
    region::Request script = s.request(region::Op::script, std::to_string(i),
                                       "for i=1,3000 do end return redis.call('INCR',KEYS[2])");
    region::use_group(script, {});
    region::declare_key(script, script.key);
    region::declare_key(script, Key("counter"));
    script.deadline_ms = region::kDeadlineDefaultMs;
    answers.push_back(s.start(s.x, std::move(script), Duration::millis(1)));
  }
  s.world.run_for(Duration::seconds(7));
  const auto count = [&answers](region::Outcome outcome) {
    return std::ranges::count(answers, outcome, [](const auto& answer) { return answer->outcome; });
  };
  expect(count(region::Outcome::unknown) == 0, "overload ends a write as UNKNOWN");
  expect(count(region::Outcome::done) >= 10 && count(region::Outcome::rejected) > 0,
         "scripts outlast their clients' timeouts");
  expect(s.get(s.x, "counter") == std::to_string(count(region::Outcome::done)),
         "a refused script has an effect");
}

// Three requests arrive together. The first one keeps the event loop busy, so the second waits for a turn.
void transaction_waits_for_loop(uint64_t seed) {
  WorldOptions options = whole_databases(seed);
  options.clears.at_once_max = crdt::kClearedAtOnceMax;
  ReplicaStage s(options);
  RedisClient redis(s.world);
  RedisReply last;
  s.world.pause(s.x);
  redis.send(s.y, "MULTI\nSET busy 1\nEVAL \"for i=1,4000000 do end\" 1 busy\nEXEC",
             [](const RedisReply&) {});
  redis.send(s.y, "MULTI\nSET job new\nRPUSH log first\nEXEC", [](const RedisReply&) {});
  redis.send(s.y, "RPUSH log second", [&last](const RedisReply& reply) { last = reply; });
  s.world.run_for(Duration::millis(20));
  s.world.resume(s.x);
  s.world.run_for(Duration::seconds(1));
  expect(last.words == std::vector<Bytes>{"2"}, "a write overtakes a transaction at its further key");
}

// Many connections keep two seconds of work waiting.
void many_loaders_are_slowed(uint64_t seed) {
  OverloadStage s(seed);
  s.world.slow_down(s.y, s.x, OverloadStage::kLinkBytesASecond);
  for (int i = 0; i < 360; ++i) {
    s.offer(s.next_write());
    if (i >= 160) s.serve_for(Duration::millis(15));
  }
  expect(std::ranges::none_of(s.offers, &OverloadStage::Offer::is_refused), "a steady load is refused");
  expect(s.status(s.y)["overloaded"] == true, "the status hides the long waits");
}

void one_coordinator_lags(uint64_t seed) {
  WorldOptions options = Stage::options(seed, 1, 3);
  options.partitions = 8;
  Stage s(options);
  std::map<uint32_t, region::Request> write_for;
  for (int i = 0; i < 32; ++i)
    write_for[s.set(0, std::to_string(i), "v")] =
        ReplicaStage::request(region::Op::set, std::to_string(i), Bytes(OverloadStage::kValueBytes, 'v'));
  expect(write_for.size() == 3, "a node coordinates nothing");
  s.world.pause(1);
  for (int i = 0; i < 40; ++i)
    s.world.request(0, region::Request(write_for[1]), [](const region::Response*) {});
  s.world.run_for(Duration::millis(10));
  for (const auto& [machine, write] : write_for)
    expect(s.world.engine(0).must_defer(write) == (machine == 1), "a write depends on another node's window");
}

// The coordinator freezes, and a stalled disk delays the election.
void writes_meet_failover(uint64_t seed) {
  OverloadStage s(seed);
  s.world.pause(s.x);
  s.world.set_sync_time(s.z, Duration::seconds(5));
  for (int i = 0; i < 200; ++i) s.offer(s.next_write());
  s.serve_for(Duration::seconds(2));
  s.world.set_sync_time(s.z, Duration::millis(1));
  s.serve_for(Duration::seconds(5));
  expect(std::ranges::none_of(s.offers, &OverloadStage::Offer::is_refused), "a failover passes for overload");
  expect(s.offers.back().is_done, "writes wait after a failover");
}

// The first writes ask for three copies, which they cannot get.
void stuck_writes_fill_window(uint64_t seed) {
  OverloadStage s(seed);
  s.world.pause(s.z);
  for (int i = 0; i < 40; ++i) {
    region::Request write = s.next_write();
    write.w = 3;
    s.offer(std::move(write));
  }
  s.offer(ReplicaStage::request(region::Op::set, "small"));
  expect(s.offers.back().begun.has_value(), "a small write waits for large writes");
  s.offer(s.next_write());
  s.serve_for(Duration::millis(1200));
  expect(s.offers.back().is_done, "stuck writes block other writes");
}

// Only the first of the large keys has been read before.
void large_reads_take_turns(uint64_t seed) {
  OverloadStage s(seed);
  for (const char* key : {"0", "1"}) s.set(s.x, key, Bytes(4U << 20, 'v'));
  s.get(s.y, "0");
  s.world.slow_down(s.x, s.y, 64U << 20);
  for (int i = 0; i < 10; ++i) s.offer(ReplicaStage::request(region::Op::get, std::to_string(i % 2)));
  expect(s.most_in_flight == 1, "several large replies are built together");
  s.offer(ReplicaStage::request(region::Op::get, "key"));
  expect(s.offers.back().begun.has_value(), "a small read waits for admission");
  s.serve_for(Duration::seconds(2));
  expect(s.is_all_done(), "a large read fails");
  expect(s.most_in_flight <= 4, "more replies are built than can be delivered");
}

void link_is_full_of_replies(uint64_t seed) {
  using region::Op;
  OverloadStage s(seed);
  s.set(s.x, "large", Bytes(OverloadStage::kValueBytes, 'v'));
  s.world.unsent_news(s.x, s.y, 16U << 20);
  // With an explicit quorum, the reads are forwarded instead of using a barrier.
  region::Request hasty = ReplicaStage::request(Op::get, "large"),
                  small = ReplicaStage::request(Op::get, "key");
  hasty.r = small.r = 2;
  const auto large = s.start(s.y, hasty),
             write = s.start(s.y, ReplicaStage::request(Op::set, "large", "new"));
  expect(s.is_done(s.start(s.y, small)), "a small read waits for large replies");
  expect(!s.is_done(large) && !s.is_done(write), "a large read does not wait, or is overtaken on its key");
  s.world.unsent_news(s.x, s.y, 0);
  s.world.run_for(Duration::millis(20));
  expect(large->value.size() == OverloadStage::kValueBytes && s.is_done(write),
         "a paused key does not resume");

  s.set(s.x, "large", Bytes(8000, 'v'));  // This reply needs no confirmation, so it leaves once it is built.
  s.world.unsent_news(s.x, s.y, 16U << 20);
  hasty.deadline_ms = 50;
  const auto late = s.start(s.y, hasty);
  s.world.pause(s.x);
  s.world.run_for(Duration::millis(80));
  s.world.engine(s.x).handle_unsent(s.world.node(s.y), 0);
  s.world.resume(s.x);
  s.world.run_for(Duration::millis(50));
  expect(late->outcome == region::Outcome::rejected, "a reply is built after its timeout");
}

const std::map<std::string_view, void (*)(uint64_t)>& all_overload_runs() {
  static const std::map<std::string_view, void (*)(uint64_t)> kRuns{
      {"overload: writes", writes_exceed_capacity},
      {"overload: busy loop", writes_saturate_loop},
      {"overload: bulk load", bulk_load_is_slowed},
      {"overload: burst", burst_is_served},
      {"overload: scripts", scripts_exceed_capacity},
      {"overload: inquiries", inquiries_wait_behind_scripts},
      {"overload: further key", scripts_share_further_key},
      {"overload: deferred transaction", transaction_waits_for_loop},
      {"overload: failover", writes_meet_failover},
      {"overload: stuck writes", stuck_writes_fill_window},
      {"overload: large reads", large_reads_take_turns},
      {"overload: full link", link_is_full_of_replies},
      {"overload: many loaders", many_loaders_are_slowed},
      {"overload: one slow node", one_coordinator_lags}};
  return kRuns;
}

}  // namespace

std::vector<std::string> overload_runs() {
  std::vector<std::string> names;
  for (const auto& run : all_overload_runs()) names.emplace_back(run.first);
  return names;
}

std::optional<std::string> run_overload(std::string_view name, uint64_t seed) {
  return what_fails([&] { all_overload_runs().at(name)(seed); });
}

}  // namespace atolldb::sim
