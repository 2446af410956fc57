#pragma once
// Sends Redis commands to the nodes of a simulated world, through the real code of the Redis port. Each call
// has a connection of its own, which breaks when its node ends.

#include <functional>
#include <memory>
#include <vector>

#include "tests/sim/world.h"

namespace atolldb::sim {

struct RedisReply {
  region::Outcome outcome = region::Outcome::unknown;
  Bytes error;
  std::vector<Bytes> words;  // All strings and numbers are listed in their order, without nesting and nulls.
  Bytes bytes = {};          // The port has written these bytes. They are empty if the connection broke.

  bool is_done() const { return outcome == region::Outcome::done; }
};
using OnRedisReply = std::function<void(const RedisReply&)>;
// Carries one request of the port to a node, in place of World::request().
using RequestRelay = std::function<void(region::Request&&, OnResponse&&, BytesView connection)>;

class RedisClient {
 public:
  explicit RedisClient(World& world);
  // This overload tells the port the quorums of a region, which ATOLL.QUORUM and WAIT need.
  RedisClient(World& world, const topology::Region& region);

  // From now on, the calls to one node share their commits across groups, as a daemon's connections do.
  // A world has at most one such client. `relay` carries the requests of forwarded transactions.
  using ForwardedRelay = std::function<void(uint32_t machine, region::Request&&, OnResponse&&)>;
  void share_commits(ForwardedRelay relay = {});
  // Makes the machine forward its transactions on the key's group for a while, as after a conflict there.
  void note_meeting(uint32_t machine, const Key& key);
  // Sends inline commands, and reports their replies as one. No value may begin like a line of the protocol.
  void send(uint32_t machine, const Bytes& lines, OnRedisReply then, RequestRelay relay = {});

 private:
  struct Port;
  struct Call;

  std::shared_ptr<Port> port_;  // The world keeps unanswered calls beyond the life of this object.
};

}  // namespace atolldb::sim
