// A large collection has expired and cannot be removed yet. Its new life must show what a new key would show,
// at about the same cost (crdt/rows/new_life.h).
#include <array>
#include <catch2/catch.hpp>

#include "crdt/replica/draft.h"
#include "crdt/replica/expiry.h"
#include "crdt/types/lists/lists.h"
#include "crdt/types/zsets/zsets.h"
#include "tests/crdt/key_writer.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

constexpr uint64_t kLifeMembers = 600;

// One write of a sorted set or list. Most writes add an item.
Result<Mutation> life_write(Replica& replica, bool is_list, uint64_t choice, const Dot& dot, Hlc hlc) {
  const Bytes member = std::to_string(choice / 8 % kLifeMembers);
  const auto score = static_cast<double>(choice % 101);
  if (is_list) {
    const lists::End end = choice / 8 % 2 == 0 ? lists::End::left : lists::End::right;
    if (choice % 8 == 0) return lists::pop(replica, {"k", dot, hlc}, end, 1);
    return lists::push(replica, {"k", dot, hlc}, end, {member});
  }
  if (choice % 8 == 0) return zsets::remove(replica, "k", {member}, dot, hlc);
  if (choice % 8 < 4) return zsets::add(replica, "k", {member, score}, {}, dot, hlc);
  return zsets::set(replica, "k", {{member, score}}, {}, false, dot, hlc);
}

void write_life(KeyWriter& writer, bool is_list, uint64_t choice) {
  Result<Mutation> made = life_write(writer.replica, is_list, choice, writer.next(), writer.stamp());
  if (made->delta) writer.write(std::move(made));
  // Counting is background work, so its rows are not charged to the request.
  const std::pair passed(writer.rows.found, writer.rows.visited);
  while (writer.replica.counting()) writer.replica.count_on(1'000, [] { return false; });
  std::tie(writer.rows.found, writer.rows.visited) = passed;
}

// The size, and up to `count` items from each end.
std::vector<Bytes> life_shown(Replica& replica, bool is_list, int64_t count) {
  std::vector<Bytes> out{
      std::to_string(is_list ? *lists::count(replica, "k") : *zsets::count(replica, "k", {}))};
  for (const lists::Range range : {lists::Range{0, count - 1}, lists::Range{-count, -1}}) {
    if (is_list) {
      const lists::Page page = *lists::page(replica, "k", range, {}, SIZE_MAX);
      out.insert(out.end(), page.items.begin(), page.items.end());
      continue;
    }
    const zsets::Range ranks{.low = {.rank = range.first}, .high = {.rank = range.last}};
    const zsets::Page page = *zsets::select(replica, "k", {ranks}, {}, {});
    for (const zsets::Member& member : page.members)
      out.push_back(member.name + "=" + std::to_string(member.score));
  }
  return out;
}

// Fills the key, and lets it expire.
void live_first_life(KeyWriter& writer, bool is_list, Prng& random) {
  for (size_t i = 0; i < 2 * kLifeMembers; ++i) write_life(writer, is_list, random.next());
  writer.expire(kFirstEnd);
  writer.replica.set_time(kFirstEnd);
}

}  // namespace

TEST_CASE("new life: a large collection is written after its expiry, it equals a new key and passes few rows",
          "[crdt]") {
  const bool is_list = GENERATE(false, true);
  Prng random(7);
  KeyWriter renewed(1), fresh(1);
  live_first_life(renewed, is_list, random);
  fresh.replica.set_time(kFirstEnd);
  for (uint64_t step = 0; step < 3'000; ++step) {
    // The TTL is extended often, and passes once more in the middle.
    const uint64_t now_ms = kFirstEnd + step + (step >= 2'000 ? kFirstEnd : 0), choice = random.next();
    for (KeyWriter* writer : {&fresh, &renewed}) {
      writer->replica.set_time(now_ms);
      if (writer == &fresh && step == 2'000) fresh.remove_expired();
      writer->rows.found = writer->rows.visited = 0;
      write_life(*writer, is_list, choice);
      if (step % 50 == 20) writer->expire(now_ms + 100);
    }
    REQUIRE(life_shown(renewed.replica, is_list, 3) == life_shown(fresh.replica, is_list, 3));
    CAPTURE(is_list, step);
    REQUIRE(renewed.rows.found + renewed.rows.visited < 150);
  }
  CHECK(life_shown(renewed.replica, is_list, 5'000) == life_shown(fresh.replica, is_list, 5'000));
  renewed.remove_expired();
  CHECK(life_shown(renewed.replica, is_list, 5'000) == life_shown(fresh.replica, is_list, 5'000));
}

TEST_CASE("new life: the TTL had not seen a member, reads pass few rows with and without its anchor",
          "[crdt]") {
  Prng random(9);
  KeyWriter renewed(1), fresh(1), other(2);
  live_first_life(renewed, false, random);
  const Delta unseen =
      other.write(zsets::add(other.replica, "k", {"unseen", -1}, {}, other.next(), other.stamp()));
  renewed.replica.apply(unseen);
  for (const bool is_anchored : {true, false}) {
    if (!is_anchored) {
      const KeyRows key(renewed.replica, "k");
      const Bytes anchor = key.stored(key.lifetimes().timers().front().scope.value().anchor_row).subject;
      renewed.replica.set_time(kFirstEnd - 1);
      for (KeyWriter* writer : {&fresh, &renewed})
        if (auto made = zsets::remove(writer->replica, "k", {anchor}, writer->next(), writer->stamp());
            made->delta)
          writer->write(std::move(made));
      renewed.replica.set_time(kFirstEnd);
      fresh.replica.apply(unseen);
    }
    for (size_t step = 0; step < 300; ++step) {
      const uint64_t choice = random.next();
      for (KeyWriter* writer : {&fresh, &renewed}) write_life(*writer, false, choice);
      renewed.rows.found = renewed.rows.visited = 0;
      REQUIRE(life_shown(renewed.replica, false, 3) == life_shown(fresh.replica, false, 3));
      REQUIRE(renewed.rows.found + renewed.rows.visited < 150);
    }
  }
}

TEST_CASE("new life: the earlier of two concurrent TTLs has passed, reads pass few rows", "[crdt]") {
  KeyWriter eu(1), us(2);
  for (uint64_t i = 0; i < kLifeMembers; ++i) write_life(eu, false, 8 * i + 1);
  eu.expire(kFirstEnd);
  eu.replica.apply(us.write(life_write(us.replica, false, 1, us.next(), us.stamp())));
  eu.replica.apply(us.expire(kExtendedEnd));
  const std::vector<Bytes> before = life_shown(eu.replica, false, 3);
  eu.replica.set_time(kFirstEnd);
  eu.rows.found = eu.rows.visited = 0;
  CHECK(life_shown(eu.replica, false, 3) == before);
  CHECK(eu.rows.found + eu.rows.visited < 150);
}

TEST_CASE("new life: a draft writes the collection, only the draft sees its writes", "[crdt]") {
  const bool is_list = GENERATE(false, true);
  Prng random(8);
  KeyWriter renewed(1), fresh(1);
  live_first_life(renewed, is_list, random);
  for (size_t i = 0; i < kLifeMembers; ++i) {
    const uint64_t choice = random.next();
    for (KeyWriter* writer : {&fresh, &renewed}) write_life(*writer, is_list, choice);
  }
  const std::vector<Bytes> before = life_shown(fresh.replica, is_list, 5'000);
  size_t rows = 0;
  Draft draft(renewed.replica, "k", renewed.next(), DotSharing::within_rows,
              [&rows](BytesView, bool) { return ++rows > 0; });
  for (size_t i = 0; i < 300; ++i) {
    const uint64_t choice = random.next();
    rows = 0;
    write_life(fresh, is_list, choice);
    Result<Mutation> made = life_write(draft.data(), is_list, choice, draft.next_dot(), renewed.stamp());
    if (!made->delta) continue;
    crdt::date(draft.data(), made->update(), std::nullopt, false);
    draft.apply(made->update());
    REQUIRE(life_shown(draft.data(), is_list, 3) == life_shown(fresh.replica, is_list, 3));
    REQUIRE(rows < 150);
  }
  CHECK(life_shown(renewed.replica, is_list, 5'000) == before);
  renewed.commit(draft.update(renewed.next()).value());
  CHECK(life_shown(renewed.replica, is_list, 5'000) == life_shown(fresh.replica, is_list, 5'000));
}

TEST_CASE("new life: a replica hears of the new life and then of an extension, it counts both lives",
          "[crdt][G4]") {
  KeyWriter eu(1), us(2), ap(3);
  const auto share = [&](const Delta& delta) {
    us.replica.apply(delta);
    ap.replica.apply(delta);
  };
  for (size_t i = 0; i < kLifeMembers; ++i) share(eu.insert(std::to_string(i)));
  share(eu.expire(kFirstEnd));
  const Delta extension = eu.expire(kExtendedEnd);
  REQUIRE(ap.members() == kLifeMembers);
  us.replica.set_time(kFirstEnd);
  for (size_t i = 0; i < 100; ++i) ap.replica.apply(us.insert(std::to_string(kLifeMembers - 50 + i)));
  ap.replica.set_time(kFirstEnd);
  CHECK(ap.members() == 100);
  ap.replica.apply(extension);
  CHECK(ap.members() == kLifeMembers + 50);
}

TEST_CASE("new life: members expire by an expiry time of their own, the count leaves them out", "[crdt]") {
  KeyWriter eu(1);
  for (size_t i = 0; i < kLifeMembers; ++i) eu.insert(std::to_string(i));
  eu.expire(kFirstEnd);
  REQUIRE(eu.members() == kLifeMembers);
  eu.replica.set_time(kFirstEnd);
  eu.insert("stays");
  eu.write(sets::add(eu.replica, "k", {"goes"}, eu.next(), eu.stamp()), 2 * kFirstEnd);
  CHECK(eu.members() == 2);
  eu.replica.set_time(2 * kFirstEnd);
  CHECK(eu.members() == 1);
}

TEST_CASE("new life: regions write and expire a small sorted set at random, indexes agree with the rows",
          "[crdt]") {
  constexpr uint64_t kMembers = 4;
  for (uint64_t seed = 0; seed < 100; ++seed) {
    Prng random(seed);
    std::array<KeyWriter, 2> writers{KeyWriter(1), KeyWriter(2)};
    std::array<std::vector<Delta>, 2> unsent;
    for (uint64_t now_ms = 100; now_ms < 150; ++now_ms) {
      const uint64_t region = random.next() % 2, action = random.next() % 10;
      KeyWriter& at = writers[region];
      at.replica.set_time(now_ms + region * (seed % 4));
      if (action < 2) {
        for (const Delta& delta : std::exchange(unsent[1 - region], {})) at.replica.apply(delta);
      } else if (action < 5 && life_of(at.replica, "k").present) {
        unsent[region].push_back(at.expire(at.replica.time() + 1 + random.next() % 12));
      } else if (auto made =
                     life_write(at.replica, false, random.next() % (8 * kMembers), at.next(), at.stamp());
                 made->delta) {
        unsent[region].push_back(at.write(std::move(made)));
      }
      CAPTURE(seed, now_ms);
      const std::vector<Bytes> shown = life_shown(at.replica, false, kMembers);
      REQUIRE(shown.front() ==
              std::to_string(
                  maps::fields(at.replica, "k", {}, kMembers, SIZE_MAX, RowTag::scored)->fields.size()));
      Draft draft(at.replica, "k", at.next(), DotSharing::within_rows, [](BytesView, bool) { return true; });
      REQUIRE(life_shown(draft.data(), false, kMembers) == shown);
    }
  }
}
