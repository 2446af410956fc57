#include "tests/sim/node_stream_runs.h"

#include <map>

#include "tests/sim/replica_stage.h"

namespace atolldb::sim {

namespace {
region::Request guarded_stream_set(const Bytes& key, BytesView value) {
  region::Request request = ReplicaStage::request(region::Op::set, key, value);
  request.by_user = true;
  return request;
}
}  // namespace

// Every other write of a burst reaches no follower, so one sync covers the numbers around a gap (rule 72).
void stream_has_gaps(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed));
  s.withhold("withheld");
  std::vector<ReplicaStage::Answer> withheld;
  for (int i = 0; i < 20; ++i) {
    const Bytes key = std::to_string(i);
    s.start(s.x, guarded_stream_set("a" + key, "sent"), Duration::micros(20));
    withheld.push_back(s.start(s.x, guarded_stream_set("b" + key, "withheld"), Duration::micros(20)));
  }
  s.world.run_for(Duration::millis(100));
  expect(std::ranges::none_of(withheld, ReplicaStage::is_done), "one replica commits a write");
  s.converge();
  expect(s.wait([&] { return std::ranges::all_of(withheld, ReplicaStage::is_done); }),
         "a lost write is not sent again");
}

// The followers log a burst of writes, but x receives only the first acknowledgement (rule 72).
void stream_loses_acknowledgements(uint64_t seed) {
  struct Acks : region::MessageHandler {
    using region::MessageHandler::on;
    void on(const region::StreamAck&) override { ++count; }
    size_t count = 0;
  } acks;
  ReplicaStage s(ReplicaStage::options(seed));
  s.world.network().loses = [&acks](uint32_t, uint32_t, BytesView frame) {
    const size_t before = acks.count;
    return region::decode_header(frame) && region::dispatch(frame, acks) && before > 0 && acks.count > before;
  };
  std::map<Bytes, ReplicaStage::Answer> answers;
  for (int i = 0; i < 20; ++i) {
    const Bytes key = std::to_string(i);
    answers[key] = s.start(s.x, guarded_stream_set(key, "new"), Duration::micros(50));
  }
  s.world.run_for(Duration::millis(100));
  for (const auto& [key, answer] : answers)
    expect(s.is_done(answer) || s.held(s.y, key).empty(), "a follower applies an uncommitted write");
  s.converge();
}

// Only y gets the write, so it needs the log of x. That log is so slow that the stream releases the write.
void stream_awaits_own_log(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed));
  s.world.set_sync_time(s.x, Duration::millis(300));
  s.withhold("precious", {s.y});
  const auto answer = s.start(s.x, guarded_stream_set("key", "precious"));
  expect(!s.is_done(answer), "a log counts before it is synced");
  s.world.run_for(Duration::seconds(1));
  expect(s.is_done(answer), "a vote is lost when its update is released");
}

// Machine z misses the last write, which the other two replicas commit and apply.
void stream_loses_one_copy(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed));
  s.withhold("precious", {s.y});
  expect(s.is_done(s.start(s.x, guarded_stream_set("key", "precious"))),
         "two replicas do not commit a write");
  s.world.network().loses = {};
  s.world.run_for(Duration::seconds(4));
  expect(s.held(s.z, "key") == "precious", "a lost write is not sent again");
}

// A second SET NX arrives while the first one lies in the buffer of pending writes.
void buffered_write_holds_key(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed));
  region::Request lock = guarded_stream_set("lock", "mine");
  lock.condition = region::Condition::absent;
  const auto first = s.start(s.x, lock, Duration::micros(1)), second = s.start(s.x, lock);
  expect(first->number + second->number == 1, "not exactly one client gets a lock");
}

}  // namespace atolldb::sim
