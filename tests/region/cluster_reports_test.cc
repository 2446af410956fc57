// The reports that a node gathers for the console.

#include "region/core/cluster_reports.h"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "tests/region/serving.h"

namespace atolldb::testing {
namespace {

using region::NodeReport;

std::map<NodeNumber, NodeReport> gathered_reports(World& world, NodeNumber at, region::Op op,
                                                  Bytes key = {}) {
  const region::Response response = call(world, at, op, std::move(key));
  REQUIRE(response.outcome == region::Outcome::done);
  std::map<NodeNumber, NodeReport> out;
  for (const Bytes& value : response.values) {
    const auto report = region::decode_node_report(value);
    REQUIRE(report);
    out[report->node] = *report;
  }
  return out;
}

struct ReportQuestions : region::MessageHandler {
  void on(const region::AskReport& /*asked*/) override { ++count; }
  size_t count = 0;
};

TEST_CASE("cluster reports: ten consoles, the peers are asked as often as for one, and never for none",
          "[region]") {
  World world({});
  start(world);
  ReportQuestions questions;
  world.loses = [&](NodeNumber, NodeNumber, BytesView frame) {
    if (region::decode_header(frame)) (void)region::dispatch(frame, questions);
    return false;
  };
  const auto questions_with = [&](int consoles) {
    world.run_for(Duration::seconds(3));
    questions.count = 0;
    for (int i = 0; i < 10 * consoles; ++i) {
      gathered_reports(world, world.node(0, 0), region::Op::cluster);
      world.run_for(Duration::millis(990 / consoles));
    }
    return questions.count;
  };
  const size_t for_one = questions_with(1), for_ten = questions_with(10);
  CHECK(for_one >= size_t{4} * 8);
  CHECK(std::max(for_one, for_ten) <= size_t{5} * 8);
  questions.count = 0;
  world.run_for(Duration::seconds(30));
  CHECK(questions.count == 0);
}

TEST_CASE("cluster reports: nodes die or restart or nobody asks for long, no outdated report is shown",
          "[region]") {
  using State = NodeReport::State;
  World world({});
  start(world);
  const NodeNumber self = world.node(0, 0), far = world.node(1, 0);
  const auto look = [&] { return gathered_reports(world, self, region::Op::cluster); };
  CHECK(look().at(far).state == State::awaited);
  world.run_for(Duration::millis(500));
  REQUIRE(look().at(far).state == State::reported);
  CHECK(nlohmann::json::parse(look().at(far).json)["peers"].empty());

  world.kill(far);
  world.start(far);
  world.run_for(Duration::seconds(2));
  CHECK(look().at(far).state == State::awaited);
  world.run_for(Duration::seconds(20));
  CHECK(look().at(far).state == State::awaited);

  for (const NodeNumber node : world.all())
    if (node != self) world.kill(node);
  world.run_for(Duration::seconds(12));
  const Instant asked = world.now();
  const auto alone = look();
  CHECK(world.now() - asked < Duration::millis(10));
  CHECK(alone.at(self).state == State::reported);
  CHECK(alone.at(far).state == State::silent);
  CHECK(alone.at(far).ms >= 11'900);
  CHECK(alone.at(far).json.empty());
}

TEST_CASE("cluster reports: a replica does not answer an inspection, the others are shown after a second",
          "[region]") {
  World world({});
  start(world);
  const NodeNumber self = world.node(0, 0), paused = world.node(2, 1);
  REQUIRE(world.set(self, "key", Bytes(100'000, 'v')).outcome == region::Outcome::done);
  require_converged(world);
  world.pause(paused);
  const Instant asked = world.now();
  const auto replicas = gathered_reports(world, self, region::Op::inspect_all, "key");
  CHECK(world.now() - asked < Duration::millis(1200));
  REQUIRE(replicas.size() == 9);
  for (const auto& [node, report] : replicas) {
    REQUIRE((report.state == NodeReport::State::reported) == (node != paused));
    if (node == paused) continue;
    const auto sibling = nlohmann::json::parse(report.json)["siblings"][0];
    CHECK(sibling["value"] == Bytes(4096, 'v'));
    CHECK(sibling["value_bytes"] == 100'000);
  }
  CHECK(call(world, self, region::Op::inspect_all, Bytes(kKeyBytesMax + 1, 'k')).code == Errc::too_large);
}

}  // namespace
}  // namespace atolldb::testing
