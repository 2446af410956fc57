#include "storage/tables/head_filter.h"

#include <xxhash.h>

#include <algorithm>
#include <vector>

namespace atolldb::storage {

HeadFilter::Probe::Probe(BytesView head) {
  const XXH128_hash_t hash = XXH3_128bits(head.data(), head.size());
  place = static_cast<uint32_t>(hash.high64);
  for (size_t i = 0; i < 2 * kBlockWords; ++i) bits.words[i / 2] |= uint64_t{1} << (hash.low64 >> 6 * i & 63);
}

HeadFilter::HeadFilter(BytesView stored) {
  allocate(std::max<size_t>(stored.size() / sizeof(Block), 1));
  blocks_->words.fill(UINT64_MAX);
  stored.copy(reinterpret_cast<char*>(blocks_.get()), count_ * sizeof(Block));
}

void HeadFilter::allocate(size_t count) {
  const auto owner = std::make_shared<std::vector<Block>>(count);
  blocks_ = {owner, owner->data()};
  count_ = count;
}

void HeadFilter::add(const Probe& probe) {
  Block& block = block_of(probe);
  for (size_t i = 0; i < kBlockWords; ++i) block.words[i] |= probe.bits.words[i];
}

}  // namespace atolldb::storage
