#include "tests/sim/failover_runs.h"

#include <map>

#include "tests/sim/checked_write_runs.h"
#include "tests/sim/copy_runs.h"
#include "tests/sim/delay_runs.h"
#include "tests/sim/health_runs.h"
#include "tests/sim/receipt_runs.h"
#include "tests/sim/return_runs.h"
#include "tests/sim/site_runs.h"
#include "tests/sim/slot_runs.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

using Answers = std::vector<std::optional<region::Response>>;

WorldOptions three_replicas(uint64_t seed, uint32_t regions = 1, uint32_t nodes = 3) {
  WorldOptions out = Stage::options(seed, regions, 3);
  out.nodes = out.zones = nodes;
  return out;
}

region::Request request_on(region::Op op, const Bytes& key) {
  region::Request request;
  request.op = op;
  request.key = key;
  request.amount = op == region::Op::add ? 1 : 0;
  return request;
}

class WatchedRing : public Stage {
 public:
  explicit WatchedRing(const WorldOptions& chosen) : Stage(chosen) {
    world.run_for(Duration::millis(static_cast<int64_t>(5'000 + dice.below(1'000))));
    world.on_line = [this](Instant, uint32_t, LogLevel, std::string_view line) {
      suspicions += line.starts_with("peer is down") ? 1 : 0;
      takeovers += line.starts_with("coordinates ") ? 1 : 0;
    };
  }

  // Sends a request without waiting, and returns its index in `answers`.
  size_t begin(uint32_t machine, region::Request&& request, BytesView connection = {}) {
    const size_t index = answers.size();
    answers.emplace_back();
    const auto keep = [this, index](const region::Response* response) {
      if (response != nullptr) answers[index] = *response;
    };
    world.request(machine, std::move(request), keep, connection);
    return index;
  }
  bool are_answered_within(Duration limit) {
    const auto all = [this] { return std::ranges::all_of(answers, &Answers::value_type::has_value); };
    return world.run_until(all, limit, Duration::millis(1));
  }
  bool is_done(size_t index) const {
    return answers[index] && answers[index]->outcome == region::Outcome::done;
  }
  void freeze(uint32_t machine, Duration time) {
    world.pause(machine);
    world.run_for(time);
    world.resume(machine);
  }

  Answers answers;
  size_t suspicions = 0, takeovers = 0;
};

// -- failure detection

// With five nodes, two of the clients' nodes hold no replica of the key.
void coordinator_freezes(uint64_t seed, bool has_old_clients) {
  WatchedRing at(three_replicas(seed, 1, seed % 2 == 0 ? 5 : 3));
  if (has_old_clients) at.world.use_old_clients();
  const uint32_t frozen = at.set(0, "key", "5"), other = (frozen + 1) % at.world.machines();
  at.call(other, request_on(region::Op::add, "key"));
  at.world.run_for(Duration::millis(static_cast<int64_t>(at.dice.below(200))));
  const Instant end = at.world.now() + Duration::seconds(1);
  at.world.pause(frozen);
  std::vector<size_t> reads;
  for (uint32_t machine = 0; machine < at.world.machines(); ++machine) {
    if (machine == frozen) continue;
    reads.push_back(at.begin(machine, request_on(region::Op::get, "key")));
    for (int i = 0; i < 100; ++i) at.begin(machine, request_on(region::Op::add, "key"), "Rpipeln");
  }
  expect(at.are_answered_within(end - at.world.now()), "a request in flight waits for more than a second");
  expect(std::ranges::all_of(reads, [&](size_t read) { return at.is_done(read); }), "a read has failed");
  // The increments of old clients end as unknown, whereas guarded increments are repeated.
  const Bytes sum = std::to_string(7 + (has_old_clients ? 0 : 100 * reads.size()));
  expect(at.call(other, request_on(region::Op::add, "key")).value == sum && at.world.now() <= end,
         "an increment is not served within a second");

  at.world.run_for(Duration::seconds(2));
  const nlohmann::json status = at.status(other), &suspicions = status["suspicions"];
  expect(suspicions.size() == 1 && suspicions[0]["peer"] == at.world.name(frozen) &&
             suspicions[0]["reason"] == "silent" && suspicions[0]["phi"] > 8 &&
             suspicions[0]["for_ms"] >= 2'000 && suspicions[0]["for_ms"] < 2'400,
         "the status does not show the suspicion");
  at.world.resume(frozen);
  at.world.run_for(Duration::seconds(2));
  const nlohmann::json later = at.status(other);
  expect(later["suspicions"].empty() && later["peers"][at.world.name(frozen)]["phi"] < 1,
         "a node that is back is still suspected");
}

void network_jitters(uint64_t seed, Duration time) {
  WorldOptions options = three_replicas(seed);
  options.network.jitter_max = Duration::millis(300);
  WatchedRing at(options);
  at.world.run_for(Duration::seconds(10));  // The partitions have reached their preferred coordinators.
  at.takeovers = 0;
  for (const Instant end = at.world.now() + time; at.world.now() < end;) {
    at.set(static_cast<uint32_t>(at.dice.below(3)), "key", "value");
    at.world.run_for(Duration::millis(static_cast<int64_t>(at.dice.below(30'000))));
  }
  expect(at.suspicions + at.takeovers == 0, "jitter causes a failover");
}

void calm_node_stalls_once(uint64_t seed) {
  WatchedRing at(three_replicas(seed));
  at.freeze(at.set(0, "key", "value"), Duration::millis(550));
  at.world.run_for(Duration::seconds(1));
  expect(at.suspicions == 0, "half a second of silence causes a failover");
}

void node_stalls_regularly(uint64_t seed) {
  WatchedRing at(three_replicas(seed));
  for (int round = 0; round < 30; ++round) {
    if (round == 10) at.suspicions = 0;
    at.freeze(0, Duration::millis(950));
    at.world.run_for(Duration::millis(700));
  }
  expect(at.suspicions == 0, "a link's rhythm is not learned");
  at.world.pause(0);
  at.world.run_for(Duration::millis(1'550));
  expect(at.suspicions == 2, "the timeout grows beyond its bound");
}

// This is what a host does that suspends its virtual machines.
void all_nodes_stall(uint64_t seed) {
  WatchedRing at(three_replicas(seed, 2));
  for (uint32_t machine = 0; machine < at.world.machines(); ++machine) at.world.pause(machine);
  at.world.run_for(Duration::seconds(20));
  for (uint32_t machine = 0; machine < at.world.machines(); ++machine) at.world.resume(machine);
  at.world.run_for(Duration::seconds(2));
  expect(at.suspicions + at.takeovers == 0, "a node blames others for its own pause");
  expect(at.status(0)["paused_ms"] > 19'000, "the status does not show the pause");
}

// With five nodes, two are cut off together, and forward requests to each other.
void minority_is_cut_off(uint64_t seed) {
  WorldOptions options = three_replicas(seed, 1, seed % 2 == 0 ? 5 : 3);
  options.partitions = 8;
  WatchedRing at(options);
  const uint32_t minority = at.world.machines() / 2;
  const auto each_link = [&](void (World::*change)(uint32_t, uint32_t, bool)) {
    for (uint32_t a = 0; a < minority; ++a)
      for (uint32_t b = minority; b < at.world.machines(); ++b) (at.world.*change)(a, b, true);
  };
  const auto ask = [&] {
    at.answers.clear();
    for (int i = 0; i < 30; ++i)
      for (const region::Op op : {region::Op::get, region::Op::add, region::Op::set})
        at.begin(0, request_on(op, std::string(region::info_of(op).name) + std::to_string(i)), "Rpipeln");
  };
  each_link(&World::cut);
  ask();
  expect(at.are_answered_within(Duration::millis(2'500)), "a request in flight waits although it is cut off");
  ask();
  expect(at.are_answered_within(Duration::millis(600)), "a node that is cut off does not refuse quickly");
  for (const auto& answer : at.answers)
    expect(answer->outcome != region::Outcome::unknown, "a request that has not begun is unknown");
  each_link(&World::join);
  at.world.run_for(Duration::seconds(5));
  at.set(0, "key", "value");
}

// -- large updates

constexpr int64_t kStoredMembers = 2'000;

WorldOptions stepping_options(uint64_t seed, uint32_t regions) {
  WorldOptions out = three_replicas(seed, regions);
  out.partitions = 1;
  out.clears.merged_at_once_max = 50;
  out.clears.merged_a_step = 2;  // Merging the set takes a second.
  return out;
}

region::Request with_members(region::Op op, int64_t first, int64_t count) {
  region::Request request = request_on(op, "set");
  for (int64_t i = first; i < first + count; ++i) request.args.push_back("member " + std::to_string(i));
  return request;
}

bool is_half_merged(WatchedRing& at, uint32_t machine) {
  return !nlohmann::json::parse(at.world.ask(machine, region::Op::digest))["clearing"].empty();
}

void expect_members_everywhere(WatchedRing& at, int64_t count) {
  expect(at.wait([&] { return at.world.serving() && at.world.converged(); }, Duration::seconds(20)),
         "the replicas differ");
  for (uint32_t machine = 0; machine < at.world.machines(); ++machine) {
    region::Request request = request_on(region::Op::scard, "set");
    request.local = true;
    expect(at.call(machine, std::move(request)).number == count, "a replica has a part of an update");
  }
}

void large_set_is_read(uint64_t seed) {
  WatchedRing at(stepping_options(seed, 2));
  const uint32_t coordinator = at.set(0, "other", "value"), follower = (coordinator + 1) % 3;
  at.call(0, with_members(region::Op::sadd, -5, 10));
  expect(at.call(0, with_members(region::Op::sreplace, 0, kStoredMembers)).number == kStoredMembers,
         "the set is not stored");
  const size_t count = at.begin(0, request_on(region::Op::scard, "set"), "Rpipeln");
  const size_t removal = at.begin(0, with_members(region::Op::srem, -5, 105), "Rpipeln");
  at.world.run_for(Duration::millis(300));
  const size_t far_count = at.begin(3, request_on(region::Op::scard, "set"));
  at.set(0, "other", "another value");
  expect(is_half_merged(at, coordinator) && is_half_merged(at, follower) && is_half_merged(at, 3),
         "another key has waited for the merge, or there were no steps");
  region::Request local = request_on(region::Op::scard, "set");
  local.local = true;
  expect(at.call(follower, std::move(local)).number == kStoredMembers, "a local read sees a part");
  expect(at.are_answered_within(Duration::millis(800)), "requests do not go on when the merge ends");
  expect(at.answers[count]->number == kStoredMembers && at.answers[removal]->number == 100 &&
             at.answers[far_count]->number >= kStoredMembers - 100,
         "a request sees a part of an update");
  expect_members_everywhere(at, kStoredMembers - 100);
}

// The rows that are merged before the power fails would fill a memtable.
void power_fails_within_merge(uint64_t seed) {
  WorldOptions options = stepping_options(seed, 1);
  options.disk.memtable_bytes = 64U << 10;
  WatchedRing at(options);
  at.call(0, with_members(region::Op::sreplace, 0, kStoredMembers));
  at.world.run_for(Duration::millis(static_cast<int64_t>(800 + at.dice.below(150))));
  expect(is_half_merged(at, 0), "there were no steps");
  for (uint32_t machine = 0; machine < 3; ++machine) at.world.kill(machine, true);
  at.world.start_all();
  expect_members_everywhere(at, kStoredMembers);
}

// All replicas have acknowledged the update, so the replica with the new disk gets it from an exchange.
void replica_syncs_within_merge(uint64_t seed) {
  WorldOptions options = stepping_options(seed, 1);
  options.clears.merged_a_step = 1;
  WatchedRing at(options);
  const uint32_t coordinator = at.set(0, "other", "value"), wiped = (coordinator + 1) % 3;
  at.call(coordinator, with_members(region::Op::sreplace, 0, kStoredMembers));
  at.world.run_for(Duration::millis(300));
  at.world.kill(wiped, false);
  at.world.wipe(wiped);
  at.world.start(wiped);
  expect_members_everywhere(at, kStoredMembers);
}

void large_map_is_deleted(uint64_t seed) {
  constexpr int kFields = 12'000, kAtOnce = 1'000;
  WatchedRing at(three_replicas(seed));
  const auto increment = [&](const Bytes& field) {
    region::Request request = request_on(region::Op::hadd, "map");
    request.args = {field};
    request.amount = 1;
    at.call(0, std::move(request));
  };
  increment("early");
  for (int first = 0; first < kFields; first += kAtOnce) {
    region::Request request = request_on(region::Op::hset, "map");
    for (int i = first; i < first + kAtOnce; ++i)
      request.args.insert(request.args.end(), {"field " + std::to_string(i), "1"});
    at.call(0, std::move(request));
  }
  at.world.run_for(Duration::seconds(2));
  increment("field 7");
  at.call(0, request_on(region::Op::del, "map"));
  at.world.run_for(Duration::seconds(2));  // The fields are erased.
  const Turn& longest = at.world.longest_turn();
  expect(longest.passed < kFields / 2, "the whole map is read for " + longest.event);
  expect(at.call(0, request_on(region::Op::hlen, "map")).number == 0, "a counter outlives its map");
}

using FailoverRun = void (*)(uint64_t);
// The coordinator fails between the updates of a trim, whose first index counts from the shrinking end.
void large_trim_is_interrupted(uint64_t seed) {
  constexpr int64_t kPushed = 4'000, kKept = 100;
  WorldOptions options = three_replicas(seed);
  options.clears.merged_at_once_max = 4;
  options.clears.merged_a_step = 256;
  Stage at(options);
  region::Request push = request_on(region::Op::rpush, "list");
  push.args.assign(kPushed, "item");
  const uint32_t leader = at.world.machine(at.call(0, std::move(push)).node), other = (leader + 1) % 3;
  expect(at.wait([&] { return at.world.rows_stored(other) >= kPushed; }), "the list is not replicated");
  const auto outcome = std::make_shared<std::optional<region::Outcome>>();
  at.world.request(
      other,
      {.op = region::Op::ltrim,
       .key = "list",
       .args = {std::to_string(kPushed - kKept), "-1"},
       .by_user = true},
      [outcome](const region::Response* response) {
        if (response != nullptr) *outcome = response->outcome;
      },
      "Rpipeln");
  at.world.run_until([&] { return at.world.rows_stored(leader) < kPushed - kKept; }, Duration::seconds(5),
                     Duration::millis(1));
  at.world.kill(leader, false);
  at.wait([&] { return outcome->has_value(); });
  expect(at.call(other, request_on(region::Op::llen, "list")).number >= kKept, "the trim has run twice");
  expect(*outcome == region::Outcome::unknown, "the client does not learn that the trim was interrupted");
}

const std::map<std::string, FailoverRun, std::less<>>& all_failover_runs() {
  static const std::map<std::string, FailoverRun, std::less<>> kRuns{
      {"failover: frozen", [](uint64_t seed) { coordinator_freezes(seed, false); }},
      {"failover: frozen, old clients", [](uint64_t seed) { coordinator_freezes(seed, true); }},
      {"failover: jitter", [](uint64_t seed) { network_jitters(seed, Duration::seconds(3'600)); }},
      {"failover: one stall", calm_node_stalls_once},
      {"failover: regular stalls", node_stalls_regularly},
      {"failover: all stall", all_nodes_stall},
      {"failover: cut off", minority_is_cut_off},
      {"failover: far behind", node_returns_far_behind},
      {"failover: client of returned node", returned_node_has_clients},
      {"failover: during return", coordinator_fails_during_return},
      {"failover: slow node", slow_nodes_hand_over},
      {"failover: slow node, flapping", delay_comes_and_goes},
      {"failover: other delays", other_delays_move_nothing},
      {"failover: health, lost quorum", quorum_is_lost_and_returns},
      {"failover: health, backlog", region_returns_with_backlog},
      {"failover: health, paused region", paused_region_returns},
      {"failover: health, hung disks", disks_hang},
      {"failover: health, stays ready", serving_region_stays_ready},
      {"failover: health, survivor dies", survivor_dies_during_return},
      {"failover: health, cut return", return_is_cut_off},
      {"failover: health, deaf node", deaf_node_returns},
      {"failover: health, absent region", third_region_is_absent},
      {"failover: health, departed region", third_region_is_given_up},
      {"failover: health, revived region", third_region_comes_back},
      {"failover: health, late failure", third_region_fails_late},
      {"failover: health, isolated region", isolated_region_is_heard},
      {"failover: health, late relay", relay_follows_cut},
      {"failover: health, paused relay", pause_interrupts_relay},
      {"failover: health, early cut", cut_follows_start},
      {"failover: health, needless relay", cut_precedes_reports},
      {"failover: health, flapping", quorum_flaps},
      {"failover: health, site", cut_off_site_is_down},
      {"failover: sites", sites_survive_faults},
      {"failover: sites, home", home_moves_under_load},
      {"failover: sites, latency", sites_need_few_round_trips},
      {"failover: sites, busy key", busy_key_serves_all_sites},
      {"failover: sites, queues", producers_share_round_trips},
      {"failover: sites, woken", pops_alternate_with_requests},
      {"failover: sites, loss", packet_loss_causes_no_election},
      {"failover: slot map", slot_maps_follow},
      {"failover: pipelines", pipelines_survive_failovers},
      {"failover: missed write", missed_write_returns},
      {"failover: missed set", missed_set_returns},
      {"failover: crossing sets", pending_sets_cross},
      {"failover: crossing items", pending_items_cross},
      {"failover: moves", moves_survive_failover},
      {"failover: delayed write", write_arrives_after_inquiry},
      {"failover: kept receipts", receipts_move_and_expire},
      {"failover: reply records", retries_get_original_replies},
      {"failover: written context", context_names_own_write},
      {"failover: lost reply", reply_is_lost_silently},
      {"failover: late outcome", outcome_arrives_in_takeover},
      {"failover: overtaken write", lost_write_is_overtaken},
      {"failover: copy, increments", copy_meets_increments},
      {"failover: copy, power", copy_loses_power},
      {"failover: copy, damage", copy_meets_damage},
      {"failover: copy, two at once", copies_overlap},
      {"failover: copy, huge", huge_copy_meets_faults},
      {"failover: merge, readers", large_set_is_read},
      {"failover: merge, power", power_fails_within_merge},
      {"failover: merge, sync", replica_syncs_within_merge},
      {"failover: large trim", large_trim_is_interrupted},
      {"failover: large map", large_map_is_deleted}};
  return kRuns;
}

}  // namespace

std::vector<std::string> failover_runs() {
  std::vector<std::string> names;
  for (const auto& run : all_failover_runs()) names.push_back(run.first);
  return names;
}

std::optional<std::string> run_failover(std::string_view name, uint64_t seed) {
  const auto run = all_failover_runs().find(name);
  ensure(run != all_failover_runs().end(), "a run with failovers has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim
