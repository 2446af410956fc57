#pragma once
// Keeps a ready node ready during a short election, such as that of a handover. Requests wait for such an
// election at any node, so a load balancer gains nothing by moving its clients. The engine owns this object.
//
// Invariants:
// - A node becomes ready only while all of its partitions are served.
// - A partition with too few replicas for an election ends the readiness at once.

#include <optional>

#include "region/core/node.h"

namespace atolldb::node {

class Readiness {
 public:
  explicit Readiness(const region::Node& node) : node_(node) {}

  // Watches the partitions between reports, so that rare health checks do not prolong the grace period.
  void tick();
  // Returns whether the node is ready. `is_fit` says whether it meets all conditions apart from `serves_all`.
  bool update(bool is_fit, bool serves_all);

 private:
  bool may_await_elections() const;

  const region::Node& node_;
  // While the node is ready, all partitions were last served at this time.
  std::optional<Instant> served_at_;
};

}  // namespace atolldb::node
