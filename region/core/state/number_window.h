#pragma once
// A queue whose elements have consecutive numbers. The elements lie in one ring, which grows on demand.

#include <algorithm>
#include <bit>
#include <cstdint>
#include <utility>
#include <vector>

#include "region/core/formats/message.h"

namespace atolldb::region {

// This bounds the numbers that each end of a node stream remembers.
inline constexpr size_t kStreamUpdatesMax = 16'384;

template <typename T>
class NumberWindow {
 public:
  uint64_t first() const { return first_; }
  uint64_t end() const { return first_ + size_; }
  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  T* find(uint64_t number) { return number - first_ < size_ ? &at(number) : nullptr; }
  T& front() { return at(first_); }

  // The caller has to overwrite the new element, which may hold an old value.
  T& push() {
    if (size_ == ring_.size()) resize();
    return at(first_ + size_++);
  }
  void pop() {
    ++first_;
    --size_;
  }
  void restart(uint64_t first) {
    first_ = first;
    size_ = 0;
  }
  // A ring that has grown in a burst would otherwise keep cycling through the processor's cache.
  void shrink() {
    if (ring_.size() > 4 * std::max(size_, kSizeMin)) resize();
  }

  // Visits no element twice, whatever runs a peer has sent.
  template <typename Visit>
  void each(const NumberRuns& runs, const Visit& visit) {
    uint64_t number = first_;
    for (const auto& run : runs)
      for (number = std::max(number, run.first); number <= run.second && number - first_ < size_; ++number)
        visit(at(number));
  }

 private:
  static constexpr size_t kSizeMin = 32;

  T& at(uint64_t number) { return ring_[number & mask_]; }
  void resize() {
    std::vector<T> next(std::bit_ceil(std::max(size_ + 1, kSizeMin)));
    for (size_t i = 0; i < size_; ++i) next[(first_ + i) & (next.size() - 1)] = std::move(at(first_ + i));
    ring_ = std::move(next);
    mask_ = ring_.size() - 1;
  }

  std::vector<T> ring_;
  uint64_t first_ = 1;
  size_t size_ = 0, mask_ = 0;
};

}  // namespace atolldb::region
