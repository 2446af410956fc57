// Counts of sets and maps: they equal what a walk shows, and they spare the walk.

#include <catch2/catch.hpp>
#include <deque>

#include "crdt/base/prng.h"
#include "crdt/replica/draft.h"
#include "crdt/replica/expiry.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/sets/sets.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt {
namespace {

constexpr uint64_t kFewRows = 10;

std::vector<Bytes> numbers(uint64_t first, uint64_t count) {
  std::vector<Bytes> out;
  out.reserve(count);
  for (uint64_t i = first; i < first + count; ++i) out.push_back(std::to_string(i));
  return out;
}

std::vector<BytesView> views_of(const std::vector<Bytes>& items) { return {items.begin(), items.end()}; }

void count_in_background(Replica& replica, size_t steps = SIZE_MAX) {
  for (; steps > 0 && replica.counting(); --steps) replica.count_on(50, [] { return false; });
}

void restart(Replica& replica, bool with_counts) {
  const Bytes state = replica.encode_state(), counts = replica.counts().encode();
  REQUIRE(replica.restore(state));
  REQUIRE(replica.restore_counts(with_counts ? counts : Bytes()));
}

// Requires that the set "k" has so many members, and returns the rows that were read to tell.
uint64_t rows_to_count(Site& site, uint64_t expected) {
  const uint64_t before = site.rows.visited;
  REQUIRE(*sets::count(site.replica, "k") == expected);
  return site.rows.visited - before;
}

void require_counts_of_walks(Replica& replica) {
  if (const auto members = sets::members(replica, "k", {}, SIZE_MAX))
    REQUIRE(*sets::count(replica, "k") == members->elements.size());
  if (const auto fields = maps::fields(replica, "k", {}, SIZE_MAX, SIZE_MAX))
    REQUIRE(*maps::count(replica, "k") == fields->fields.size());
}

// Makes one write of the key "k" at random. It is mostly a write of a set, or mostly of a map.
std::optional<Delta> any_write(Replica& replica, Prng& random, const Dot& dot, bool of_map) {
  const Hlc hlc = Hlc::from_wall(replica.time());
  const std::vector<Bytes> items =
      numbers(random.below(200), 1 + random.below(random.chance(1, 2) ? 4 : 120));
  std::vector<maps::FieldValue> fields;
  fields.reserve(items.size());
  for (const Bytes& item : items) fields.emplace_back(item, "1");
  if (random.chance(1, 30)) of_map = !of_map;
  const uint64_t kind = random.below(20);
  const bool gives_deadline = kind < 3;
  Result<Mutation> made =
      gives_deadline ? crdt::set_deadline(
                           replica, "k", kind == 0 ? kNever : replica.time() + 1 + random.below(60), dot, hlc)
      : kind == 3 ? replica.del("k", dot, hlc)
      : kind < 8  ? (of_map ? maps::remove(replica, "k", views_of(items), dot, hlc)
                            : sets::remove(replica, "k", views_of(items), dot, hlc))
      : !of_map   ? sets::add(replica, "k", views_of(items), dot, hlc)
      : kind < 12 ? maps::add(replica, "k", items[0], 1, dot, hlc)
                  : maps::set(replica, "k", fields, dot, hlc);
  if (!made || !made->delta) return std::nullopt;
  if (!gives_deadline) crdt::date(replica, *made->delta, std::nullopt, false);
  return std::move(made->delta);
}

// Three replicas that write at the same time, and merge each other's updates late and in any order.
struct CountedHistory {
  explicit CountedHistory(uint64_t seed) : random(seed), of_map(seed % 2 == 0) {
    for (uint16_t node = 1; node <= 3; ++node)
      sites.emplace_back(node, seed % 3 == 0 ? kClearedAtOnceMax : 20);
  }

  void write(Site& site, std::optional<Delta>&& delta) {
    if (!delta) return;
    ++site.counter;
    site.replica.apply(*delta);
    updates.push_back(std::move(*delta));
  }

  void merge_some(Site& site) {
    for (const Delta& delta : updates)
      if (random.chance(2, 3) && site.replica.ready(delta)) site.replica.apply(delta);
  }

  void write_draft(Site& site) {
    Draft draft(site.replica, "k", {site.actor, site.counter + 1}, DotSharing::between_rows,
                [](BytesView, bool) { return true; });
    for (int i = 0; i < 4; ++i) {
      if (const auto delta = any_write(draft.data(), random, draft.next_dot(), of_map)) draft.apply(*delta);
      if (random.chance(1, 2)) require_counts_of_walks(draft.data());
    }
  }

  void step() {
    now_ms += random.below(6);
    for (Site& site : sites) site.replica.set_time(now_ms);
    const size_t number = random.below(sites.size());
    Site& site = sites[number];
    const Dot dot{site.actor, site.counter + 1};
    const uint64_t kind = random.below(20);
    if (kind < 8) write(site, any_write(site.replica, random, dot, of_map));
    if (kind == 8) write(site, crdt::remove_expired(site.replica, "k", dot).delta);
    if (kind >= 9 && kind < 12) merge_some(site);
    if (kind == 12) exchange(sites[(number + 1) % sites.size()], site, 2'000);
    if (kind == 13) restart(site.replica, random.chance(3, 4));
    if (kind == 14 || kind == 15) site.replica.sweep(40);
    if (kind == 16) write_draft(site);
    count_in_background(site.replica, random.below(3));
    if (random.chance(1, 3)) require_counts_of_walks(site.replica);  // a read would complete every count
  }

  Prng random;
  const bool of_map;
  std::deque<Site> sites;
  std::vector<Delta> updates;
  uint64_t now_ms = 1'000;
};

}  // namespace

TEST_CASE("counts: any writes, merges, exchanges, clears, TTLs, drafts and restarts, they equal a walk",
          "[counts]") {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    INFO("seed " << seed);
    CountedHistory history(seed);
    for (int i = 0; i < 150; ++i) history.step();
  }
}

TEST_CASE("counts: a set grows, is counted in the background, and no read walks it", "[counts]") {
  Site site(1);
  site.sadd("k", views_of(numbers(0, 1'500)));
  count_in_background(site.replica);
  CHECK(rows_to_count(site, 1'500) < kFewRows);
  site.sadd("k", views_of(numbers(1'400, 200)));
  site.srem("k", views_of(numbers(0, 50)));
  CHECK(rows_to_count(site, 1'550) < kFewRows);

  SECTION("after a restart") {
    restart(site.replica, true);
    CHECK_FALSE(site.replica.counting());
    CHECK(rows_to_count(site, 1'550) < kFewRows);
  }
  SECTION("after a restart from the checkpoint of a version without counts") {
    restart(site.replica, false);
    count_in_background(site.replica);
    CHECK(rows_to_count(site, 1'550) < kFewRows);
  }
  SECTION("with a TTL that is prolonged beyond the deadlines of earlier members") {
    for (uint64_t round = 1; round <= 3; ++round) {
      site.replica.set_time(round * 100);
      site.expire("k", round * 100 + 150);
      const Dot dot = site.dot();
      site.dated(sets::add(site.replica, "k", {std::to_string(round)}, dot, site.hlc()), round * 100 + 150);
      CHECK(rows_to_count(site, 1'550 + round) < kFewRows);
    }
    site.replica.set_time(450);
    CHECK(rows_to_count(site, 0) < kFewRows);
  }
  SECTION("while a clear in steps is under way") {
    site.del("k");
    site.sadd("k", views_of(numbers(1'000, 5'000)));
    count_in_background(site.replica);
    REQUIRE(site.replica.sweeping());
    CHECK(rows_to_count(site, 5'000) < kFewRows);
  }
  SECTION("in a draft") {
    Draft draft(site.replica, "k", site.dot(), DotSharing::between_rows,
                [](BytesView, bool) { return true; });
    const uint64_t before = site.rows.visited;
    draft.apply(*sets::add(draft.data(), "k", {"new", "100"}, draft.next_dot(), {})->delta);
    CHECK(*sets::count(draft.data(), "k") == 1'551);
    CHECK(site.rows.visited - before < kFewRows);
    CHECK(rows_to_count(site, 1'550) < kFewRows);
  }
}

TEST_CASE("counts: rows are lost and repaired, the count follows them", "[counts]") {
  Site site(1), other(2);
  other.take(site.sadd("k", views_of(numbers(0, 300))));
  count_in_background(site.replica);
  site.rows.rows.erase(std::prev(site.rows.rows.end()));
  const std::vector<uint32_t> leaves = site.replica.check(SIZE_MAX, SIZE_MAX).differing;
  REQUIRE(leaves.size() == 1);
  rows_to_count(site, 299);
  const auto intact = other.replica.leaf_rows(leaves[0], SIZE_MAX).value_or(Replica::LeafRows());
  REQUIRE(site.replica.repair_leaf(leaves[0], intact.clock, intact.whole,
                                   {intact.rows.begin(), intact.rows.end()}));
  rows_to_count(site, 300);
}

TEST_CASE("counts: the background meets a damaged row, it keeps no count", "[counts]") {
  Site site(1);
  site.sadd("k", views_of(numbers(0, 300)));
  auto unreadable = site.rows.rows.extract(std::prev(site.rows.rows.end()));
  site.replica.count_on(1'000, [] { return true; });
  CHECK_FALSE(site.replica.counting());
  site.rows.rows.insert(std::move(unreadable));
  rows_to_count(site, 300);
}

TEST_CASE("counts: their stored bytes are cut short, they are refused", "[counts]") {
  Site site(1);
  site.sadd("k", views_of(numbers(0, 300)));
  count_in_background(site.replica);
  const Bytes counts = site.replica.counts().encode();
  for (size_t size = 1; size < counts.size(); ++size)
    CHECK_FALSE(site.replica.restore_counts(BytesView(counts).substr(0, size)));
  rows_to_count(site, 300);
}

TEST_CASE("counts: more collections are large than a replica keeps counts for, it keeps the largest",
          "[counts]") {
  Site site(1);
  site.sadd("k", views_of(numbers(0, 300)));
  rows_to_count(site, 300);
  const std::vector<Bytes> members = numbers(0, ItemCounts::kCountedFrom);
  for (const Bytes& key : numbers(0, ItemCounts::kCountsMax)) {
    site.sadd(key, views_of(members));
    REQUIRE(*sets::count(site.replica, key) == members.size());
  }
  CHECK(site.replica.counts().encode().size() < 1'000);
  CHECK(rows_to_count(site, 300) < kFewRows);
}

}  // namespace atolldb::crdt
