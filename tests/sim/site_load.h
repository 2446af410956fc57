#pragma once
// Redis clients at every node take ids, locks and stock, and pass jobs through a queue. Each of these objects
// goes through numbered states, and each reply names a state. Checking linearizability thus needs no search.

#include <deque>
#include <vector>

#include "tests/sim/redis_client.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {

class SiteLoad {
 public:
  struct Sent {
    Bytes object, lines;
    bool writes = true;
    Bytes job = {};
    uint32_t machine = 0;
    Instant began = {}, ended = Instant::never();
    Duration allowance =
        {};  // The call blocks, or consists of several commands, and may take this much longer.
    RedisReply reply = {};
    size_t state = 0;  // The call has made or seen this state of its object.

    std::string text() const;
  };

  explicit SiteLoad(Stage& stage) : stage_(stage), redis_(stage.world) {}

  // Each client pauses for less than `pause_max` between its calls.
  void start(Duration pause_max);
  // Waits for the open calls.
  void stop();
  // Requires: stop(), and a cluster without faults.
  void expect_linearizable();
  const std::deque<Sent>& calls() const { return calls_; }
  // Sends commands that are no part of the history, and waits for their success.
  std::vector<Bytes> ask(uint32_t machine, const Bytes& lines);

 private:
  enum class Client : uint8_t { ids, stock, locks, producer, worker };

  Sent draw(Client client);
  void send(uint32_t machine, Sent&& call, const std::function<void()>& then);
  void go_on(uint32_t machine, Client client);

  Stage& stage_;
  RedisClient redis_;
  std::deque<Sent> calls_;
  Duration pause_max_;
  bool is_running_ = false;
  size_t open_ = 0;
};

}  // namespace atolldb::sim
