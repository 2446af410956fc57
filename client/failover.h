#pragma once
// The settings and reports of a client that may use several regions (Options::any_region).

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace atolldb::client {

enum class MoveReason : uint8_t {
  unreachable,  // No node of the old region responds.
  down,         // The old region has no quorum.
  returning,    // The old region is catching up after an outage, and may serve old data.
  removed,      // The old region has left the cluster.
  recovered,    // The client prefers the new region, which serves again.
  nearer,       // The new region has a shorter round trip.
  last_resort,  // No region is healthy, and the new region is the best one that responds.
};

// The client has begun to send its calls to another region.
struct Move {
  std::string from, to;  // the names of the regions
  MoveReason reason = MoveReason::unreachable;
  std::string message;  // This sentence for a log names both regions and the reason.
};

struct Failover {
  // The client prefers these regions in this order, after its home region. If Options::region is empty, the
  // first of them is the home region. All other regions follow in the order of their round trips.
  std::vector<std::string> regions = {};
  // The client calls this function on its background thread, so the function must not block or throw. The
  // first call can come before Client::open() has returned.
  std::function<void(const Move&)> on_move = {};
};

}  // namespace atolldb::client
