// Sets of dots with floors, against plain sets over a sample of all dots; and folds as updates.
#include "crdt/causality/floors.h"

#include <catch2/catch.hpp>
#include <set>

#include "crdt/base/prng.h"
#include "crdt/encoding/codec.h"
#include "crdt/encoding/packed_dots.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/pieces.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt::floors_tests {
namespace {

constexpr NodeNumber kFirst{1}, kSecond{2};

// The sets below tell only the first dots of a few actors apart. The sample has dots between those, too.
std::vector<Dot> sample_dots() {
  std::vector<Dot> out;
  for (const NodeNumber node : {kFirst, kSecond})
    for (uint32_t start = 0; start <= 4; ++start)
      for (const uint32_t random : {0U, 1U, 2U, 7U, UINT32_MAX})
        for (const uint64_t counter : {uint64_t{1}, uint64_t{2}, uint64_t{3}, uint64_t{9}, kDotCounterMax})
          out.push_back({{node, start, random}, counter});
  return out;
}

Dot draw_dot(Prng& dice) {
  constexpr std::array<uint32_t, 4> kRandoms{0, 1, 2, UINT32_MAX};
  const auto start = static_cast<uint32_t>(1 + dice.below(4));
  return {{dice.chance(1, 2) ? kFirst : kSecond, start, kRandoms.at(dice.below(4))}, 1 + dice.below(3)};
}

DotSet floor_up_to(NodeNumber node, uint32_t start) {
  DotSet out;
  append_floor(out, node, start);
  return out;
}

struct Twins {
  DotSet set;
  std::set<Dot> plain;
};

Twins draw_twins(Prng& dice, const std::vector<Dot>& sample, int depth) {
  Twins out;
  const Dot dot = draw_dot(dice);
  if (depth == 0) {
    if (dice.chance(1, 2)) return out;
    out.set = floor_up_to(dot.actor.node, dot.actor.start);
    for (const Dot& one : sample)
      if (one.actor.node == dot.actor.node && one.actor.start <= dot.actor.start) out.plain.insert(one);
    return out;
  }
  out = draw_twins(dice, sample, depth - 1);
  const Twins other = draw_twins(dice, sample, depth - 1);
  const auto is_shared = [&](const Dot& one) { return other.plain.contains(one); };
  CHECK(out.set.covers(other.set) == std::ranges::includes(out.plain, other.plain));
  CHECK(out.set.intersects(other.set) == std::ranges::any_of(out.plain, is_shared));
  switch (dice.below(7)) {
    case 0:
      out.set.subtract(other.set);
      std::erase_if(out.plain, is_shared);
      break;
    case 1:
      out.set.intersect(other.set);
      std::erase_if(out.plain, std::not_fn(is_shared));
      break;
    case 2:
      out.set.erase(dot);
      out.plain.erase(dot);
      break;
    case 3:
    case 4:
      out.set.insert(dot);
      out.plain.insert(dot);
      break;
    default:
      out.set.join(other.set);
      out.plain.insert(other.plain.begin(), other.plain.end());
  }
  return out;
}

DotSet through_bytes(const DotSet& set, DotForm form) {
  Bytes bytes;
  Writer writer(bytes);
  form == DotForm::packed ? write_packed(writer, set) : write(writer, set);
  Reader reader(bytes);
  DotSet out = read_any_form(reader);
  CHECK(reader.done());
  return out;
}

Delta fold_delta(const Dot& dot, const DotSet& floors, const DotSet& clock) {
  Delta delta;
  delta.key = "k";
  delta.dots.insert(dot);
  delta.fold = std::make_shared<const Fold>(Fold{floors, beneath(clock, floors)});
  return delta;
}

// A counter or a field, which a node increments through several starts.
struct Restarting {
  explicit Restarting(bool is_field) : in_field(is_field) {}

  void add(int64_t amount) {
    const Mutation done = in_field ? site.hadd("k", "f", amount) : site.add("k", amount);
    CHECK(encode(decode_update(encode(done.delta.value())).value()) == encode(done.delta.value()));
  }
  Bytes get() { return in_field ? site.fields("k")["f"] : site.get("k"); }
  void restart() {
    ++site.actor.start;
    site.counter = 0;
  }
  void restart_and_fold() {
    const DotSet floors = floor_up_to(kFirst, site.actor.start);
    restart();
    REQUIRE(site.replica.apply(fold_delta(site.dot(), floors, site.replica.clock())));
    site.replica.note_stable_floors(floors);
  }
  size_t totals() {
    const Inspection found = crdt::inspect(site.replica, "k", 1);
    return in_field ? found.fields.at(0).totals.size() : found.totals.size();
  }
  Piece dump() { return dump_key(site.replica, "k", {}).value().pieces.at(0); }
  Mutation restore(const Piece& piece) {
    return site.run(put_back(site.replica, {piece, PutBackMode::beneath_increments, 50}, site.dot(),
                             Hlc::from_wall(100)));
  }

  Site site{1};
  bool in_field;
};

}  // namespace

TEST_CASE("folded totals: a restore of a counter that was not deleted, nothing counts twice", "[crdt]") {
  Restarting s(GENERATE(false, true));
  s.add(100);
  const Piece early = s.dump();
  for (int start = 0; start < 3; ++start) {
    s.add(-7);
    s.restart_and_fold();
    s.add(10);
  }
  REQUIRE(s.totals() == 3);
  for (const Piece& piece : {early, s.dump()}) {
    s.restore(piece);
    CHECK(s.get() == "109");
  }
}

TEST_CASE("folded totals: a fold arrives before the fold that it includes, nothing counts twice (hazard 109)",
          "[crdt]") {
  Restarting s(GENERATE(false, true)), late(s.in_field);
  const auto add = [&](int64_t n) {
    return *(s.in_field ? s.site.hadd("k", "f", n) : s.site.add("k", n)).delta;
  };
  for (const int64_t amount : {10'000, 1, 10, 100}) {
    s.restart();
    REQUIRE(late.site.replica.apply(add(amount)));
  }
  const Actor last = s.site.actor;
  std::vector<Delta> folds;
  for (const uint32_t start : {last.start - 1, last.start}) {
    s.restart();
    s.site.replica.note_stable_floors(floor_up_to(kFirst, start));
    folds.push_back(add(1000));
  }
  REQUIRE(s.totals() == 4);
  REQUIRE(late.site.replica.apply(folds.back()));
  CHECK(late.get() == "11111");
  REQUIRE(late.site.replica.apply(folds.front()));
  CHECK(late.get() == "12111");
}

TEST_CASE("folded totals: a restore after a delete, the backup's sum goes beneath the later increments",
          "[crdt]") {
  Restarting s(GENERATE(false, true));
  s.add(100);
  const Piece piece = s.dump();
  s.site.del("k");
  s.add(1);
  s.restart();
  s.add(2);
  s.restart();
  s.add(4);
  s.restart_and_fold();
  s.add(8);
  REQUIRE(s.totals() == 3);
  s.restore(piece);
  CHECK(s.get() == "115");
}

// Each increment has its own bit. The node increments with an ordinary and a weak actor in each start.
TEST_CASE("folded totals: any backup, any delete and any later folds, the restore adds what was deleted",
          "[crdt]") {
  const bool in_field = GENERATE(false, true);
  constexpr uint64_t kSteps = 20;
  for (uint64_t seed = 0; seed < 400; ++seed) {
    CAPTURE(in_field, seed);
    Prng dice(seed);
    Restarting s(in_field);
    const uint64_t backup_step = 1 + dice.below(kSteps - 1), deleted_steps = dice.below(kSteps);
    const uint64_t delete_arrives = std::max(backup_step, deleted_steps);
    Piece saved;
    Mutation removal;
    int64_t expected = 0;
    for (uint64_t step = 0; step < kSteps; ++step) {
      if (step == backup_step) saved = s.dump();
      if (step == deleted_steps) removal = *s.site.replica.del("k", {{kSecond, 1, 1}, 1}, {});
      if (step == delete_arrives && removal.delta) s.site.take(removal);
      // No floor becomes stable while a delete that has not seen it is on its way.
      const bool may_fold = step < deleted_steps || step >= delete_arrives || deleted_steps == 0;
      if (dice.chance(1, 3)) may_fold&& dice.chance(1, 2) ? s.restart_and_fold() : s.restart();
      s.site.actor.random = dice.chance(1, 3) ? 11 : 7;
      s.site.counter = s.site.replica.clock().last_of(s.site.actor);
      s.add(int64_t{1} << step);
      if (step < backup_step || step >= deleted_steps) expected |= int64_t{1} << step;
    }
    for (int again = 0; again < 2; ++again) {
      const Mutation restored = s.restore(saved);
      CHECK(restored.values.empty());
      CHECK(restored.delta.has_value() == (again == 0 && deleted_steps > 0));
      REQUIRE(s.get() == std::to_string(expected));
    }
  }
}

TEST_CASE("folded totals: a restore beside another restore or delete, nothing counts twice or stays lost",
          "[crdt]") {
  Restarting s(GENERATE(false, true)), other(s.in_field);
  const bool is_decimal = GENERATE(false, true);
  other.site.actor.node = kSecond;
  const auto add = [&](int64_t n) {
    const Amount amount = is_decimal ? Amount(Decimal(n)) : Amount(n);
    const Dot dot = s.site.dot();
    return s.site.run(s.in_field ? maps::add(s.site.replica, "k", "f", amount, dot, {})
                                 : counters::add(s.site.replica, "k", amount, dot, {}));
  };
  other.site.take(add(100));
  const Mutation removal = other.site.del("k");
  other.site.take(add(10));
  const Piece saved = s.dump();
  other.site.take(add(1));
  s.site.take(removal);
  s.restart_and_fold();
  const Mutation remainder = s.restore(saved);
  CHECK(s.get() == "111");
  SECTION("a region without the floor writes the whole sum") {
    s.site.take(other.restore(saved));
    other.site.take(remainder);
    CHECK(s.get() == "111");
    CHECK(other.get() == "111");
    CHECK_FALSE(s.restore(saved).delta);
  }
  SECTION("a delete removes the increments that the remainder has left out") {
    s.site.take(other.site.del("k"));
    CHECK(s.get() == "100");
    s.restore(saved);
    CHECK(s.get() == "110");
    CHECK(s.dump().items.at(0).values.size() == 1);
  }
}

TEST_CASE("folded totals: format 7 has folded the first start, a restore is exact or names the counter",
          "[crdt]") {
  Restarting s(false);
  const bool was_cut = GENERATE(false, true);
  s.add(100);
  const Mutation removal = *s.site.replica.del("k", {{kSecond, 1, 1}, 1}, {});
  s.add(10);
  const Piece saved = s.dump();
  s.add(1);
  const Dot first{s.site.actor, s.site.counter};
  if (was_cut) s.site.take(removal);
  s.restart();
  s.add(1000);
  const Dot last{s.site.actor, s.site.counter};
  s.restart_and_fold();
  Delta fold;
  fold.key = "k";
  fold.dots.insert(s.site.dot());
  fold.parts = {{.name = total_row(first.actor), .baseline = Baseline{first.counter, 111}},
                {.name = total_row(last.actor),
                 .baseline = Baseline{last.counter, was_cut ? -11 : -111, {first.actor, was_cut ? 2U : 1U}}}};
  sort_parts(fold.parts);
  REQUIRE(s.site.replica.apply(fold));
  const Mutation restored = s.restore(saved);
  CHECK_FALSE(restored.delta);
  CHECK(restored.values.size() == (was_cut ? 1 : 0));
  CHECK(s.get() == (was_cut ? "1011" : "1111"));
}

TEST_CASE("folded totals: hidden behind text and then overwritten, the journal has their whole sum",
          "[crdt]") {
  Restarting s(GENERATE(false, true));
  s.add(5);
  s.restart();
  s.add(100);
  s.restart();
  s.add(20);
  s.restart_and_fold();
  s.add(3);
  Site other(2);
  REQUIRE(s.site.replica.apply(
      (s.in_field ? other.hset("k", {{"f", "text"}}) : other.set("k", "text")).update()));
  s.site.del("k");
  std::multiset<Bytes> lost;
  for (const Conflict& conflict : crdt::conflicts_at(s.site.replica, "k", journal_place()))
    lost.insert(conflict.value);
  CHECK(lost == std::multiset<Bytes>{"5", "120", "3"});
}

TEST_CASE("floors: any operations, the same dots as in a plain set, also after encoding", "[crdt]") {
  const std::vector<Dot> sample = sample_dots();
  Prng dice(1);
  for (int run = 0; run < 400; ++run) {
    const Twins twins = draw_twins(dice, sample, 4);
    REQUIRE(std::ranges::all_of(
        sample, [&](const Dot& dot) { return twins.set.contains(dot) == twins.plain.contains(dot); }));
    REQUIRE(twins.set.empty() == twins.plain.empty());
    REQUIRE(through_bytes(twins.set, DotForm::plain) == twins.set);
    REQUIRE(through_bytes(twins.set, DotForm::packed) == twins.set);
    REQUIRE(twins.set.size() < sample.size());
    const DotSet floors = join(floor_up_to(kFirst, 4), floor_up_to(kSecond, 4));
    REQUIRE(join(twins.set, minus(floors, twins.set)).covers(floors));
    REQUIRE(join(twins.set, floors) == floors);
  }
}

TEST_CASE("floors: one replaces many entries, the set gives their memory back", "[crdt]") {
  DotSet set, floor;
  for (uint32_t start = 1; start <= 300; ++start) set.insert({{NodeNumber{1}, start, 1}, 1});
  append_floor(floor, NodeNumber{1}, 299);
  set.join(floor);
  CHECK(set.entries().size() == 2);
  CHECK(set.entries().capacity() < 20);
}

TEST_CASE("floors: a range that overlaps its neighbour or its node, refused", "[crdt]") {
  DotSet overlapping, too_wide;
  overlapping.insert({{kFirst, 1, 1}, 1});
  append_floor(overlapping, kFirst, 2);
  too_wide.append({{kFirst, 1, 1}, kDotCounterMax, {}, UINT64_MAX});
  for (const DotSet& wrong : {overlapping, too_wide})
    for (const DotForm form : {DotForm::plain, DotForm::packed}) {
      Bytes bytes;
      Writer writer(bytes);
      form == DotForm::packed ? write_packed(writer, wrong) : write(writer, wrong);
      Reader reader(bytes);
      read_any_form(reader);
      CHECK_FALSE(reader.ok());
    }
}

TEST_CASE("folds: a replica that lacks an issued dot, not ready; one with another dot, has a stray",
          "[crdt]") {
  DotSet clock;
  clock.insert({kFirst, 1, 5}, 1, 3);
  const Bytes bytes = encode(fold_delta({{kFirst, 2, 5}, 1}, floor_up_to(kFirst, 1), clock));
  const Delta delta = decode_update(bytes).value();
  CHECK(encode(delta) == bytes);
  CHECK_FALSE(Site(3).replica.ready(delta));
  CHECK(strays_of(clock, *delta.fold).empty());
  CHECK(strays_of(floor_up_to(kFirst, 4), *delta.fold).empty());
  clock.insert({{kFirst, 1, 5}, 4});
  CHECK(strays_of(clock, *delta.fold).size() == 1);
  CHECK_FALSE(decode_update(encode(fold_delta({{kFirst, 1, 7}, 1}, floor_up_to(kFirst, 1), clock))));
}

}  // namespace atolldb::crdt::floors_tests
