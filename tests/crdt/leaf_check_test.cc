// Rows that are gone without a trace, or that a disk has turned back (hazard 38): nothing but the digests of
// their leaves can tell.
#include "crdt/encoding/leaf_check.h"

#include <algorithm>
#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "tests/crdt/site.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

std::vector<uint32_t> differing(Site& site) {
  std::vector<uint32_t> out;
  for (;;) {
    const LeafDigests::Checked checked = site.replica.check(5, 200);
    out.insert(out.end(), checked.differing.begin(), checked.differing.end());
    if (checked.all) return out;
  }
}
bool all_is_there(Site& site) {
  site.replica.check(SIZE_MAX, SIZE_MAX);  // what is left of a round
  return differing(site).empty();
}

// What anybody may do with a few keys of all types.
void write(Site& site, Prng& dice) {
  const Bytes key = "key" + std::to_string(dice.below(12)), item = "item" + std::to_string(dice.below(20));
  switch (dice.below(8)) {
    case 0:
      site.set(key, item);
      break;
    case 1:
      site.del(key);
      break;
    case 2:
    case 3:
      site.sadd("s" + key, {item, "more"});
      break;
    case 4:
      site.srem("s" + key, {item});
      break;
    case 5:
      site.hset("m" + key, {{item, "value"}});
      break;
    case 6:
      site.hdel("m" + key, {item});
      break;
    case 7:
      site.add("n" + key, 1);
      break;
  }
}

// A scan in small chunks while others write. False: it must not end.
bool scan_beside_writes(Site& site, Prng& dice) {
  const Replica::Scan scan = site.replica.begin_scan();
  Bytes cursor, before;
  bool same = true;
  for (bool last = false; same && !last;) {
    const Replica::Chunk chunk = site.replica.scan(scan.number, cursor, 1 + dice.below(300));
    same = same && chunk.differing.empty();
    last = chunk.next.empty();
    if (dice.chance(1, 10)) {  // from long ago: nobody uses the answer
      const Replica::Chunk late = site.replica.scan(scan.number, before, 100);
      REQUIRE(late.differing.empty());
    }
    if (dice.chance(1, 4)) {  // it was lost on its way
      last = false;
    } else {
      before = std::exchange(cursor, chunk.next);
    }
    for (uint64_t i = dice.below(6); i > 0; --i) write(site, dice);
  }
  site.replica.end_scan(scan.number);
  return same;
}

uint64_t digested_bytes(const Site& site) {
  uint64_t sum = 0;
  for (const auto& [key, row] : site.rows.rows)
    if (const auto parts = parse_row_key(key))
      sum += digest_of_row(key, parts->name.tag, row).value_or(RowDigest()).bytes;
  return sum;
}

}  // namespace

TEST_CASE("database sizes: unknown or wrong, a scrub beside writes makes them exact (rule 106)", "[crdt]") {
  for (uint64_t seed = 0; seed < 40; ++seed) {
    Prng dice(seed);
    Site site(1, 3);
    for (int i = 0; i < 100; ++i) write(site, dice);
    REQUIRE(site.replica.database_bytes(0) == digested_bytes(site));
    site.replica.digests().restore_sizes(std::vector<uint64_t>(seed % 2, 7));
    REQUIRE(site.replica.database_bytes(0).has_value() == (seed % 2 == 1));
    while (!site.replica.check(3, 300).all) {
      write(site, dice);
      site.replica.sweep(2);
    }
    REQUIRE(site.replica.database_bytes(0) == digested_bytes(site));
  }
}

TEST_CASE("rows and digests: compared in steps while anything changes, are the same", "[crdt]") {
  for (uint64_t seed = 0; seed < 200; ++seed) {
    INFO("seed " << seed);
    Prng dice(seed);
    Site site(1, dice.chance(1, 2) ? 3 : kClearedAtOnceMax);
    for (int i = 0; i < 300; ++i) {
      write(site, dice);
      site.replica.sweep(2);
      REQUIRE(site.replica.check(1 + dice.below(10), 1 + dice.below(300)).differing.empty());
      if (i % 50 == 0) REQUIRE(scan_beside_writes(site, dice));
    }
    REQUIRE(all_is_there(site));
  }
}

TEST_CASE("rows and digests: a row that is gone or an older one, found by a check and by a scan (hazard 38)",
          "[crdt]") {
  size_t lost = 0;
  for (uint64_t seed = 0; seed < 200; ++seed) {
    INFO("seed " << seed);
    Prng dice(seed);
    Site site(1);
    for (int i = 0; i < 100; ++i) write(site, dice);
    const auto before = site.rows.rows;
    for (int i = 0; i < 50; ++i) write(site, dice);
    std::vector<Bytes> changed;
    for (const auto& [key, row] : site.rows.rows) {
      const auto was = before.find(key);
      if (digest_of_row(key, parse_row_key(key)->name.tag, row) &&
          (was == before.end() || was->second != row))
        changed.push_back(key);
    }
    if (changed.empty()) continue;
    const Bytes& key = changed[dice.below(changed.size())];
    if (const auto was = before.find(key); was == before.end())
      site.rows.rows.erase(key);
    else
      site.rows.rows[key] = was->second;
    ++lost;
    const Replica::Scan scan = site.replica.begin_scan();
    Bytes cursor;
    bool same = true, last = false;
    while (same && !last) {
      const Replica::Chunk chunk = site.replica.scan(scan.number, cursor, 200);
      same = same && chunk.differing.empty();
      cursor = chunk.next;
      last = cursor.empty();
      // A streamed sync reads ahead, and returns to `cursor` if those chunks are lost.
      Bytes ahead = cursor;
      for (uint64_t i = seed % 4; i > 0 && !ahead.empty(); --i) {
        const Replica::Chunk unsent = site.replica.scan(scan.number, ahead, 1);
        same = same && unsent.differing.empty();
        ahead = unsent.next;
      }
    }
    site.replica.end_scan(scan.number);
    CHECK_FALSE(same);
    CHECK_FALSE(all_is_there(site));
    // A write to its key does not hide it.
    const Bytes name(parse_row_key(key)->key.bytes());
    if (name[0] == 'k') site.set(name, "new");
    CHECK_FALSE(all_is_there(site));
  }
  CHECK(lost > 150);
}

namespace {

// Another replica with the same history; both have lost some of their rows, or have got older ones back.
struct Twins {
  explicit Twins(uint64_t seed) : dice(seed) {
    for (int i = 0; i < 150; ++i) write(one, dice);
    const auto before = one.rows.rows;
    for (int i = 0; i < 50; ++i) write(one, dice);
    exchange(one, other);
    REQUIRE(one.replica.digest() == other.replica.digest());
    whole = one.rows.rows;
    spoil(one, before, 5);
  }
  void spoil(Site& site, const std::map<Bytes, Bytes, std::less<>>& before, size_t count) {
    for (size_t i = 0; i < count; ++i) {
      const auto row =
          std::next(site.rows.rows.begin(), static_cast<ptrdiff_t>(dice.below(site.rows.rows.size())));
      const auto was = before.find(row->first);
      if (was != before.end() && dice.chance(1, 2))
        row->second = was->second;
      else
        site.rows.rows.erase(row);
    }
  }
  // As one replica asks another one.
  static bool mend(Site& site, Site& from, uint32_t leaf) {
    const auto theirs = from.replica.leaf_rows(leaf, SIZE_MAX);
    REQUIRE(theirs);
    std::vector<std::pair<BytesView, BytesView>> rows(theirs->rows.begin(), theirs->rows.end());
    return site.replica.repair_leaf(leaf, theirs->clock, theirs->whole, rows);
  }

  Prng dice;
  Site one{1}, other{2};
  std::map<Bytes, Bytes, std::less<>> whole;
};

}  // namespace

TEST_CASE("rows and digests: rows that are missing come from another replica, as they were (hazard 38)",
          "[crdt]") {
  size_t leaves = 0;
  for (uint64_t seed = 0; seed < 300; ++seed) {
    INFO("seed " << seed);
    Twins twins(seed);
    const bool both = seed % 3 == 1, writes = seed % 3 == 2;
    if (both) twins.spoil(twins.other, {}, 3);
    if (writes)  // over the missing rows, too: the digest itself is wrong then
      for (int i = 0; i < 20; ++i) write(twins.one, twins.dice);
    const std::vector<uint32_t> found = differing(twins.one);
    for (const uint32_t leaf : found) {
      ++leaves;
      const Bytes before = twins.one.everything();
      if (Twins::mend(twins.one, twins.other, leaf)) continue;
      REQUIRE(twins.one.everything() == before);
      if (!writes) REQUIRE(both);  // the same row may be missing there
      if (writes) {
        exchange(twins.one, twins.other);
        exchange(twins.other, twins.one);
      }
    }
    if (!both && !writes) {
      REQUIRE(twins.one.rows.rows == twins.whole);
      REQUIRE(all_is_there(twins.one));
    }
  }
  CHECK(leaves > 500);
}

TEST_CASE("rows and digests: another replica's rows that are not right, refused and nothing changed",
          "[crdt]") {
  Twins twins(1);
  const uint32_t leaf = differing(twins.one).at(0);
  const auto theirs = twins.other.replica.leaf_rows(leaf, SIZE_MAX);
  const Bytes before = twins.one.everything();
  const auto refused = [&](const std::vector<std::pair<Bytes, Bytes>>& rows, bool whole = false) {
    const std::vector<std::pair<BytesView, BytesView>> views(rows.begin(), rows.end());
    CHECK_FALSE(twins.one.replica.repair_leaf(leaf, DotSet(), whole, views));
    CHECK(twins.one.everything() == before);
  };
  refused({}, true);
  auto rows = theirs->rows;
  rows.front().second += 'x';
  refused(rows);
  rows = theirs->rows;
  rows.front().first += 'x';
  refused(rows);
  const uint32_t elsewhere = leaf == 0 ? 255 : leaf - 1;
  for (uint32_t other = 0; other < kTreeLeaves; ++other)
    if (const auto wrong = twins.other.replica.leaf_rows(other, SIZE_MAX);
        other != leaf && !wrong->rows.empty() && other != elsewhere)
      refused(wrong->rows);
  CHECK_FALSE(twins.other.replica.leaf_rows(leaf, 10));
}

TEST_CASE("rows and digests: what was removed over a missing row, does not come back from who has not heard",
          "[crdt]") {
  Site one(1), other(2), behind(3);
  const Mutation set = one.set("k", "v");
  other.take(set);
  behind.take(set);
  one.rows.rows.clear();
  const Dot dot = other.dot();
  const Mutation del = other.run(other.replica.del("k", dot, other.hlc()));
  one.take(del);
  const std::vector<uint32_t> found = differing(one);
  REQUIRE(found.size() == 1);
  CHECK_FALSE(Twins::mend(one, behind, found[0]));
  CHECK(one.get("k").empty());
  CHECK(Twins::mend(one, other, found[0]));
  CHECK(one.get("k").empty());
  CHECK(all_is_there(one));
  CHECK(one.replica.digest() == other.replica.digest());
}

TEST_CASE("rows and digests: a row comes from who has seen more, what that had superseded stays void",
          "[crdt]") {
  Site one(1), other(2), third(3);
  const Mutation late = third.set("k", "late");
  const Mutation first = one.set("k", "v");
  other.take(first);
  other.take(late);
  const Mutation over = other.set("k", "over both");
  one.take(over);  // and `late` is still on its way
  one.rows.rows.clear();
  const std::vector<uint32_t> found = differing(one);
  REQUIRE(found.size() == 1);
  REQUIRE(Twins::mend(one, other, found[0]));
  one.take(late);
  CHECK(one.siblings("k") == std::vector<Bytes>{"over both"});
  CHECK(one.replica.digest() == other.replica.digest());
}

TEST_CASE("rows and digests: a row is written before a gap of a paused scan, no leaf differs", "[crdt]") {
  const Digest early{1, 2}, added{3, 4}, late{5, 6};
  std::vector<Digest> kept{early, {}, late};
  LeafCheck check;
  check.show(0, early, kept);
  check.pass(1, kept);
  check.leave_out(2);
  kept[0] += added;
  check.show(0, added, kept);
  check.show(2, late, kept);
  check.end(kept);
  CHECK(check.take_differing().empty());
}
