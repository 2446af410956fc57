// Keys that do not fit into a row key, and members that do not fit into a node of an index.
#include <algorithm>
#include <set>

#include "crdt/base/prng.h"
#include "crdt/types/zsets/zsets.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt {
namespace {

Bytes longest_key(char last) { return Bytes(kKeyBytesMax - 1, 'k') + last; }
Bytes name_entry_of(KeyView key) { return name_place(key_prefix(Site::placement().place(key), key)); }
std::vector<uint32_t> scrubbed(Site& site) { return site.replica.check(SIZE_MAX, SIZE_MAX).differing; }

bool repair_from(const Site& from, Site& to, uint32_t leaf) {
  const Replica::LeafRows sent = from.replica.leaf_rows(leaf, SIZE_MAX).value_or(Replica::LeafRows());
  return to.replica.repair_leaf(leaf, sent.clock, sent.whole, {sent.rows.begin(), sent.rows.end()});
}

}  // namespace

TEST_CASE("long keys: a collection stores its key once, and a delete leaves nothing", "[crdt]") {
  Site site(1, GENERATE(size_t{5}, kClearedAtOnceMax));
  const Bytes key = longest_key('a');
  for (int i = 0; i < 100; ++i) site.sadd(key, {std::to_string(i)});
  CHECK(site.everything().size() < key.size() + 10'000);
  CHECK(*sets::count(site.replica, longest_key('b')) == 0);
  site.del(key);
  while (site.replica.sweeping()) site.replica.sweep(7);
  CHECK(site.rows.rows.empty());
}

TEST_CASE("long keys: only a context or a baseline is left, the name goes with it", "[crdt]") {
  Site a(1), b(2);
  const Bytes key = longest_key('a');
  const Mutation other = a.set("other", "v"), added = a.sadd(key, {"m"});
  b.take(a.del(key));
  b.take(added);
  CHECK(b.rows.rows.contains(name_entry_of(key)));
  b.take(other);
  CHECK(b.rows.rows.size() == 1);

  a.del("other");
  a.add(key, 1);
  a.del(key);
  REQUIRE(a.rows.rows.size() == 2);
  const auto [place, row] = *a.rows.rows.begin();
  a.replica.drop_baselines(place, old_baselines(decode_stored(name_in(place), row)));
  CHECK(a.rows.rows.empty());
}

TEST_CASE("long keys: a sync adds and removes them, also a key that is deleted between chunks", "[crdt]") {
  Site a(1), b(2);
  a.set(longest_key('a'), "v");
  a.hset(longest_key('b'), {{"f", "1"}, {"g", "2"}, {"h", "3"}});
  exchange(a, b, GENERATE(size_t{1}, size_t{1} << 20));
  CHECK((a.rows.rows == b.rows.rows));
  a.del(longest_key('a'));
  const Replica::Scan scan = a.replica.begin_scan();
  b.replica.begin_pull(scan.clock);
  const Replica::Chunk first = a.replica.scan(scan.number, {}, 1);
  REQUIRE(b.replica.receive({}, first));
  const Mutation deleted = a.del(longest_key('b'));
  REQUIRE(*b.replica.receive(first.next, a.replica.scan(scan.number, first.next, 1 << 20)));
  b.take(deleted);
  CHECK(b.rows.rows.empty());
}

TEST_CASE("long keys: the disk loses a name, scrub and sync notice it", "[crdt]") {
  Site a(1), b(2);
  const Bytes key = longest_key('a');
  b.take(a.sadd(key, {"m", "n"}));
  REQUIRE(scrubbed(b).empty());
  b.rows.erase(name_entry_of(key));
  const std::vector<uint32_t> leaves = scrubbed(b);
  REQUIRE(leaves.size() == 1);
  const Replica::Scan scan = b.replica.begin_scan();
  const Replica::Chunk chunk = b.replica.scan(scan.number, {}, 1 << 20);
  CHECK(chunk.differing == leaves);
  Site receiver(3);
  receiver.replica.begin_pull(scan.clock);
  REQUIRE(receiver.replica.receive({}, chunk));
  CHECK(receiver.rows.rows.empty());  // The rows must not arrive under another key.
  b.replica.end_scan(scan.number);
  SECTION("another replica supplies the name, and any rows that are lost, too") {
    if (GENERATE(false, true)) b.rows.rows.clear();
    CHECK(repair_from(a, b, leaves[0]));
    CHECK((a.rows.rows == b.rows.rows));
  }
  SECTION("all replicas have lost the name, and the key is lost") {
    a.rows.erase(name_entry_of(key));
    CHECK_FALSE(repair_from(a, b, leaves[0]));
    b.replica.recount(leaves[0]);
    CHECK(b.rows.rows.empty());
  }
  CHECK(scrubbed(b).empty());
}

TEST_CASE("inspection: members are large, all are counted but only the first are listed", "[crdt]") {
  Site site(1);
  for (const char letter : BytesView("abc")) site.sadd("s", {Bytes(kElementBytesMax / 2, letter)});
  const Inspection found = crdt::inspect(site.replica, "s", 1000);
  CHECK(found.element_count == 3);
  CHECK(found.elements.size() == 2);
}

TEST_CASE("sort tree: long strings with common beginnings, ordered as in a std::set", "[crdt]") {
  MapRows rows;
  SortTree tree(rows, "tree", 200);
  std::set<Bytes> expected;
  Prng dice(1);
  for (int step = 0; step < 600; ++step) {
    constexpr std::array<size_t, 5> kSizes{0, 63, 64, kShortElementBytesMax + 7, 70'000};
    Bytes text(kSizes[dice.below(kSizes.size())], '3');
    text += std::to_string(dice.below(40));
    REQUIRE(tree.rank(text) ==
            static_cast<uint64_t>(std::distance(expected.begin(), expected.lower_bound(text))));
    REQUIRE((dice.chance(2, 3) ? tree.insert(text) == expected.insert(text).second
                               : tree.erase(text) == (expected.erase(text) > 0)));
    if (step == 300) tree.assign({expected.begin(), expected.end()});
  }
  std::vector<Bytes> walked;
  REQUIRE(tree.walk(0, false, [&walked](BytesView text) { return !walked.emplace_back(text).empty(); }));
  CHECK(std::ranges::equal(walked, expected));
  for (const Bytes& text : expected) REQUIRE(tree.erase(text));
  CHECK(rows.rows.empty());
}

TEST_CASE("sorted sets: a page ends at a long member, its short cursor never skips a member", "[crdt]") {
  Site site(1);
  const Bytes first = Bytes(70'000, 'm') + 'a', second = Bytes(70'000, 'm') + 'b';
  const double score = GENERATE(1.0, 2.0);
  site.run(zsets::set(site.replica, "z", {{first, 1}, {second, score}}, {}, false, site.dot(), {1}));
  const Bytes cursor = zsets::select(site.replica, "z", {}, {}, {1})->next;
  CHECK(cursor.size() < 2'000);
  CHECK((zsets::select(site.replica, "z", {}, cursor, {1})->members.at(0).name == second));
  site.run(zsets::remove(site.replica, "z", {first}, site.dot(), {2}));
  const auto page = zsets::select(site.replica, "z", {}, cursor, {1});
  CHECK((score == 1 ? !page : page->members.at(0).name == second));
}

TEST_CASE("scans: the byte limit falls between two items that a cursor cannot tell apart, both come",
          "[crdt]") {
  Site site(1);
  const BytesView one = "4076328130353486", twin = "1377893349399323";
  site.sadd("s", {one, twin});
  site.hset("h", {{one, ""}, {twin, ""}});
  CHECK(sets::members(site.replica, "s", {}, 10, 1)->elements.size() == 2);
  CHECK(maps::fields(site.replica, "h", {}, 10, 1)->fields.size() == 2);
}

}  // namespace atolldb::crdt
