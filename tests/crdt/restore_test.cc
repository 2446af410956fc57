// Values that are not shown are written back, and what the journal says of them goes.
#include <algorithm>
#include <catch2/catch.hpp>
#include <cstdlib>

#include "crdt/base/prng.h"
#include "crdt/replica/conflicts.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/sets/sets.h"
#include "crdt/types/strings/strings.h"
#include "tests/crdt/records_of.h"
#include "tests/crdt/site.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

// `a` and `b` write without having seen each other, and the values of `b` are the newer ones. Every update
// reaches `c`, too, in whatever order it is handed on.
struct Region {
  Site a{1}, b{2}, c{3};
  Region() { b.counter = 100; }

  void swap(const std::vector<Mutation>& ours, const std::vector<Mutation>& theirs) {
    for (const Mutation& one : theirs) REQUIRE(a.take(one));
    for (const Mutation& one : ours) REQUIRE(b.take(one));
  }
  std::vector<Conflict> of(BytesView key) const {
    std::vector<Conflict> out = crdt::conflicts_at(a.replica, key, string_row());
    for (const Conflict& lost : crdt::conflicts_at(a.replica, key, journal_place())) out.push_back(lost);
    return out;
  }
  Conflict only(BytesView key) const {
    const std::vector<Conflict> all = of(key);
    REQUIRE(all.size() == 1);
    return all.front();
  }
  Mutation write_back(BytesView key, const Conflict& conflict, const Dot& shown = {}) {
    const Dot dot = a.dot();
    return a.run(crdt::write_back(a.replica, key, conflict, shown, dot, a.hlc()));
  }
};

std::optional<int64_t> parse(const Bytes& text) {
  char* end = nullptr;
  const int64_t number = std::strtoll(text.c_str(), &end, 10);
  return !text.empty() && *end == 0 ? std::optional(number) : std::nullopt;
}

}  // namespace

TEST_CASE("restore: an open value replaces the shown one, and nothing of the two is left behind", "[crdt]") {
  Region at;
  const Mutation ours = at.a.set("k", "ours"), theirs = at.b.set("k", "theirs");
  at.swap({ours}, {theirs});
  at.a.counter = 200;
  const Mutation back = at.write_back("k", at.only("k"));
  CHECK(at.a.get("k") == "ours");
  CHECK(at.of("k").empty());
  REQUIRE(at.c.take(back));  // what it replaced comes later
  REQUIRE(at.c.take(theirs));
  REQUIRE(at.c.take(ours));
  CHECK(at.c.get("k") == "ours");
  CHECK(at.c.siblings("k").size() == 1);
}

TEST_CASE("restore: a lost value comes back, its record goes, others stay", "[crdt]") {
  Region at;
  at.a.set("k", "first");
  const Mutation theirs = at.b.set("k", "second");
  REQUIRE(at.a.take(theirs));
  at.a.counter = 200;
  at.a.set("k", "third");  // "first" is lost
  const Conflict lost = at.only("k");
  CHECK(lost.shown == "third");
  at.write_back("k", lost);
  CHECK(at.a.get("k") == "first");
  CHECK(at.of("k").empty());
}

TEST_CASE("restore: what came since its reader looked is written down", "[crdt]") {
  Region at;
  at.a.set("k", "ours");
  REQUIRE(at.a.take(at.b.set("k", "theirs")));
  const Conflict open = at.only("k");
  REQUIRE(at.a.take(at.b.set("k", "newer")));
  at.a.counter = 200;
  SECTION("it was told what is shown") {
    at.write_back("k", open, open.shown_dot);
    const Conflict lost = at.only("k");
    CHECK(lost.lost);
    CHECK(lost.value == "newer");
  }
  SECTION("it overwrites whatever there is") {
    at.write_back("k", open);
    CHECK(at.of("k").empty());
  }
  CHECK(at.a.get("k") == "ours");
}

TEST_CASE("restore: a field, a member", "[crdt]") {
  Region at;
  at.a.hset("m", {{"f", "ours"}});
  REQUIRE(at.a.take(at.b.hset("m", {{"f", "theirs"}})));
  at.a.counter = 200;
  const std::vector<Conflict> open = crdt::conflicts_at(at.a.replica, "m", field_row("f"));
  REQUIRE(open.size() == 1);
  at.write_back("m", open.front());
  CHECK(at.a.fields("m") == std::map<Bytes, Bytes>{{"f", "ours"}});
  CHECK(crdt::conflicts_at(at.a.replica, "m", field_row("f")).empty());
  CHECK(at.of("m").empty());

  at.a.sadd("s", {"x", "y"});
  REQUIRE(at.a.take(at.b.set("s", "text")));
  at.a.set("s", "more");
  at.a.del("s");
  const std::vector<Conflict> lost = at.of("s");
  REQUIRE(lost.size() == 2);
  at.write_back("s", lost.front());
  CHECK(sets::contains(at.a.replica, "s", lost.front().value).value());
  CHECK_FALSE(sets::contains(at.a.replica, "s", lost.back().value).value());
  CHECK(at.of("s").size() == 1);
}

TEST_CASE("restore: the text before increments goes, and they count as before", "[crdt]") {
  Region at;
  const Mutation five = at.a.add("n", 5);
  REQUIRE(at.a.take(at.b.add("n", 2)));
  REQUIRE(at.a.take(at.b.set("n", "text")));  // it has seen the 2, and not the 5
  REQUIRE(at.a.take(at.c.add("n", 4)));
  const Conflict open = at.only("n");
  CHECK(open.what == Hidden::added);
  CHECK(open.value == "9");
  at.a.counter = 200;
  const Mutation back = at.write_back("n", open);
  CHECK(at.a.get("n") == "9");
  CHECK(at.of("n").empty());

  REQUIRE(at.b.take(five));
  at.b.counter = 300;
  const Mutation over = at.b.set("n", "0");  // had not heard of that, and writes the 5 down
  REQUIRE(at.a.take(over));
  for (const Conflict& lost : at.of("n"))
    if (lost.dot.actor == at.a.actor) at.write_back("n", lost);
  CHECK(at.a.get("n") == "9");
}

TEST_CASE("restore: the text before a field's increments goes, and they count as before", "[crdt]") {
  Region at;
  const Mutation five = at.a.hadd("m", "f", 5), text = at.b.hset("m", {{"f", "text"}});
  at.swap({five}, {text});
  at.a.counter = 200;
  const std::vector<Conflict> open = crdt::conflicts_at(at.a.replica, "m", field_row("f"));
  REQUIRE(open.size() == 1);
  const Mutation back = at.write_back("m", open.front());
  CHECK(at.a.fields("m").at("f") == "5");
  const Mutation two = at.a.hadd("m", "f", 2);
  for (const Mutation* one : {&back, &text, &five, &two}) at.c.take(*one);
  CHECK(at.c.fields("m").at("f") == "7");
  CHECK(at.a.replica.digest() == at.c.replica.digest());
}

TEST_CASE("restore: a sum that was lost counts once, however often its records come", "[crdt]") {
  Region at;
  const Mutation five = at.a.add("n", 5), text = at.b.set("n", "text");
  at.swap({five}, {text});
  for (Site* site : {&at.a, &at.c}) site->counter += 1000;
  const Mutation over_a = at.a.set("n", "0");
  REQUIRE(strings::read(at.b.replica, "n")->hidden == 1);
  const Mutation over_b = at.b.set("n", "1");  // the same sum is lost there, too
  CHECK(at.only("n").value == "5");
  const Conflict lost = at.only("n");
  const Mutation back = at.write_back("n", lost);
  CHECK(at.a.get("n") == "5");
  CHECK(at.of("n").empty());

  REQUIRE(at.a.take(over_b));
  REQUIRE(crdt::conflicts_at(at.a.replica, "n", journal_place()).size() == 1);
  at.write_back("n", crdt::conflicts_at(at.a.replica, "n", journal_place()).front());
  CHECK(crdt::conflicts_at(at.a.replica, "n", journal_place()).empty());
  const Bytes shown = at.a.get("n");
  CHECK((shown == "5" || shown == "6"));  // 0 or 1 stands, with 5 on top
  for (const Mutation* one : {&over_b, &back, &over_a, &text, &five})
    if (at.c.replica.ready(*one->delta)) at.c.take(*one);
}

TEST_CASE("restore: of a sum that has grown since, only the rest comes back", "[crdt]") {
  Region at;
  const Mutation five = at.a.add("n", 5);
  REQUIRE(at.b.take(five));
  const Mutation text = at.c.set("n", "text");
  REQUIRE(at.b.take(text));
  const Mutation over = at.b.set("n", "1");  // has the 5
  const Mutation two = at.a.add("n", 2);     // had not heard of any of that
  REQUIRE(at.c.take(five));
  REQUIRE(at.c.take(two));
  const Mutation later = at.c.set("n", "2");  // has the 7, and the text stood before them
  REQUIRE(at.a.take(text));
  REQUIRE(at.a.take(over));
  at.a.counter = 200;
  const auto journal = [&] { return crdt::conflicts_at(at.a.replica, "n", journal_place()); };
  REQUIRE(journal().size() == 1);
  at.write_back("n", journal().front());
  CHECK(at.a.get("n") == "8");  // 1, the 2 that nobody overwrote yet, and 5
  REQUIRE(at.a.take(later));
  REQUIRE(journal().size() >= 1);
  for (const Conflict& lost : journal())
    if (lost.what == Hidden::added && lost.value == "7") at.write_back("n", lost);
  const Bytes shown = at.a.get("n");
  CHECK((shown == "8" || shown == "9"));  // 1 or 2 stands, with 5 and 2 on top
}

TEST_CASE("restore: a set behind a text, a map behind both", "[crdt]") {
  Region at;
  at.a.sadd("k", {"x", "y"});
  REQUIRE(at.a.take(at.b.set("k", "text")));
  REQUIRE(at.a.take(at.c.hset("k", {{"f", "v"}})));
  std::vector<Conflict> open = at.of("k");
  REQUIRE(open.size() == 2);
  at.a.counter = 200;
  SECTION("the set") {
    at.write_back("k", open[0]);
    CHECK(at.a.replica.type("k") == Type::set);
    CHECK(sets::count(at.a.replica, "k").value() == 2);
    CHECK(at.only("k").what == Hidden::map);
    at.write_back("k", at.only("k"));
    CHECK(at.of("k").empty());  // the set has been shown
  }
  SECTION("the map at once: the members were never shown") {
    at.write_back("k", open[1]);
    const std::vector<Conflict> lost = at.of("k");
    CHECK(lost.size() == 2);
    for (const Conflict& one : lost) CHECK(one.what == Hidden::element);
  }
  CHECK(at.a.replica.type("k") == Type::map);
  CHECK(at.a.fields("k").size() == 1);
}

TEST_CASE("a field's values and their context: what is named goes, later ones stay", "[crdt]") {
  Region at;
  at.a.hset("m", {{"f", "1"}});
  REQUIRE(at.a.take(at.b.hset("m", {{"f", "2"}})));
  const Result<Siblings> told = maps::siblings(at.a.replica, "m", "f");
  REQUIRE(told);
  CHECK(told->values == std::vector<Bytes>{"2", "1"});
  REQUIRE(at.a.take(at.c.hset("m", {{"f", "3"}})));
  at.a.counter = 200;
  const Dot dot = at.a.dot();
  at.a.run(maps::set_with_context(at.a.replica, "m", {"f", "both"}, told->context, dot, at.a.hlc()));
  const Result<Siblings> now = maps::siblings(at.a.replica, "m", "f");
  REQUIRE(now);
  CHECK(now->values == std::vector<Bytes>{"both", "3"});
  CHECK(at.of("m").empty());
}

// One region counts; two others write texts without having been shown a sum. Whatever arrives when, what is
// brought back and what still counts make all that was ever added.
TEST_CASE("restore: sums are overwritten and brought back at random, each increment counts once (G4)",
          "[crdt]") {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    Prng dice(seed);
    Site sites[3]{Site{1}, Site{2}, Site{3}};
    std::vector<Mutation> sent;
    int64_t added = 0;
    Site& a = sites[0];
    const auto deliver = [&](Site& to, size_t skipped_percent) {
      for (const Mutation& one : sent)
        if (!dice.chance(skipped_percent, 100) && to.replica.ready(*one.delta)) to.take(one);
    };
    const auto lost_sum = [&]() -> std::optional<Conflict> {
      for (const Conflict& one : crdt::conflicts_at(a.replica, "n", journal_place()))
        if (one.what == Hidden::added) return one;
      return std::nullopt;
    };
    const auto write_back = [&](const Conflict& conflict) {
      const Dot dot = a.dot();
      Result<Mutation> back = crdt::write_back(a.replica, "n", conflict, {}, dot, a.hlc());
      if (!back) return false;
      sent.push_back(a.run(std::move(back)));
      return true;
    };
    for (const size_t i : {1, 2}) sent.push_back(sites[i].set("n", "text"));
    for (int step = 0; step < 40; ++step) {
      const size_t at = dice.below(5);
      if (at >= 3) {
        deliver(sites[dice.below(3)], 60);
      } else if (at > 0) {
        if (parse(sites[at].get("n"))) continue;  // it would be shown the sum, and replace it
        sites[at].counter += dice.below(50);      // its stamps may be the later ones
        sent.push_back(sites[at].set("n", "text " + std::to_string(step)));
      } else if (strings::read(a.replica, "n")->type != Type::none && !parse(a.get("n"))) {
        a.counter += dice.below(50);
        const std::vector<Conflict> open = crdt::conflicts_at(a.replica, "n", string_row());
        const auto sum = std::ranges::find(open, Hidden::added, &Conflict::what);
        if (sum != open.end() && dice.chance(1, 2))
          write_back(*sum);
        else
          sent.push_back(a.set("n", "0"));  // what was hidden is written down
      } else if (const auto lost = lost_sum(); lost && dice.chance(1, 3)) {
        write_back(*lost);
      } else {
        const auto amount = static_cast<int64_t>(1 + dice.below(9));
        added += amount;
        sent.push_back(a.add("n", amount));
      }
    }
    for (int round = 0; round < 3; ++round)
      for (Site& site : sites) deliver(site, 0);
    a.counter += 10'000;
    if (!parse(a.get("n"))) a.set("n", "0");
    while (const auto lost = lost_sum()) REQUIRE(write_back(*lost));
    INFO("seed " << seed << ": " << a.get("n"));
    REQUIRE(parse(a.get("n")) == added);
  }
}
