// When keys have to be there, and when they have to be gone: the checkers of deadlines and of availability.

#include "tests/sim/cleanup_runs.h"
#include "tests/sim/clock_runs.h"
#include "tests/sim/expiry_runs.h"
#include "tests/sim/fence_runs.h"
#include "tests/sim/notification_runs.h"
#include "tests/sim/story.h"

using namespace atolldb;
using namespace atolldb::sim;
using region::Condition;
using region::Op;

namespace {

// Times are in milliseconds.
class Lives {
 public:
  Operation& set(uint32_t region, const Bytes& value, uint64_t lives, int64_t from, int64_t to) {
    Operation& o = story_.operation(Op::set, region, "d0", from, to);
    o.value = value;
    o.lives_ms = lives;
    return o;
  }
  Operation& get(uint32_t region, const std::optional<Bytes>& shown, int64_t from, int64_t to) {
    return story_.get(region, "d0", shown, from, to);
  }
  Operation& operation(Op op, uint32_t region, int64_t from, int64_t to) {
    return story_.operation(op, region, "d0", from, to);
  }
  Evidence evidence(Duration clock_error = {}) {
    Evidence e{none_, story_.facts()};
    e.regions = 2;
    e.expiring = story_.history();
    e.clocks_in_bounds = true;
    e.clock_error = clock_error;
    return e;
  }
  std::string wrong(Duration clock_error = {}) {
    const Verdict verdict = check_deadlines(evidence(clock_error));
    return verdict.violation ? verdict.violation->what : "";
  }

 private:
  Story story_;
  const History none_ = {};
};

}  // namespace

TEST_CASE("deadlines: a read before the deadline finds nothing, is found", "[sim]") {
  Lives lives;
  lives.set(0, "alice", 30'000, 0, 10);
  lives.get(0, {}, 29'000, 29'010);
  CHECK_THAT(lives.wrong(), Catch::Contains("absent before its deadline"));
  CHECK(lives.wrong(Duration::seconds(1)).empty());  // one clock behind, and the other ahead
}

TEST_CASE("deadlines: a read at the deadline finds nothing, is right", "[sim]") {
  Lives lives;
  lives.set(0, "alice", 30'000, 0, 10);
  lives.get(0, {}, 29'000, 30'001);
  CHECK(lives.wrong().empty());
}

TEST_CASE("deadlines: SET NX replaces a value that lives, is found", "[sim]") {
  Lives lives;
  lives.set(0, "alice", 30'000, 0, 10);
  lives.set(0, "bob", 30'000, 1'000, 1'010).condition = Condition::absent;
  CHECK_THAT(lives.wrong(), Catch::Contains("absent before its deadline"));
}

TEST_CASE("deadlines: another region finds nothing, is found where a session or a read has seen the key",
          "[sim]") {
  for (const bool has_seen : {false, true}) {
    Lives lives;
    lives.set(0, "alice", 30'000, 0, 10);
    if (has_seen) lives.get(1, "alice", 100, 110);
    lives.get(1, {}, 1'000, 1'010);
    CHECK(lives.wrong().empty() != has_seen);
  }
  for (const region::OnBehind on_behind : {region::OnBehind::wait, region::OnBehind::stale}) {
    Lives lives;
    lives.set(0, "alice", 30'000, 0, 10).session = true;
    Operation& read = lives.get(1, {}, 1'000, 1'010);
    read.session = true;
    read.client = 0;
    read.on_behind = on_behind;
    CHECK(lives.wrong().empty() == (on_behind == region::OnBehind::stale));
  }
}

TEST_CASE("deadlines: a DEL or a shorter life may have come between, is right", "[sim]") {
  for (const Op op : {Op::del, Op::expire}) {
    Lives lives;
    lives.set(0, "alice", 30'000, 0, 10);
    Operation& other = lives.operation(op, 1, 500, 510);
    other.lives_ms = 100;
    other.answered = false;  // it may take effect at any time
    other.returned = Instant::never();
    lives.get(0, {}, 1'000, 1'010);
    CHECK(lives.wrong().empty());
  }
}

TEST_CASE("deadlines: a counter begins anew before its deadline, is found", "[sim]") {
  for (const char* sum : {"1", "3"}) {
    Lives lives;
    for (int64_t n = 1; n <= 3; ++n) {
      Operation& add = lives.operation(Op::add, 0, 1'000 * n, 1'000 * n + 10);
      add.amount = 1;
      add.shown = n < 3 ? std::to_string(n) : sum;
    }
    lives.operation(Op::expire, 0, 2'500, 2'510).lives_ms = 30'000;
    CHECK(lives.wrong().empty() == (sum == Bytes("3")));
  }
}

TEST_CASE("deadlines: a session misses an increment of a given-up region, only a write may miss a lost one",
          "[sim]") {
  const Op op = GENERATE(Op::add, Op::get);
  const int64_t safe_seconds = GENERATE(0, 2);
  Lives lives;
  for (const uint32_t region : {0U, 1U}) {
    Operation& o =
        lives.operation(region == 0 ? Op::add : op, region, 1'000 + 5'000 * region, 1'010 + 5'000 * region);
    o.session = o.found = true;
    o.client = 0;
    o.on_behind = region::OnBehind::wait;
    o.amount = 1;
    o.shown = o.op == Op::add ? "1" : "0";
  }
  Evidence e = lives.evidence();
  e.lost_regions = {0};
  CHECK(check_deadlines(e).violation);
  e.safe_until[0] = Instant{} + Duration::seconds(safe_seconds);
  CHECK(check_deadlines(e).violation.has_value() == (op == Op::get || safe_seconds > 0));
}

TEST_CASE("deadlines: an increment after a SET vanishes with an earlier TTL, is found", "[sim]") {
  for (const char* sum : {"100", "101"}) {
    Lives lives;
    lives.operation(Op::expire, 1, 0, 10).lives_ms = 5'000;
    lives.set(0, "100", 0, 1'000, 1'010);
    Operation& add = lives.operation(Op::add, 0, 2'000, 2'010);
    add.amount = 1;
    add.shown = "101";
    lives.get(0, sum, 6'000, 6'010);
    CHECK(lives.wrong().empty() == (sum == Bytes("101")));
  }
}

TEST_CASE("deadlines: an isolated coordinator ends what another one has prolonged, is found", "[sim]") {
  Lives lives;
  lives.set(0, "alice", 1'000, 0, 10);
  lives.operation(Op::expire, 0, 500, 510).lives_ms = 30'000;
  lives.get(0, {}, 5'000, 5'010);
  CHECK_THAT(lives.wrong(), Catch::Contains("absent before its deadline"));
}

TEST_CASE("deadlines: a value is shown behind its deadline, is found", "[sim]") {
  Lives lives;
  lives.set(0, "alice", 1'000, 0, 10);
  lives.get(1, "alice", 1'100, 1'110);
  CHECK_THAT(lives.wrong(), Catch::Contains("shown behind its deadline"));
}

TEST_CASE("availability: deadlines are refused, is found once the region has taken one", "[sim]") {
  for (const bool has_taken : {false, true}) {
    Lives lives;
    if (has_taken) lives.set(0, "alice", 30'000, 0, 10);
    Operation& refused = lives.set(0, "bob", 30'000, 60'000, 60'010);
    refused.outcome = region::Outcome::rejected;
    refused.code = Errc::unavailable;
    Evidence e = lives.evidence();
    e.calm = {{0, Instant{20'000'000'000}, Instant{90'000'000'000}, 2}};
    CHECK(check_available(e).violation.has_value() == has_taken);
  }
}

TEST_CASE("expiry: a coordinator acts on an outdated TTL, nothing is lost (G4, hazard 111, hazard 112)",
          "[sim]") {
  const std::string name = GENERATE(from_range(expiry_runs()));
  INFO(name);
  CHECK(run_expiry(name, 1).value_or("") == "");
}

TEST_CASE("clocks: some or all are wrong, TTLs follow the real time (rule 67)", "[sim]") {
  const std::string name = GENERATE(from_range(clock_runs()));
  INFO(name);
  CHECK(run_clocks(name, 1).value_or("") == "");
}

TEST_CASE("cleanup: heavy loads and full disks, stored data stays bounded (rules 104 to 106)", "[sim]") {
  const std::string name = GENERATE(from_range(cleanup_runs()));
  INFO(name);
  CHECK(run_cleanup(name, 1).value_or("") == "");
}

TEST_CASE("fences: cuts, restarts and syncs, no concurrent write undoes a delete (rule 107)", "[sim]") {
  const std::string name = GENERATE(from_range(fence_runs()));
  INFO(name);
  CHECK(run_fences(name, 1).value_or("") == "");
}

TEST_CASE("notifications: failovers and cuts, no event is false or repeated (rule 60)", "[sim]") {
  const std::string name = GENERATE(from_range(notification_runs()));
  INFO(name);
  CHECK(run_notifications(name, 1).value_or("") == "");
}
