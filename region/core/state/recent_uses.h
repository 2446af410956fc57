#pragma once
// Remembers when this node's clients have last used the keys of caches (rule 106 of
// docs/internals/replication/caches.md). The table is lossy: a key takes the slot of any other key, which is
// then judged by its last write. A node without a cache allocates nothing.

#include <algorithm>
#include <bit>
#include <cstdint>
#include <vector>

namespace atolldb::region {

class RecentUses {
 public:
  void note(uint64_t key_hash, uint64_t now_ms, uint64_t cache_bytes) {
    const uint64_t wanted = std::clamp<uint64_t>(cache_bytes / kCacheBytesOfSlot, 1, kSlotsMax);
    if (slots_.size() < wanted) slots_.assign(std::bit_ceil(wanted), 0);
    slots_[key_hash & (slots_.size() - 1)] = now_ms << kTagBits | tag_of(key_hash);
  }
  // Returns 0 if no use is known.
  uint64_t last_ms(uint64_t key_hash) const {
    const uint64_t slot = slots_.empty() ? 0 : slots_[key_hash & (slots_.size() - 1)];
    return (slot & kTagMask) == tag_of(key_hash) ? slot >> kTagBits : 0;
  }

 private:
  static constexpr uint64_t kCacheBytesOfSlot = 32, kSlotsMax = 1U << 20;
  static constexpr uint64_t kTagBits = 16, kTagMask = (1U << kTagBits) - 1;
  static uint64_t tag_of(uint64_t key_hash) { return key_hash / kSlotsMax & kTagMask; }

  std::vector<uint64_t> slots_;
};

}  // namespace atolldb::region
