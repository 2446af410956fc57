#pragma once
// A stage with one partition and three replicas in each region, for scripted runs that withhold chosen
// messages. Machine x coordinates the partition in the first region, and y and z are its other replicas.

#include <algorithm>
#include <vector>

#include "region/core/formats/message.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {

// The epochs and updates in a frame between the replicas of one region. The views point into the frame.
class ReplicaMessages final : region::MessageHandler {
 public:
  explicit ReplicaMessages(BytesView frame) {
    header = region::decode_header(frame).value();
    expect(region::dispatch(frame, *this).has_value(), "a frame cannot be read");
  }

  region::FrameHeader header;
  uint32_t asked_stage = 0;   // the highest stage (rule 21) in which the sender asks for any vote
  uint32_t active_stage = 0;  // the highest stage in which the sender acts as the coordinator
  bool tells_progress = false;
  std::vector<region::Append> appends;

 private:
  using region::MessageHandler::on;
  void note_asked(const Epoch& epoch) { asked_stage = std::max(asked_stage, region::stage_of(epoch)); }
  void note_active(const Epoch& epoch) { active_stage = std::max(active_stage, region::stage_of(epoch)); }
  void on(const region::Prepare& m) override { note_asked(m.epoch); }
  void on(const region::Progress& m) override {
    note_active(m.epoch);
    tells_progress = true;
  }
  void on(const region::StreamCommit&) override { tells_progress = true; }
  void on(const region::Raise& m) override { note_asked(m.epoch); }
  void on(const region::RaiseAll& m) override {
    for (const auto& of_partition : m.epochs) note_asked(of_partition.second);
  }
  void on(const region::Confirm& m) override {
    for (const auto& of_partition : m.epochs) note_asked(of_partition.second);
  }
  void on(const region::Append& m) override {
    note_active(m.epoch);
    appends.push_back(m);
  }
};

class ReplicaStage : public Stage {
 public:
  using Op = region::Op;
  // The outcome is unknown until the response has arrived.
  using Answer = std::shared_ptr<region::Response>;

  explicit ReplicaStage(const WorldOptions& chosen) : Stage(chosen) {
    const auto replicas = world.ring(0).replicas(PartitionId{});
    x = world.machine(replicas[0]);
    y = world.machine(replicas[1]);
    z = world.machine(replicas[2]);
    expect(wait([this] { return set(x, "key", "old") == x; }), "the first replica does not coordinate");
    world.run_for(Duration::seconds(1));
  }

  static WorldOptions options(uint64_t seed, uint32_t regions = 1) {
    WorldOptions out = Stage::options(seed, regions, 3);
    out.partitions = 1;
    return out;
  }
  static region::Request request(Op op, const Bytes& key, BytesView value = {}) {
    region::Request out;
    out.op = op;
    out.key = key;
    out.value = Bytes(value);
    out.amount = op == Op::add ? 1 : 0;
    out.deadline_ms = 10'000;
    return out;
  }
  static bool is_done(const Answer& answer) { return answer->outcome == region::Outcome::done; }

  // Sends the request, and lets the cluster work on it for a while.
  Answer start(uint32_t machine, region::Request asked, Duration time = Duration::millis(20)) {
    Answer answer = std::make_shared<region::Response>();
    answer->outcome = region::Outcome::unknown;
    world.request(machine, std::move(asked), [answer](const region::Response* response) {
      if (response != nullptr) *answer = *response;
    });
    world.run_for(time);
    return answer;
  }
  Bytes get(uint32_t machine, const Bytes& key) { return call(machine, request(Op::get, key)).value; }
  // Returns what the machine's own replica holds, whether it is committed or not.
  Bytes held(uint32_t machine, const Bytes& key) {
    return nlohmann::json::parse(world.ask(machine, Op::inspect, key)).value("value", "");
  }
  // From now on, the network loses every frame that contains the text, unless it goes to one of `but_to`.
  void withhold(const Bytes& text, const std::vector<uint32_t>& but_to = {}) {
    world.network().loses = [text, but_to](uint32_t, uint32_t to, BytesView frame) {
      return frame.find(text) != BytesView::npos && std::ranges::count(but_to, to) == 0;
    };
  }
  // Ends all losses of frames, and waits until the replicas are equal.
  void converge() {
    world.network().loses = {};
    world.run_for(Duration::seconds(1));
    expect(wait([this] { return world.converged() && world.serving(); }), "the replicas do not converge");
  }

  uint32_t x = 0, y = 0, z = 0;
};

}  // namespace atolldb::sim
