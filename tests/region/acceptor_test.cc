// What a replica answers its coordinators, and a candidate who wants to become one.

#include "region/core/replica/acceptor.h"

#include <catch2/catch.hpp>

#include "crdt/types/strings/strings.h"
#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::region::Standing;
using atolldb::testing::CoordinatorRig;

namespace {

struct VotingRig : CoordinatorRig {
  VotingRig() { node.own.standing = Standing::vote; }

  // As the coordinator of `by` would send the write of `key`.
  region::Append append(const Epoch& by, const Dot& what, BytesView key, BytesView value = "v") {
    const crdt::Hlc stamp{partition.stamp().value + 1};
    deltas.push_back(crdt::encode(*crdt::strings::set(partition.data(), key, value, what, stamp)->delta));
    return {partition.id, by, {{stamp, {}, deltas.back(), by, region::Verdict::none, by}}};
  }
  void sync() { node.work.out.open_gates(store.log_end()); }
  // Whom messages of this type went to.
  template <typename Message>
  std::vector<NodeNumber> told() {
    std::vector<NodeNumber> out;
    for (const auto& [to, message] : sent<Message>()) out.push_back(to);
    return out;
  }

  std::deque<Bytes> deltas;
  region::MissedUpdates missed{store, node.work.out, node.now};
  region::Acceptor acceptor{partition, store, node.work.out, missed, node.own.standing, node.held.damaged};
  const Epoch first{1, second, 1}, later{2, third, 1};
  const Dot update{{second, 1, 1}, 1};
};

}  // namespace

TEST_CASE("acceptor: an update, acknowledged once it is in the synced log (rule 6)", "[region]") {
  VotingRig at;
  at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
  CHECK(at.partition.promised() == at.first);
  CHECK(at.partition.data().clock().contains(at.update));
  CHECK(at.told<region::Ack>().empty());
  at.sync();
  CHECK(at.told<region::Ack>() == std::vector{at.second});
}

TEST_CASE("acceptor: an outcome comes ahead of the update that it has to follow, it blocks nothing (rule 13)",
          "[region]") {
  VotingRig at;
  const Dot next{at.update.actor, 2};
  crdt::Delta outcome = *crdt::strings::set(at.partition.data(), "a", "w", next, {})->delta;
  outcome.after.insert(at.update);
  const Bytes bytes = crdt::encode(outcome);
  region::Append append = at.append(at.first, at.update, "a");
  append.entries.insert(append.entries.begin(),
                        {{}, {}, bytes, at.first, region::Verdict::unchanged, region::kFinal});
  at.acceptor.append(at.second, append);
  CHECK(at.partition.data().clock().contains(at.update));
  CHECK_FALSE(at.partition.data().clock().contains(next));
  at.acceptor.append(at.second, append);
  CHECK(at.partition.data().clock().contains(next));
}

TEST_CASE("acceptor: a promise, and before it what the candidate lacks (rules 3 and 4)", "[region]") {
  VotingRig at;
  at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
  at.sync();
  at.sent<region::Ack>();
  at.acceptor.prepare(at.third, {at.partition.id, at.later, {}});
  CHECK(at.partition.promised() == at.later);
  CHECK(at.told<region::Promise>().empty());
  at.sync();
  struct Heard : region::MessageHandler {
    using region::MessageHandler::on;
    void on(const region::Late& late) override { said += "late " + std::to_string(late.entries.size()); }
    void on(const region::Promise& promise) override {
      said += ", promise " + std::to_string(promise.clock.contains({{NodeNumber{2}, 1, 1}, 1}));
    }
    std::string said;
  } heard;
  std::vector<std::pair<NodeNumber, Bytes>> frames;
  at.node.work.out.take_frames({}, frames);
  REQUIRE(frames.size() == 1);
  BytesView frame = frames[0].second;
  REQUIRE(region::decode_header(frame).has_value());
  REQUIRE(region::dispatch(frame, heard));
  CHECK(heard.said == "late 1, promise 1");
}

TEST_CASE("acceptor: whoever works under an epoch that has passed, told so and not obeyed", "[region]") {
  VotingRig at;
  at.acceptor.prepare(at.third, {at.partition.id, at.later, {}});
  at.sync();
  at.sent<region::Promise>();
  const auto fenced = [&] { return at.told<region::Fenced>() == std::vector{at.second}; };
  at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
  CHECK(fenced());
  CHECK_FALSE(at.partition.data().clock().contains(at.update));
  at.acceptor.prepare(at.second, {at.partition.id, at.first, {}});
  CHECK(fenced());
  at.acceptor.raise(at.second, {at.partition.id, at.first, crdt::Hlc{100}});
  CHECK(fenced());
  storage::LogPosition after;
  CHECK_FALSE(at.acceptor.confirm(at.second, at.first, after));
  CHECK(fenced());
  CHECK(at.acceptor.confirm(at.third, at.later, after));
  CHECK(after == at.partition.epochs.promised_at());
}

TEST_CASE("acceptor: without a vote nothing is said that others would count (rule 16)", "[region]") {
  VotingRig at;
  at.node.own.standing = Standing::lost;
  at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
  at.acceptor.prepare(at.third, {at.partition.id, at.later, {}});
  at.acceptor.raise(at.third, {at.partition.id, at.later, crdt::Hlc{100}});
  at.sync();
  CHECK(at.partition.data().clock().contains(at.update));
  CHECK(at.partition.promised() == at.first);
  CHECK_FALSE(at.node.work.out.has_frames());
}

TEST_CASE("acceptor: what is settled, known from then on; a message before it was lost, asked for",
          "[region]") {
  VotingRig at;
  at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
  REQUIRE(at.partition.commits.is_uncommitted(at.update));
  crdt::DotSet settled;
  settled.insert(at.update);
  at.acceptor.progress(at.second, {at.partition.id, at.first, settled, settled, false, 2, {}});
  CHECK_FALSE(at.partition.commits.is_uncommitted(at.update));
  CHECK(at.partition.backlog.confirmed().contains(at.update));
  CHECK(at.told<region::ProgressLost>() == std::vector{at.second});
  at.acceptor.progress(at.second, {at.partition.id, at.first, settled, settled, true, 3, {}});
  CHECK(at.told<region::ProgressLost>().empty());
}

TEST_CASE("acceptor: a stamp, raised for good before that is said (rule 18)", "[region]") {
  VotingRig at;
  at.acceptor.raise(at.second, {at.partition.id, at.first, crdt::Hlc{1'000'000}});
  CHECK(at.partition.stamp() >= crdt::Hlc{1'000'000});
  CHECK(at.partition.promised() == at.first);
  CHECK(at.told<region::Raised>().empty());
  at.sync();
  CHECK(at.told<region::Raised>() == std::vector{at.second});
}

TEST_CASE("acceptor: updates that stay unsettled, asked about and offered", "[region]") {
  VotingRig at;
  at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
  at.sync();
  at.sent<region::Ack>();
  at.acceptor.look_for_uncommitted();
  CHECK(at.told<region::ProgressLost>() == std::vector{at.second});
  std::vector<NodeNumber> offered;
  for (int second = 2; second <= 4; ++second) {
    at.acceptor.look_for_uncommitted();
    for (const NodeNumber to : at.told<region::Offer>()) offered.push_back(to);
  }
  CHECK(offered == std::vector{at.second});
}

TEST_CASE("acceptor: an update that finds no room, asked for when there is some", "[region]") {
  VotingRig at;
  const region::Append append = at.append(at.first, at.update, "a");
  at.fill_disk();
  at.acceptor.append(at.second, append);
  CHECK_FALSE(at.missed.none());
  at.missed.ask_where_there_is_room();
  CHECK(at.told<region::SendAgain>().empty());
  at.free_disk();
  at.missed.ask_where_there_is_room();
  CHECK(at.told<region::SendAgain>() == std::vector{at.second});

  // The word may be lost: it is repeated after twice the time, until the update is there.
  at.node.now.monotonic = at.node.now.monotonic + Duration::millis(200);
  at.missed.repeat();
  CHECK(at.told<region::SendAgain>() == std::vector{at.second});
  at.node.now.monotonic = at.node.now.monotonic + Duration::millis(399);
  at.missed.repeat();
  CHECK(at.told<region::SendAgain>().empty());
  at.acceptor.append(at.second, append);
  at.missed.repeat();
  CHECK(at.missed.none());
}

TEST_CASE("acceptor: bytes that are no update, or one of a later epoch, and nothing behind them is taken",
          "[region]") {
  VotingRig at;
  region::Append append = at.append(at.first, at.update, "a");
  region::Entry bad = append.entries.front();
  SECTION("no update") { bad.delta = "no delta"; }
  SECTION("of a later epoch than its coordinator's") { bad.epoch = at.later; }
  append.entries.insert(append.entries.begin(), bad);
  at.acceptor.append(at.second, append);
  CHECK(at.partition.data().clock().empty());
  CHECK(at.partition.promised() == at.first);
}

TEST_CASE("acceptor: a conditional write that waits for its verdict, acknowledged by itself (rule 12)",
          "[region]") {
  VotingRig at;
  region::Append append = at.append(at.first, at.update, "a");
  append.entries.front().verdict = region::Verdict::absent;
  append.entries.front().judged = at.first;
  at.acceptor.append(at.second, append);
  at.sync();
  const auto acks = at.sent<region::Ack>();
  REQUIRE(acks.size() == 1);
  CHECK(acks[0].second.dots.empty());
  CHECK(acks[0].second.judged.contains(at.update));
  REQUIRE(at.partition.conditional.find_pending(at.update) != nullptr);

  crdt::DotSet settled;
  settled.insert(at.update);
  at.acceptor.progress(at.second, {at.partition.id, at.first, settled, {}, true, 1, {}});
  CHECK(at.partition.data().clock().contains(at.update));
  at.sync();
  CHECK(at.told<region::Ack>() == std::vector{at.second});
}

TEST_CASE("acceptor: verdicts are applied, only those of many bytes ask for a sync", "[region]") {
  const bool is_large = GENERATE(false, true);
  VotingRig at;
  region::Append append = at.append(at.first, at.update, "a", Bytes(is_large ? 16U << 10 : 1, 'v'));
  append.entries.front().verdict = region::Verdict::absent;
  at.acceptor.append(at.second, append);
  const storage::LogPosition logged = at.store.log_end();
  CHECK(at.node.work.out.wanted_sync() == logged);
  at.sync();
  at.sent<region::Ack>();
  crdt::DotSet committed;
  committed.insert(at.update);
  at.acceptor.progress(at.second, {at.partition.id, at.first, committed, {}, true, 1, {}});
  CHECK(at.node.work.out.wanted_sync() == (is_large ? at.store.log_end() : logged));
  at.node.work.out.open_gates(logged);
  CHECK(at.told<region::Ack>().empty());
}

TEST_CASE("acceptor: a disk that takes nothing, nothing is promised", "[region]") {
  VotingRig at;
  at.fill_disk();
  REQUIRE_FALSE(at.store.has_reserve());
  at.acceptor.prepare(at.third, {at.partition.id, at.later, {}});
  at.acceptor.append(at.second, {at.partition.id, at.first, {}});
  at.acceptor.raise(at.third, {at.partition.id, at.later, crdt::Hlc{100}});
  at.sync();
  CHECK(at.partition.promised() == Epoch{});
  CHECK_FALSE(at.node.work.out.has_frames());
}

namespace {

// Updates of `size` bytes, sent one after the other by the first coordinator.
void take_updates(VotingRig& at, int count, size_t size) {
  for (int i = 1; i <= count; ++i) {
    const Dot what{at.update.actor, static_cast<uint64_t>(i)};
    const crdt::Hlc stamp{at.partition.stamp().value + 1};
    const Bytes delta = crdt::encode(
        *crdt::strings::set(at.partition.data(), "k" + std::to_string(i), Bytes(size, 'v'), what, stamp)
             ->delta);
    at.acceptor.append(at.second, {at.partition.id, at.first, {{stamp, {}, delta}}});
  }
  REQUIRE(at.partition.data().clock().size() == static_cast<uint64_t>(count));
  at.sync();
  at.sent<region::Ack>();
}

// The conditional write that waits for its verdict.
void take_pending(VotingRig& at) {
  region::Append append = at.append(at.first, at.update, "a");
  append.entries.front().verdict = region::Verdict::absent;
  append.entries.front().judged = at.first;
  at.acceptor.append(at.second, append);
  REQUIRE(at.partition.conditional.find_pending(at.update) != nullptr);
  at.sync();
  at.sent<region::Ack>();
}

region::Progress settles(VotingRig& at, const Epoch& by, uint64_t number = 1) {
  crdt::DotSet dots;
  dots.insert(at.update);
  return {at.partition.id, by, dots, dots, true, number, {}};
}

}  // namespace

TEST_CASE("acceptor: what a candidate lacks, in messages and in all of a bounded size", "[region]") {
  VotingRig at;
  struct {
    int count;
    size_t bytes;
    std::vector<size_t> messages;
  } const cases[] = {{3, 600'000, {1, 1, 1}}, {9, 600'000, {1, 1, 1, 1, 1, 1, 1}}, {4'100, 10, {4'096, 4}}};
  const auto& one = cases[GENERATE(0, 1, 2)];
  take_updates(at, one.count, one.bytes);
  at.acceptor.prepare(at.third, {at.partition.id, at.later, {}});
  at.sync();
  std::vector<size_t> found;
  for (const auto& [to, late] : at.sent<region::Late>()) found.push_back(late.entries.size());
  CHECK(found == one.messages);
}

TEST_CASE("acceptor: a candidate has all, it is sent the promise alone", "[region]") {
  VotingRig at;
  take_updates(at, 2, 10);
  at.acceptor.prepare(at.third, {at.partition.id, at.later, at.partition.data().clock()});
  at.sync();
  CHECK(at.told<region::Late>().empty());
}

TEST_CASE("acceptor: what a candidate lacks and the outbox has no more, to be exchanged", "[region]") {
  VotingRig at;
  take_pending(at);
  at.partition.backlog.drop_before(at.store.log_end());
  crdt::DotSet has;
  const bool carried_out = GENERATE(false, true);
  if (carried_out) has.insert(at.update);
  at.acceptor.prepare(at.third, {at.partition.id, at.later, has});
  at.sync();
  const auto promises = at.sent<region::Promise>();
  REQUIRE(promises.size() == 1);
  CHECK(promises[0].second.needs_exchange == !carried_out);
}

TEST_CASE("acceptor: a partition with a damaged row says nothing", "[region]") {
  VotingRig at;
  take_pending(at);
  at.node.held.damaged.insert(at.partition.id);
  at.acceptor.append(at.second, at.append(at.first, {at.update.actor, 2}, "b"));
  at.acceptor.progress(at.second, settles(at, at.first));
  at.sync();
  CHECK(at.told<region::Ack>().empty());
  CHECK(at.missed.none());
}

TEST_CASE("acceptor: known updates under an epoch that finds no room, not acknowledged to it", "[region]") {
  VotingRig at;
  const region::Append append = at.append(at.first, at.update, "a");
  at.acceptor.append(at.second, append);
  at.sync();
  at.sent<region::Ack>();
  at.fill_disk();
  at.acceptor.append(at.third, {at.partition.id, at.later, append.entries});
  at.sync();
  CHECK(at.told<region::Ack>().empty());
}

TEST_CASE("acceptor: progress under an epoch that has passed, not heard", "[region]") {
  VotingRig at;
  at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
  at.acceptor.prepare(at.third, {at.partition.id, at.later, {}});
  at.acceptor.progress(at.second, settles(at, at.first));
  CHECK(at.partition.commits.is_uncommitted(at.update));
}

TEST_CASE("acceptor: progress that brings nothing new, nothing for a checkpoint to keep", "[region]") {
  VotingRig at;
  at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
  at.acceptor.progress(at.second, settles(at, at.first));
  at.partition.note_checkpoint({});
  at.acceptor.progress(at.second, settles(at, at.first, 2));
  CHECK_FALSE(at.partition.dirty());
}

TEST_CASE("acceptor: without a vote a verdict takes effect, and is not acknowledged (rule 16)", "[region]") {
  VotingRig at;
  take_pending(at);
  at.node.own.standing = Standing::lost;
  at.acceptor.progress(at.second, settles(at, at.first));
  at.sync();
  CHECK(at.partition.data().clock().contains(at.update));
  CHECK(at.told<region::Ack>().empty());
}

TEST_CASE("acceptor: its own node coordinates, nothing is said to itself", "[region]") {
  VotingRig at;
  at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
  at.sync();
  at.sent<region::Ack>();
  at.partition.promise({3, at.self, 1});
  at.acceptor.acknowledge_all();
  for (int second = 1; second <= 4; ++second) at.acceptor.look_for_uncommitted();
  at.sync();
  CHECK_FALSE(at.node.work.out.has_frames());
}

TEST_CASE("acceptor: a stamp raised again, nothing more in the log", "[region]") {
  VotingRig at;
  const region::Raise raise{at.partition.id, at.first, crdt::Hlc{100}};
  at.acceptor.raise(at.second, raise);
  const storage::LogPosition end = at.store.log_end();
  at.acceptor.raise(at.second, raise);
  CHECK(at.store.log_end() == end);
  at.sync();
  CHECK(at.told<region::Raised>().size() == 2);
}

TEST_CASE("acceptor: reminders of what stays unsettled, fewer and fewer, and none without a reason",
          "[region]") {
  VotingRig at;
  const auto asks = [&] {
    std::string out;
    for (int second = 1; second <= 5; ++second) {
      at.acceptor.look_for_uncommitted();
      std::vector<std::pair<NodeNumber, Bytes>> frames;
      at.node.work.out.take_frames({}, frames);
      out += frames.empty() ? '.' : '!';
    }
    return out;
  };
  SECTION("an update: asked about, and offered in the fourth second") {
    at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
    at.sync();
    at.sent<region::Ack>();
    CHECK(asks() == "!!.!.");
    at.node.own.standing = Standing::lost;
  }
  SECTION("nothing is unsettled") {
    at.acceptor.prepare(at.second, {at.partition.id, at.first, {}});
    at.sync();
    at.sent<region::Promise>();
    CHECK(asks() == ".....");
  }
  SECTION("a write that waits for its verdict is not offered") {
    take_pending(at);
    for (int second = 1; second <= 16; ++second) {
      at.acceptor.look_for_uncommitted();
      CHECK(at.told<region::Offer>().empty());
    }
  }
}

TEST_CASE("acceptor: without a vote nothing is offered", "[region]") {
  VotingRig at;
  at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
  at.node.own.standing = Standing::lost;
  for (int second = 1; second <= 16; ++second) {
    at.acceptor.look_for_uncommitted();
    CHECK(at.told<region::Offer>().empty());
  }
}

namespace {

struct Missed : VotingRig {
  void wait(int64_t ms) { node.now.monotonic = node.now.monotonic + Duration::millis(ms); }
  region::MissedUpdates::Missed by(const Epoch& sent_by, uint64_t counter = 1) const {
    return {sent_by, {update.actor, counter}};
  }
  // Who has been asked to send again.
  std::vector<NodeNumber> asked() { return told<region::SendAgain>(); }
};

}  // namespace

TEST_CASE("missed updates: asked for six times, each after twice the time", "[region]") {
  Missed at;
  at.missed.dropped(at.partition, at.by(at.first));
  at.missed.ask_where_there_is_room();
  size_t asks = at.asked().size();
  for (int i = 0; i < 200; ++i) {
    at.wait(100);
    at.missed.repeat();
    asks += at.asked().size();
  }
  CHECK(asks == 6);
  CHECK(at.missed.none());
}

TEST_CASE("missed updates: there is no room, or another one was dropped, not repeated before that is over",
          "[region]") {
  Missed at;
  at.missed.dropped(at.partition, at.by(at.first));
  at.missed.ask_where_there_is_room();
  REQUIRE(at.asked().size() == 1);
  SECTION("no room") { at.fill_disk(); }
  SECTION("another one") { at.missed.dropped(at.partition, at.by(at.first, 2)); }
  at.wait(10'000);
  at.missed.repeat();
  CHECK(at.asked().empty());
}

TEST_CASE("missed updates: of an epoch that has passed, or kept until its verdict, asked for no more",
          "[region]") {
  Missed at;
  at.missed.dropped(at.partition, at.by(at.first));
  at.missed.ask_where_there_is_room();
  at.asked();
  SECTION("passed") { at.partition.promise(at.later); }
  SECTION("kept") { take_pending(at); }
  at.missed.repeat();
  CHECK(at.missed.none());
}

TEST_CASE("missed updates: another coordinator has sent the later one, and is asked", "[region]") {
  Missed at;
  at.missed.dropped(at.partition, at.by(at.first));
  at.missed.dropped(at.partition, at.by(at.later));
  at.missed.ask_where_there_is_room();
  CHECK(at.asked() == std::vector{at.third});
}

TEST_CASE("missed updates: out of order while the one before is on its way, nobody is asked twice",
          "[region]") {
  Missed at;
  at.missed.out_of_order(at.partition, at.by(at.first));
  at.missed.ask_where_there_is_room();
  REQUIRE(at.asked().size() == 1);
  at.missed.out_of_order(at.partition, at.by(at.first, 3));
  at.missed.ask_where_there_is_room();
  CHECK(at.asked().empty());
  SECTION("unless another coordinator has sent it") {
    at.missed.out_of_order(at.partition, at.by(at.later, 3));
    at.missed.ask_where_there_is_room();
    CHECK(at.asked() == std::vector{at.third});
  }
  SECTION("or the first one has come") {
    at.acceptor.append(at.second, at.append(at.first, at.update, "a"));
    at.missed.out_of_order(at.partition, at.by(at.first, 3));
    at.missed.ask_where_there_is_room();
    CHECK(at.asked() == std::vector{at.second});
  }
}

TEST_CASE("missed updates: on a full disk removes are asked for, less often as long as none comes",
          "[region]") {
  Missed at;
  for (int second = 0; second < 10; ++second) {  // nothing is missing: no reason to wait later
    at.wait(1'000);
    at.missed.ask_for_removes();
  }
  at.missed.dropped(at.partition, at.by(at.first));
  std::string asks;
  for (int second = 0; second < 18; ++second) {
    at.wait(1'000);
    at.missed.ask_for_removes();
    asks += at.asked().empty() ? '.' : '!';
    at.missed.dropped(at.partition, at.by(at.first));
    if (second == 7) at.missed.note_taken();
  }
  CHECK(asks == "!.!...!.......!!.!");
}

TEST_CASE("missed updates: what is sent again is known already, asked for less often all the same",
          "[region]") {
  Missed at;
  const region::Append known = at.append(at.first, at.update, "a");
  at.acceptor.append(at.second, known);
  at.fill_disk();
  std::string asks;
  for (int second = 0; second < 7; ++second) {
    at.missed.dropped(at.partition, at.by(at.first, 2));
    at.wait(1'000);
    at.missed.ask_for_removes();
    asks += at.asked().empty() ? '.' : '!';
    at.acceptor.append(at.second, known);
  }
  CHECK(asks == "!!.!...");
}
