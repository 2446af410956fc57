#pragma once
// A blocked Bloom filter (Putze, Sanders and Singler, 2007) of the heads of row keys. A test reads one cache
// line, and gives about one false positive in 750. The bits are stored (docs/internals/formats/lmdb.md).

#include <array>
#include <cstdint>
#include <memory>

#include "storage/interface/store.h"

namespace atolldb::storage {

inline BytesView head_of_row(BytesView row_key) { return row_key.substr(0, kKeyHeadBytes); }

class HeadFilter {
 public:
  static constexpr size_t kBlockWords = 4;
  struct alignas(kBlockWords * sizeof(uint64_t)) Block {
    std::array<uint64_t, kBlockWords> words{};
  };
  // A head is hashed once for all filters.
  struct Probe {
    explicit Probe(BytesView head);
    Block bits;
    uint32_t place = 0;
  };

  // This filter must not be used before another filter is assigned to it. Copies share their bits.
  HeadFilter() = default;
  // Makes an empty filter with room for the given number of heads.
  explicit HeadFilter(size_t heads) { allocate(heads / kHeadsPerBlock + 1); }
  // Restores a filter from its bytes(). Without any bytes, the filter passes every head.
  explicit HeadFilter(BytesView stored);

  void add(const Probe& probe);
  bool may_have(const Probe& probe) const {
    const auto &has = block_of(probe).words, &needs = probe.bits.words;
    return ((needs[0] & ~has[0]) | (needs[1] & ~has[1]) | (needs[2] & ~has[2]) | (needs[3] & ~has[3])) == 0;
  }
  BytesView bytes() const { return {reinterpret_cast<const char*>(blocks_.get()), count_ * sizeof(Block)}; }

 private:
  static constexpr size_t kHeadsPerBlock = 16;
  void allocate(size_t count);
  Block& block_of(const Probe& probe) const { return blocks_.get()[uint64_t{probe.place} * count_ >> 32]; }

  std::shared_ptr<Block> blocks_;  // the first of `count_` blocks
  size_t count_ = 0;
};

}  // namespace atolldb::storage
