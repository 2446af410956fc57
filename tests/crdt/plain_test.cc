// The short way of a SET (crdt/types/strings/plain_set.h) beside the long one: the same bytes in deltas and
// rows, the same clocks and digests, whatever the key was before.

#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "crdt/encoding/codec.h"
#include "crdt/types/strings/plain_set.h"
#include "crdt/types/strings/strings.h"
#include "tests/crdt/site.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

// One coordinator that takes the short way wherever it may, its follower, and another coordinator that never
// does.
struct Ways {
  Site shorter{1}, follower{1}, longer{1};
  int plain = 0, followed = 0;

  void write(const std::function<Mutation(Site&)>& how) {
    const Mutation mutation = how(longer);
    how(shorter);
    if (mutation.delta) follower.take(mutation);
  }
  void set(KeyView key, BytesView value, DotForm form = DotForm::plain) {
    const Dot dot = longer.dot();
    const Hlc stamp = longer.hlc();
    const auto mutation = strings::set(longer.replica, key, value, dot, stamp);
    REQUIRE(mutation);
    REQUIRE(longer.replica.apply(*mutation->delta));
    const Bytes expected = encode(*mutation->delta, form);
    REQUIRE(shorter.dot() == dot);
    auto at = strings::plain_place(shorter.replica, key);
    if (!at) {
      REQUIRE(shorter.replica.apply(*mutation->delta));
      REQUIRE(follower.replica.apply(*mutation->delta));
      return;
    }
    ++plain;
    const std::optional<Digest> before = at->before;
    strings::PlainRow row;
    const Bytes delta =
        strings::set_plain(shorter.replica, std::move(*at), key, value, dot, stamp, form, row);
    shorter.rows.put(row.key, std::move(row.row), false);
    REQUIRE(to_hex_of(delta) == to_hex_of(expected));
    const auto read = strings::read_plain(delta);
    REQUIRE(read);
    CHECK(read->dot == dot);
    CHECK((read->key.bytes() == key.bytes() && read->key.database() == key.database()));
    auto there = strings::plain_place(follower.replica, *read, before);
    if (!there) {
      REQUIRE(follower.replica.apply(*mutation->delta));
      return;
    }
    ++followed;
    row = strings::enter_plain(follower.replica, std::move(*there), read->live, read->dot);
    follower.rows.put(row.key, std::move(row.row), false);
  }
  static std::string to_hex_of(BytesView bytes) {
    std::string out;
    for (const char c : bytes) out += to_hex({0, static_cast<uint8_t>(c)}).substr(30);
    return out;
  }
  void require_same() {
    for (Site* site : {&shorter, &follower}) {
      REQUIRE(site->rows.rows == longer.rows.rows);
      REQUIRE(site->replica.clock() == longer.replica.clock());
      REQUIRE(site->replica.digest() == longer.replica.digest());
      for (uint32_t leaf = 0; leaf < kTreeLeaves; ++leaf)
        REQUIRE(site->replica.leaf(leaf) == longer.replica.leaf(leaf));
    }
  }
};

}  // namespace

TEST_CASE("plain set: over nothing, strings and all else, nobody can tell it from the long way", "[crdt]") {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    Ways ways;
    Prng dice(seed);
    for (int i = 0; i < 200; ++i) {
      const Bytes key = "k" + std::to_string(dice.below(12));
      const Bytes value(dice.below(300), static_cast<char>('a' + dice.below(26)));
      switch (dice.below(12)) {
        case 0:
          ways.write([&](Site& site) { return site.del(key); });
          break;
        case 1:
          ways.write([&](Site& site) { return site.del("s" + key); });
          ways.write([&](Site& site) { return site.sadd("s" + key, {"x", "y"}); });
          break;
        case 2:
          ways.write([&](Site& site) { return site.hset("m" + key, {{"f", value}}); });
          break;
        case 3:
          ways.set("s" + key, value);
          break;
        case 4:
          ways.set(KeyView(key, 3), value);
          break;
        case 5:
          ways.write([&](Site& site) { return site.add("n" + key, 5); });
          break;
        case 6:
          ways.set("n" + key, "7");
          break;
        default:
          ways.set(key, value, dice.chance(1, 2) ? DotForm::packed : DotForm::plain);
      }
    }
    ways.require_same();
    CHECK(ways.plain > 80);
    CHECK(ways.followed > 60);
  }
}

TEST_CASE("plain set: another key of the partition has a deadline, the short way is taken all the same",
          "[crdt]") {
  Ways ways;
  ways.write([](Site& site) {
    const Dot dot = site.dot();
    return site.dated(strings::set(site.replica, "dated", "v", dot, site.hlc()), 5'000);
  });
  ways.set("k", "1");
  ways.set("k", "2");
  CHECK(ways.plain == 2);
  CHECK(ways.followed == 2);
  ways.set("dated", "3");  // its deadline goes
  CHECK(ways.plain == 2);
  ways.require_same();
}

TEST_CASE("plain set: its follower has seen something else, it looks for itself", "[crdt]") {
  Site one(1), other(1), third(3);
  REQUIRE(other.take(third.set("elsewhere", "v")));
  auto at = strings::plain_place(one.replica, "k");
  REQUIRE(at);
  const Dot dot = one.dot();
  strings::PlainRow row;
  const Bytes delta =
      strings::set_plain(one.replica, std::move(*at), "k", "v", dot, one.hlc(), DotForm::plain, row);
  const auto read = strings::read_plain(delta);
  REQUIRE(read);
  CHECK_FALSE(strings::plain_place(other.replica, *read, std::nullopt));
  CHECK_FALSE(other.replica.clock().contains(dot));
}

TEST_CASE("plain set: the coordinator has lost the row unnoticed, its follower looks for itself (hazard 38)",
          "[crdt]") {
  Site one(1), other(1);
  REQUIRE(other.take(one.set("k", "before")));
  one.rows.rows.clear();
  auto at = strings::plain_place(one.replica, "k");
  REQUIRE(at);
  REQUIRE_FALSE(at->before);
  const Dot dot = one.dot();
  strings::PlainRow row;
  const Bytes delta =
      strings::set_plain(one.replica, std::move(*at), "k", "v", dot, one.hlc(), DotForm::plain, row);
  const auto there = strings::plain_place(other.replica, *strings::read_plain(delta), std::nullopt);
  REQUIRE(there);
  CHECK(there->before);
}

TEST_CASE("plain set: deltas of other updates, cut short and foreign bytes, are none", "[crdt]") {
  Site one(1);
  const Bytes whole = encode(*one.set("k", "v").delta);
  REQUIRE(strings::read_plain(whole));
  for (size_t size = 0; size < whole.size(); ++size)
    CHECK_FALSE(strings::read_plain(BytesView(whole).substr(0, size)));
  CHECK_FALSE(strings::read_plain(whole + '\0'));
  CHECK_FALSE(strings::read_plain(encode(*one.add("n", 1).delta)));
  CHECK_FALSE(strings::read_plain(encode(*one.sadd("s", {"a"}).delta)));
  CHECK_FALSE(strings::read_plain(encode(*one.del("k").delta)));
}
