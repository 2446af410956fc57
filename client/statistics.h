#pragma once
// Holds a client's statistics of one node, counted since the client was opened.

#include <chrono>
#include <cstdint>
#include <string>

#include "crdt/base/ids.h"

namespace atolldb::client {

struct NodeStatistics {
  NodeNumber node{};
  std::string name;
  uint64_t attempts = 0;  // So many requests were sent to the node, including retries.
  uint64_t retries = 0;   // So many of the attempts were not the first of their request.
  // This counts the attempts that have failed, got no answer, or could not be sent to the node. A retry
  // may have succeeded.
  uint64_t errors = 0;
  std::string last_error;
  // These are the times from an attempt to its answer, without waits for items and messages. The percentiles
  // are up to 7% too high.
  std::chrono::nanoseconds latency_mean{}, latency_p50{}, latency_p99{}, latency_max{};
};

}  // namespace atolldb::client
