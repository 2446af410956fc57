// Values that a plain read does not show: which there are, and that the places of all are found.
#include "crdt/replica/conflicts.h"

#include <algorithm>
#include <catch2/catch.hpp>

#include "crdt/replica/journal.h"
#include "crdt/types/maps/maps.h"
#include "tests/crdt/site.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

// Two sites that write without having seen each other; then `a` takes what `b` has done.
struct Apart {
  Site a{1}, b{2};
  Apart() { b.counter = 100; }  // its values are the newer ones
  void meet(const Mutation& theirs) { REQUIRE(a.take(theirs)); }
  std::vector<Conflict> open(BytesView key) const { return crdt::conflicts_at(a.replica, key, string_row()); }
  std::vector<Conflict> lost(BytesView key) const {
    return crdt::conflicts_at(a.replica, key, journal_place());
  }
};

std::vector<std::pair<Key, RowName>> places(const Replica& replica, size_t rows_a_step) {
  std::vector<std::pair<Key, RowName>> out;
  Bytes from;
  do {
    ConflictPlaces some = crdt::find_conflicts(replica, from, {}, rows_a_step);
    out.insert(out.end(), some.places.begin(), some.places.end());
    from = some.next;
  } while (!from.empty());
  return out;
}

}  // namespace

TEST_CASE("conflicts: nothing concurrent has happened, there are none", "[crdt]") {
  Apart at;
  at.a.set("k", "1");
  at.a.set("k", "2");
  at.a.add("n", 3);
  at.a.sadd("s", {"x", "y"});
  at.a.hset("m", {{"f", "v"}});
  at.a.del("s");
  for (const char* key : {"k", "n", "s", "m", "absent"}) {
    CHECK_FALSE(crdt::in_conflict(at.a.replica, key, string_row()));
    CHECK_FALSE(crdt::in_conflict(at.a.replica, key, journal_place()));
    CHECK(at.open(key).empty());
  }
  CHECK(places(at.a.replica, 1000).empty());
}

TEST_CASE("conflicts: two values were set at once, the one that is not shown is open, then lost", "[crdt]") {
  Apart at;
  at.a.set("k", "ours");
  at.meet(at.b.set("k", "theirs"));
  const auto open = at.open("k");
  REQUIRE(open.size() == 1);
  CHECK_FALSE(open[0].lost);
  CHECK(open[0].what == Hidden::value);
  CHECK(open[0].value == "ours");
  CHECK(open[0].shown == "theirs");
  CHECK(open[0].dot == Dot{at.a.actor, 1});
  CHECK(open[0].shown_dot == Dot{at.b.actor, 101});
  CHECK(at.lost("k").empty());
  at.a.counter = 200;
  at.a.set("k", "over both");
  CHECK(at.open("k").empty());
  const auto lost = at.lost("k");
  REQUIRE(lost.size() == 1);
  CHECK(lost[0].lost);
  CHECK(lost[0].value == "ours");
  CHECK(lost[0].by == std::vector<Dot>{{at.a.actor, 201}});
}

TEST_CASE("conflicts: equal strings were set at once, nothing is open or lost", "[crdt]") {
  Apart at;
  const Bytes value = GENERATE("", "7", "page");
  at.a.set("k", value);
  if (GENERATE(false, true)) at.a.expire("k", 5'000);
  at.meet(at.b.set("k", value));
  if (value == "7") CHECK(at.a.add("k", 1).value == "8");
  CHECK(at.open("k").empty());
  CHECK(places(at.a.replica, 1000).empty());
  CHECK(strings::read(at.a.replica, "k")->hidden == 0);
  CHECK(at.a.siblings("k").size() == 2);
  GENERATE(false, true) ? at.a.del("k") : at.a.set("k", "next");
  CHECK(at.lost("k").empty());
}

TEST_CASE("conflicts: a write has seen only one of two equal strings, the other is open", "[crdt]") {
  Apart at;
  at.a.set("k", "same");
  at.meet(at.b.set("k", "same"));
  at.meet(GENERATE(false, true) ? at.b.set("k", "next")
                                : at.b.set_with_context("k", "next", at.b.named("k")));
  REQUIRE(at.open("k").size() == 1);
  at.a.del("k");
  CHECK(at.a.journal("k") == std::vector<Bytes>{"same"});
}

TEST_CASE("conflicts: a restore replaces two equal strings unseen, one record keeps them", "[crdt]") {
  Apart at;
  Site c(3);
  at.a.set("k", "other");
  at.meet(at.b.set("k", "same"));
  at.meet(c.set("k", "same"));
  const auto open = at.open("k");
  REQUIRE(open.size() == 1);
  const Dot dot = at.a.dot();
  at.a.run(write_back(at.a.replica, "k", open[0], open[0].dot, dot, at.a.hlc()));
  CHECK(at.a.get("k") == "other");
  CHECK(at.a.journal("k") == std::vector<Bytes>{"same"});
}

TEST_CASE("conflicts: a delete drops its records, and leaves no rows", "[crdt]") {
  Apart at;
  at.a.set("k", "ours");
  at.meet(at.b.set("k", "theirs"));
  const Dot dot = at.a.dot();
  Result<Mutation> deletion = at.a.replica.del("k", dot, at.a.hlc());
  REQUIRE(journals(deletion->update()));
  drop_new_records(deletion->update());
  at.a.run(std::move(deletion));
  CHECK(at.a.rows.rows.empty());
}

TEST_CASE("conflicts: an increment met a text, its sum is open", "[crdt]") {
  Apart at;
  at.a.add("k", 5);
  at.meet(at.b.set("k", "text"));
  const auto open = at.open("k");
  REQUIRE(open.size() == 1);
  CHECK(open[0].what == Hidden::added);
  CHECK(open[0].value == "5");
  CHECK(open[0].shown == "text");
}

TEST_CASE("conflicts: a set and a map met a string, both stand behind it", "[crdt]") {
  Apart at;
  at.a.sadd("k", {"x"});
  at.meet(at.b.set("k", "text"));
  Site c(3);
  at.meet(c.hset("k", {{"f", "v"}}));
  const auto open = at.open("k");
  REQUIRE(open.size() == 2);
  CHECK(open[0].what == Hidden::set);
  CHECK(open[1].what == Hidden::map);
  CHECK(crdt::in_conflict(at.a.replica, "k", string_row()));
}

TEST_CASE("conflicts: a field of a map was set at once, it has a place of its own", "[crdt]") {
  Apart at;
  at.a.hset("m", {{"f", "ours"}, {"g", "1"}});
  at.meet(at.b.hset("m", {{"f", "theirs"}}));
  CHECK(at.open("m").empty());
  CHECK_FALSE(crdt::in_conflict(at.a.replica, "m", field_row("g")));
  const auto open = crdt::conflicts_at(at.a.replica, "m", field_row("f"));
  REQUIRE(open.size() == 1);
  CHECK(open[0].field == "f");
  CHECK(open[0].value == "ours");
  CHECK(open[0].shown == "theirs");
}

TEST_CASE("conflicts: they lie among many keys, every place is found in steps of any size", "[crdt]") {
  Apart at;
  std::vector<std::pair<Key, RowName>> expected;
  for (int i = 0; i < 60; ++i) {
    const Bytes key = "k" + std::to_string(i);
    const Bytes field = "f" + std::to_string(i);
    at.a.hset(key, {{field, "ours"}, {"a", "1"}, {"b", "2"}});
    if (i % 3 == 0) {
      at.meet(at.b.hset(key, {{field, "theirs"}}));
      expected.emplace_back(key, field_row(field));
    } else if (i % 3 == 1) {
      at.meet(at.b.set(key, "text"));
      expected.emplace_back(key, string_row());
    }
  }
  std::sort(expected.begin(), expected.end());
  for (const size_t rows : {1, 7, 1000}) {
    auto found = places(at.a.replica, rows);
    std::sort(found.begin(), found.end());
    CHECK(found == expected);
  }
  for (const auto& [key, place] : expected) CHECK(crdt::in_conflict(at.a.replica, key, place));
}
