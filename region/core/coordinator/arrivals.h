#pragma once
// Updates of other regions that have entered a partition and that too few replicas have yet, by their size.
// They share links and replicas with this region's own writes, which wait behind what was sent before them:
// when a region catches up, only so much of that may be under way at a time.

#include <cstdint>
#include <map>

#include "crdt/base/ensure.h"
#include "crdt/base/ids.h"
#include "crdt/base/time.h"

namespace atolldb::region {

class Arrivals {
 public:
  static constexpr size_t kBytesMax = 128u << 10;  // of a node; a last one may go beyond it
  // Then replicas are missing, or have no room. It counts no more, or other partitions would wait for them.
  static constexpr Duration kPatience = Duration::seconds(2);

  // `all`: the sum over the node's partitions; outlives this.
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
  // Some are committed without a word here: by an exchange, say.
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
