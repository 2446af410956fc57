// The bounds of what one key can gather: its conflict journal, and values that nobody resolves.
#include "crdt/replica/journal.h"

#include <catch2/catch.hpp>

#include "crdt/types/strings/strings.h"
#include "tests/crdt/site.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

// A conflict that the next plain set writes down: the other site's value comes first, and is overwritten
// unseen.
void conflict(Site& here, Site& there, const Bytes& loser, const Bytes& winner) {
  const Mutation theirs = there.set("k", loser);
  here.counter = there.counter = std::max(here.counter, there.counter);  // stamps follow the counters
  here.set("k", winner);
  here.take(theirs);
  const Dot dot = here.dot();
  Result<Mutation> over = strings::set(here.replica, "k", "over both", dot, here.hlc());
  REQUIRE(over);
  crdt::bound_journal(here.replica, *over->delta);
  REQUIRE(here.replica.apply(*over->delta));
  there.take(*over);
}

size_t records(Site& site) { return site.journal("k").size(); }

}  // namespace

TEST_CASE(
    "journal: more conflicts at a key than it keeps, the oldest go and replicas stay equal (hazard 87, G9)",
    "[crdt]") {
  Site a(1), b(2), other(3);
  const size_t conflicts = kJournalRecordsMax + 500;
  for (size_t i = 0; i < conflicts; ++i) conflict(a, b, "loser " + std::to_string(i), "winner");
  CHECK(records(a) >= kJournalRecordsMax);
  CHECK(records(a) < kJournalRecordsMax + 200);
  const std::vector<Bytes> kept = a.journal("k");
  const auto has = [&](size_t i) {
    return std::find(kept.begin(), kept.end(), "loser " + std::to_string(i)) != kept.end();
  };
  CHECK(has(conflicts - 1));
  CHECK(has(conflicts - kJournalRecordsMax + 1));
  CHECK_FALSE(has(0));
  CHECK(a.replica.digest() == b.replica.digest());
  exchange(a, other);
  CHECK(a.replica.digest() == other.replica.digest());
}

TEST_CASE("journal: large values, bounded by their bytes as they come (hazard 87)", "[crdt]") {
  Site a(1), b(2);
  for (int i = 0; i < 20; ++i) conflict(a, b, Bytes(1u << 20, static_cast<char>('a' + i)), "winner");
  CHECK(records(a) >= 6);
  CHECK(records(a) <= 8);
  CHECK(a.journal("k").front()[0] >= 'a' + 12);
}

TEST_CASE(
    "siblings: a client that writes with an old context again and again, is refused in the end (hazard 86)",
    "[crdt]") {
  Site site(1);
  site.set("k", "first");
  const NamedContext old = site.named("k");
  const auto write = [&](const NamedContext& context, size_t bytes) {
    const Dot dot = site.dot();
    Result<Mutation> found =
        strings::set_with_context(site.replica, "k", Bytes(bytes, 'v'), context, dot, site.hlc());
    if (!found) REQUIRE(found.error().code == Errc::too_large);
    if (found) REQUIRE(site.replica.apply(*found->delta));
    return found.has_value();
  };
  for (int i = 0; i < 16; ++i) REQUIRE(write(old, 1u << 20));
  const Bytes before = site.everything();
  CHECK_FALSE(write(old, 1u << 20));
  CHECK(site.everything() == before);
  CHECK(write(site.named("k"), kValueBytesMax));  // it resolves them
  CHECK(site.siblings("k").size() == 1);
  site.set("k", "small");
  const NamedContext again = site.named("k");
  size_t small = 0;
  while (write(again, 1)) ++small;
  CHECK(small == kSiblingsMax + 1);
}
