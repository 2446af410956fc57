#pragma once
// Remembers when the keys of caches were last used (rule 106 of docs/internals/replication/caches.md). The
// table is lossy: a key has a pair of slots, and takes the one that was used less recently. The displaced key
// is then judged by its last write. A node without a cache allocates nothing.

#include <algorithm>
#include <bit>
#include <cstdint>
#include <map>
#include <vector>

#include "crdt/base/ids.h"

namespace atolldb::region {

// Keys of the same name in different databases have nearly the same hash, but must not share their uses.
constexpr uint64_t use_hash_of(uint64_t key_hash, uint8_t database) {
  return key_hash ^ (uint64_t{database} << 1);
}

class RecentUses {
 public:
  // These are the hashes of the keys that this node has read as a follower, by their coordinator.
  using Unreported = std::map<NodeNumber, std::vector<uint64_t>>;
  static constexpr size_t kUnreportedMax = 16'384;

  // Sizes the table for caches of this total size.
  void reserve(uint64_t cache_bytes) {
    const uint64_t wanted = std::min(cache_bytes / kCacheBytesOfSlot, kSlotsMax);
    if (slots_.size() < wanted) slots_.assign(std::bit_ceil(std::max<uint64_t>(wanted, 2)), 0);
  }
  void note(uint64_t key_hash, uint64_t now_ms) {
    if (!slots_.empty()) slots_[slot_of(key_hash)] = now_ms << kTagBits | tag_of(key_hash);
  }
  // Records a use of which the key's coordinator has to learn. A busy key is reported once in each period.
  void note_for(NodeNumber coordinator, uint64_t key_hash, uint64_t now_ms) {
    if (last_ms(key_hash) / kReportPeriodMs == now_ms / kReportPeriodMs) return;
    note(key_hash, now_ms);
    if (std::vector<uint64_t>& hashes = unreported_[coordinator]; hashes.size() < kUnreportedMax)
      hashes.push_back(key_hash);
  }
  // Returns 0 if no use is known.
  uint64_t last_ms(uint64_t key_hash) const {
    const uint64_t slot = slots_.empty() ? 0 : slots_[slot_of(key_hash)];
    return (slot & kTagMask) == tag_of(key_hash) ? slot >> kTagBits : 0;
  }
  Unreported& unreported() { return unreported_; }

 private:
  static constexpr uint64_t kCacheBytesOfSlot = 32, kSlotsMax = 1U << 20, kReportPeriodMs = 20;
  static constexpr uint64_t kTagBits = 16, kTagMask = (1U << kTagBits) - 1;
  static uint64_t tag_of(uint64_t key_hash) { return key_hash / kSlotsMax & kTagMask; }
  // Returns the key's slot, or else the slot that the key would take.
  size_t slot_of(uint64_t key_hash) const {
    const size_t first = key_hash & (slots_.size() - 2), second = first + 1;
    if ((slots_[first] & kTagMask) == tag_of(key_hash)) return first;
    return (slots_[second] & kTagMask) == tag_of(key_hash) || slots_[second] < slots_[first] ? second : first;
  }

  std::vector<uint64_t> slots_;
  Unreported unreported_;
};

}  // namespace atolldb::region
