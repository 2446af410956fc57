#pragma once
// Sums up the sizes of the updates from other regions that a coordinator has admitted and not yet committed.
// This region's own writes use the same links and replicas, and queue behind those updates. Only a limited
// amount may therefore be in flight while a region catches up.

#include <cstdint>
#include <map>

#include "crdt/base/ensure.h"
#include "crdt/base/ids.h"
#include "crdt/base/time.h"

namespace atolldb::region {

class Arrivals {
 public:
  static constexpr size_t kBytesMax = 128u << 10;  // per node; the last update may exceed the limit
  // An update stops counting after this time, or replicas that are down or full would block all partitions.
  static constexpr Duration kPatience = Duration::seconds(2);

  // `all` is the sum over the node's partitions, and outlives this object.
  explicit Arrivals(size_t& all) : all_(all) {}
  ~Arrivals() {
    for (const auto& [dot, one] : of_dot_) all_ -= one.bytes;
  }
  Arrivals(const Arrivals&) = delete;
  Arrivals& operator=(const Arrivals&) = delete;

  void add(Instant now, const Dot& dot, size_t bytes) {
    if (of_dot_.emplace(dot, One{now, bytes}).second) all_ += bytes;
  }
  void committed(const Dot& dot) {
    const auto at = of_dot_.empty() ? of_dot_.end() : of_dot_.find(dot);
    if (at != of_dot_.end()) erase(at);
  }
  // Stops counting updates that are overdue, or that a sync has committed without a call of committed().
  template <typename IsUncommitted>
  void look(Instant now, const IsUncommitted& is_uncommitted) {
    for (auto at = of_dot_.begin(); at != of_dot_.end();)
      at = now - at->second.since < kPatience && is_uncommitted(at->first) ? std::next(at) : erase(at);
  }

 private:
  struct One {
    Instant since;
    size_t bytes = 0;
  };
  using OfDot = std::map<Dot, One>;
  OfDot::iterator erase(OfDot::iterator at) {
    ensure(all_ >= at->second.bytes, "the node's sum has the bytes of each partition");
    all_ -= at->second.bytes;
    return of_dot_.erase(at);
  }
  size_t& all_;
  OfDot of_dot_;
};

}  // namespace atolldb::region
