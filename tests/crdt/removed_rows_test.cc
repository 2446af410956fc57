// The work of a request does not grow with the rows that a draft or a background clear has removed.

#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "crdt/replica/draft.h"
#include "crdt/rows/row_gaps.h"
#include "crdt/types/lists/lists.h"
#include "crdt/types/zsets/zsets.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt::removed_rows_tests {
namespace {

constexpr uint64_t kItems = 1'000, kRowsOfRequestMax = 60;

enum class Kind : uint8_t { set, hash, counters, sorted_set, list };

Result<Mutation> add_item(Kind kind, Replica& to, uint64_t number, const Dot& dot) {
  const Bytes name = std::to_string(number);
  if (kind == Kind::set) return sets::add(to, "k", {name}, dot, {1});
  if (kind == Kind::hash) return maps::set(to, "k", {{name, "v"}}, dot, {1});
  if (kind == Kind::counters) return maps::add(to, "k", name, int64_t{1}, dot, {1});
  if (kind == Kind::list) return lists::push(to, {"k", dot, {1}}, lists::End::right, {name});
  return zsets::set(to, "k", {{name, static_cast<double>(number)}}, {}, false, dot, {1});
}

Result<Mutation> pop_item(Kind kind, Replica& from, const Dot& dot) {
  if (kind == Kind::list) return lists::pop(from, {"k", dot, {1}}, lists::End::right, 1);
  if (kind == Kind::set)
    return sets::remove(from, "k", {sets::members(from, "k", {}, 1)->elements.at(0)}, dot, {1});
  if (kind == Kind::sorted_set)
    return zsets::remove(from, "k", {zsets::select(from, "k", {.count = 1}, {}, {})->members.at(0).name}, dot,
                         {1});
  return maps::remove(from, "k", {maps::fields(from, "k", {}, 1, 100)->fields.at(0).first}, dot, {1});
}

struct CountingSite : Site {
  CountingSite() : Site(1, 10) {}

  void fill(Kind kind, uint64_t first) {
    for (uint64_t i = first; i < first + kItems; ++i) run(add_item(kind, replica, i, dot()));
  }
  Draft draft() {
    return {replica, "k", {actor, counter + 1}, DotSharing::within_rows, [this](BytesView, bool) {
              return ++metered > 0;
            }};
  }
  uint64_t work() const { return metered + rows.visited + rows.found; }

  uint64_t metered = 0;
};

uint64_t rank_of(Replica& replica, uint64_t member) {
  return zsets::rank(replica, "k", std::to_string(member), false)->value_or(zsets::Ranked{UINT64_MAX}).rank;
}

}  // namespace

TEST_CASE("row gaps: rows come and go at random, walks find exactly the wanted rows", "[crdt]") {
  Prng random(1);
  MapRows rows;
  RowGaps gaps;
  const auto any_key = [&] { return std::to_string(random.below(200)) + Bytes(random.below(2), '\0'); };
  for (int round = 0; round < 5'000; ++round) {
    const Bytes changed = any_key(), from = any_key(), to = any_key();
    rows.rows[changed] = random.chance(1, 12) ? "wanted" : "";
    if (!rows.rows[changed].empty()) gaps.fill(changed);
    const bool descending = random.chance(1, 2);
    const RowGaps::Walk walk = std::bind_front(descending ? &MapRows::walk_back : &MapRows::walk, &rows);
    std::vector<Bytes> found;
    const auto visit = [&](BytesView key, BytesView row) {
      if (row.empty()) return RowGaps::Step::skip;
      found.emplace_back(key);
      return found.size() < 4 ? RowGaps::Step::go_on : RowGaps::Step::stop;
    };
    walk(from, to, [&](BytesView key, BytesView row) { return visit(key, row) != RowGaps::Step::stop; });
    const std::vector<Bytes> expected = std::exchange(found, {});
    gaps.walk(from, to, descending, visit, walk);
    REQUIRE(found == expected);
  }
}

TEST_CASE("draft: a collection is emptied and used as a queue, the work is linear", "[crdt]") {
  const Kind kind = GENERATE(Kind::set, Kind::hash, Kind::counters, Kind::sorted_set, Kind::list);
  const bool deletes = GENERATE(false, true);
  CAPTURE(kind, deletes);
  CountingSite site;
  site.fill(kind, 0);
  const uint64_t before = site.work();
  Draft draft = site.draft();
  if (deletes) draft.replace(draft.data().del("k", draft.next_dot(), {1})->update());
  for (uint64_t i = 0; i < kItems && !deletes; ++i)
    draft.apply(pop_item(kind, draft.data(), draft.next_dot())->update());
  for (uint64_t i = kItems; i < 2 * kItems; ++i) {
    draft.apply(add_item(kind, draft.data(), i, draft.next_dot())->update());
    draft.apply(pop_item(kind, draft.data(), draft.next_dot())->update());
  }
  CHECK(site.work() - before < 3 * kItems * kRowsOfRequestMax);
  site.run(Mutation{draft.update()});
  CHECK(site.replica.type("k") == Type::none);
}

TEST_CASE("draft: a large hash is deleted many times, its fields are not read each time", "[crdt]") {
  CountingSite site;
  for (uint64_t i = 0; i < 5; ++i) site.fill(Kind::hash, i * kItems);
  site.run(add_item(Kind::counters, site.replica, 5 * kItems, site.dot()));
  while (site.replica.counting()) site.replica.count_on(kItems, [] { return false; });
  Draft draft = site.draft();
  for (uint64_t i = 0; i < 5; ++i) {
    site.metered = 0;
    draft.replace(draft.data().del("k", draft.next_dot(), {1})->update());
    draft.apply(add_item(Kind::counters, draft.data(), i, draft.next_dot())->update());
  }
  CHECK(site.metered < 2 * kItems);
  site.run(Mutation{draft.update()});
  CHECK(maps::fields(site.replica, "k", {}, 10, 100)->fields.size() == 1);
}

TEST_CASE("sorted set: it is refilled before its old rows are erased, ranks read few rows", "[crdt]") {
  CountingSite site;
  site.fill(Kind::sorted_set, 0);
  if (GENERATE(false, true)) {
    site.del("k");
  } else {
    site.expire("k", 100);
    site.replica.set_time(200);
  }
  for (uint64_t i = kItems / 2; i < 2 * kItems; ++i)
    site.dated(add_item(Kind::sorted_set, site.replica, i, site.dot()), kNever);
  CHECK(rank_of(site.draft().data(), kItems) == kItems / 2);
  for (uint64_t popped = 0; popped < 30; ++popped) {
    const uint64_t before = site.work();
    {
      Draft dropped = site.draft();
      dropped.apply(pop_item(Kind::sorted_set, dropped.data(), dropped.next_dot())->update());
      REQUIRE(rank_of(dropped.data(), kItems) == kItems / 2 - popped - 1);
    }
    REQUIRE(rank_of(site.replica, kItems) == kItems / 2 - popped);
    REQUIRE(site.work() - before < 3 * kRowsOfRequestMax);
    site.run(pop_item(Kind::sorted_set, site.replica, site.dot()));
    site.replica.sweep(100);
  }
}

}  // namespace atolldb::crdt::removed_rows_tests
