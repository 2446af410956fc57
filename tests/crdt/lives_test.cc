// A key that is written after it has expired keeps its earlier lives until they are removed (G4;
// tests/model/EXPIRY.md). The lockstep test covers small keys, so these cases cover sizes, drafts and
// formats.
#include <catch2/catch.hpp>

#include "crdt/replica/conflicts.h"
#include "crdt/replica/draft.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/types/lists/lists.h"
#include "tests/crdt/key_writer.h"

using namespace atolldb;
using namespace atolldb::crdt;

TEST_CASE("lives: a large set expires and is written, requests pass none of the expired rows", "[crdt]") {
  constexpr size_t kMembers = 25'000;
  KeyWriter eu(1);
  for (size_t i = 0; i < kMembers; ++i) {
    eu.insert(std::to_string(i));
    if (i == 10) eu.expire(kFirstEnd);
    while (eu.replica.counting()) eu.replica.count_on(1'000, [] { return false; });
  }
  eu.replica.set_time(kFirstEnd);
  eu.rows.visited = 0;
  CHECK(eu.members() == 0);
  eu.insert("new");
  eu.insert("7");
  eu.expire(kExtendedEnd);
  CHECK(eu.members() == 2);
  CHECK(eu.rows.visited < 200);

  eu.remove_expired();
  CHECK(eu.members() == 2);
  CHECK(crdt::life_of(eu.replica, "k").until_ms == kExtendedEnd);
  CHECK(eu.rows.rows.size() == 3);
}

TEST_CASE("lives: a large set has a member that its TTL had not seen, the member stays or is journalled",
          "[crdt][G4]") {
  const bool is_deleted = GENERATE(false, true);
  KeyWriter eu(1), us(2);
  for (size_t i = 0; i < 500; ++i) us.replica.apply(eu.insert(std::to_string(i)));
  eu.expire(kFirstEnd);
  REQUIRE(eu.members() == 500);
  if (is_deleted) eu.replica.apply(us.write(us.replica.del("k", us.next(), us.stamp())));
  eu.replica.apply(us.insert("unseen"));
  eu.replica.set_time(kFirstEnd);
  eu.remove_expired();
  CHECK(eu.members() == (is_deleted ? 1 : 0));
  const std::vector<Conflict> lost = crdt::conflicts_at(eu.replica, "k", journal_place());
  REQUIRE(lost.size() == (is_deleted ? 0 : 1));
  if (!is_deleted) CHECK(lost.front().value == "unseen");
}

TEST_CASE("lives: a TTL ends more unseen members than one removal takes, none comes back", "[crdt][G4]") {
  KeyWriter eu(1), us(2);
  eu.insert("anchor");
  eu.expire(kFirstEnd);
  std::vector<Bytes> members;
  for (size_t i = 0; i < 12'000; ++i) members.push_back(std::to_string(i));
  eu.replica.apply(
      us.write(sets::add(us.replica, "k", {members.begin(), members.end()}, us.next(), us.stamp())));
  eu.replica.set_time(kFirstEnd);
  eu.remove_expired();
  CHECK(eu.members() == 0);
  CHECK(crdt::conflicts_at(eu.replica, "k", journal_place()).size() == members.size());
}

TEST_CASE("lives: a new life of a list is trimmed to nothing, the extended life stays", "[crdt][G4]") {
  KeyWriter eu(1), us(2);
  const auto push = [&us](BytesView item) {
    return us.write(lists::push(us.replica, {"k", us.next(), us.stamp()}, lists::End::right, {item}, false));
  };
  eu.replica.apply(push("old"));
  eu.replica.apply(us.expire(kFirstEnd));
  const Delta extension = eu.expire(kExtendedEnd);
  us.replica.set_time(kFirstEnd);
  push("new");
  us.write(lists::trim(us.replica, {"k", us.next(), us.stamp()}, {10, -1}));
  CHECK(*lists::count(us.replica, "k") == 0);
  us.replica.apply(extension);
  CHECK(*lists::count(us.replica, "k") == 1);
}

TEST_CASE("lives: a counter goes through several lives, an extension of the first restores every increment",
          "[crdt][G4]") {
  const bool is_decimal = GENERATE(false, true);
  const Amount amount = is_decimal ? Amount(*Decimal::parse("0.5")) : Amount(1);
  KeyWriter eu(1), us(2);
  eu.replica.apply(us.add(amount));
  eu.replica.apply(us.expire(kFirstEnd));
  const Delta extension = eu.expire(kExtendedEnd);
  for (uint64_t life = 1; life < 20; ++life) {
    us.replica.set_time(life * kFirstEnd);
    us.add(amount);
    CHECK(us.value() == (is_decimal ? "0.5" : "1"));
    us.expire((life + 1) * kFirstEnd);
    if (const auto surplus = crdt::remove_surplus_lives(us.replica, "k", us.next(), {})) us.commit(*surplus);
  }
  CHECK(crdt::inspect(us.replica, "k", 0).timers.size() <= 2 * kExpiredLivesKept);
  us.replica.apply(extension);
  CHECK(us.value() == (is_decimal ? "10" : "20"));
}

TEST_CASE(
    "lives: a counter's TTL passes beside a concurrent SET with a longer TTL, the counter ends with that SET",
    "[crdt]") {
  KeyWriter eu(1), us(2);
  if (GENERATE(false, true)) eu.replica.apply(us.set_if_absent("100", kNever));
  eu.replica.apply(us.add(Amount(5)));
  eu.replica.apply(us.expire(kFirstEnd));
  eu.replica.apply(KeyWriter(3).set_if_absent("10", kExtendedEnd));
  for (const uint64_t now_ms : {kFirstEnd, kExtendedEnd}) {
    eu.replica.set_time(now_ms);
    CHECK(strings::read(eu.replica, "k")->value == (now_ms == kFirstEnd ? "15" : ""));
    eu.remove_expired();
  }
  CHECK(KeyState(eu.replica, "k", KeyState::to_read).type() == Type::none);
}

TEST_CASE("lives: a region that is not heard extends a later life, the members of that life stay",
          "[crdt][G4]") {
  KeyWriter eu(1), us(2);
  const uint64_t extended = GENERATE(3U, 10U, 20U);
  const Unheard unheard{3 * kFirstEnd + 1, 20 * kFirstEnd + 1};
  std::optional<Delta> extension;
  for (uint64_t life = 0; life < 60; ++life) {
    us.replica.set_time(life * kFirstEnd);
    const Delta added = us.insert(std::to_string(life)), timer = us.expire((life + 1) * kFirstEnd);
    if (life <= extended) {
      eu.replica.set_time(life * kFirstEnd);
      eu.replica.apply(added);
      eu.replica.apply(timer);
    }
    if (life == extended) extension = eu.expire(kExtendedEnd);
    if (const auto surplus = crdt::remove_surplus_lives(us.replica, "k", us.next(), {unheard}))
      us.commit(*surplus);
  }
  CHECK(crdt::inspect(us.replica, "k", 0).timers.size() <= 2 * kExpiredLivesKept);
  CHECK(us.members() == 1);
  us.replica.apply(extension.value());
  CHECK(*sets::contains(us.replica, "k", std::to_string(extended)));
  CHECK_FALSE(*sets::contains(us.replica, "k", "2"));
  CHECK_FALSE(*sets::contains(us.replica, "k", "25"));
}

TEST_CASE("lives: a new life writes every member that a TTL had seen, an unseen member stays expired",
          "[crdt][G4]") {
  const size_t members = GENERATE(3U, 500U);
  KeyWriter eu(1), us(2);
  for (size_t i = 0; i < members; ++i) eu.insert(std::to_string(i));
  eu.expire(kFirstEnd);
  eu.replica.apply(us.insert("unseen"));
  eu.replica.set_time(kFirstEnd);
  for (size_t i = 0; i < members; ++i) eu.insert(std::to_string(i));
  CHECK_FALSE(*sets::contains(eu.replica, "k", "unseen"));
  CHECK(eu.members() == members);
}

TEST_CASE("lives: the field that anchors a passed TTL is set and deleted, the field is absent",
          "[crdt][G4]") {
  const bool uses_draft = GENERATE(false, true);
  KeyWriter eu(1), us(2);
  const auto set = [](KeyWriter& at, BytesView field) {
    return at.write(maps::set(at.replica, "k", {{field, "v"}}, at.next(), at.stamp()));
  };
  set(eu, "anchor");
  eu.expire(kFirstEnd);
  eu.replica.apply(set(us, "unseen"));
  eu.replica.set_time(kFirstEnd);
  set(eu, "new");
  set(eu, "anchor");
  if (uses_draft) {
    Draft draft(eu.replica, "k", eu.next(), DotSharing::within_rows, [](BytesView, bool) { return true; });
    Result<Mutation> made = maps::remove(draft.data(), "k", {"anchor"}, draft.next_dot(), eu.stamp());
    crdt::date(draft.data(), made->update(), {}, false);
    draft.apply(made->update());
    eu.commit(draft.update().value());
  } else {
    eu.write(maps::remove(eu.replica, "k", {"anchor"}, eu.next(), eu.stamp()));
  }
  CHECK_FALSE(maps::get(eu.replica, "k", "anchor")->has_value());
  CHECK_FALSE(maps::get(eu.replica, "k", "unseen")->has_value());
}

TEST_CASE("lives: one update increments and sets the anchor of a large expired hash, the new life stays",
          "[crdt][G4]") {
  KeyWriter eu(1);
  for (int i = 0; i < 100; ++i)
    eu.write(maps::add(eu.replica, "k", std::to_string(i), 1, eu.next(), eu.stamp()));
  eu.expire(kFirstEnd);
  eu.replica.set_time(kFirstEnd);
  eu.write(maps::set(eu.replica, "k", {{"new", "v"}}, eu.next(), eu.stamp()));
  Draft draft(eu.replica, "k", eu.next(), DotSharing::within_rows, [](BytesView, bool) { return true; });
  const auto apply = [&draft](Result<Mutation> made) {
    crdt::date(draft.data(), made->update(), {}, false);
    draft.apply(made->update());
  };
  for (int i = 0; i < 100; ++i) {
    const Bytes field = std::to_string(i);
    apply(maps::add(draft.data(), "k", field, 1, draft.next_dot(), eu.stamp()));
    apply(maps::set(draft.data(), "k", {{field, "v"}}, draft.next_dot(), eu.stamp()));
  }
  eu.commit(draft.update().value());
  CHECK(*maps::count(eu.replica, "k") == 101);
}

TEST_CASE("lives: the next life expires before the removal, a concurrent member is journalled",
          "[crdt][G4]") {
  KeyWriter eu(1), us(2);
  eu.insert("anchor");
  eu.expire(kFirstEnd);
  eu.replica.apply(us.insert("unseen"));
  eu.replica.set_time(kFirstEnd);
  eu.insert("new");
  eu.expire(2 * kFirstEnd);
  eu.replica.set_time(2 * kFirstEnd);
  eu.remove_expired();
  CHECK(crdt::conflicts_at(eu.replica, "k", journal_place()).size() == 1);
}

TEST_CASE("lives: SET NX follows an expired value, they conflict only if its TTL was extended",
          "[crdt][G4]") {
  KeyWriter eu(1), us(2);
  us.replica.apply(eu.set_if_absent("eu's lock", kFirstEnd));
  const Delta extension = eu.expire(kExtendedEnd);
  us.replica.set_time(kFirstEnd);
  us.set_if_absent("us's lock", kExtendedEnd);
  CHECK_FALSE(crdt::in_conflict(us.replica, "k", string_row()));
  us.replica.apply(extension);
  CHECK(crdt::in_conflict(us.replica, "k", string_row()));
  CHECK(strings::siblings(us.replica, "k")->values == std::vector<Bytes>{"us's lock", "eu's lock"});
}

TEST_CASE("lives: a script begins a new life and sets its TTL, the old life stays apart", "[crdt][G4]") {
  KeyWriter eu(1), us(2);
  us.replica.apply(eu.insert("old"));
  us.replica.apply(eu.expire(kFirstEnd));
  const Delta extension = eu.expire(kExtendedEnd);
  us.replica.set_time(kFirstEnd);
  Draft draft(us.replica, "k", us.next(), DotSharing::within_rows, [](BytesView, bool) { return true; });
  Result<Mutation> added = sets::add(draft.data(), "k", {"new"}, draft.next_dot(), us.stamp());
  crdt::date(draft.data(), added->update(), std::nullopt, false);
  draft.apply(added->update());
  draft.apply(crdt::set_deadline(draft.data(), "k", 2 * kFirstEnd, draft.next_dot(), us.stamp())->update());
  us.commit(draft.update(us.next()).value());
  CHECK(us.members() == 1);
  us.replica.set_time(2 * kFirstEnd);
  CHECK(us.members() == 0);
  us.replica.apply(extension);
  CHECK(*sets::contains(us.replica, "k", "old"));
}

TEST_CASE("lives: a transaction with provisional dots sets a TTL, the next life counts (G4)", "[crdt]") {
  KeyWriter eu(1);
  const Dot provisional{eu.actor, uint64_t{1} << 32};
  Draft draft(eu.replica, "k", provisional, DotSharing::within_rows, [](BytesView, bool) { return true; });
  draft.apply(counters::add(draft.data(), "k", 1, draft.next_dot(), eu.stamp())->update());
  draft.apply(crdt::set_deadline(draft.data(), "k", kFirstEnd, draft.next_dot(), eu.stamp())->update());
  eu.commit(draft.update(eu.next()).value());
  eu.replica.set_time(kFirstEnd);
  eu.add(1);
  eu.add(1);
  CHECK(eu.value() == "2");
}

TEST_CASE("lives: one update sets and increments an expired field, its total goes on", "[crdt][G4]") {
  KeyWriter eu(1), us(2);
  us.replica.apply(eu.write(maps::add(eu.replica, "k", "f", 100, eu.next(), eu.stamp())));
  us.replica.apply(eu.expire(kFirstEnd));
  const Delta extension = us.expire(kExtendedEnd);
  eu.replica.set_time(kFirstEnd);
  Draft draft(eu.replica, "k", eu.next(), DotSharing::within_rows, [](BytesView, bool) { return true; });
  Result<Mutation> set = maps::set(draft.data(), "k", {{"f", "9"}}, draft.next_dot(), eu.stamp());
  crdt::spare_expired(draft.data(), set->update());
  crdt::date(draft.data(), set->update(), std::nullopt, false);
  draft.apply(set->update());
  Result<Mutation> added = maps::add(draft.data(), "k", "f", 5, draft.next_dot(), eu.stamp());
  crdt::date(draft.data(), added->update(), std::nullopt, false);
  draft.apply(added->update());
  eu.commit(draft.update(eu.next()).value());
  CHECK(*maps::get(eu.replica, "k", "f") == "14");
  eu.replica.apply(extension);
  CHECK(*maps::get(eu.replica, "k", "f") == "114");
}

TEST_CASE("lives: older nodes remain, updates have the old format and an expired key starts empty",
          "[crdt][G14]") {
  const bool is_set = GENERATE(false, true);
  KeyWriter eu(1);
  bool all_are_upgraded = false;
  eu.replica.read_time().keep_expired_if([&] { return all_are_upgraded; });
  const auto is_old = [](const Delta& delta) {
    return std::ranges::all_of(delta.parts, [](const Part& part) {
      return std::ranges::none_of(part.timers, [](const Timer& timer) { return timer.scope.has_value(); }) &&
             std::ranges::all_of(part.live,
                                 [](const Live& l) { return l.renewed_ms == 0 && l.earlier.empty(); });
    });
  };
  for (uint64_t life = 0; life < 4; ++life) {
    all_are_upgraded = life >= 2;
    eu.replica.set_time(life * kFirstEnd);
    CHECK(is_old(is_set ? eu.insert(std::to_string(life)) : eu.add(1)) == !all_are_upgraded);
    CHECK(crdt::life_of(eu.replica, "k").until_ms == kNever);
    CHECK(is_old(eu.expire((life + 1) * kFirstEnd)) == !all_are_upgraded);
    CHECK((is_set ? eu.members() == 1 : eu.value() == "1"));
  }
}

TEST_CASE("lives: each EXPIRE is concurrent with a SET, the timer keeps few names of overwritten values",
          "[crdt][G4]") {
  KeyWriter writer(1), extender(2), lagging(3);
  const auto set = [&](int value) {
    return writer.write(
        strings::set(writer.replica, "k", std::to_string(value), writer.next(), writer.stamp()), kFirstEnd);
  };
  // The lagging region holds either the first value or a recent one.
  const int last_received = GENERATE(0, 90);
  for (int value = 0; value <= 100; ++value) {
    const Delta overwrite = set(value);
    if (value <= last_received) lagging.replica.apply(overwrite);
    extender.replica.apply(overwrite);
    const Delta extension = extender.expire(kExtendedEnd);
    CHECK(extension.parts.front().timers.front().names.size() <= 1 + kOverwrittenNamesMax);
    lagging.replica.apply(extension);
  }
  CHECK(crdt::life_of(lagging.replica, "k").until_ms == kExtendedEnd);
  CHECK(lagging.value() == std::to_string(last_received));
}
