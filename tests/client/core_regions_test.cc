// A client with any_region leaves regions that cannot serve, and returns to them (region_watch.h).

#include <catch2/catch.hpp>
#include <string>
#include <vector>

#include "tests/client/core_world.h"

namespace atolldb::client {
namespace {

using region::HealthReport;
using region::HealthState;
using Names = std::vector<std::string>;

constexpr RegionId kEu{0}, kUs{1}, kAp{2};
constexpr uint64_t kReturnWaitMs = 60'000;

HealthReport report_of(HealthState state, std::optional<uint64_t> lag_ms = 0) {
  return {.state = state, .lag_ms = lag_ms, .return_wait_ms = kReturnWaitMs};
}

// The client's home is eu. All nodes report that they serve.
struct Roaming : World {
  explicit Roaming(size_t regions = 2, std::vector<RegionId> named = {kEu})
      : World(regions, {.regions = std::move(named), .any_region = true}) {
    for (const topology::Region& region : topology.regions)
      report(region.id, report_of(HealthState::serving));
  }
  // The region's nodes run, and report this health. Without a value, they are of version 0.7.
  void report(RegionId id, const std::optional<HealthReport>& next) {
    for (const NodeNumber node : topology.region(id).nodes) {
      dead.erase(node);
      health[node] = next;
    }
  }
  void kill_node(NodeNumber node) {
    dead.insert(node);
    lose_if_open(LinkId{raw(node) - 1U});
  }
  void kill(RegionId id) {
    dead.insert(topology.region(id).nodes.begin(), topology.region(id).nodes.end());
    for (const NodeNumber node : topology.region(id).nodes) kill_node(node);
  }
  void delay(RegionId id, int64_t ms) {
    for (const NodeNumber node : topology.region(id).nodes) round_trips[node] = Duration::millis(ms);
  }
  std::string region_of(const Sent& one) const {
    return topology.region(topology.find(one.node)->region).name;
  }
  // Submits and answers a call. Returns the name of the region that has received it.
  std::string serve(Request request = get(), Target target = {}) {
    REQUIRE(sent.empty());
    submit(std::move(request), target);
    for (int ms = 0; ms < 1'000 && sent.empty(); ++ms) pass(Duration::millis(1));
    const Sent call = next_sent();
    answer(call, done());
    return region_of(call);
  }
  void pass_until(const auto& holds) {
    for (int steps = 0; steps < 6'000 && !holds(); ++steps) pass(Duration::millis(10));
    REQUIRE(holds());
  }
  // Returns the reasons that were reported since the last call.
  std::vector<MoveReason> reasons() {
    std::vector<MoveReason> out;
    for (const Move& move : core.take_moves()) out.push_back(move.reason);
    return out;
  }
};

}  // namespace

TEST_CASE("client regions: the home region dies and returns, the client follows and reports both moves") {
  Roaming w;
  CHECK(w.serve() == "eu");
  w.kill(kEu);
  CHECK(w.serve({.op = Op::hget, .key = "cart", .args = {"apples"}}) == "us");
  w.pass(Duration::seconds(30));
  w.report(kEu, report_of(HealthState::serving));
  w.pass(Duration::seconds(1));
  CHECK(w.serve() == "eu");
  const std::vector<Move> moves = w.core.take_moves();
  REQUIRE(moves.size() == 2);
  CHECK(moves[0].message == "moved from region eu to us, because no node of eu responds");
  CHECK(moves[0].reason == MoveReason::unreachable);
  CHECK(Names{moves[1].from, moves[1].to} == Names{"us", "eu"});
  CHECK(moves[1].reason == MoveReason::recovered);
}

TEST_CASE("client regions: a region is catching up, no call goes there until its lag is short") {
  Roaming w;
  const int past = GENERATE(0, 1);  // The client is new, or has been idle throughout the outage.
  if (past == 1) {
    CHECK(w.serve() == "eu");
    w.kill(kEu);
  }
  w.report(kEu, report_of(HealthState::returning, 20'000));
  CHECK(w.serve() == "us");
  CHECK(w.reasons() == std::vector{past == 1 ? MoveReason::unreachable : MoveReason::returning});
  for (const HealthReport& report :
       {report_of(HealthState::returning), report_of(HealthState::serving, 1'000),
        report_of(HealthState::serving, std::nullopt)}) {
    w.report(kEu, report);
    w.pass(Duration::seconds(10));
    CHECK(w.serve() == "us");
  }
  SECTION("it catches up") {
    w.report(kEu, report_of(HealthState::serving, 999));
    w.pass(Duration::seconds(1));
  }
  SECTION("it lags for longer than return_wait") { w.pass(Duration::seconds(32)); }
  CHECK(w.serve() == "eu");
  CHECK(w.reasons() == std::vector{MoveReason::recovered});
}

TEST_CASE("client regions: the region in use lags or has one bad node, the client stays") {
  Roaming w;
  CHECK(w.serve() == "eu");
  w.report(kEu, report_of(HealthState::serving, 100'000));
  w.health[NodeNumber{1}] =
      report_of(GENERATE(HealthState::down, HealthState::returning, HealthState::avoid));
  w.pass(Duration::seconds(5));
  CHECK(w.serve() == "eu");
  CHECK(w.reasons().empty());
}

TEST_CASE("client regions: all nodes restart in turn between two probes, the client stays") {
  Roaming w;
  CHECK(w.serve() == "eu");
  for (const NodeNumber node : w.topology.region(kEu).nodes) {
    w.kill_node(node);
    w.pass(Duration::millis(100));
    w.dead.clear();
  }
  CHECK(w.serve() == "eu");
  CHECK(w.reasons().empty());
}

TEST_CASE("client regions: a node reports down, the other nodes of its region are asked first") {
  Roaming w(1);
  w.submit(get());
  const auto first = w.next_sent();
  w.answer(first, done());
  w.health[first.node] = report_of(HealthState::down);
  w.pass(Duration::seconds(1));
  w.submit(get());
  CHECK(w.next_sent().node != first.node);
}

TEST_CASE("client regions: all nodes report down, only weak and bound calls still go there") {
  Roaming w;
  CHECK(w.serve() == "eu");
  w.report(kEu, report_of(HealthState::down));
  w.pass(Duration::seconds(1));
  CHECK(w.serve() == "us");
  CHECK(w.serve(set()) == "us");
  CHECK(w.reasons() == std::vector{MoveReason::down});
  CHECK(w.serve({.op = Op::get, .key = "k", .r = 1}) == "eu");
  CHECK(w.serve({.op = Op::set, .key = "k", .value = "v", .w = 1}) == "eu");
  CHECK(w.serve(get(), {std::nullopt, kEu}) == "eu");
  w.kill(kEu);
  w.report(kEu, report_of(HealthState::returning));
  w.pass(Duration::seconds(1));
  CHECK(w.serve({.op = Op::get, .key = "k", .r = 1}) == "us");
}

TEST_CASE("client regions: a call fails for lack of a quorum, the client leaves before any node reports it") {
  Roaming w;
  CHECK(w.serve() == "eu");
  w.kill_node(NodeNumber{1});
  w.kill_node(NodeNumber{2});
  w.submit(set());
  const bool is_unknown = GENERATE(false, true);
  w.answer(w.next_sent(), refused(is_unknown ? Outcome::unknown : Outcome::rejected, Errc::unavailable));
  w.pass(Duration::millis(10));
  if (!is_unknown) w.answer(w.next_sent(), done());
  CHECK(w.last().outcome == (is_unknown ? Outcome::unknown : Outcome::done));
  CHECK(w.reasons() == std::vector{MoveReason::down});
  w.pass(Duration::seconds(3));  // The last node still reports that it serves.
  CHECK(w.serve() == "us");
  w.health[NodeNumber{3}] = report_of(HealthState::down);
  w.pass(Duration::seconds(10));
  CHECK(w.serve() == "us");
}

TEST_CASE("client regions: one node is dead and the others refuse a call, only that call moves") {
  Roaming w;
  CHECK(w.serve() == "eu");
  w.kill_node(NodeNumber{1});
  w.submit(get());
  while (w.region_of(w.sent.front()) == "eu") {
    w.answer(w.next_sent(), rejected(Errc::unavailable));
    w.pass(Duration::millis(10));
  }
  w.answer(w.next_sent(), done());
  CHECK(w.serve() == "eu");
  CHECK(w.reasons().empty());
}

TEST_CASE("client regions: a write is open in a failed region, its caller is free after two seconds") {
  Roaming w;
  const bool is_patient = GENERATE(false, true);
  w.guarding = region::Guarding::all;
  Request write = set();
  if (is_patient) write.deadline_ms = 30'000;
  w.submit(write);
  CHECK(w.region_of(w.next_sent()) == "eu");
  w.kill(kEu);
  w.pass(Duration::millis(1'900));
  CHECK_FALSE(w.answers.back());
  w.pass(Duration::millis(200));
  CHECK(w.sent.empty());
  REQUIRE(w.answers.back().has_value() == !is_patient);
  if (!is_patient) CHECK(w.last().outcome == Outcome::unknown);
}

TEST_CASE("client regions: a busy region is silent for three seconds, an open write learns its outcome") {
  Roaming w;
  w.guarding = region::Guarding::all;
  CHECK(w.serve() == "eu");
  for (const NodeNumber node : w.topology.region(kEu).nodes) w.mute.insert(node);
  w.submit(set());
  const auto write = w.next_sent();
  w.pass(Duration::seconds(3));
  CHECK(w.core.is_away(kEu));
  CHECK_FALSE(w.answers.back());
  w.answer(write, done());
  CHECK(w.last().outcome == Outcome::done);
}

TEST_CASE("client regions: a region falls silent, calls go on elsewhere within a second") {
  Roaming w;
  CHECK(w.serve() == "eu");
  for (const NodeNumber node : w.topology.region(kEu).nodes) w.mute.insert(node);
  const Instant start = w.now;
  w.submit(get());
  w.pass_until([&w] { return w.region_of(w.sent.back()) != "eu"; });
  CHECK(w.now - start < Duration::seconds(1));
  w.answer(w.sent.back(), done());
  w.sent.clear();
  CHECK(w.serve() == "us");
}

TEST_CASE("client regions: the last healthy region dies, a returning region is better than none") {
  Roaming w;
  w.report(kEu, report_of(HealthState::returning));
  CHECK(w.serve() == "us");
  w.kill(kUs);
  w.submit(get());
  w.pass(Duration::millis(900));
  CHECK(w.sent.empty());
  SECTION("it stays dead") {
    w.pass(Duration::millis(1'500));
    CHECK(w.region_of(w.next_sent()) == "eu");
    CHECK(w.reasons() == std::vector{MoveReason::returning, MoveReason::last_resort});
  }
  SECTION("it was only silent for a moment") {
    w.report(kUs, report_of(HealthState::serving));
    w.pass(Duration::millis(1'500));
    CHECK(w.region_of(w.next_sent()) == "us");
  }
}

TEST_CASE("client regions: the nodes report no health, a read of the failed key decides the return") {
  Roaming w;
  w.report(kEu, std::nullopt);
  w.report(kUs, std::nullopt);
  CHECK(w.serve() == "eu");
  w.kill_node(NodeNumber{1});
  w.kill_node(NodeNumber{2});
  w.submit({.op = Op::hget, .key = "cart", .args = {"apples"}});
  w.answer(w.next_sent(), rejected(Errc::unavailable));
  w.pass(Duration::millis(10));
  w.answer(w.next_sent(), done());
  w.pass_until([&w] { return !w.sent.empty(); });
  const auto trial = w.next_sent();
  CHECK(trial.request.op == Op::type);
  CHECK(trial.request.key == "cart");
  CHECK(w.core.in_flight() == 0);
  const bool serves = GENERATE(false, true);
  w.answer(trial, serves ? done() : rejected(Errc::unavailable));
  w.pass(Duration::millis(10));
  CHECK(w.serve() == (serves ? "eu" : "us"));
}

TEST_CASE("client regions: a region comes and goes, it is left for longer each time") {
  Roaming w;
  CHECK(w.serve() == "eu");
  std::vector<Duration> absences;
  for (int round = 0; round < 6; ++round) {
    w.kill(kEu);
    REQUIRE(w.core.is_away(kEu));
    w.dead.clear();
    const Instant left = w.now;
    w.pass_until([&w] { return !w.core.is_away(kEu); });
    absences.push_back(w.now - left);
  }
  CHECK(absences.front() < Duration::millis(1'500));
  CHECK(absences.back() >= Duration::seconds(5));
}

TEST_CASE("client regions: the home region fails, the nearest region is next unless the program has a list") {
  const bool has_list = GENERATE(false, true), is_new = GENERATE(false, true);
  Roaming w(3, has_list ? std::vector{kEu, kUs} : std::vector{kEu});
  w.delay(kUs, 120);
  w.delay(kAp, 10);
  if (!is_new) w.pass(Duration::seconds(1));
  w.kill(kEu);
  CHECK(w.serve() == (has_list ? "us" : "ap"));
  CHECK(w.reasons() == std::vector{MoveReason::unreachable});
}

TEST_CASE("client regions: another region becomes nearer, the client moves after three agreeing polls") {
  Roaming w(3);
  w.delay(kUs, 10);
  w.delay(kAp, 50);
  w.kill(kEu);
  w.pass(Duration::seconds(9));
  CHECK(w.reasons() == std::vector{MoveReason::unreachable});
  w.delay(kUs, 100);
  w.pass(Duration::seconds(28));
  CHECK(w.serve() == "us");
  SECTION("the delay lasts") {
    w.pass(Duration::seconds(10));
    CHECK(w.serve() == "ap");
    CHECK(w.reasons() == std::vector{MoveReason::nearer});
  }
  SECTION("the delay ends") {
    w.delay(kUs, 10);
    w.pass(Duration::seconds(60));
    CHECK(w.reasons().empty());
  }
}

TEST_CASE("client regions: the nearest region was dead at the start, it becomes the home when it serves") {
  Roaming w(2, {});
  w.delay(kUs, 80);
  w.kill(kEu);
  w.core.set_round_trips(w.now, {std::nullopt, Duration::millis(80)});
  CHECK(w.serve() == "us");
  w.report(kEu, report_of(HealthState::serving));
  w.pass(Duration::seconds(2));
  CHECK(w.serve() == "eu");
  CHECK(w.reasons() == std::vector{MoveReason::recovered});
}

TEST_CASE("client regions: the current region leaves the cluster, the move names that reason") {
  Roaming w;
  CHECK(w.serve() == "eu");
  topology::Topology without_eu = w.topology;
  without_eu.regions.front().nodes.clear();
  w.core.adopt(without_eu);
  CHECK(w.serve() == "us");
  CHECK(w.reasons() == std::vector{MoveReason::removed});
}

}  // namespace atolldb::client
