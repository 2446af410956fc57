// The checker of lists passes good histories and fails bad ones, and runs with queues pass every checker.

#include <catch2/catch.hpp>

#include "tests/sim/run.h"
#include "tests/sim/story.h"

namespace atolldb::sim::list_tests {

namespace {
// Operations on one queue of one region, one after the other. The items a and b are there at first.
class QueueStory {
 public:
  explicit QueueStory(Bytes key = "eq0r0") : key_(std::move(key)) {
    push("a");
    push("b");
  }

  Operation& push(const Bytes& item) {
    Operation& o = add(region::Op::rpush, {});
    o.elements = {item};
    return o;
  }
  Operation& pop(std::vector<Bytes> items) { return add(region::Op::lpop, std::move(items)); }
  void read(std::vector<Bytes> items) { add(region::Op::lrange, std::move(items)); }
  void replace(uint32_t region, const Bytes& old, std::vector<Bytes> items) {
    Operation& o = add(region::Op::script, {});
    o.region = region;
    o.shown = old;
    o.elements = std::move(items);
  }

  std::string finding(const std::optional<HeldKey>& in_the_end = std::nullopt) {
    Evidence evidence = story_.evidence();
    evidence.expiring = story_.history();
    if (in_the_end) evidence.scripted[key_] = *in_the_end;
    const Verdict verdict = check_lists(evidence);
    return verdict.violation ? verdict.violation->what : "all is well";
  }

 private:
  Operation& add(region::Op op, std::vector<Bytes> values) {
    now_ms_ += 10;
    Operation& o = story_.operation(op, 0, key_, now_ms_, now_ms_ + 5);
    o.amount = 1;
    o.values = std::move(values);
    return o;
  }

  const Bytes key_;
  Story story_;
  int64_t now_ms_ = 0;
};
}  // namespace

TEST_CASE("checker of lists: each broken promise is found", "[sim]") {
  QueueStory queue;
  const char* expected = "all is well";
  SECTION("a pop without an answer has taken an item") {
    queue.pop({}).outcome = region::Outcome::unknown;
    queue.read({"b"});
  }
  SECTION("an item is popped twice") {
    queue.pop({"a"});
    queue.pop({"a"});
    expected = "has popped it";
  }
  SECTION("a refused push shows") {
    queue.push("c").outcome = region::Outcome::rejected;
    queue.read({"a", "b", "c"});
    expected = "was not pushed";
  }
  SECTION("a push overtakes an acknowledged one") {
    queue.read({"b", "a"});
    expected = "out of order";
  }
  SECTION("a pop skips an item") {
    queue.pop({"b"});
    expected = "'a' is missing";
  }
  SECTION("a push without an answer appears in the middle") {
    queue.push("late").outcome = region::Outcome::unknown;
    queue.push("c");
    queue.read({"a", "b", "c"});
    queue.read({"a", "b", "late", "c"});
    expected = "'late' is missing";
  }
  CHECK_THAT(queue.finding(), Catch::Contains(expected));
}

TEST_CASE("checker of lists: the end of the run lacks an item, or has a popped one", "[sim]") {
  QueueStory queue;
  queue.pop({"a"});
  CHECK(queue.finding(HeldKey{.elements = {{"b", {}}}, .element_count = 1}) == "all is well");
  CHECK_THAT(queue.finding(HeldKey{}), Catch::Contains("'b' is gone"));
  CHECK_THAT(queue.finding(HeldKey{.elements = {{"a", {}}}, .element_count = 1}),
             Catch::Contains("'a' is there"));
}

TEST_CASE("checker of lists: two regions replace a list, each wrong read is found", "[sim]") {
  const auto finding_of = [](std::vector<Bytes> read) {
    QueueStory list("eq0:replaced");
    list.replace(0, " a b ", {"x", "y"});
    list.push("c");
    list.replace(1, " a ", {"z"});
    list.read(std::move(read));
    return list.finding();
  };
  CHECK(finding_of({"x", "y", "c"}) == "all is well");
  CHECK(finding_of({"z", "c"}) == "all is well");
  CHECK_THAT(finding_of({"x", "y", "z", "c"}), Catch::Contains("not exactly one"));
  CHECK_THAT(finding_of({"x", "c"}), Catch::Contains("not exactly one"));
  CHECK_THAT(finding_of({"c"}), Catch::Contains("no replacement"));
  CHECK_THAT(finding_of({"z"}), Catch::Contains("'c' is hidden"));
  CHECK_THAT(finding_of({"z", "b", "c"}), Catch::Contains("was replaced"));
}

TEST_CASE("simulator: queues under faults, every checker passes", "[sim]") {
  const auto scenario = load_scenario(ATOLL_SOURCE_DIR "/tests/sim/scenarios/lists.toml");
  REQUIRE(scenario);
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    const RunResult result = run(make_plan(*scenario, seed));
    INFO("seed " << seed);
    if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
    CHECK(std::ranges::find(result.verdicts, "lists", &Verdict::property)->judged > 0);
  }
}

}  // namespace atolldb::sim::list_tests
