#pragma once
// Simulates the distance between the sites of a stretched development cluster, and the cuts between them.
// RingLinks owns the shaper, and gives it the frames and link changes of the nodes at other sites. They leave
// the shaper in the same order, `zone_delay_ms` later.

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/time.h"
#include "topology/topology.h"
#include "wan/io/transport.h"

namespace atolldb::region {

class SiteShaper {
 public:
  using Received = wan::Transport::Received;
  using LinkChange = wan::Transport::LinkChange;
  // Beyond this size, the oldest frames leave early.
  static constexpr size_t kHeldBytesMax = 192U << 20;

  void adopt(const topology::Topology& topology, const topology::Node& self) {
    delay_ = Duration::millis(topology.region(self.region).zone_delay_ms);
    distant_.clear();
    for (const topology::Node& node : topology.nodes)
      if (node.region == self.region && node.zone != self.zone) distant_[node.number] = node.zone;
  }

  const std::vector<std::string>& cut_sites() const { return cut_; }
  // Returns the nodes whose cut has ended.
  std::vector<NodeNumber> set_cut(const std::vector<std::string>& sites) {
    std::vector<NodeNumber> healed;
    for (const auto& [node, site] : distant_)
      if (is_cut(node) && std::ranges::count(sites, site) == 0) healed.push_back(node);
    cut_ = sites;
    return healed;
  }
  bool is_cut(NodeNumber peer) const {
    return !cut_.empty() && distant_.contains(peer) && std::ranges::count(cut_, distant_.at(peer)) > 0;
  }

  // After the delay has been removed, new frames must not overtake the frames that are still held.
  bool delays(NodeNumber peer) const { return (delay_.ns > 0 || !held_.empty()) && distant_.contains(peer); }
  void hold(Instant now, Received&& received) {
    const size_t bytes = sizeof(Held) + received.frame.size();
    held_bytes_ += bytes;
    held_.push_back({now + delay_, bytes, std::move(received), std::nullopt});
  }
  void hold(Instant now, const LinkChange& change) { held_.push_back({now + delay_, 0, {}, change}); }
  // Appends everything that is due.
  void release(Instant now, std::deque<Received>& frames, std::vector<LinkChange>& changes) {
    for (; !held_.empty() && (held_.front().due <= now || held_bytes_ > kHeldBytesMax); held_.pop_front()) {
      Held& first = held_.front();
      held_bytes_ -= first.bytes;
      if (first.change)
        changes.push_back(*first.change);
      else
        frames.push_back(std::move(first.received));
    }
  }
  Instant next_deadline() const { return held_.empty() ? Instant::never() : held_.front().due; }

 private:
  struct Held {
    Instant due;
    size_t bytes = 0;
    Received received;
    std::optional<LinkChange> change;  // If this is set, there is no frame.
  };

  Duration delay_;
  std::map<NodeNumber, std::string> distant_;  // the site of each node at another site
  std::vector<std::string> cut_;
  std::deque<Held> held_;
  size_t held_bytes_ = 0;
};

}  // namespace atolldb::region
