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

struct BufferedWrites {
  void push(uint64_t counter, BytesView key, BytesView delta = "delta", const Epoch& epoch = {}) {
    queue.push(epoch,
               {.dot = {kActor, counter}, .key = key, .delta = delta, .receipts = "r", .found_items = "i"});
  }

  region::PendingBuffer buffer;
  region::PendingQueue queue{buffer, [this](const Epoch& epoch, const region::PlainWrite& one) {
                               writes.add(one.dot, ConditionalWrites::Pending::copy_of(epoch, one));
                             }};
  ConditionalWrites writes{queue};
};

}  // namespace

TEST_CASE_METHOD(BufferedWrites, "ConditionalWrites: two writes of a key wait, it is free when both are gone",
                 "[region]") {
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

TEST_CASE_METHOD(BufferedWrites,
                 "ConditionalWrites: writes arrive before and after a question, all their keys wait",
                 "[region]") {
  for (const uint64_t first : {1, 3}) {
    writes.add({kActor, first}, write("before", ""));
    CHECK_FALSE(writes.waits_for("after"));
    writes.add({kActor, first + 1}, write("after", ""));
    CHECK(writes.waits_for("before"));
    CHECK(writes.waits_for("after"));
    writes.remove_known(dots({first, first + 1}));
  }
}

TEST_CASE_METHOD(BufferedWrites, "ConditionalWrites: a write gets another verdict, it waits once",
                 "[region]") {
  writes.add({kActor, 1}, write("k", "12"));
  writes.add({kActor, 1}, write("k", "345"));
  CHECK(writes.pending().size() == 1);
  CHECK(writes.pending_bytes() == 3);
  writes.remove_known(dots({1}));
  CHECK_FALSE(writes.waits({kActor, 1}));
  CHECK_FALSE(writes.waits_for("k"));
}

TEST_CASE_METHOD(
    BufferedWrites,
    "ConditionalWrites: a takeover asks for the verdicts of its epoch, it gets those among its dots",
    "[region]") {
  const Epoch earlier{1, NodeNumber{1}, 1}, present{2, NodeNumber{2}, 1};
  for (const uint64_t counter : {1, 2, 3, 4}) {
    ConditionalWrites::Pending one = write("k", "");
    one.judged = counter == 2 ? earlier : present;
    writes.add({kActor, counter}, std::move(one));
  }
  CHECK(writes.judged_by(present, dots({1, 2, 4})) == dots({1, 4}));
}

TEST_CASE_METHOD(BufferedWrites,
                 "ConditionalWrites: writes of two actors wait, each has its own last counter", "[region]") {
  CHECK(writes.last_of(kActor) == 0);
  writes.add({kActor, 3}, write("k", ""));
  writes.add({kActor, 7}, write("l", ""));
  writes.add({kOther, 9}, write("m", ""));
  CHECK(writes.last_of(kActor) == 7);
  CHECK(writes.last_of(kOther) == 9);
  CHECK(writes.last_of({NodeNumber{3}, 1, 1}) == 0);
}

TEST_CASE_METHOD(BufferedWrites,
                 "ConditionalWrites: a checkpoint keeps part of the log, the rest is for the next one",
                 "[region]") {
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

TEST_CASE_METHOD(BufferedWrites, "ConditionalWrites: buffered writes are unpacked, all answers stay the same",
                 "[region]") {
  for (const uint64_t counter : {4, 5, 6}) push(counter, "k" + std::to_string(counter));
  queue.pop();
  for (const bool is_unpacked : {false, true}) {
    CHECK((writes.waits({kActor, 5}) && writes.waits_for("k6")));
    CHECK_FALSE((writes.waits({kActor, 4}) || writes.waits({kOther, 5}) || writes.waits_for("k4")));
    CHECK(writes.last_of(kActor) == 6);
    CHECK(writes.pending_bytes() == 12);
    CHECK(writes.judged_by({}, dots({4})).empty());
    CHECK(queue.empty() == is_unpacked);
    CHECK(writes.judged_by({}, dots({4, 5})) == dots({5}));
  }
  const ConditionalWrites::Pending& last = *writes.find_pending({kActor, 6});
  CHECK(last.key.bytes() + Bytes(last.delta) + last.receipts + last.found_items == "k6deltari");
}

TEST_CASE_METHOD(BufferedWrites, "ConditionalWrites: a write does not continue the queue, none is lost",
                 "[region]") {
  const Epoch later{2, NodeNumber{1}, 1};
  push(1, "first");
  push(3, "after a gap");
  push(4, "of another epoch", "", later);
  push(5, "large", Bytes(region::PendingBuffer::kWriteBytesMax, 'x'), later);
  CHECK(writes.judged_by({}, dots({1, 2, 3, 4, 5})) == dots({1, 3}));
  CHECK(writes.judged_by(later, dots({1, 2, 3, 4, 5})) == dots({4, 5}));
}

TEST_CASE_METHOD(BufferedWrites, "PendingBuffer: writes are stuck, the memory stays bounded and returns",
                 "[region]") {
  region::PendingQueue stuck(buffer, {});
  stuck.push({}, {.dot = {kOther, 1}, .key = "stuck"});
  const bool do_commit = GENERATE(true, false);
  for (uint64_t counter = 1; counter <= 2000; ++counter) {
    push(counter, std::to_string(counter), Bytes(3000, 'x'));
    if (do_commit) queue.pop();
  }
  CHECK(buffer.chunks() == (do_commit ? 2 : region::PendingBuffer::kChunksMax));
  CHECK(writes.pending().size() == (do_commit ? 0 : 2000));
  buffer.free_spare_chunks();
  CHECK(buffer.chunks() == 2);
  CHECK(stuck.has("stuck"));
}
