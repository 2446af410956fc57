#pragma once
// Keeps this node's pool of each cache within its size (rule 106 of docs/internals/replication/caches.md). It
// decides when to evict, and compares keys across the pool's partitions. Each partition's Evictions makes the
// updates. All state lies in Work::caches, and every call does bounded work.

#include <functional>
#include <utility>
#include <vector>

#include "region/core/coordinator/coordinator.h"

namespace atolldb::region {

class CacheEvictor {
 public:
  // `wake` gets each partition that may have changed.
  CacheEvictor(const NodeState& node, Work& work, const Partitions& partitions,
               std::function<void(Partition&)> wake)
      : node_(node), work_(work), partitions_(partitions), wake_(std::move(wake)) {}

  // A client is about to write the key. If the background steps have fallen behind, the write pays for them.
  void before_write(Coordinator& coordinator, KeyView key);
  // Takes a background step. It frees more than the caches have grown, and spends `unearned` evictions beyond
  // that.
  void step(size_t& unearned);

 private:
  struct Sample {
    std::vector<EvictionSample::Candidate> candidates;
    bool has_all_keys = false;
  };

  CachePool& pool_of(uint8_t database) const { return work_.caches.of_database[database]; }
  Evictions* evictions_of(PartitionId id) const;
  bool is_pooled(const Partition& partition) const;
  uint64_t fewest_partitions();
  void measure_pool(uint8_t database);
  void measure(const Partition& partition, uint8_t database, uint64_t& size);
  bool awaits_other_regions(const CachePool& pool) const;
  void shrink(uint8_t database, size_t& unearned, bool only_finishes = false);
  Partition* continue_erasing(uint8_t database);
  Partition* evict_next(uint8_t database);
  Sample take_sample(uint8_t database);

  const NodeState& node_;
  Work& work_;
  const Partitions& partitions_;
  const std::function<void(Partition&)> wake_;
};

}  // namespace atolldb::region
