#pragma once
// Real brokers (region/services/pubsub) on a network that loses, repeats and reorders their messages, in
// virtual time. The mesh stands in for the rest of each node: heartbeats tell a node the processes of its
// peers, and both ends of a cut notice it at once.

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "crdt/base/prng.h"
#include "region/services/pubsub/broker.h"

namespace atolldb::sim {

class Mesh {
 public:
  static constexpr uint32_t kNodes = 5, kNodesOfFirstRegion = 3;
  using OnReply = std::function<void(const region::Response&)>;

  Mesh(uint64_t seed, const pubsub::Limits& limits);
  ~Mesh();

  static bool are_near(uint32_t a, uint32_t b) {
    return (a < kNodesOfFirstRegion) == (b < kNodesOfFirstRegion);
  }
  // A new process without subscriptions takes the node's place. Requests to the old one get no reply.
  void restart(uint32_t node);
  void set_cut(uint32_t a, uint32_t b, bool cut);
  bool is_cut(uint32_t a, uint32_t b) const { return cuts_.contains(std::minmax(a, b)); }
  // The node's process stops running, and its messages wait. One node is paused at a time.
  void pause(uint32_t node);
  void resume();
  bool is_paused(uint32_t node) const { return pause_.node == node && now_ < pause_.end; }
  // Whether the other nodes take the node for down because of its pause. That outlasts the pause a little.
  bool is_missed(uint32_t node) const;
  uint32_t faults_in_100 = 0;  // of each kind

  uint64_t process(uint32_t node) const;
  pubsub::Subscriptions& subscriptions(uint32_t node);
  const pubsub::Broker& broker(uint32_t node) const;
  void request(uint32_t node, region::Request&& request, OnReply&& on_reply);
  void publish(uint32_t node, const Bytes& channel, const Bytes& payload, OnReply&& on_reply);

  Instant now() const { return now_; }
  void run_for(Duration duration);

  // A broker has handed a published message to the network, or has kept one for its subscribers.
  std::function<void(uint32_t to, BytesView payload)> on_sent = [](uint32_t, BytesView) {};
  std::function<void(uint32_t node, const pubsub::Message&)> on_delivered = [](uint32_t,
                                                                               const pubsub::Message&) {};
  uint64_t messages_sent = 0;  // of all types

 private:
  class Member;
  struct Packet {
    uint32_t from = 0, to = 0;
    uint64_t process = 0;  // of the sender
    Bytes message;         // empty: a heartbeat
  };

  struct Pause {
    uint32_t node = kNodes;
    Instant begin, end;
    std::vector<Packet> waiting = {};
  };

  bool is_up(uint32_t viewer, uint32_t other) const;
  void send(uint32_t from, uint32_t to, BytesView message);
  void arrive(const Packet& packet);
  void flush(uint32_t node);

  Prng dice_;
  const pubsub::Limits limits_;
  Instant now_, next_tick_;
  std::vector<std::unique_ptr<Member>> members_;
  std::multimap<Instant, Packet> packets_;
  std::set<std::pair<uint32_t, uint32_t>> cuts_;
  Pause pause_;
  uint64_t processes_ = 0;
};

}  // namespace atolldb::sim
