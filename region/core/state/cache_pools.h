#pragma once
// A node's part of each cache (rule 106 of docs/internals/replication/caches.md). The partitions that a node
// coordinates form a *pool*, whose size is the sum of their shares. Work owns the pools, and CacheEvictor
// keeps them current.

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/base/time.h"

namespace atolldb::region {

struct CachePool {
  uint64_t share = 0;                     // This is 0 unless the database is a cache.
  uint64_t key_bytes_max = UINT64_MAX;    // No write takes a key beyond this size.
  std::map<PartitionId, uint64_t> sizes;  // the latest known size of each partition of the pool
  uint64_t bytes = 0;                     // the sum of `sizes`
  uint64_t owed_bytes = 0;                // Growth has earned evictions of this size.
  std::set<PartitionId> unfinished;       // These partitions are still erasing a key.
  PartitionId sampled{};                  // The next sample begins in this partition.
  // So many samples in a row have found nothing to evict, not even a key that is only busy.
  uint64_t vain_samples = 0;
  Instant written{INT64_MIN / 2}, refused{INT64_MIN / 2}, rests_until{INT64_MIN};
  std::optional<Instant> over_since;

  uint64_t bytes_max() const { return share * sizes.size(); }
  uint64_t excess() const { return bytes > bytes_max() ? bytes - bytes_max() : 0; }
  // Returns whether the background steps have fallen behind, so that writes have to evict.
  bool is_behind() const { return excess() > bytes_max() / 20; }
  bool is_stuck() const { return vain_samples > 0 && is_behind(); }
};

struct CachePools {
  std::array<CachePool, kDatabases> of_database;
  // In this revision of the topology, every node that leads any partition leads at least this many.
  uint64_t revision = UINT64_MAX, fewest_partitions = 1;
};

}  // namespace atolldb::region
