// The checker of scripts passes good histories and fails bad ones, and runs with scripts pass every checker.

#include <catch2/catch.hpp>

#include "tests/sim/digits.h"
#include "tests/sim/run.h"
#include "tests/sim/script_key.h"
#include "tests/sim/story.h"

using namespace atolldb;
using namespace atolldb::sim;

namespace {
// Scripts on one key, one after the other. Their numbers begin with 0.
class Scripted {
 public:
  explicit Scripted(Bytes key) : key_(std::move(key)) {}

  Operation& run(std::vector<Bytes> arguments, const Bytes& reply, uint32_t region = 0) {
    now_ms_ += 10;
    Operation& o = story_.operation(region::Op::script, region, key_, now_ms_, now_ms_ + 5);
    o.elements = std::move(arguments);
    o.shown = "$" + std::to_string(reply.size()) + "\r\n" + reply + "\r\n";
    return o;
  }
  void read(const Bytes& reply, uint32_t region = 0) { run({}, reply, region).op = region::Op::script_read; }
  Operation& plain(region::Op op, std::vector<Bytes> arguments) {
    Operation& o = run(std::move(arguments), "");
    o.op = op;
    o.shown.clear();
    return o;
  }
  // Returns what the checker finds if the replicas hold this in the end.
  std::string finding(const Bytes& in_the_end) {
    Evidence evidence = story_.evidence();
    evidence.expiring = story_.history();
    evidence.scripted[key_].value = in_the_end;
    const Verdict verdict = check_scripts(evidence);
    if (verdict.violation) return verdict.violation->what;
    return verdict.judged > 0 ? "all is well" : "nothing was judged";
  }

 private:
  Bytes key_;
  Story story_;
  int64_t now_ms_ = 0;
};
}  // namespace

TEST_CASE("scripts: tickets, each is given once and stays", "[sim]") {
  Scripted at("e:tickets");
  at.run({"0"}, "0 ");
  Operation& second = at.run({"1"}, "0 1 ");
  CHECK(at.finding("0 1 ") == "all is well");
  CHECK_THAT(at.finding("0 "), Catch::Contains("is lost"));
  CHECK_THAT(at.finding("0 1 1 "), Catch::Contains("counts twice"));
  SECTION("the second has no answer") {
    second.answered = false;
    CHECK(at.finding("0 ") == "all is well");
    CHECK(at.finding("0 1 ") == "all is well");
  }
  SECTION("the second was rejected") {
    second.outcome = region::Outcome::rejected;
    CHECK_THAT(at.finding("0 1 "), Catch::Contains("rejected or has failed"));
  }
  SECTION("the second ends with an error") {
    second.elements.emplace_back(kFail);
    CHECK_THAT(at.finding("0 "), Catch::Contains("another reply"));
    second.shown = "-ERR on purpose\r\n";
    CHECK(at.finding("0 ") == "all is well");
    CHECK_THAT(at.finding("0 1 "), Catch::Contains("rejected or has failed"));
  }
  SECTION("a third gets the ticket of the second") {
    at.run({"2"}, "0 2 ");
    CHECK_THAT(at.finding("0 1 "), Catch::Contains("taken twice"));
  }
}

TEST_CASE("scripts: a lock, has one holder at a time", "[sim]") {
  Scripted at("e:lock");
  at.run({"acquire", "1"}, "");
  at.run({"release", "2"}, "1");
  CHECK(at.finding("1") == "all is well");
  CHECK_THAT(at.finding(""), Catch::Contains("not linearizable"));
  Operation& release = at.run({"release", "1"}, "1");
  at.run({"acquire", "2"}, "");
  release.answered = false;
  CHECK(at.finding("2") == "all is well");
  release.elements[0] = "extend";
  CHECK_THAT(at.finding("2"), Catch::Contains("not linearizable"));
}

TEST_CASE("scripts: a limiter in two regions, has one start value and all hits", "[sim]") {
  const auto sum = [](int64_t here, int64_t there) {
    return std::to_string(kLimiterStart + here + there * digit(1));
  };
  Scripted at("e:limiter");
  at.run({"start", "amount"}, sum(1, 0));
  at.run({"start", "amount"}, sum(0, 1), 1);
  CHECK(at.finding(sum(1, 1)) == "all is well");
  CHECK_THAT(at.finding(std::to_string(1 + digit(1))), Catch::Contains("no whole scripts"));
  CHECK_THAT(at.finding(sum(0, 1)), Catch::Contains("counts 0 increments of region r0"));
  CHECK_THAT(at.finding(sum(1, 2)), Catch::Contains("counts 2 increments of region r1"));
  at.run({"start", "amount"}, sum(1, 1)).invoked = {};
  CHECK_THAT(at.finding(sum(2, 1)), Catch::Contains("the same count"));
}

TEST_CASE("scripts: a transfer, is whole in every region", "[sim]") {
  Scripted at("e:transfer");
  at.run({"1"}, "to 1 from -1");
  at.read("", 1);
  CHECK(at.finding("to 1 from -1") == "all is well");
  at.read("to 1", 1);
  CHECK_THAT(at.finding("to 1 from -1"), Catch::Contains("no whole scripts"));
}

TEST_CASE("scripts: copies, stay and have their originals", "[sim]") {
  Scripted at("e:copies");
  at.plain(region::Op::hset, {"w0", "1"}).answered = false;
  Operation& copy = at.run({}, "w0 1 c0 1");
  CHECK(at.finding("w0 1 c0 1") == "all is well");
  CHECK_THAT(at.finding("w0 1"), Catch::Contains("is lost"));
  copy.answered = false;
  CHECK_THAT(at.finding("c0 1"), Catch::Contains("which is not there"));
}

TEST_CASE("simulator: seeds with scripts, no guarantee is broken and a second run is the same", "[sim]") {
  const auto scenario = load_scenario(ATOLL_SOURCE_DIR "/tests/sim/scenarios/scripts.toml");
  REQUIRE(scenario);
  uint64_t judged = 0;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    const Plan plan = make_plan(*scenario, seed);
    const RunResult result = run(plan);
    INFO("seed " << seed << ": " << describe(plan));
    if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
    if (seed <= 3) CHECK(run(plan).trace_hash == result.trace_hash);
    for (const Verdict& verdict : result.verdicts)
      judged += verdict.property == "scripts" ? verdict.judged : 0;
  }
  CHECK(judged > 1000);
}
