#pragma once
// Sums up the sizes of the updates from other regions that a coordinator has admitted and not yet committed.
// This region's own writes use the same links and replicas, and queue behind those updates. Only a limited
// amount may therefore be in flight while a region catches up (rule 97 of docs/internals/replication.md).
//
// A follower drops an update whose key it is still merging in steps, and asks for it again. Each update that
// is merged in steps can therefore cost a round trip, so a partition has only a few of them in flight.
//
// A partition is stuck while one of these updates is overdue, for example because its replicas are down or
// full. Stuck partitions share a sum of their own, so that they cannot block the other partitions.

#include <cstdint>
#include <map>
#include <optional>

#include "crdt/base/ensure.h"
#include "crdt/base/ids.h"
#include "crdt/base/time.h"

namespace atolldb::region {

class Arrivals {
 public:
  static constexpr size_t kStuckBytesMax = 128U << 10;  // per node; the last update may exceed the limit
  static constexpr Duration kPatience = Duration::seconds(2);  // An overdue update stops counting.
  static constexpr size_t kSteppedMax = 8;

  // `flowing` and `stuck` are the sums over the node's partitions, and outlive this object.
  Arrivals(size_t& flowing, size_t& stuck) : flowing_(flowing), stuck_(stuck) {}
  ~Arrivals() {
    for (const auto& [dot, one] : of_dot_) *one.sum -= one.bytes;
  }
  Arrivals(const Arrivals&) = delete;
  Arrivals& operator=(const Arrivals&) = delete;

  bool takes_more() const { return stepped_ < kSteppedMax && (!overdue_ || stuck_ < kStuckBytesMax); }
  void add(Instant now, const Dot& dot, size_t bytes, bool is_stepped) {
    size_t& sum = overdue_ ? stuck_ : flowing_;
    if (!of_dot_.emplace(dot, One{now, bytes, &sum, is_stepped}).second) return;
    sum += bytes;
    stepped_ += is_stepped ? 1 : 0;
  }
  void committed(const Dot& dot) {
    if (overdue_ == dot) overdue_.reset();
    const auto at = of_dot_.empty() ? of_dot_.end() : of_dot_.find(dot);
    if (at != of_dot_.end()) erase(at);
  }
  // Stops counting updates that are overdue, or that a sync has committed without a call of committed().
  template <typename IsUncommitted>
  void look(Instant now, const IsUncommitted& is_uncommitted) {
    if (overdue_ && !is_uncommitted(*overdue_)) overdue_.reset();
    for (auto at = of_dot_.begin(); at != of_dot_.end();) {
      const bool waits = is_uncommitted(at->first), is_late = now - at->second.since >= kPatience;
      if (waits && is_late) overdue_ = at->first;
      at = waits && !is_late ? std::next(at) : erase(at);
    }
  }

 private:
  struct One {
    Instant since;
    size_t bytes = 0;
    size_t* sum = nullptr;
    bool is_stepped = false;
  };
  using OfDot = std::map<Dot, One>;
  OfDot::iterator erase(OfDot::iterator at) {
    ensure(*at->second.sum >= at->second.bytes, "the node's sum has the bytes of each partition");
    *at->second.sum -= at->second.bytes;
    stepped_ -= at->second.is_stepped ? 1 : 0;
    return of_dot_.erase(at);
  }
  size_t& flowing_;
  size_t& stuck_;
  size_t stepped_ = 0;  // So many updates of of_dot_ are merged in steps.
  std::optional<Dot> overdue_;
  OfDot of_dot_;
};

}  // namespace atolldb::region
