#include "tests/sim/commit/rival_runs.h"

#include <map>
#include <random>

#include "tests/sim/commit/stage.h"

namespace atolldb::sim {
namespace {

// Each client repeats one transaction on many partitions. The clients use the first two nodes.
class RivalStage : public Stage {
 public:
  struct Load {
    int keys;
    uint64_t pause_ms_max;
  };
  RivalStage(uint64_t seed, Load load)
      : Stage(rival_options(seed)), load_(load), redis_(world), random_(seed) {
    for (uint32_t client = 0; client < kClients; ++client) send(client);
  }

  void run_a_while(uint64_t ms_min) {
    world.run_for(Duration::micros(static_cast<int64_t>(ms_min * 1'000 + random_() % 50'000)));
  }
  void stop() { is_stopped_ = true; }
  void expect_progress() const { expect(running_ == 0, "a transaction is stuck:" + describe_unanswered()); }
  void expect_no_error() const { expect(last_error_.empty(), "a transaction has failed: " + last_error_); }

 private:
  static constexpr uint32_t kClients = 4;

  static WorldOptions rival_options(uint64_t seed) {
    WorldOptions out = TwoPhaseStage::two_phase_options(seed, 1, false);
    out.partitions = 32;
    return out;
  }

  void send(uint32_t client) {
    if (is_stopped_) return;
    Bytes lines = "MULTI\n";
    const Bytes prefix = "SET rival" + std::to_string(random_() % 2) + ":";
    for (int key = 0; key < load_.keys; ++key) lines += prefix + std::to_string(key) + " value\n";
    ++running_;
    const auto send_next = [this, client](const RedisReply& reply) {
      --running_;
      if (!reply.is_done()) last_error_ = reply.error;
      const Duration pause = Duration::millis(static_cast<int64_t>(random_() % load_.pause_ms_max));
      world.at(world.now() + pause, [this, client] { send(client); });
    };
    redis_.send(client % 2, lines + "EXEC", send_next,
                [this, client](region::Request&& request, OnResponse&& done, BytesView connection) {
                  relay(client, std::move(request), std::move(done), connection);
                });
  }

  void relay(uint32_t client, region::Request&& request, OnResponse&& done, BytesView connection) {
    const char* step = region::continues_commit(request)     ? "ends"
                       : region::arg::TriesLock::of(request) ? "tries"
                       : region::is_transaction(request.op)  ? "awaits"
                                                             : "settles";
    unanswered_[++requests_] =
        "\n  client " + std::to_string(client) + " " + step + " partition " +
        std::to_string(raw(world.revision().file.placement.partition_of_key(request.key)));
    const auto answered = [this, number = requests_,
                           then = std::move(done)](const region::Response* response) {
      unanswered_.erase(number);
      then(response);
    };
    world.request(client % 2, std::move(request), answered, connection);
  }

  std::string describe_unanswered() const {
    std::string text;
    for (const auto& [number, description] : unanswered_) text += description;
    return text;
  }

  Load load_;
  Bytes last_error_;
  RedisClient redis_;
  std::mt19937_64 random_;
  uint32_t running_ = 0;
  bool is_stopped_ = false;
  std::map<uint64_t, std::string> unanswered_;
  uint64_t requests_ = 0;
};

}  // namespace

void node_fails_under_rivals(uint64_t seed) {
  RivalStage s(seed, {.keys = 40, .pause_ms_max = 100});
  s.run_a_while(200);
  s.world.kill(2, false);
  s.run_a_while(500);
  s.stop();
  s.run_a_while(4'500);
  s.expect_progress();
}

void node_stops_under_rivals(uint64_t seed) {
  RivalStage s(seed, {.keys = 5, .pause_ms_max = 2});
  s.run_a_while(200);
  s.world.drain(2);
  s.run_a_while(100);
  s.stop();
  s.run_a_while(1'200);
  s.expect_progress();
  s.expect_no_error();
}

}  // namespace atolldb::sim
