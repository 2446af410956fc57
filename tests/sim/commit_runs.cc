#include "tests/sim/commit_runs.h"

#include <map>

#include "crdt/deltas/delta.h"
#include "region/core/state/script_turns.h"
#include "region/request/request_backup.h"
#include "region/request/request_list.h"
#include "tests/sim/arrival_runs.h"
#include "tests/sim/disk_share_runs.h"
#include "tests/sim/lane_runs.h"
#include "tests/sim/node_stream_runs.h"
#include "tests/sim/paced_runs.h"
#include "tests/sim/replica_stage.h"
#include "tests/sim/session_runs.h"

namespace atolldb::sim {
namespace {

// Machine x has logged a SET of "key", which reaches no other replica.
class UncommittedWrite : public ReplicaStage {
 public:
  explicit UncommittedWrite(uint64_t seed) : ReplicaStage(options(seed)) {
    withhold("uncommitted");
    expect(!is_done(start(x, request(Op::set, "key", "uncommitted"))), "one replica commits a write");
  }
};

// The network loses the frames in which a coordinator replicates an update for which `is_withheld` holds.
void withhold_updates(ReplicaStage& s, const std::function<bool(const Dot&)>& is_withheld) {
  s.world.network().loses = [is_withheld](uint32_t, uint32_t, BytesView frame) {
    const ReplicaMessages found(frame);
    for (const region::Append& append : found.appends)
      for (const region::Entry& entry : append.entries)
        if (is_withheld(crdt::decode_head(entry.delta).value().dot)) return true;
    return false;
  };
}

void read_waits(uint64_t seed) {
  UncommittedWrite s(seed);
  const auto read = s.start(s.x, s.request(region::Op::get, "key"));
  const auto watch = s.start(s.x, s.request(region::Op::watch, "key"));
  expect(!s.is_done(read), "a read shows a write that a failover may lose");
  expect(!s.is_done(watch), "a watch begins on a write that a failover may lose");
  s.converge();
  expect(read->value == "uncommitted" && s.is_done(watch),
         "a read or a watch does not go on after the commit");
}

// The program copies the uncommitted value in another form. A failover could keep the copy and lose the
// original.
void program_waits(uint64_t seed, region::Op op) {
  const Bytes script = "redis.call('SET',KEYS[1],redis.call('GET',KEYS[1]):upper())";
  UncommittedWrite s(seed);
  bool has_run = false;
  s.world.network().on_send = [&has_run](Instant, uint32_t, uint32_t, BytesView frame) {
    has_run = has_run || frame.find("UNCOMMITTED") != BytesView::npos;
  };
  s.start(s.x, s.request(op, "key", op == region::Op::script ? script : "EVAL \"" + script + "\" 1 key\r\n"));
  expect(!has_run, "a script or transaction runs on a write that a failover may lose");
  s.converge();
  expect(s.get(s.x, "key") == "UNCOMMITTED", "a script or transaction does not run after the commit");
}

// More scripts pause than a node keeps in memory, and further scripts follow on each key. Half of the scripts
// run inside transactions.
void scripts_pause(uint64_t seed) {
  const Bytes script = "redis.call('INCR',KEYS[1]) for i=1,ARGV[1] do end";
  constexpr size_t kKeys = 2 * region::ScriptTurns::kPausedMax;
  WorldOptions options = ReplicaStage::options(seed);
  options.clears.at_once_max = 10;
  ReplicaStage s(options);
  std::vector<ReplicaStage::Answer> answers;
  for (const Bytes rounds : {"50000", "1", "50000"})
    for (size_t i = 0; i < kKeys; ++i) {
      const Bytes key = std::to_string(i);
      region::Request request = s.request(region::Op::script, key, script);
      request.args = {rounds};
      if (i % 2 == 0)
        request = s.request(region::Op::transaction, key,
                            "EVAL \"" + script + "\" 1 " + key + " " + rounds + "\r\n");
      answers.push_back(s.start(s.x, std::move(request), {}));
    }
  expect(s.wait([&] { return std::ranges::all_of(answers, ReplicaStage::is_done); }),
         "a paused script does not end");
  for (size_t i = 0; i < kKeys; ++i)
    expect(s.get(s.x, std::to_string(i)) == "3", "a paused script does not take effect exactly once");
}

// While a script is paused, the second region writes the script's key, and then another key (rule 23).
void update_meets_busy_key(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed, 2);
  options.clears.at_once_max = 1;
  ReplicaStage s(options);
  s.set(s.x, "key", "old" + Bytes(2'000, '.'));  // A draft would keep a copy of a smaller value.
  s.converge();
  const auto script = s.start(s.x, s.request(region::Op::script, "key",
                                             "local first = redis.call('GET',KEYS[1]) for i=1,1000000 do end "
                                             "return first:sub(1,3) .. redis.call('GET',KEYS[1])"));
  for (const char* key : {"key", "other"}) s.set(s.world.machine(1, 0), key, "new");
  s.world.run_until([&] { return s.held(s.x, "other") == "new"; }, Duration::seconds(10),
                    Duration::millis(20));
  expect(!s.is_done(script), "an update of another key has waited for a script");
  s.wait([&] { return s.is_done(script); });
  expect(script->value.find("oldold") != Bytes::npos, "a script has seen its key change: " + script->value);
  s.converge();
  expect(s.holders("key", "new") == 6, "an update that was passed is lost");
}

// Machine y forwards a DEL that finds nothing, and then a read. Both carry its promise (rule 37).
void write_changes_nothing(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed));
  const auto write = s.start(s.y, s.request(region::Op::del, "absent"), {});
  const auto read = s.start(s.y, s.request(region::Op::get, "absent"), {});
  s.world.run_until([&] { return s.is_done(read); }, Duration::seconds(1), Duration::micros(10));
  expect(s.is_done(read) && s.is_done(write), "a write without effect is answered after a later read");
}

// A DEL that finds nothing begins a batch, in which an old client's SET and DEL cancel each other out.
void unguarded_writes_cancel_out(uint64_t seed) {
  using region::Op;
  WorldOptions options = ReplicaStage::options(seed);
  options.keep_facts = true;
  ReplicaStage s(options);
  for (int i = 0; i < 2; ++i) s.start(s.x, s.request(Op::del, "key"), {});
  s.world.use_old_clients();
  const auto write = s.start(s.x, s.request(Op::set, "key", "brief"), {});
  s.start(s.x, s.request(Op::del, "key"));
  expect(
      s.is_done(write) && std::ranges::count(s.world.facts().updates(), Bytes("brief"), &Update::value) == 1,
      "a write is acknowledged without a commit");
}

// A client of y waits for an item. A push and a rival's pop queue up behind two other writes (rule 43).
void rival_follows_push(uint64_t seed, bool does_woken_pop) {
  using region::Op;
  ReplicaStage s(ReplicaStage::options(seed));
  const auto wait = s.start(s.y, {.op = Op::await_items,
                                  .value = region::Wait{.connection = 1}.encode(),
                                  .args = {"jobs"},
                                  .by_user = true});
  for (const Op op : {Op::add, Op::del}) s.start(s.x, s.request(op, "jobs"), {});
  s.start(s.x, {.op = Op::rpush, .key = "jobs", .args = {"job"}}, {});
  region::Request pop{.op = Op::lpop, .key = "jobs", .amount = 1};
  const auto rival = s.start(s.x, pop, Duration::millis(100));
  expect(s.is_done(wait), "a push does not wake the waiting client");
  pop.passes_holds = true;
  if (does_woken_pop)
    expect(s.call(s.y, std::move(pop)).values.size() == 1, "a later pop has taken a woken client's item");
  s.world.run_for(Duration::millis(does_woken_pop ? 20 : 500));
  expect(s.is_done(rival) && rival->values.empty() == does_woken_pop,
         "the hold for a woken client does not end");
}

// An increment of the second region has reached only x.
void sum_waits(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed, 2));
  // Replicas would log a guarded increment only after the other region's increment (rule 48).
  if (seed % 2 == 1) s.world.use_old_clients();
  s.world.network().loses = [&s](uint32_t from, uint32_t, BytesView frame) {
    const auto is_foreign = [&s](const region::Entry& entry) {
      return crdt::decode_head(entry.delta).value().dot.actor.node != s.world.node(s.x);
    };
    const ReplicaMessages found(frame);
    return from == s.x && std::ranges::any_of(found.appends, [&](const region::Append& append) {
             return std::ranges::any_of(append.entries, is_foreign);
           });
  };
  s.call(s.world.machine(1, 0), s.request(region::Op::add, "counter"));
  expect(
      s.world.run_until([&] { return s.held(s.x, "counter") == "1"; }, kRepairedWithin, Duration::millis(1)),
      "the increment does not reach the first region");
  const auto sum = s.start(s.x, s.request(region::Op::add, "counter"));
  expect(!s.is_done(sum), "an increment replies with a sum that a failover may lower");
  s.converge();
  expect(sum->value == "2",
         "after the commit, an increment has the reply '" + sum->value + sum->message + "'");
}

// The first of two writes of one key does not reach the followers until they have been sent the second one.
void second_write_overtakes(uint64_t seed, region::Op op) {
  ReplicaStage s(ReplicaStage::options(seed));
  s.world.use_old_clients();  // A guarded write would wait for the commit of the first write.
  const bool adds = op == region::Op::add;
  std::optional<Dot> first;
  withhold_updates(s, [&first](const Dot& dot) { return (first = first.value_or(dot)) == dot; });
  s.start(s.x, s.request(op, "other key", adds ? "" : "first"));
  s.start(s.x, s.request(op, "other key", adds ? "" : "second"));
  expect(!adds || s.held(s.y, "other key").empty(), "a replica counts an increment that it has not logged");
  s.converge();
  const Bytes last = adds ? "2" : "second";
  expect(s.holders("other key", last) == 3 && s.total("differences_found") == 0,
         "the replicas have differed");
}

// Machine x logs a SET NX alone, and dies. Its successor commits another write. With `takes_over`, x returns
// as a part of the next failover, and otherwise as a follower.
void conditional_write_returns(uint64_t seed, bool takes_over) {
  ReplicaStage s(ReplicaStage::options(seed));
  region::Request lock = s.request(region::Op::set, "lock", "uncommitted");
  lock.condition = region::Condition::absent;
  s.withhold("uncommitted");
  s.start(s.x, lock);
  s.world.kill(s.x, false);
  s.world.network().loses = {};
  s.world.run_for(Duration::seconds(3));
  const uint32_t successor = s.set(s.y, "key", "new");
  expect(s.get(s.y, "lock").empty(), "the successor has the conditional write");
  s.world.run_for(Duration::seconds(1));
  if (takes_over) s.world.kill(successor, false);
  s.world.start(s.x);
  s.converge();
  expect(s.get(s.x, "lock").empty(),
         "a conditional write takes effect after its region has shown it as absent");
}

void expect_safe_moment_before(ReplicaStage& s, uint64_t acknowledged_ms) {
  region::RegionReports reports;
  for (uint32_t i = 0; i < 3; ++i)
    reports[s.world.node(s.world.machine(1, i))] = s.world.report_on_regions(s.world.machine(1, i));
  const uint64_t safe_ms = region::shipped_until_ms(reports, RegionId{0});
  expect(safe_ms > 0 && safe_ms <= acknowledged_ms, "a write counts as safe although no other region has it");
}

// Machine x acknowledges a write that only y has, too. Its successor cannot commit the write again. An
// operator who gave the region up now must not be told that the write is safe.
void acknowledged_write_is_not_shipped(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed, 2));
  s.world.network().loses = [&s](uint32_t, uint32_t to, BytesView frame) {
    return frame.find("precious") == BytesView::npos ? ReplicaMessages(frame).tells_progress : to != s.y;
  };
  s.set(s.x, "key", "precious");
  const uint64_t acknowledged_ms = s.world.clock(s.x).now(s.world.now()).wall_ms;
  s.world.kill(s.x, false);
  s.world.network().loses = [&s](uint32_t, uint32_t to, BytesView frame) {
    return s.world.region_of(to) == 0 ? !ReplicaMessages(frame).appends.empty()
                                      : frame.find("precious") != BytesView::npos;
  };
  s.world.run_for(Duration::seconds(10));
  expect_safe_moment_before(s, acknowledged_ms);
}

WorldOptions two_regions_with_short_logs(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed, 2);
  options.disk = {64U << 10, 16U << 10, 64U << 10};
  return options;
}

// The second region writes so much that the first region's logs drop all earlier updates.
void overflow_logs(ReplicaStage& s) {
  for (int i = 0; i < 40; ++i) {
    s.set(s.world.machine(1, 0), "filler" + std::to_string(i), Bytes(10'000, 'f'));
    s.world.run_for(Duration::millis(100));
  }
}

// The log drops a write that the second region lacks, so the write's exact time is no longer known.
void unshipped_write_is_dropped(uint64_t seed) {
  ReplicaStage s(two_regions_with_short_logs(seed));
  s.withhold("precious", {s.x, s.y, s.z});
  s.set(s.x, "key", "precious");
  const uint64_t acknowledged_ms = s.world.clock(s.x).now(s.world.now()).wall_ms;
  overflow_logs(s);
  s.world.run_for(Duration::seconds(3));
  expect_safe_moment_before(s, acknowledged_ms);
}

// With W = N, machine y takes over while z is down, and its log then drops an outcome that z lacks. The
// promise of z cannot count before z has that outcome, because it names a write that y has never seen.
void outcome_is_dropped_after_takeover(uint64_t seed) {
  WorldOptions options = two_regions_with_short_logs(seed);
  options.r = 1;
  options.w = 3;
  ReplicaStage s(options);
  s.world.network().loses = [&s](uint32_t, uint32_t to, BytesView frame) {
    return (to == s.z && ReplicaMessages(frame).tells_progress) ||
           (to == s.y && frame.find("unseen") != BytesView::npos);
  };
  for (const char* value : {"applied", "unseen"}) {
    region::Request lock = s.request(region::Op::set, value, value);
    lock.condition = region::Condition::absent;
    s.start(s.x, lock, Duration::millis(200));
  }
  s.world.kill(s.z, false);
  s.world.run_for(Duration::millis(100));
  s.world.kill(s.x, false);
  s.world.network().loses = {};
  s.world.run_for(Duration::seconds(3));
  overflow_logs(s);
  s.world.start(s.x);
  s.world.start(s.z);
  s.converge();
  expect(s.get(s.z, "applied") == "applied", "an acknowledged write is lost");
}

// Machine x is cut off from its replicas, and still hears the second region. It must not report the updates
// that its successor has acknowledged to that region as missing.
void deposed_coordinator_lacks_updates(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed, 2));
  s.world.cut(s.x, s.y);
  s.world.cut(s.x, s.z);
  for (int i = 0; i < 20; ++i) {
    s.set(s.world.machine(1, 0), "key", std::to_string(i));
    s.world.run_for(Duration::seconds(8));
  }
  expect(s.total("differences_found") == 0, "a coordinator that is cut off reports a difference");
}

// Machine x learns of its successor's epoch by a Progress alone, and goes on to write the key. The
// successor's write of the key then conflicts with that write.
void deposed_coordinator_writes(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed));
  Bytes progress;
  s.world.network().loses = [&](uint32_t from, uint32_t to, BytesView frame) {
    if (from != s.x && ReplicaMessages(frame).tells_progress) progress = Bytes(frame);
    return from == s.x || to == s.x;
  };
  s.world.pause(s.x);
  s.world.run_for(Duration::seconds(3));
  const uint32_t successor = s.set(s.y, "other", "value");
  s.world.run_for(Duration::seconds(1));
  expect(!progress.empty(), "the successor reports no progress");
  s.world.network().loses = [&s, &progress](uint32_t from, uint32_t to, BytesView frame) {
    return (from == s.x || to == s.x) && frame != progress;
  };
  s.world.resume(s.x);
  s.send(successor, s.x, progress);
  s.world.run_for(Duration::millis(5));
  s.start(s.x, s.request(region::Op::set, "key", "late"));
  s.set(s.y, "key", "new");
  s.converge();
  const auto found = nlohmann::json::parse(s.world.ask(s.x, region::Op::inspect, "key"));
  expect(found["siblings"].size() == 2, "the deposed coordinator has not written the key");
  expect(found["conflicts"] == 1, "the index of conflicts lacks a key with siblings");
}

// Another region's write of a value arrives while a guarded write of that value waits for its quorum.
void pending_write_meets_arrival(uint64_t seed, region::Op op) {
  ReplicaStage s(ReplicaStage::options(seed, 2));
  const auto write = [op](const Bytes& value) {
    if (op == region::Op::set)
      return region::Request{.op = op, .key = "both", .value = value, .by_user = true};
    return region::Request{.op = op, .key = "both", .args = {"field", value}, .by_user = true};
  };
  s.call(s.x, write("first"));
  s.converge();
  s.withhold("pending value");
  const auto pending = s.start(s.x, write("pending value"));
  s.start(s.world.machine(s.world.ring(1).replicas(PartitionId{})[0]), write("remote"),
          Duration::millis(300));
  s.converge();
  expect(ReplicaStage::is_done(pending), "the guarded write has failed");
  for (const uint32_t machine : {s.x, s.y, s.z})
    expect(nlohmann::json::parse(s.world.ask(machine, region::Op::inspect, "both"))["conflicts"] == 1,
           "the index of conflicts lacks a value with siblings");
}

// Returns the request that restores the present state of "counter". As in `atoll restore` for the region that
// has taken the backup, the request has no token.
region::Request back_up_counter(ReplicaStage& s, uint32_t machine) {
  const region::Response page = s.call(machine, region::dump_request("counter", {.prefix = "counter"}));
  return region::put_back_request(
      {region::dump_page_of(page)->pieces.at(0), crdt::PutBackMode::beneath_increments, 1});
}

// Machine x has not heard of its successor, and restores a counter whose only increment it lacks.
void deposed_coordinator_restores(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed));
  s.world.network().loses = [&s](uint32_t from, uint32_t to, BytesView) { return from == s.x || to == s.x; };
  s.world.pause(s.x);
  s.world.run_for(Duration::seconds(3));
  s.call(s.y, s.request(region::Op::add, "counter"));
  const region::Request restore = back_up_counter(s, s.y);
  s.world.resume(s.x);
  expect(!s.is_done(s.start(s.x, restore)), "a deposed coordinator acknowledges a put-back");
  s.converge();
  expect(s.get(s.x, "counter") == "1", "a restore counts an increment twice");
  expect(nlohmann::json::parse(s.world.ask(s.x, region::Op::inspect, "counter"))["conflicts"] == 1,
         "the deposed coordinator has not made its update");
}

// Machine x dies while it restores a counter. With `is_logged`, machine y has the update by then. The restore
// is repeated after a further increment.
void restoring_coordinator_dies(uint64_t seed, bool is_logged) {
  ReplicaStage s(ReplicaStage::options(seed));
  s.call(s.x, s.request(region::Op::add, "counter"));
  const region::Request restore = back_up_counter(s, s.x);
  s.call(s.x, s.request(region::Op::del, "counter"));
  s.world.network().loses = [&](uint32_t from, uint32_t to, BytesView) {
    return to == s.x || (from == s.x && !(is_logged && to == s.y));
  };
  s.start(s.x, restore);
  s.world.kill(s.x, false);
  s.world.network().loses = {};
  s.world.run_for(Duration::seconds(3));
  s.call(s.y, s.request(region::Op::add, "counter"));
  s.call(s.y, region::Request(restore));
  s.world.start(s.x);
  s.converge();
  expect(s.holders("counter", "2") == 3, "a counter is not its backup plus the later increment");
}

// Machines x and y lose their disks, and hear from each other before they hear from z.
void two_disks_are_lost(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed));
  s.world.pause(s.z);
  for (const uint32_t machine : {s.x, s.y}) {
    s.world.kill(machine, true);
    s.world.wipe(machine);
  }
  for (const uint32_t machine : {s.x, s.y}) s.world.start(machine);
  s.world.network().loses = [&s](uint32_t from, uint32_t, BytesView) { return from == s.z; };
  s.world.resume(s.z);
  const auto read = s.start(s.x, s.request(region::Op::get, "key"), Duration::seconds(1));
  expect(!s.is_done(read), "two empty disks answer that a key is absent");
  s.converge();
  expect(s.world.running(s.x) && s.world.running(s.y), "a node has joined as a new one, and has stopped");
  expect(s.get(s.x, "key") == "old", "the write on the third disk is lost");
}

// Machine x has incremented the counter twice, and `deleter` has seen only the first increment. The second
// increment carries the total of both, so the baseline of the delete must stay until that increment arrives.
void delete_before_second_increment(ReplicaStage& s, uint32_t deleter) {
  expect(s.held(s.x, "counter") == "2" && s.get(deleter, "counter") == "1", "no increment is delayed");
  s.call(deleter, s.request(region::Op::del, "counter"));
  s.world.run_for(Duration::seconds(8));  // Coordinators ask for a horizon every two seconds.
}

void expect_only_second_increment(ReplicaStage& s) {
  expect(s.wait([&] { return s.holders("counter", "") == 0; }), "the delayed increment does not arrive");
  s.world.run_for(Duration::seconds(3));
  expect(s.holders("counter", "1") == s.world.machines(), "a deleted increment counts again");
}

void horizon_awaits_deposed_coordinator(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed));
  s.world.use_old_clients();  // A guarded write never appears late.
  s.call(s.x, s.request(region::Op::add, "counter"));
  for (const uint32_t other : {s.y, s.z}) s.world.cut(s.x, other);
  s.start(s.x, s.request(region::Op::add, "counter"), Duration::seconds(5));
  delete_before_second_increment(s, s.y);
  for (const uint32_t other : {s.y, s.z}) s.world.join(s.x, other);
  expect_only_second_increment(s);
}

void horizon_awaits_remote_increment(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed, 2));
  s.start(s.x, s.request(region::Op::add, "counter"), Duration::seconds(1));
  s.world.network().loses = [&s](uint32_t from, uint32_t to, BytesView frame) {
    return from == s.x && s.world.region_of(to) == 1 && frame.find("counter") != BytesView::npos;
  };
  s.start(s.x, s.request(region::Op::add, "counter"));
  delete_before_second_increment(s, s.world.machine(1, 0));
  s.world.network().loses = {};
  expect_only_second_increment(s);
}

using CommitRun = void (*)(uint64_t);
const std::map<std::string, CommitRun, std::less<>>& all_commit_runs() {
  static const std::map<std::string, CommitRun, std::less<>> kRuns{
      {"commit: read", read_waits},
      {"commit: script", [](uint64_t seed) { program_waits(seed, region::Op::script); }},
      {"commit: transaction", [](uint64_t seed) { program_waits(seed, region::Op::transaction); }},
      {"commit: paused scripts", scripts_pause},
      {"commit: busy key", update_meets_busy_key},
      {"commit: write without effect", write_changes_nothing},
      {"commit: writes cancel out", unguarded_writes_cancel_out},
      {"commit: woken client", [](uint64_t seed) { rival_follows_push(seed, true); }},
      {"commit: woken client is gone", [](uint64_t seed) { rival_follows_push(seed, false); }},
      {"commit: gaps in a stream", stream_has_gaps},
      {"commit: lost acknowledgements", stream_loses_acknowledgements},
      {"commit: stream, slow own disk", stream_awaits_own_log},
      {"commit: stream, one copy lost", stream_loses_one_copy},
      {"commit: stream, buffered key", buffered_write_holds_key},
      {"commit: lanes, large reply", small_messages_pass_large_reply},
      {"commit: lanes, omitted value", reply_follows_its_update},
      {"commit: lanes, sync", sync_shares_slow_link},
      {"commit: lanes, order", lanes_keep_their_promises},
      {"commit: lanes, between regions", acknowledgements_pass_other_stream},
      {"commit: paced, busy regions", busy_regions_starve_no_partition},
      {"commit: paced, slow link", slow_link_queues_little},
      {"commit: paced, late receipts", late_receipts_are_no_lag},
      {"commit: paced, missing receipts", missing_receipts_are_no_lag},
      {"commit: paced, failed receiver", parcels_for_failed_node_are_lag},
      {"commit: paced, both ways", slow_link_is_busy_both_ways},
      {"commit: paced, oldest first", oldest_updates_leave_first},
      {"commit: paced, slow receiver", slow_receiver_bounds_its_queue},
      {"commit: paced, blocked partition", blocked_partition_leaves_window},
      {"commit: paced, receipts", receipt_names_only_commits},
      {"commit: paced, restart", receipt_outlives_its_sender},
      {"commit: paced, lost receipt", lost_receipt_is_asked_for},
      {"commit: paced, beat", updates_leave_on_beat},
      {"commit: slow disk, stream", stream_meets_slow_disks},
      {"commit: slow disk, sync", sync_meets_slow_disk},
      {"commit: slow disk, writes", writes_meet_long_merge},
      {"commit: slow disk, needed sync", quorum_needs_syncing_follower},
      {"commit: slow disk, saturation", other_region_saturates_disks},
      {"commit: sessions, old values", sessions_read_old_values},
      {"commit: sessions, election", sessions_read_after_election},
      {"commit: sessions, sync", sessions_read_after_sync},
      {"commit: sessions, restart", sessions_outlast_restart},
      {"commit: sessions, failover", sessions_outlast_failover},
      {"commit: sessions, lost disks", sessions_notice_lost_disks},
      {"commit: sessions, second loss", sessions_notice_second_loss},
      {"commit: sessions, logged gap", gap_outlasts_restart},
      {"commit: sessions, missing source", sessions_notice_missing_source},
      {"commit: sessions, early request", early_request_keeps_token},
      {"commit: sessions, last recovery", sessions_await_last_recovery},
      {"commit: sessions, detour", gap_takes_a_detour},
      {"commit: sessions, shortened gap", shortened_gap_outlasts_restart},
      {"commit: sessions, lagging replica", watermark_needs_its_data},
      {"commit: sessions, busy followers", busy_followers_get_watermarks},
      {"commit: sessions, tokens", tokens_hurry_rounds},
      {"commit: sessions, deposed", round_of_deposed_coordinator},
      {"commit: sessions, power loss", round_outlasts_power_loss},
      {"commit: sum", sum_waits},
      {"commit: safe moment", acknowledged_write_is_not_shipped},
      {"commit: safe moment, short log", unshipped_write_is_dropped},
      {"commit: dropped outcome", outcome_is_dropped_after_takeover},
      {"commit: deposed coordinator", deposed_coordinator_lacks_updates},
      {"commit: pending field", [](uint64_t seed) { pending_write_meets_arrival(seed, region::Op::hset); }},
      {"commit: pending string", [](uint64_t seed) { pending_write_meets_arrival(seed, region::Op::set); }},
      {"commit: arrival, fast path", arrival_takes_fast_path},
      {"commit: arrival, large updates", large_arrivals_let_writes_pass},
      {"commit: arrival, sibling", arrival_meets_sibling},
      {"commit: arrival, other type", arrival_meets_other_type},
      {"commit: matching coordinators", coordinators_match},
      {"commit: matching, late agreement", matching_awaits_agreement},
      {"commit: deposed writer", deposed_coordinator_writes},
      {"commit: deposed restorer", deposed_coordinator_restores},
      {"commit: lost put-back", [](uint64_t seed) { restoring_coordinator_dies(seed, false); }},
      {"commit: inherited put-back", [](uint64_t seed) { restoring_coordinator_dies(seed, true); }},
      {"commit: horizon, deposed coordinator", horizon_awaits_deposed_coordinator},
      {"commit: horizon, remote increment", horizon_awaits_remote_increment},
      {"commit: two lost disks", two_disks_are_lost},
      {"commit: order of increments", [](uint64_t seed) { second_write_overtakes(seed, region::Op::add); }},
      {"commit: order of values", [](uint64_t seed) { second_write_overtakes(seed, region::Op::set); }},
      {"commit: late condition", [](uint64_t seed) { conditional_write_returns(seed, false); }},
      {"commit: late condition, failover", [](uint64_t seed) { conditional_write_returns(seed, true); }}};
  return kRuns;
}

}  // namespace

std::vector<std::string> commit_runs() {
  std::vector<std::string> names;
  for (const auto& run : all_commit_runs()) names.push_back(run.first);
  return names;
}

std::optional<std::string> run_commit(std::string_view name, uint64_t seed) {
  const auto run = all_commit_runs().find(name);
  ensure(run != all_commit_runs().end(), "a scripted run has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim
