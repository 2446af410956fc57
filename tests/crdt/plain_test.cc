// The short paths of SET, INCR and GET (crdt/types/registers/plain_rows.h) beside the long ones: the same
// replies, the same bytes in deltas and rows, and the same clocks and digests, whatever the key was before.

#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "crdt/bits/sketch.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/expiry.h"
#include "crdt/rows/extent_ids.h"
#include "crdt/rows/outline.h"
#include "crdt/types/counters/plain_add.h"
#include "crdt/types/strings/plain_set.h"
#include "crdt/types/strings/strings.h"
#include "tests/crdt/site.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

constexpr uint64_t kPlainNowMs = 1'800'000'000'000;

Bytes set_plain(Replica& replica, strings::PlainPlace&& at, KeyView key, BytesView value, const Dot& dot,
                Hlc hlc, DotForm form, PlainRow& row, uint64_t until_ms = kNever) {
  Bytes delta;
  const BytesView live = strings::encode_plain(replica, {key, dot}, {value, until_ms}, hlc, form, delta);
  row = strings::enter_plain(replica, std::move(at), live, dot, until_ms);
  return delta;
}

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
  void set(KeyView key, BytesView value, DotForm form = DotForm::plain, uint64_t until_ms = kNever) {
    const Dot dot = longer.dot();
    const Hlc stamp = longer.hlc();
    auto mutation = strings::set(longer.replica, key, value, dot, stamp);
    REQUIRE(mutation);
    date(longer.replica, *mutation->delta, until_ms, false);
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
    const std::optional<RowDigest> before = at->before;
    PlainRow row;
    const Bytes delta =
        set_plain(shorter.replica, std::move(*at), key, value, dot, stamp, form, row, until_ms);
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
    row = strings::enter_plain(follower.replica, std::move(*there), read->live, read->dot, read->until_ms);
    follower.rows.put(row.key, std::move(row.row), false);
  }
  void add(KeyView key, int64_t amount) {
    const Dot dot{longer.actor, longer.counter + 1};
    auto mutation = counters::add(longer.replica, key, amount, dot, longer.hlc());
    if (mutation && longer.replica.dated()) date(longer.replica, *mutation->delta, std::nullopt, false);
    int64_t sum = 0;
    auto add = counters::prepare_plain(shorter.replica, {key, dot}, amount, sum);
    if (!mutation) {
      REQUIRE_FALSE(add);
      return;
    }
    shorter.counter = ++longer.counter;
    REQUIRE(longer.replica.apply(*mutation->delta));
    const Bytes expected = encode(*mutation->delta);
    if (add) {
      REQUIRE(std::to_string(sum) == mutation->value);
      REQUIRE(to_hex_of(counters::encode(*add)) == to_hex_of(expected));
      Delta guarded = *mutation->delta;
      guarded.contexts.push_back(shorter.replica.clock());
      REQUIRE(counters::encode(*add, &shorter.replica.clock(), DotForm::packed) ==
              encode(guarded, DotForm::packed));
    }
    plain += enter(shorter, std::move(add), *mutation->delta);
    followed += enter(follower, counters::prepare_plain(follower.replica, expected), *mutation->delta);
    REQUIRE_FALSE(counters::prepare_plain(follower.replica, expected));  // It has the update now.
  }
  // Returns 1 if the site has taken the short path.
  static int enter(Site& site, std::optional<counters::PlainAdd>&& add, const Delta& delta) {
    if (!add) {
      REQUIRE(site.replica.apply(delta));
      return 0;
    }
    PlainRow row = counters::enter_plain(site.replica, std::move(*add));
    site.rows.put(row.key, std::move(row.row), false);
    return 1;
  }
  void take(const Mutation& mutation) {
    for (Site* site : {&shorter, &follower, &longer}) REQUIRE(site->take(mutation));
  }
  static std::string to_hex_of(BytesView bytes) {
    std::string out;
    for (const char c : bytes) out += to_hex({0, static_cast<uint8_t>(c)}).substr(30);
    return out;
  }
  void require_same() {
    for (Site* site : {&shorter, &follower}) {
      REQUIRE(site->rows.rows == longer.rows.rows);
      REQUIRE(site->rows.deadlines == longer.rows.deadlines);
      REQUIRE(site->replica.dated() == longer.replica.dated());
      REQUIRE(site->replica.clock() == longer.replica.clock());
      REQUIRE(site->replica.digest() == longer.replica.digest());
      REQUIRE(site->replica.database_bytes(0) == longer.replica.database_bytes(0));
      for (uint32_t leaf = 0; leaf < kTreeLeaves; ++leaf)
        REQUIRE(site->replica.digests().leaf(leaf) == longer.replica.digests().leaf(leaf));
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

TEST_CASE("plain set: TTLs are set, changed and passed, rows and expiry index equal those of the long path",
          "[crdt]") {
  Ways ways;
  Prng dice(1);
  for (uint64_t now_ms = kPlainNowMs; now_ms < kPlainNowMs + 1'000; ++now_ms) {
    for (Site* site : {&ways.shorter, &ways.follower, &ways.longer}) site->replica.set_time(now_ms);
    const Bytes key = "k" + std::to_string(dice.below(8));
    const uint64_t until_ms = dice.chance(1, 4) ? kNever : now_ms + 1 + dice.below(80);
    if (dice.chance(1, 10))
      ways.write([&](Site& site) { return now_ms % 2 == 0 ? site.del(key) : site.expire(key, until_ms); });
    else
      ways.set(KeyView(key, dice.chance(1, 4) ? 3 : 0), "v", DotForm::packed, until_ms);
    if (const auto place = strings::plain_place(ways.shorter.replica, "k0"))
      REQUIRE(place->before.has_value() == (ways.longer.replica.type("k0") != Type::none));
    if (now_ms % 50 == 0) ways.require_same();
  }
  CHECK(ways.followed > 600);
}

TEST_CASE("plain item: its own or its key's expiry time comes, reads agree with the decoded row", "[crdt]") {
  const uint64_t own_ms = GENERATE(kPlainNowMs + 2, kNever), timer_after = GENERATE(0U, 1U, 3U);
  Site site(1);
  site.replica.set_time(kPlainNowMs);
  site.dated(maps::set(site.replica, "k", {{"f", "v"}}, site.dot(), {1}), own_ms);
  if (timer_after != 0) site.expire("k", kPlainNowMs + timer_after);
  for (uint64_t now_ms = kPlainNowMs; now_ms < kPlainNowMs + 5; ++now_ms) {
    site.replica.set_time(now_ms);
    const bool is_live = maps::get(site.replica, "k", "f")->has_value();
    CHECK(is_live == (now_ms < (timer_after != 0 ? kPlainNowMs + timer_after : own_ms)));
    CHECK((site.replica.type("k") == Type::map) == is_live);
    CHECK(*maps::count(site.replica, "k") == (is_live ? 1U : 0U));
  }
}

TEST_CASE("plain set: it finds a summary in place of the row, the digest is the same", "[crdt]") {
  Site one(1);
  one.set("k", Bytes(10'000, 'v'));
  const auto from_row = strings::plain_place(one.replica, "k");
  for (auto& [key, row] : one.rows.rows) row = strings::summarize_row(key, row);
  const auto from_summary = strings::plain_place(one.replica, "k");
  REQUIRE((from_row && from_row->before && from_summary));
  CHECK((from_summary->before == from_row->before && from_summary->until_ms == kNever));
}

TEST_CASE("outline: a value is omitted unless the key's TTL depends on it", "[crdt]") {
  const auto omitted_from = [](const Bytes& value, ValueForm form) {
    Row row;
    row.live.push_back({.dot = Site(1).dot(), .value = value});
    row.live.front().timed = true;
    row.live.front().form = form;
    const Bytes stored = encode(row, string_row());
    Bytes buffer;
    const ValueSpan span = outline_of(stored, buffer).value_or(Outline()).value;
    return stored.substr(span.offset, span.length);
  };
  const Bytes like_head(13 + 8 * 200, '\0'), dense = "HYLL" + Bytes(12 + 12'288, '\0');
  REQUIRE((is_head_value(like_head) && is_sketch(dense)));
  CHECK(omitted_from(like_head, Live().form) == like_head);
  CHECK(omitted_from(like_head, ValueForm::head).empty());
  CHECK(omitted_from(dense, Live().form).empty());
}

TEST_CASE("plain set: its follower has seen something else, it looks for itself", "[crdt]") {
  Site one(1), other(1), third(3);
  REQUIRE(other.take(third.set("elsewhere", "v")));
  auto at = strings::plain_place(one.replica, "k");
  REQUIRE(at);
  const Dot dot = one.dot();
  PlainRow row;
  const Bytes delta = set_plain(one.replica, std::move(*at), "k", "v", dot, one.hlc(), DotForm::plain, row);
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
  PlainRow row;
  const Bytes delta = set_plain(one.replica, std::move(*at), "k", "v", dot, one.hlc(), DotForm::plain, row);
  const auto there = strings::plain_place(other.replica, *strings::read_plain(delta), std::nullopt);
  REQUIRE(there);
  CHECK(there->before);
}

TEST_CASE("plain set: other updates enter while it is pending, the result equals that of the long path",
          "[crdt]") {
  const bool names_row = GENERATE(true, false);
  const Bytes meanwhile = GENERATE(as<Bytes>(), "nothing", "another key", "a value", "a delete");
  Site one(1), far(2), shorter(3), longer(4);
  const auto deliver = [&](const Mutation& update) {
    REQUIRE((shorter.take(update) && longer.take(update)));
  };
  const Mutation old = one.set("k", "old");
  deliver(old);
  REQUIRE(far.take(old));
  const strings::FoundRow found{strings::plain_place(one.replica, "k")->before};
  const Mutation pending = one.set("k", "new");
  if (meanwhile == "another key") deliver(far.set("other", "v"));
  if (meanwhile == "a value") deliver(far.set("k", "v"));
  if (meanwhile == "a delete") deliver(far.del("k"));
  const Bytes delta = encode(*pending.delta);
  REQUIRE(strings::check_plain(delta));
  const strings::PlainDelta read = *strings::read_plain(delta);
  auto at =
      strings::place_of_committed(shorter.replica, read, names_row ? std::optional(found) : std::nullopt);
  REQUIRE(at.has_value() == (meanwhile != "a value"));
  if (!at) return;
  PlainRow row = strings::enter_plain(shorter.replica, std::move(*at), read.live, read.dot, read.until_ms);
  shorter.rows.put(row.key, std::move(row.row), false);
  REQUIRE(longer.take(pending));
  CHECK(shorter.rows.rows == longer.rows.rows);
  CHECK(shorter.replica.digest() == longer.replica.digest());
}

TEST_CASE("plain set: deltas of other updates, cut short and foreign bytes, are none", "[crdt]") {
  Site one(1);
  const uint64_t until_ms = GENERATE(kNever, kPlainNowMs);
  const Bytes whole = encode(*one.dated(strings::set(one.replica, "k", "v", one.dot(), {1}), until_ms).delta);
  REQUIRE(strings::read_plain(whole));
  for (size_t size = 0; size < whole.size(); ++size)
    CHECK_FALSE(strings::read_plain(BytesView(whole).substr(0, size)));
  CHECK_FALSE(strings::read_plain(whole + '\0'));
  CHECK_FALSE(strings::read_plain(encode(*one.add("n", 1).delta)));
  CHECK_FALSE(strings::read_plain(encode(*one.sadd("s", {"a"}).delta)));
  CHECK_FALSE(strings::read_plain(encode(*one.del("k").delta)));
}

TEST_CASE("plain increment: any key before, the result equals that of the long path", "[crdt]") {
  constexpr std::array<int64_t, 6> kAmounts{0, 1, -300, 70'000, INT64_MAX / 2, INT64_MIN / 2};
  int plain = 0, followed = 0;
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    Ways ways;
    Site elsewhere(2);
    Prng dice(seed);
    for (int i = 0; i < 200; ++i) {
      const Bytes key = "n" + std::to_string(dice.below(8));
      if (seed % 3 == 0 && i % 80 == 0)
        ways.take(elsewhere.dated(counters::add(elsewhere.replica, key, 1, elsewhere.dot(), elsewhere.hlc()),
                                  5'000));
      switch (dice.below(40)) {
        case 0:
          ways.write([&](Site& site) { return site.del(key); });
          break;
        case 1:
          ways.set(key, dice.chance(1, 2) ? "7" : "text");
          break;
        case 2:
          ways.take(elsewhere.sadd("s", {"x"}));
          ways.add("s", 1);
          break;
        case 3:
        case 4:
          ways.take(elsewhere.add(key, -5));
          break;
        case 5:
          ways.take(elsewhere.run(counters::add(elsewhere.replica, "decimal", *Decimal::parse("2"),
                                                elsewhere.dot(), elsewhere.hlc())));
          ways.add("decimal", 1);
          break;
        default:
          ways.add(KeyView(key, dice.chance(1, 4) ? 3 : 0), kAmounts[dice.below(kAmounts.size())]);
      }
    }
    ways.require_same();
    plain += ways.plain;
    followed += ways.followed;
  }
  CHECK(plain > 2000);
  CHECK(followed > plain);  // A follower looks only at the total that changes.
}

TEST_CASE("plain increment: the partition has a TTL, only the key with the TTL takes the long path",
          "[crdt]") {
  Ways ways;
  Site far(2), unaware(3);
  ways.take(far.dated(counters::add(far.replica, "dated", 1, far.dot(), far.hlc()), 5'000));
  for (const BytesView key : {"n", "dated", "n"}) ways.add(key, 1);
  CHECK(ways.plain == 2);
  CHECK(ways.followed == 2);
  ways.require_same();
  const Bytes concurrent = encode(*unaware.add("dated", 1).delta);
  CHECK_FALSE(counters::prepare_plain(ways.follower.replica, concurrent));
}

TEST_CASE("plain increment: totals of finished starts, the long path folds them", "[crdt]") {
  Site first(1), before(1), later(1), now(1);
  before.actor.start = 2;
  later.actor.start = 3;
  now.actor.start = 4;
  for (Site* site : {&first, &before, &later}) REQUIRE(now.take(site->add("n", 1)));
  const PlainHead head{"n", now.dot()};
  int64_t sum = 0;
  CHECK(counters::prepare_plain(now.replica, head, 1, sum));
  CHECK(sum == 4);
  DotSet floors;
  append_floor(floors, later.actor.node, later.actor.start);
  now.replica.note_stable_floors(floors);
  CHECK_FALSE(counters::prepare_plain(now.replica, head, 1, sum));
  now.run(counters::add(now.replica, "n", 1, head.dot, now.hlc()));
  CHECK(counters::prepare_plain(now.replica, {"n", now.dot()}, 10, sum));  // The folded baseline counts.
  CHECK(sum == 14);
  CHECK(now.get("n") == "4");
}

TEST_CASE("plain increment: out of order, cut short or of another kind, the follower takes the long path",
          "[crdt]") {
  Site one(1), other(2);
  const Bytes first = encode(*one.add("n", 1).delta), second = encode(*one.add("n", 1).delta);
  REQUIRE(counters::prepare_plain(other.replica, first));
  CHECK_FALSE(counters::prepare_plain(other.replica, second));
  for (size_t size = 0; size < first.size(); ++size)
    CHECK_FALSE(counters::prepare_plain(other.replica, BytesView(first).substr(0, size)));
  CHECK_FALSE(counters::prepare_plain(other.replica, first + '\0'));
  CHECK_FALSE(counters::prepare_plain(other.replica, encode(*one.del("n").delta)));
  CHECK_FALSE(counters::prepare_plain(other.replica, encode(*one.set("k", "v").delta)));
  CHECK_FALSE(counters::prepare_plain(other.replica, encode(*one.hadd("m", "f", 1).delta)));
}

TEST_CASE("plain read: any key, the reply equals that of the long path", "[crdt]") {
  Site plain(1), dated(2), one(3), other(4);
  if (GENERATE(false, true))
    plain.dated(strings::set(plain.replica, "own", "v", plain.dot(), plain.hlc()), 5'000);
  dated.dated(strings::set(dated.replica, "dated", "v", dated.dot(), dated.hlc()), 5'000);
  REQUIRE(dated.replica.dated());
  for (const Mutation& update :
       {one.set("string", "v"), one.set("empty", ""), one.add("counter", 4), other.add("counter", -9),
        one.add("too large", INT64_MAX), other.add("too large", 1), one.set("both", "5"), one.add("both", 1),
        one.set("siblings", "a"), other.set("siblings", "b"), one.set("hiding", "v"),
        other.sadd("hiding", {"x"}), one.add("reset", 3), one.del("reset"), one.add("reset", 2),
        other.add("gone", 1), other.del("gone")})
    REQUIRE((plain.take(update) && dated.take(update)));
  for (const BytesView key :
       {"absent", "string", "empty", "counter", "too large", "both", "siblings", "hiding", "reset", "gone"}) {
    CAPTURE(key);
    plain.replica.read_time().plain_reads = {};
    for (int i = 0; i < 2; ++i) dated.replica.read_time().plain_reads.note_outcome(false);  // It backs off.
    const auto found = strings::read(plain.replica, key), expected = strings::read(dated.replica, key);
    REQUIRE(found.has_value() == expected.has_value());
    if (found)
      CHECK(std::tie(found->type, found->value, found->hidden, found->until_ms) ==
            std::tie(expected->type, expected->value, expected->hidden, expected->until_ms));
  }
}

TEST_CASE("plain read: a string with a TTL, reuses the buffer until the TTL ends or changes", "[crdt]") {
  constexpr uint64_t kUntilMs = 1'800'000'000'000;
  Site site(1);
  site.replica.set_time(kUntilMs - 1);
  for (const BytesView key : {"lone", "extended"})
    site.dated(strings::set(site.replica, key, "v", site.dot(), site.hlc()), kUntilMs);
  site.expire("extended", kUntilMs + 5);
  const auto read = [&](BytesView key, Bytes* memory = nullptr) {
    site.replica.read_time().plain_reads = {};
    return strings::read(site.replica, key, memory).value();
  };
  Bytes memory(100, 'x');
  const strings::Shown shown = read("lone", &memory);
  CHECK(shown.value == "v");
  CHECK(shown.value.capacity() >= 100);
  CHECK(shown.until_ms == kUntilMs);
  CHECK(read("extended").until_ms == kUntilMs + 5);

  site.replica.set_time(kUntilMs);
  CHECK(read("lone").type == Type::none);
  CHECK(site.replica.passed() == kUntilMs);
  CHECK(read("extended").value == "v");
}
