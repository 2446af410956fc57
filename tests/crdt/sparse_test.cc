// Keys whose rows are mostly kept for an absent region (crdt/replica/indexed_rows.h): what reads and clears
// cost, and that the index changes nothing else.
#include <catch2/catch.hpp>
#include <deque>

#include "crdt/base/prng.h"
#include "crdt/replica/draft.h"
#include "crdt/replica/expiry.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/sets/sets.h"
#include "crdt/types/zsets/zsets.h"
#include "tests/crdt/site.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

// Counts the rows that a site reads in one round, and the bytes of the round's last update.
struct RoundCost {
  uint64_t rows = 0, bytes = 0;
};

RoundCost cost_of_round(Site& site, int rounds, const std::function<Mutation(const Bytes&)>& round) {
  RoundCost out;
  for (int i = 0; i < rounds; ++i) {
    const uint64_t before = site.rows.visited + site.rows.found;
    out.bytes = encode(*round("holder-" + std::to_string(site.counter)).delta).size();
    out.rows = site.rows.visited + site.rows.found - before;
  }
  return out;
}

void require_constant_cost(Site& site, const std::function<Mutation(const Bytes&)>& round) {
  const RoundCost early = cost_of_round(site, 50, round), late = cost_of_round(site, 400, round);
  REQUIRE(site.rows.rows.size() >= 450);  // nothing is collected here, as while a region is away
  CHECK(late.rows <= early.rows + 10);
  CHECK(late.bytes <= early.bytes + 30);
}

// A site with its log, whose index begins at `idle_min` idle rows.
struct Logged : Site {
  Logged(uint16_t node, size_t idle_min, size_t bytes_max) : Site(node) {
    rows = MapRows(idle_min, bytes_max);
  }
  std::vector<Delta> made;
};

Mutation write_item(Site& site, uint64_t kind, const Bytes& name) {
  if (kind < 2) return site.del("k");
  if (site.replica.type("k") == Type::set) return kind < 5 ? site.srem("k", {name}) : site.sadd("k", {name});
  if (kind == 2 && site.replica.type("k") == Type::none) return site.sadd("k", {name});
  if (kind == 3) return site.hset("k", {{name, "7"}});
  return kind == 4 ? site.hdel("k", {name}) : site.hadd("k", name, 1);
}

}  // namespace

TEST_CASE("sparse keys: a lock is counted and deleted again and again, each round costs the same",
          "[crdt][G2]") {
  const bool by_del = GENERATE(true, false);
  Site site(1);
  require_constant_cost(site, [&](const Bytes& holder) {
    REQUIRE(site.replica.type("lock") == Type::none);
    site.hadd("lock", holder, 1);
    site.expire("lock", 30'000);
    REQUIRE(crdt::life_of(site.replica, "lock").present);
    REQUIRE(*maps::count(site.replica, "lock") == 1);
    REQUIRE(site.fields("lock") == std::map<Bytes, Bytes>{{holder, "1"}});
    return by_del ? site.del("lock") : site.hdel("lock", {holder});
  });
}

TEST_CASE("sparse keys: a script deletes the lock, each round costs the same", "[crdt][G2]") {
  Site site(1);
  require_constant_cost(site, [&](const Bytes& holder) {
    site.hadd("lock", holder, 1);
    Draft draft(site.replica, "lock", site.dot(), DotSharing::within_rows,
                [](BytesView, bool) { return true; });
    draft.replace(*draft.data().del("lock", draft.next_dot(), site.hlc())->delta);
    return site.run(Mutation{draft.update().value(), 1, {}});
  });
}

TEST_CASE("large drafts: a clear repeats many baselines, later writes do not pass them again", "[crdt]") {
  constexpr size_t kFields = 300, kWrites = 50;
  Site site(1);
  for (size_t i = 0; i < kFields; ++i) site.hadd("k", std::to_string(i), 1);
  for (size_t i = 1; i < kFields; ++i) site.hdel("k", {std::to_string(i)});
  Draft draft(site.replica, "k", site.dot(), DotSharing::within_rows, [](BytesView, bool) { return true; });
  draft.data().set_origin({.packed_from = 100});
  draft.replace(draft.data().del("k", draft.next_dot(), site.hlc())->update());
  REQUIRE(draft.spilled().size() == kFields);
  size_t before = 0;
  for (size_t i = 0; i < Sweeps::kLiveNamesMax + kWrites; ++i) {
    if (i == Sweeps::kLiveNamesMax) before = draft.spilled().expansions();
    draft.apply(
        zsets::add(draft.data(), "k", {std::to_string(i), 1}, {}, draft.next_dot(), site.hlc())->update());
  }
  CHECK(draft.spilled().expansions() - before < 3 * kFields + 20 * kWrites);
}

TEST_CASE("large drafts: long members are added and changed, ranks include them all", "[crdt]") {
  Site site(1);
  Draft draft(site.replica, "k", site.dot(), DotSharing::within_rows, [](BytesView, bool) { return true; });
  draft.data().set_origin({.packed_from = 1});
  const auto member = [](int number) {
    return Bytes(number % 3 == 0 ? 1 : 99, 'm') + std::to_string(number);
  };
  const auto add = [&](int number, double amount) {
    draft.apply(
        zsets::add(draft.data(), "k", {member(number), amount}, {}, draft.next_dot(), site.hlc())->update());
  };
  for (int i = 0; i < 900; ++i) {
    add(i, i);
    if (i == 500) add(100, 9'999);
  }
  CHECK(zsets::rank(draft.data(), "k", member(100), false)->value_or(zsets::Ranked()).rank == 899);
  CHECK(zsets::rank(draft.data(), "k", member(800), false)->value_or(zsets::Ranked()).rank == 799);
}

TEST_CASE("sparse keys: each clear is merged in steps, each round costs the same", "[crdt][G2]") {
  Site site(1);
  require_constant_cost(site, [&](const Bytes& holder) {
    site.hadd("lock", holder, 1);
    Mutation clear = site.replica.del("lock", site.dot(), site.hlc()).value();
    const auto ignore = [](const SectionView&, bool) {};
    site.replica.begin_steps(clear.update(), encode(clear.update()), ignore);
    while (site.replica.is_half_merged()) site.replica.take_step(8, ignore);
    return clear;
  });
}

TEST_CASE("sparse keys: members keep contexts behind a cut link, each round costs the same", "[crdt][G2]") {
  Site site(1), near(2), far(3);
  near.take(far.set("other", "x"));
  require_constant_cost(site, [&](const Bytes& member) {
    site.take(near.sadd("queue", {member}));
    REQUIRE(*sets::count(site.replica, "queue") == 1);
    Mutation cleared = site.del("queue");
    near.take(cleared);
    return cleared;
  });
}

// Two clusters get the same writes and deliveries. A clear may wait for an earlier one only where there is an
// index, so that cluster decides what is delivered.
TEST_CASE("sparse keys: any history, replicas with an index hold the same rows as those without",
          "[crdt][G3]") {
  size_t chained = 0;
  for (uint64_t seed = 0; seed < 36; ++seed) {
    INFO("seed " << seed);
    Prng random(seed);
    const size_t bytes_max = seed % 3 == 0 ? 1500 : IndexedRows::kBytesMax;
    std::deque<Logged> with, without;
    for (uint16_t node = 1; node <= 3; ++node) {
      with.emplace_back(node, 1, bytes_max);
      without.emplace_back(node, SIZE_MAX, bytes_max);
    }
    for (int step = 0; step < 150; ++step) {
      const size_t at = random.below(3), from = random.below(3);
      if (random.chance(1, 30) && at != from) {
        exchange(with[from], with[at]);
        exchange(without[from], without[at]);
      } else if (random.chance(1, 2)) {
        const uint64_t kind = random.below(8);
        const Bytes name = std::to_string(random.below(30));
        for (Logged* site : {&with[at], &without[at]})
          if (Mutation made = write_item(*site, kind, name); made.delta) site->made.push_back(*made.delta);
        chained += !with[at].made.empty() && !with[at].made.back().after.empty() ? 1 : 0;
      } else {
        for (size_t i = 0; i < with[from].made.size(); ++i) {
          if (!random.chance(1, 3) || !with[at].replica.ready(with[from].made[i])) continue;
          with[at].replica.apply(*decode_update(encode(with[from].made[i])));
          without[at].replica.apply(without[from].made[i]);
        }
      }
      REQUIRE(with[at].replica.digest() == without[at].replica.digest());
      REQUIRE(with[at].replica.type("k") == without[at].replica.type("k"));
      if (with[at].replica.type("k") == Type::map) REQUIRE(with[at].fields("k") == without[at].fields("k"));
      REQUIRE(with[at].rows.index_bytes() <= bytes_max);
    }
  }
  CHECK(chained > 50);
}
