// Exchanges by difference, told as stories (rule 16). Random histories meet them in model_test.cc, and
// tests/model/difference_model.py says what each part of the rule is for.
#include <catch2/catch.hpp>

#include "crdt/types/strings/strings.h"
#include "tests/crdt/site.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

Difference compare(const Site& site) { return {{}, site.replica.clock(), site.replica.sums()}; }

// Answers how many bytes the chunks have. `compared`: what the receiver has said before.
size_t differ(Site& from, Site& to, Difference compared) {
  compared.equal = from.replica.equal_leaves(compared.sums);
  const Replica::Scan scan = from.replica.begin_scan(compared);
  to.replica.begin_pull(scan.clock, compared);
  Bytes cursor;
  for (size_t bytes = 0;;) {
    const Replica::Chunk chunk = from.replica.scan(scan.number, cursor, 1000);
    bytes += chunk.units.size();
    REQUIRE(chunk.differing.empty());
    const Result<bool> last = to.replica.receive(cursor, chunk);
    REQUIRE(last);
    cursor = chunk.next;
    if (!*last) continue;
    from.replica.end_scan(scan.number);
    return bytes;
  }
}
size_t differ(Site& from, Site& to) { return differ(from, to, compare(to)); }

void require_equal(const Site& a, const Site& b) {
  REQUIRE(a.replica.clock() == b.replica.clock());
  REQUIRE(a.replica.digest() == b.replica.digest());
}

}  // namespace

TEST_CASE("difference: a few of many keys differ, little travels", "[crdt]") {
  Site a(1), b(2);
  for (int i = 0; i < 2000; ++i) a.set("key" + std::to_string(i), Bytes(100, 'v'));
  exchange(a, b);
  for (int i = 0; i < 5; ++i) a.set("key" + std::to_string(i * 300), "new");
  a.del("key1");
  REQUIRE(differ(a, b) < 6'000);  // 6 leaves of some 8 keys, of which most are only named
  require_equal(a, b);
  REQUIRE(b.get("key300") == "new");
  REQUIRE_FALSE(strings::read(b.replica, "key1")->type == Type::string);
  REQUIRE(differ(a, b) < 100);
}

TEST_CASE("difference: a key with large fields has changed in one, the others are only named", "[crdt]") {
  Site a(1), b(2);
  const auto field = [](int i) { return "field" + std::to_string(i); };
  for (int i = 0; i < 50; ++i) a.hset("map", {{field(i), Bytes(1000, 'v')}});
  exchange(a, b);
  b.hset("map", {{field(7), "other"}});
  a.hset("map", {{field(3), "new"}});
  a.hdel("map", {field(4)});
  REQUIRE(differ(a, b) < 4'000);
  REQUIRE(b.fields("map").size() == 49);
  REQUIRE(b.fields("map")[field(3)] == "new");
  REQUIRE(b.fields("map")[field(7)] == "other");
  REQUIRE(b.fields("map")[field(8)] == Bytes(1000, 'v'));
  differ(b, a);
  require_equal(a, b);
}

TEST_CASE(
    "difference: a key came after the sums were sent, and the sender has removed it, it goes (hazard 102)",
    "[crdt]") {
  for (const bool restarted : {false, true}) {
    Site a(1), b(2);
    b.set("first", "v");
    exchange(b, a);
    Difference compared = compare(b);
    const Mutation late = b.set("late", "v"), own = b.set("own", "v");
    a.take(late);
    a.del("late");
    compared.equal = a.replica.equal_leaves(compared.sums);
    REQUIRE(compared.equal.all());
    if (restarted) compared.sums.clear();
    const Replica::Scan scan = a.replica.begin_scan(compared);
    b.replica.begin_pull(scan.clock, compared);
    REQUIRE(*b.replica.receive({}, a.replica.scan(scan.number, {}, 1000)));
    a.replica.end_scan(scan.number);
    REQUIRE(strings::read(b.replica, "late")->type == Type::none);
    REQUIRE(b.get("own") == "v");
    a.take(own);
    require_equal(a, b);
  }
}

TEST_CASE("difference: a counter was deleted, an add that had not seen it comes later, counts once",
          "[crdt]") {
  Site a(1), b(2), c(3);
  const Mutation first = c.add("n", 5), second = c.add("n", 1);
  a.take(first);
  a.del("n");
  REQUIRE(a.replica.digest() == b.replica.digest());  // nothing is live at either
  differ(a, b);
  a.take(second);
  b.take(second);
  REQUIRE(a.get("n") == "1");
  REQUIRE(b.get("n") == "1");
  require_equal(a, b);
}

TEST_CASE("difference: a delete came before what it deletes, the receiver hears of it, too", "[crdt]") {
  Site a(1), b(2), c(3);
  const Mutation set = c.set("k", "old"), del = c.del("k");
  a.take(del);
  REQUIRE(a.replica.digest() == b.replica.digest());
  differ(a, b);
  b.take(set);
  REQUIRE(strings::read(b.replica, "k")->type == Type::none);
}

TEST_CASE("difference: a replica from an older state, compares once all rows are checked", "[crdt]") {
  Site a(1), b(2);
  a.add("n", 5);
  a.del("n");
  a.set("k", "v");
  exchange(a, b);
  const Bytes idle = a.replica.digests().snapshot().encode_idle_sums();
  REQUIRE(a.replica.equal_leaves(b.replica.sums()).all());
  REQUIRE(a.replica.restore(a.replica.encode_state()));
  REQUIRE(a.replica.digests().snapshot().encode_idle_sums().empty());
  REQUIRE(a.replica.equal_leaves(b.replica.sums()).none());
  while (!a.replica.check(1, SIZE_MAX).all) a.add("m", 1), a.del("m");
  b.replica.reset();
  b.rows.rows.clear();
  exchange(a, b);
  REQUIRE(a.replica.equal_leaves(b.replica.sums()).all());
  REQUIRE(a.replica.restore(a.replica.encode_state()));
  REQUIRE(a.replica.digests().restore_idle_sums(idle));
  REQUIRE(a.replica.digests().snapshot().encode_idle_sums() == idle);
  REQUIRE_FALSE(a.replica.digests().restore_idle_sums("nonsense"));
}
