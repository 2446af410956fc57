#include "tests/sim/commit/runs.h"

#include <algorithm>
#include <map>

#include "region/request/request_receipt.h"
#include "tests/sim/commit/cut_runs.h"
#include "tests/sim/commit/forwarded_runs.h"
#include "tests/sim/commit/moved_data_runs.h"
#include "tests/sim/commit/rival_runs.h"
#include "tests/sim/commit/stage.h"

namespace atolldb::sim {
namespace {

using region::Request;

void failover_keeps_lock(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction = s.prepare();
  s.world.kill(s.prepared_at, false);
  s.await_failover(s.prepared);
  const auto rival = s.start(s.client_at, "APPEND " + s.prepared + " +");
  expect(!rival->reply, "a write passes a prepared update after a failover");
  s.decide(transaction);
  s.expect_outcome(true, kPreparedValue + Bytes("+"));
}

// After a failover, a rival has locked the key of another transaction's lost request.
void inquiry_meets_rival(uint64_t seed) {
  TwoPhaseStage s(seed);
  const uint64_t now_ms = s.call(s.client_at, {.op = region::Op::route, .key = Key(s.prepared)}).stamp_ms;
  const auto rival = s.hold_last(
      "SET " + s.prepared + " " + kPreparedValue + "\nSET " + s.deciding + " " + Bytes(20'000, 'd'),
      s.prepared);
  Request inquiry = region::inquiry_about(
      {.key = Key(s.prepared),
       .id = region::make_receipt_id(RegionId{}, s.world.node(s.client_at), now_ms, 1)});
  inquiry.passes_holds = true;
  const region::Response response = s.call(s.client_at, std::move(inquiry));
  expect(response.outcome == region::Outcome::done && !response.found, "an inquiry waits for a rival's lock");
  s.decide(rival);
  s.expect_outcome(true);
}

void decision_comes_late(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction = s.prepare();
  s.run_ms(5'000);
  s.decide(transaction);
  s.expect_outcome(true);
}

void client_vanishes(uint64_t seed) {
  TwoPhaseStage s(seed);
  s.stall(s.prepare());
  s.expect_outcome(false);
}

void other_region_writes_meanwhile(uint64_t seed) {
  TwoPhaseStage s(seed, 2);
  const auto transaction = s.prepare();
  s.set(3, s.prepared, "concurrent");
  s.run_ms(1'000);
  s.decide(transaction);
  s.expect_listed_conflict(s.prepared);
}

// The prepared update replaces a hash that has expired, and whose TTL another region has extended.
void expired_value_returns(uint64_t seed) {
  TwoPhaseStage s(seed, 2);
  const Bytes hash = "{" + s.prepared + "}hash", source = "{" + s.prepared + "}source";
  s.ask(s.client_at, "HSET " + hash + " f 1\nPEXPIRE " + hash + " 3000\nHSET " + source + " f 2");
  s.run_ms(1'000);
  for (uint32_t link = 0; link < 9; ++link) s.world.cut(link / 3, 3 + link % 3);
  s.ask(3, "EXPIRE " + hash + " 3600");
  s.run_ms(3'000);
  s.decide(s.prepare("RENAMENX " + source + " " + hash));
  s.run_ms(100);
  for (uint32_t link = 0; link < 9; ++link) s.world.join(link / 3, 3 + link % 3);
  s.expect_listed_conflict(hash);
}

// The coordinator applies the update, and loses its disk before any other replica has that update.
void apply_is_lost(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction = s.prepare();
  s.world.network().loses = [](uint32_t, uint32_t, BytesView frame) {
    return frame.find(kPreparedValue) != BytesView::npos;
  };
  s.decide(transaction);
  s.run_ms(50);
  s.world.kill(s.prepared_at, false);
  s.world.network().loses = nullptr;
  s.run_ms(5'000);
  s.world.wipe(s.prepared_at);
  s.expect_outcome(true);
}

// The next transaction takes its lock while the previous update of the key is still uncommitted.
void lock_follows_apply(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction = s.prepare();
  bool is_successor_sent = false;
  s.world.network().loses = [&](uint32_t from, uint32_t, BytesView frame) {
    is_successor_sent |= from == s.prepared_at && frame.find("successor") != BytesView::npos;
    return frame.find(kPreparedValue) != BytesView::npos;
  };
  s.decide(transaction);
  const auto next =
      s.start(s.client_at, "MULTI\nSET " + s.prepared + " successor\nSTRLEN " + s.deciding + "\nEXEC");
  expect(std::ranges::any_of(next->seen, [&s](const Request& one) { return s.is_last_of(one, s.prepared); }),
         "a lock waits for the commit of the previous update");
  expect(!is_successor_sent, "a transaction is logged although a failover can lose what it has read");
  s.world.kill(s.prepared_at, false);
  s.world.network().loses = nullptr;
  s.await(next);
  s.expect_outcome(true, "successor");
}

void read_follows_decision(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction = s.prepare();
  s.lose_applies(transaction);
  s.decide(transaction);
  expect(s.ask(s.client_at, "GET " + s.prepared) == kPreparedValue,
         "a read misses an acknowledged transaction");
}

void listing_follows_decision(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction = s.prepare("DEL " + s.prepared);
  s.lose_applies(transaction);
  s.decide(transaction);
  expect(s.ask(s.client_at, "KEYS prep*").empty(), "a listing misses an acknowledged transaction");
}

void conflicts_pass_prepared(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction = s.prepare();
  s.call(s.client_at, {.op = region::Op::conflicts, .key = "{" + s.prepared + "}other"});
  s.decide(transaction);
}

// Every update is merged in steps, during which its partition can end no other record.
void applies_follow_merges(uint64_t seed) {
  WorldOptions options = TwoPhaseStage::two_phase_options(seed, 1, false);
  options.clears.merged_at_once_max = 1;
  options.clears.merged_a_step = 2;
  options.whole_databases = 0;
  TwoPhaseStage s(options);
  Bytes pushes, lengths;
  for (int list = 0; list < 96; ++list) {
    const Bytes select = "SELECT " + std::to_string(list % kDatabases) + "\n";
    pushes += select + "RPUSH list" + std::to_string(list) + " a b c\n";
    lengths += select + "LLEN list" + std::to_string(list) + "\n";
  }
  s.ask(s.client_at, "MULTI\n" + pushes + "EXEC");
  const Instant committed = s.world.now();
  expect(s.ask(s.client_at, lengths + "SELECT 0\nLLEN list0") == "3",
         "a read misses an acknowledged transaction");
  const Duration waited = s.world.now() - committed;
  s.trace("the reads have waited for " + std::to_string(waited.as_millis()) + " ms");
  expect(waited < Duration::seconds(1), "committed updates keep their keys locked for over a second");
  s.settle();
}

// The transaction precedes the SET, whose key it has read. The GET follows that SET in real time.
void read_follows_released_group(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction =
      s.start(s.client_at, "MULTI\nSET " + s.prepared + " new\nGET " + s.deciding + "\nEXEC",
              [&s](const Request& request) { return s.is_last_of(request, s.prepared); });
  s.ask(s.client_at, "SET " + s.deciding + " later");
  const auto read = s.start(s.client_at, "GET " + s.prepared);
  s.decide(transaction);
  s.await(read);
  expect(transaction->has_reply({"old"}) && read->has_reply({"new"}),
         "a read misses a transaction that precedes an earlier write");
}

// Each transaction has one of the two locks when it asks for the other lock.
void locks_cross(uint64_t seed) {
  TwoPhaseStage s(seed);
  const Bytes lines = "MULTI\nAPPEND " + s.prepared + " +\nAPPEND " + s.deciding + " +\nEXEC";
  std::vector<TwoPhaseStage::Call> calls;
  for (const Bytes& late : {s.prepared, s.deciding})
    calls.push_back(
        s.start(s.client_at, lines, [late](const Request& asked) { return asked.key.bytes() == late; }));
  for (const auto& call : calls) s.release(call);
  s.run_ms(500);
  for (const auto& call : calls)
    expect(call->has_reply({"4", "4"}) || call->has_reply({"5", "5"}),
           "two transactions wait for each other");
}

void disks_fill_after_decision(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction = s.prepare();
  s.lose_applies(transaction);
  s.decide(transaction);
  for (uint32_t machine = 0; machine < s.world.machines(); ++machine)
    s.world.disk(machine).capacity_bytes = s.world.disk(machine).used_bytes();
  const Bytes filler = "SET {" + s.prepared + "}filler " + Bytes(60'000, 'f');
  for (int count = 0; s.start(s.client_at, filler)->has_reply({"OK"}); ++count)
    expect(count < 200, "the disks do not fill up");
  expect(s.ask(s.client_at, "GET " + s.prepared) == kPreparedValue, "a full disk keeps a decided update out");
}

// The process that has reserved the dot ends, and the replicas would soon fold its updates.
void fold_meets_prepared(uint64_t seed) {
  TwoPhaseStage s(seed, 1, true);
  const auto transaction = s.prepare();
  s.world.kill(s.prepared_at, false);
  s.world.start(s.prepared_at);
  s.run_ms(20'000);
  s.decide(transaction);
  s.expect_outcome(true);
}

void lose_reply_to_held(const TwoPhaseStage::Call& transaction) {
  OnResponse& done = transaction->held.front().done;
  done = [port = done](const region::Response*) {
    const region::Response lost{.outcome = region::Outcome::unknown, .code = Errc::timeout};
    port(&lost);
  };
}

void reply_of_decision_is_lost(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction = s.prepare();
  s.lose_applies(transaction);
  lose_reply_to_held(transaction);
  s.release(transaction);
  s.await(transaction);
  s.expect_outcome(true);
}

// Two transactions wait for a first one, and then share a commit whose reply is lost.
void reply_of_shared_commit_is_lost(uint64_t seed) {
  TwoPhaseStage s(seed);
  s.share_commits();
  const auto first = s.prepare("APPEND " + s.prepared + " +");
  const Bytes lines =
      "MULTI\nAPPEND " + s.prepared + " +\nSET " + s.deciding + " " + Bytes(20'000, 's') + "\nEXEC";
  const auto leader =
      s.start(s.client_at, lines, [&s](const Request& request) { return s.is_last_of(request, s.deciding); });
  const auto rider = s.start(s.client_at, lines);
  s.decide(first);
  s.run_ms(200);
  expect(leader->held.size() == 1 && rider->seen.empty(), "the waiting transactions do not share a commit");
  lose_reply_to_held(leader);
  s.release(leader);
  s.await(leader);
  s.await(rider);
  expect(s.ask(s.client_at, "GET " + s.prepared) == "old+++", "a shared commit has not run exactly once");
  expect(rider->reply->outcome == region::Outcome::unknown, "a rider does not learn of an unknown outcome");
}

// The lock ends, and the prepared group aborts. A late copy of the first request then takes the lock again.
void lock_is_taken_twice(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction = s.prepare();
  s.stall(transaction);
  s.expect_outcome(false);
  const auto is_first = [&s](const Request& request) { return request.key.bytes() == s.deciding; };
  s.call(s.client_at, Request(*std::ranges::find_if(transaction->seen, is_first)));
  transaction->held.resize(1);
  s.decide(transaction);
  s.expect_outcome(true);
}

// The key's TTL ends while the update that removes the TTL is prepared.
void ttl_ends_while_prepared(uint64_t seed) {
  TwoPhaseStage s(seed, 2);
  s.ask(s.client_at, "PEXPIRE " + s.prepared + " 2000");
  const auto transaction = s.prepare("PERSIST " + s.prepared);
  if (seed % 2 == 0) s.world.kill(s.prepared_at, false);  // The next coordinator has only the record.
  s.run_ms(90'000);
  s.decide(transaction);
  s.expect_outcome(true, "old");
}

// The key's TTL ends while the draft that removes the TTL is open.
void ttl_ends_under_lock(uint64_t seed) {
  TwoPhaseStage s(seed, 2);
  s.ask(s.client_at, "PEXPIRE " + s.prepared + " 2000");
  const auto transaction = s.hold_last("PERSIST " + s.prepared + "\nGET " + s.deciding, s.prepared);
  s.run_ms(90'000);
  s.decide(transaction);
  s.settle();
  for (const uint32_t machine : {s.client_at, s.world.machines() - 1})
    expect(s.ask(machine, "GET " + s.prepared) == "old", "a key has expired under a lock");
}

// The listing arrives while the draft is open, and so before the update is prepared.
void listing_meets_expired_lock(uint64_t seed) {
  TwoPhaseStage s(seed);
  s.ask(s.client_at, "PEXPIRE " + s.prepared + " 500");
  const auto transaction =
      s.hold_last("PERSIST " + s.prepared + "\nSET " + s.deciding + " " + Bytes(20'000, 'd'), s.prepared);
  s.run_ms(600);
  const auto listing = s.start(s.client_at, "KEYS prep*");
  s.decide(transaction);
  s.await(listing);
  expect(listing->has_reply({s.prepared}), "a listing misses a key whose TTL a transaction removes");
}

size_t count_lock_requests(const TwoPhaseStage::Call& call) {
  return static_cast<size_t>(std::ranges::count_if(call->seen, region::stays_open));
}

// One lock is granted at once. The request for the other lock takes longer than a lease.
void round_of_locks_is_slow(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction =
      s.start(s.client_at, "MULTI\nAPPEND " + s.prepared + " +\nAPPEND " + s.deciding + " +\nEXEC",
              [&s](const Request& request) { return request.key.bytes() == s.deciding; });
  s.run_ms(4'000);
  s.decide(transaction);
  expect(count_lock_requests(transaction) == 2, "a lock has expired during its round");
}

// The client's node vanishes while it has locked many groups.
void large_transaction_is_abandoned(uint64_t seed) {
  TwoPhaseStage s(seed);
  Bytes writes;
  for (int group = 0; group < 3'000; ++group) writes += "SET key" + std::to_string(group) + " new\n";
  const auto transaction = s.start(s.client_at, "MULTI\n" + writes + "EXEC",
                                   [](const Request& request) { return !region::stays_open(request); });
  expect(s.wait([&] { return !transaction->held.empty(); }), "the transaction does not get its locks");
  expect(count_lock_requests(transaction) == 3, "the groups of a partition do not share their lock");
  const auto read = s.start(s.client_at, "GET key7");
  expect(!read->reply, "a read passes a lock with writes");
  s.run_ms(2'500);
  expect(read->reply && read->reply->is_done(), "the lease of a lock grows with its transaction");
}

// The first coordinator's inquiry is delayed until its successor has applied the update, and the decision is
// forgotten. That coordinator is paused meanwhile, so it does not know that it has a successor.
void deposed_coordinator_inquires(uint64_t seed) {
  TwoPhaseStage s(seed);
  const auto transaction = s.prepare();
  const Bytes id(region::name_of_transaction(transaction->seen.front()).substr(0, kTransactionIdBytes));
  Bytes inquiry;
  s.world.network().loses = [&](uint32_t from, uint32_t to, BytesView frame) {
    if (from == s.prepared_at && to == s.deciding_at && frame.find(id) != BytesView::npos) inquiry = frame;
    return !inquiry.empty() && (from == s.prepared_at || to == s.prepared_at);
  };
  expect(s.world.run_until([&] { return !inquiry.empty(); }, Duration::seconds(2), Duration::millis(1)),
         "the prepared group does not inquire");
  s.world.pause(s.prepared_at);
  s.await_failover(s.prepared);
  s.decide(transaction);
  s.run_ms(20);
  s.world.network().loses = [&](uint32_t from, uint32_t to, BytesView frame) {
    return (from == s.prepared_at && frame != inquiry) || (to == s.prepared_at && from != s.deciding_at);
  };
  s.world.resume(s.prepared_at);
  s.send(s.prepared_at, s.deciding_at, inquiry);
  s.run_ms(20);
  s.expect_outcome(true);
  expect(s.holders(s.prepared, kPreparedValue) == 3, "a deposed coordinator has aborted a committed update");
}

// The client's node guards no writes, because the region is changing to N = 1. Only the coordinator logs the
// record, and an election supersedes it. Unless `is_change_known`, only the client's node has the new
// topology.
void unguarded_record_is_superseded(uint64_t seed, bool is_change_known) {
  TwoPhaseStage s(seed);
  const auto transaction =
      s.start(s.client_at,
              "MULTI\nSET " + s.prepared + " " + kPreparedValue + "\nSET " + s.deciding + " " +
                  Bytes(20'000, 'd') + "\nEXEC",
              [&s](const Request& request) { return s.is_last_of(request, s.prepared); });
  expect(transaction->held.size() == 1, "the transaction does not come to its record");
  if (is_change_known) {
    topology::Topology file = s.world.revision().file;
    file.regions[0].n = file.regions[0].r = file.regions[0].w = 1;
    expect(s.world.apply(file, 0), "the file with one replica is refused");
  } else {
    s.world.use_old_clients();
    transaction->held.front().request.by_user = false;
  }
  bool is_record_sent = false;
  s.world.network().loses = [&](uint32_t from, uint32_t, BytesView frame) {
    const bool has_record = from == s.prepared_at && frame.find(kPreparedValue) != BytesView::npos;
    is_record_sent = is_record_sent || has_record;
    return has_record;
  };
  s.release(transaction);
  s.stall(transaction);
  s.run_ms(20);
  expect(is_record_sent, "the coordinator has not logged the record");
  s.world.kill(s.prepared_at, false);
  s.await_failover(s.prepared);
  s.run_ms(3'000);
  s.expect_outcome(false);
}

const std::map<std::string, void (*)(uint64_t), std::less<>>& runs_of_two_phases() {
  static const std::map<std::string, void (*)(uint64_t), std::less<>> runs{
      {"two phases: failover", failover_keeps_lock},
      {"two phases: late decision", decision_comes_late},
      {"two phases: lost client", client_vanishes},
      {"two phases: other region", other_region_writes_meanwhile},
      {"two phases: expired value", expired_value_returns},
      {"two phases: lost apply", apply_is_lost},
      {"two phases: early lock", lock_follows_apply},
      {"two phases: read", read_follows_decision},
      {"two phases: listing", listing_follows_decision},
      {"two phases: conflicts", conflicts_pass_prepared},
      {"two phases: merges in steps", applies_follow_merges},
      {"two phases: released group", read_follows_released_group},
      {"two phases: crossed locks", locks_cross},
      {"two phases: full disks", disks_fill_after_decision},
      {"two phases: fold", fold_meets_prepared},
      {"two phases: lost reply", reply_of_decision_is_lost},
      {"two phases: shared commit", reply_of_shared_commit_is_lost},
      {"two phases: second lock", lock_is_taken_twice},
      {"two phases: TTL", ttl_ends_while_prepared},
      {"two phases: TTL under a lock", ttl_ends_under_lock},
      {"two phases: expired lock, listing", listing_meets_expired_lock},
      {"two phases: slow round", round_of_locks_is_slow},
      {"two phases: many groups", large_transaction_is_abandoned},
      {"two phases: one replica", [](uint64_t seed) { unguarded_record_is_superseded(seed, true); }},
      {"two phases: early sender", [](uint64_t seed) { unguarded_record_is_superseded(seed, false); }},
      {"two phases: inquiry under a lock", inquiry_meets_rival},
      {"two phases: rivals", node_fails_under_rivals},
      {"two phases: rivals and a stop", node_stops_under_rivals},
      {"two phases: deposed", deposed_coordinator_inquires},
      {"two phases: move", move_loses_its_destination},
      {"two phases: two destinations", move_loses_second_destination},
      {"two phases: write after a move", write_follows_move},
      {"two phases: two departures", origin_dies_during_removal},
      {"two phases: kinds of removals", expiry_and_trim_are_removals},
      {"two phases: forwarded", nodes_share_commits},
      {"two phases: forwarded, lost reply", forwarded_reply_is_lost},
      {"two phases: forwarded, late commit", forwarded_commit_comes_late},
      {"two phases: swap, lost record", swap_loses_record},
      {"two phases: swap, lost update", swap_loses_update},
      {"two phases: move in a backlog", move_lies_in_backlog},
      {"two phases: move in a repair", move_needs_repair},
      {"two phases: move through a repair", move_passes_repair},
      {"two phases: inner move in a repair", inner_move_precedes_repair},
      {"two phases: lagging replica in a repair", replica_lags_in_repair},
      {"two phases: lagging region in a repair", region_lags_in_repair},
      {"two phases: overtaken value in a repair", removal_overtakes_value},
      {"two phases: erased partition in a repair", overtaken_partition_is_erased},
      {"two phases: lagging witness of a repair", witness_of_repair_lags},
      {"two phases: move after an offer", move_follows_offer},
      {"two phases: moves in a circle", moves_wait_in_circle},
      {"two phases: uncommitted destination", destination_is_uncommitted},
      {"two phases: lost prerequisite", origin_loses_prerequisite},
      {"two phases: cuts", cuts_meet_transfers},
      {"two phases: late cut", cut_comes_late},
      {"two phases: cuts of another region", cuts_meet_arriving_moves},
      {"two phases: barriers", barriers_meet_writes},
      {"two phases: late barrier", barrier_comes_late},
      {"two phases: barriers, far clocks", barriers_meet_far_clocks},
      {"two phases: barriers of two readers", two_readers_make_barriers},
      {"two phases: barriers of another region", barriers_meet_arriving_moves},
      {"two phases: barriers, distant reader", distant_reader_makes_barriers},
      {"two phases: barrier of one database", barrier_holds_one_database},
      {"two phases: endless holds", reader_abuses_holds}};
  return runs;
}

}  // namespace

std::vector<std::string> two_phase_runs() {
  std::vector<std::string> names;
  for (const auto& [name, run] : runs_of_two_phases()) names.push_back(name);
  return names;
}

std::optional<std::string> run_two_phases(std::string_view name, uint64_t seed) {
  const auto run = runs_of_two_phases().find(name);
  ensure(run != runs_of_two_phases().end(), "a scripted run has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim
