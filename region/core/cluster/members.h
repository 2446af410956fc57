#pragma once
// Describes which replicas of a partition count toward quorums, and how many are needed. The replicas belong
// to one ring, or to two rings while the region's ring changes (docs/internals/replication.md, rule 21).

#include <algorithm>
#include <compare>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"

namespace atolldb::region {

// One ring's replicas of a partition.
struct RingMembers {
  std::vector<NodeNumber> nodes;  // the preference list
  uint32_t r = 0, w = 0;          // the read and write quorums; neither exceeds the number of nodes
  // Members in `silent` were declared dead and do not vote (rule 21). `w` is capped at the number of the
  // other members, and `w_of_all` is the write quorum before that cap.
  std::vector<NodeNumber> silent{};
  uint32_t w_of_all = 0;

  uint32_t n() const { return static_cast<uint32_t>(nodes.size()); }
  // counting() returns the voting members, and running() returns their number.
  std::vector<NodeNumber> counting() const {
    std::vector<NodeNumber> out = nodes;
    std::erase_if(out, [this](NodeNumber node) { return !counts(node); });
    return out;
  }
  uint32_t running() const { return static_cast<uint32_t>(nodes.size() - silent.size()); }
  // Returns how many promises an election needs, so that no earlier coordinator can commit another update.
  uint32_t promises() const { return n() - (silent.empty() ? w : w_of_all) + 1; }
  // Returns the number of replicas that can elect a coordinator and commit updates without the others.
  uint32_t alone() const { return std::max(promises(), w); }
  bool has(NodeNumber node) const { return std::ranges::find(nodes, node) != nodes.end(); }
  bool counts(NodeNumber node) const { return has(node) && std::ranges::find(silent, node) == silent.end(); }
  friend auto operator<=>(const RingMembers&, const RingMembers&) = default;  // NOLINT(modernize-use-nullptr)
};

// An immutable value, whose copies share their memory.
class Members {
 public:
  Members() : Members(std::vector<RingMembers>()) {}
  // The first of `rings` is the ring to which the partition is moving, if there are two.
  explicit Members(std::vector<RingMembers> rings) {
    std::vector<NodeNumber> nodes;
    for (const RingMembers& ring : rings)
      for (const NodeNumber node : ring.nodes)
        if (std::ranges::count(nodes, node) == 0) nodes.push_back(node);
    lists_ = std::make_shared<const Lists>(Lists{std::move(rings), std::move(nodes)});
  }

  const std::vector<RingMembers>& rings() const { return lists_->rings; }
  // Returns the members of all rings, in their order of preference as coordinators.
  const std::vector<NodeNumber>& all() const { return lists_->all; }
  bool has(NodeNumber node) const { return std::ranges::find(all(), node) != all().end(); }
  // Returns the smallest replication factor N of the rings.
  uint32_t n() const {
    uint32_t least = UINT32_MAX;
    for (const RingMembers& ring : rings()) least = std::min(least, ring.n());
    return least;
  }
  // Returns the smallest read quorum of the rings.
  uint32_t r() const {
    uint32_t least = UINT32_MAX;
    for (const RingMembers& ring : rings()) least = std::min(least, ring.r);
    return least;
  }
  uint32_t w() const {
    uint32_t most = 0;
    for (const RingMembers& ring : rings()) most = std::max(most, ring.w);
    return most;
  }

 private:
  struct Lists {
    std::vector<RingMembers> rings;
    std::vector<NodeNumber> all;
  };
  std::shared_ptr<const Lists> lists_;
};

}  // namespace atolldb::region
