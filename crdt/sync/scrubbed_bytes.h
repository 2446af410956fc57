#pragma once
// The bytes that the scrub has read of one partition so far, from which it estimates the partition's size.
// All bytes of a step count toward the leaf of the step's last row.

#include <algorithm>
#include <cstdint>

#include "crdt/base/placement.h"

namespace atolldb::crdt {

class ScrubbedBytes {
 public:
  void add(uint32_t leaf, uint64_t bytes) {
    if (leaf > leaf_) {
      smallest_ = leaf > leaf_ + 1 ? 0 : leaf_ == 0 ? of_leaf_ : std::min(smallest_, of_leaf_);
      leaf_ = leaf;
      of_leaf_ = 0;
    }
    all_ += bytes;
    of_leaf_ += bytes;
    largest_ = std::max(largest_, of_leaf_);
  }
  uint64_t all() const { return all_; }
  uint64_t largest_leaf() const { return largest_; }
  // Each unread leaf counts like the smallest leaf so far, because a large collection says nothing about the
  // other leaves.
  uint64_t estimate() const {
    constexpr uint32_t kSampledLeavesMin = 4;
    return all_ + (leaf_ >= kSampledLeavesMin ? smallest_ * (kTreeLeaves - 1 - leaf_) : 0);
  }

  void fields(auto& io) { io(all_, largest_, smallest_, of_leaf_, leaf_); }

 private:
  uint64_t all_ = 0, largest_ = 0, smallest_ = 0, of_leaf_ = 0;
  uint32_t leaf_ = 0;
};

}  // namespace atolldb::crdt
