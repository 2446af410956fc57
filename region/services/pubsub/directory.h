#pragma once
// This node's copies of what the clients of other nodes have subscribed to. The copies share one table, so a
// message is matched once against a pattern that many nodes have.

#include <cstdint>
#include <map>
#include <vector>

#include "crdt/base/ids.h"
#include "region/services/pubsub/subscriptions.h"

namespace atolldb::pubsub {

class Directory {
 public:
  struct Holder {
    NodeNumber node{};
    uint32_t subscribers = 0;  // never 0
  };
  using Holders = std::vector<Holder>;

  explicit Directory(const Limits& limits);

  // Returns false, and changes nothing, if the entry is malformed or the node's copy has outgrown all limits.
  bool set(NodeNumber node, const Interest& interest);
  void forget(NodeNumber node);
  const Topics<Holders>& topics() const { return topics_; }

 private:
  const size_t bytes_max_;  // of one node's copy
  Topics<Holders> topics_;
  std::map<NodeNumber, size_t> bytes_;
};

}  // namespace atolldb::pubsub
