// A write supersedes the TTL that it has seen, whatever else is under way (tests/model/EXPIRY.md, rule 6).
#include <catch2/catch.hpp>

#include "crdt/replica/expiry.h"
#include "crdt/types/counters/counters.h"
#include "crdt/types/sets/sets.h"
#include "crdt/types/strings/strings.h"
#include "tests/crdt/site.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

constexpr uint64_t kOldDeadline = 5'000, kLaterDeadline = 900'000;

// A site whose writes are completed as a coordinator completes them.
struct TimedSite : Site {
  using Site::Site;

  Mutation complete(Result<Mutation> found, std::optional<uint64_t> until_ms, bool with_context = false) {
    REQUIRE(found);
    crdt::date(replica, *found->delta, until_ms, with_context);
    return run(std::move(found));
  }
  Mutation overwrite(BytesView value) {
    return complete(strings::set(replica, "k", value, dot(), hlc()), kNever);
  }
  Mutation overwrite_keeping_ttl(BytesView value) {
    const Dot own = dot();
    Result<Mutation> found = strings::set(replica, "k", value, own, Hlc::from_wall(1'000 + own.counter));
    crdt::date(replica, found->update(), std::nullopt, false);
    crdt::mark_kept_ttl(replica, found->update());
    return run(std::move(found));
  }
  Mutation remove() { return complete(replica.del("k", dot(), hlc()), std::nullopt); }
  Mutation increment() { return complete(counters::add(replica, "k", 1, dot(), hlc()), std::nullopt); }
  Mutation insert(BytesView member) {
    return complete(sets::add(replica, "k", {member}, dot(), hlc()), std::nullopt);
  }
  Bytes after_deadline() {
    replica.set_time(kOldDeadline + 1);
    return get("k");
  }
};

// The key has two siblings and no timer. The sibling of `us` extends the TTL of the sibling of `eu`.
struct ExtendedSibling {
  ExtendedSibling() {
    us.take(eu.complete(strings::set(eu.replica, "k", "first", eu.dot(), eu.hlc()), kOldDeadline));
    shorter = eu.overwrite_keeping_ttl("shorter");
    eu.take(us.run(crdt::set_deadline(us.replica, "k", kLaterDeadline, us.dot(), Hlc::from_wall(1'000))));
    eu.take(us.overwrite_keeping_ttl("longer"));
    const Inspection found = crdt::inspect(eu.replica, "k", 0);
    REQUIRE(found.siblings.size() == 2);
    REQUIRE(found.timers.empty());
  }

  TimedSite eu{1}, us{2};
  Mutation shorter;  // `us` has not received this update.
};

}  // namespace

TEST_CASE("timers: SET while an update of another key is under way, later increments stay", "[crdt][G5]") {
  TimedSite eu(1), us(2), ap(3);
  const Mutation other = ap.set("other", "x");
  us.take(other);
  eu.take(us.increment());
  eu.take(us.expire("k", kOldDeadline));
  eu.overwrite("100");
  CHECK(crdt::inspect(eu.replica, "k", 0).timers.empty());
  eu.take(other);
  eu.increment();
  CHECK(eu.after_deadline() == "101");
}

TEST_CASE("timers: DEL while an add is under way, the next life of the key has no TTL", "[crdt][G5]") {
  const bool is_set = GENERATE(false, true);
  const auto add = [&](TimedSite& site, BytesView member) {
    return is_set ? site.insert(member) : site.increment();
  };
  TimedSite eu(1), us(2), ap(3);
  const Mutation late = add(ap, "late");
  us.take(late);
  eu.take(add(us, "first"));
  eu.take(us.expire("k", kOldDeadline));
  eu.remove();
  eu.take(late);
  add(eu, "next");
  eu.replica.set_time(kOldDeadline + 1);
  CHECK((is_set ? *sets::contains(eu.replica, "k", "next") : eu.get("k") == "2"));
}

TEST_CASE("timers: a set is replaced while its clock has a gap, the new members have no TTL", "[crdt][G5]") {
  TimedSite eu(1), us(2), ap(3);
  us.take(ap.set("other", "x"));
  eu.take(us.insert("old"));
  eu.take(us.expire("k", kOldDeadline));
  eu.complete(sets::replace(eu.replica, "k", {"new"}, eu.dot(), eu.hlc()), kNever);
  CHECK(crdt::life_of(eu.replica, "k").until_ms == kNever);
}

TEST_CASE("timers: EXPIRE of a counter meets a concurrent SET, increments last as TTL says", "[crdt][G4]") {
  TimedSite eu(1), us(2);
  eu.take(us.increment());
  const Mutation expire = us.expire("k", kOldDeadline);
  eu.overwrite("100");
  eu.take(expire);
  REQUIRE(crdt::life_of(eu.replica, "k").until_ms == kNever);
  eu.increment();
  CHECK(eu.after_deadline() == "101");
}

TEST_CASE("timers: a counter with a TTL is set with a context, later increments stay", "[crdt][G4]") {
  const bool names_all = GENERATE(false, true);
  TimedSite eu(1);
  eu.increment();
  eu.expire("k", kOldDeadline);
  const NamedContext seen = eu.named("k");
  if (!names_all) eu.increment();
  eu.complete(strings::set_with_context(eu.replica, "k", "100", seen, eu.dot(), eu.hlc()), kNever, true);
  CHECK(crdt::inspect(eu.replica, "k", 0).timers.empty() == names_all);
  eu.increment();
  CHECK(eu.after_deadline() == (names_all ? "101" : "102"));
}

TEST_CASE("timers: a counter begins after DEL, the TTL of a late string does not take it", "[crdt][G5]") {
  TimedSite eu(1), us(2), ap(3);
  const Mutation late = ap.overwrite("50");
  us.take(late);
  eu.take(us.expire("k", kOldDeadline));
  eu.overwrite("7");
  eu.remove();
  eu.increment();
  eu.take(late);
  CHECK(eu.after_deadline() == "51");
}

TEST_CASE("timers: updates that a key waits for are lost, nothing is left once their node is retired",
          "[crdt]") {
  const bool is_counter = GENERATE(false, true);
  TimedSite eu(1), us(2), ap(3);
  us.take(is_counter ? ap.set("other", "lost") : ap.overwrite("lost"));
  if (is_counter) eu.take(us.increment());
  eu.take(us.expire("k", kOldDeadline));
  const auto remove_expired = [&eu] {
    auto found = crdt::remove_expired(eu.replica, "k", {eu.actor, eu.counter + 1});
    if (found.delta) ++eu.counter, eu.replica.apply(*found.delta);
    return found.next_ms;
  };
  eu.replica.set_time(kOldDeadline + 1);
  CHECK(remove_expired() != kNever);
  REQUIRE(crdt::inspect(eu.replica, "k", 0).timers.size() == 1);

  eu.replica.retire({ap.actor.node}, eu.replica.clock());
  while (eu.replica.waits_for_retired()) eu.replica.strip_retired(1);
  CHECK(remove_expired() == kNever);
  CHECK(crdt::inspect(eu.replica, "k", 0).timers.empty());
  CHECK(eu.replica.is_quiet());
}

TEST_CASE("timers: an update of a dead node survives elsewhere, its delete holds when it arrives",
          "[crdt][G6]") {
  TimedSite eu(1), us(2), ap(3);
  const Mutation late = ap.overwrite("deleted");
  us.take(late);
  eu.take(us.remove());
  eu.replica.retire({ap.actor.node}, us.replica.clock());
  eu.replica.strip_retired(100);
  eu.take(late);
  CHECK(eu.siblings("k").empty());
}

TEST_CASE_METHOD(ExtendedSibling, "timers: a delete arrives while a write is pending, no extension is stored",
                 "[crdt][G3]") {
  // A pending write has read the key, and is merged only when it is committed.
  REQUIRE(strings::set(eu.replica, "k", "pending", {eu.actor, eu.counter + 1}, eu.hlc()));
  eu.take(us.remove());
  us.take(shorter);
  CHECK(eu.replica.digest() == us.replica.digest());
  CHECK(eu.after_deadline() == us.after_deadline());
}

TEST_CASE_METHOD(ExtendedSibling,
                 "timers: a context arrives while a write is pending, the digest stays right", "[crdt][G3]") {
  TimedSite ap(3);
  const Mutation early = ap.set("other", "x");
  us.take(early);
  // This update changes only the context that the row retains, because it has seen no sibling.
  Delta seen_ahead = KeyRows(ap.replica, "k").begin_delta(ap.dot());
  seen_ahead.contexts.push_back(ap.replica.clock());
  seen_ahead.parts.push_back({.name = string_row(), .context = 0});
  REQUIRE(strings::set(eu.replica, "k", "pending", {eu.actor, eu.counter + 1}, eu.hlc()));
  for (TimedSite* site : {&eu, &us}) site->replica.apply(seen_ahead);
  eu.take(early);
  us.take(shorter);
  us.take(eu.overwrite("pending"));
  CHECK(eu.replica.digest() == us.replica.digest());
}

TEST_CASE_METHOD(ExtendedSibling, "timers: a SET with a context keeps a sibling, no extension is stored",
                 "[crdt][G3]") {
  us.take(shorter);
  NamedContext longer = eu.named("k");
  std::erase_if(longer.dots, [this](const auto& one) { return one.dot.actor == eu.actor; });
  const Dot dot = eu.dot();
  us.take(
      eu.complete(strings::set_with_context(eu.replica, "k", "new", longer, dot, eu.hlc()), kNever, true));
  CHECK(eu.replica.digest() == us.replica.digest());
}
