#include "region/core/replica/conditional_writes.h"

#include <catch2/catch.hpp>

using namespace atolldb;
using region::ConditionalWrites;
using storage::LogPosition;

namespace {

constexpr Actor kActor{NodeNumber{1}, 1, 1}, kOther{NodeNumber{2}, 1, 1};

ConditionalWrites::Pending write(const Bytes& key, const Bytes& delta) {
  ConditionalWrites::Pending out;
  out.key = key;
  out.delta = delta;
  return out;
}

crdt::DotSet dots(std::initializer_list<uint64_t> counters) {
  crdt::DotSet out;
  for (const uint64_t counter : counters) out.insert({kActor, counter});
  return out;
}

}  // namespace

TEST_CASE("ConditionalWrites: two writes of a key wait, it is free when both are gone", "[region]") {
  ConditionalWrites writes;
  writes.add({kActor, 1}, write("k", "12"));
  writes.add({kActor, 2}, write("k", "345"));
  writes.add({kActor, 3}, write("other", ""));
  CHECK(writes.pending_bytes() == 5);
  writes.remove(writes.find({kActor, 1}));
  CHECK(writes.waits_for("k"));
  writes.remove(writes.find({kActor, 2}));
  CHECK_FALSE(writes.waits_for("k"));
  CHECK(writes.pending_bytes() == 0);
}

TEST_CASE("ConditionalWrites: writes arrive before and after a question, all their keys wait", "[region]") {
  ConditionalWrites writes;
  for (const uint64_t first : {1, 3}) {
    writes.add({kActor, first}, write("before", ""));
    CHECK_FALSE(writes.waits_for("after"));
    writes.add({kActor, first + 1}, write("after", ""));
    CHECK(writes.waits_for("before"));
    CHECK(writes.waits_for("after"));
    writes.remove_known(dots({first, first + 1}));
  }
}

TEST_CASE("ConditionalWrites: a write gets another verdict, it waits once", "[region]") {
  ConditionalWrites writes;
  writes.add({kActor, 1}, write("k", "12"));
  writes.add({kActor, 1}, write("k", "345"));
  CHECK(writes.pending().size() == 1);
  CHECK(writes.pending_bytes() == 3);
  writes.remove_known(dots({1}));
  CHECK_FALSE(writes.waits({kActor, 1}));
  CHECK_FALSE(writes.waits_for("k"));
}

TEST_CASE("ConditionalWrites: a takeover asks for the verdicts of its epoch, it gets those among its dots",
          "[region]") {
  ConditionalWrites writes;
  const Epoch earlier{1, NodeNumber{1}, 1}, present{2, NodeNumber{2}, 1};
  for (const uint64_t counter : {1, 2, 3, 4}) {
    ConditionalWrites::Pending one = write("k", "");
    one.judged = counter == 2 ? earlier : present;
    writes.add({kActor, counter}, std::move(one));
  }
  CHECK(writes.judged_by(present, dots({1, 2, 4})) == dots({1, 4}));
}

TEST_CASE("ConditionalWrites: writes of two actors wait, each has its own last counter", "[region]") {
  ConditionalWrites writes;
  CHECK(writes.last_of(kActor) == 0);
  writes.add({kActor, 3}, write("k", ""));
  writes.add({kActor, 7}, write("l", ""));
  writes.add({kOther, 9}, write("m", ""));
  CHECK(writes.last_of(kActor) == 7);
  CHECK(writes.last_of(kOther) == 9);
  CHECK(writes.last_of({NodeNumber{3}, 1, 1}) == 0);
}

TEST_CASE("ConditionalWrites: a checkpoint keeps part of the log, the rest is for the next one", "[region]") {
  ConditionalWrites writes;
  for (const uint64_t counter : {1, 2, 3})
    writes.note_carried_out({kActor, counter}, LogPosition{counter * 10});
  CHECK(writes.carried_out_in({LogPosition{0}, LogPosition{30}}) == dots({1, 2}));
  writes.forget_places_before(LogPosition{30});
  CHECK(writes.carried_out_in({LogPosition{0}, LogPosition{99}}) == dots({3}));
  CHECK(writes.carried_out({kActor, 1}));  // its delta may still be needed
  writes.note_carried_out({kActor, 4}, LogPosition{40});
  writes.confirm(dots({1, 4}));  // its place stays behind that of the third
  CHECK(writes.carried_out_in({LogPosition{0}, LogPosition{99}}) == dots({3}));
  writes.confirm(dots({1, 2, 3}));
  CHECK_FALSE(writes.carried_out({kActor, 1}));
  CHECK(writes.carried_out_in({LogPosition{0}, LogPosition{99}}).empty());
}

TEST_CASE("ConditionalWrites: a write reuses a spare, nothing of the earlier write remains", "[region]") {
  ConditionalWrites writes;
  ConditionalWrites::Pending earlier = write("earlier", Bytes(100, 'x'));
  earlier.more_keys = {"second"};
  earlier.receipts = "receipt";
  earlier.found.emplace();
  writes.add({kActor, 1}, std::move(earlier));
  writes.remove_known(dots({1}));
  const region::Entry entry{.delta = "..context.live"};
  const crdt::strings::PlainDelta set{"k", {kActor, 2}, entry.delta.substr(2, 7), entry.delta.substr(10), 5};
  writes.add_plain({.head = {set.key, set.dot}, .set = &set}, entry, {});
  CHECK(writes.find(set.dot)->second.delta.capacity() >= 100);
  const ConditionalWrites::Pending copy = writes.find(set.dot)->second;
  CHECK((copy.more_keys.empty() && copy.receipts.empty() && !copy.found && !copy.logged_early));
  writes.remove_known(dots({2}));
  writes.add_plain({.head = {"l", {kActor, 3}}}, {.delta = "another kind of update"}, {});
  CHECK_FALSE(writes.find({kActor, 3})->second.as_plain_set({kActor, 3}));
  const crdt::strings::PlainDelta kept = copy.as_plain_set(set.dot).value();
  CHECK((kept.key == set.key && kept.context == "context" && kept.live == "live" && kept.until_ms == 5));
}

TEST_CASE("ConditionalWrites: many writes or large writes leave, the spares stay bounded", "[region]") {
  const bool is_large = GENERATE(false, true);
  const auto spares = std::make_shared<ConditionalWrites::Spares>();
  ConditionalWrites writes;
  writes.share_spares(spares);
  for (uint64_t counter = 1; counter <= region::kSparesMax + 2; ++counter)
    writes.add({kActor, counter},
               write(std::to_string(counter / 2), Bytes(is_large ? region::kSpareBytesMax : 1, 'x')));
  CHECK(writes.waits_for("7"));
  while (writes.pending().size() > 1) writes.remove(std::next(writes.pending().begin()));
  CHECK(writes.waits_for("0"));
  CHECK_FALSE(writes.waits_for("7"));
  CHECK(spares->writes.size() == (is_large ? 0 : region::kSparesMax));
}
