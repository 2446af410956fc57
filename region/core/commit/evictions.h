#pragma once
// Keeps each cache within its share of one partition, by ordinary deletes that wait for no other region (rule
// 106 of docs/internals/replication/caches.md). The Coordinator owns this object. Every call does bounded
// work.

#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "region/core/commit/eviction_sample.h"
#include "region/core/commit/write_path.h"

namespace atolldb::region {

class Evictions {
 public:
  Evictions(Term& term, WritePath& writes, Committer& committer, std::function<bool(KeyView)> is_locked)
      : term_(term), writes_(writes), committer_(committer), is_locked_(std::move(is_locked)) {}

  // A client is about to write the key. If the background steps have fallen behind, the write pays for them.
  void before_write(KeyView key);
  // Takes a background step. It frees more than the caches have grown, and spends `unearned` evictions beyond
  // that. Returns whether the partition may have changed.
  bool step(size_t& unearned);

 private:
  struct Cache {
    EvictionSample sample;
    std::optional<uint64_t> seen_bytes;  // This was the size at the end of the previous call.
    uint64_t owed_bytes = 0;
    uint64_t fruitful_round = 0;    // A key was last evicted in this round of the samples.
    std::optional<Key> unfinished;  // This key needs further updates.
    uint64_t victim_bytes = 0;      // The updates so far have freed this much of that key.
    bool has_deleted = false;       // Its value is gone, and a new value must stay.
    Instant written{INT64_MIN / 2}, rests_until{INT64_MIN};
    std::optional<Instant> over_since;
  };

  uint64_t bytes_of(uint8_t database) const {
    return term_.partition.data().database_bytes(database).value_or(0);
  }
  bool may_evict(const Cache& cache) const;
  uint64_t note_growth(uint8_t database, Cache& cache) const;
  void shrink(uint8_t database, Cache& cache, size_t& unearned);
  void evict_next(uint8_t database, Cache& cache);
  bool evict(const Key& key, Cache& cache, uint64_t estimated_bytes);

  Term& term_;
  WritePath& writes_;
  Committer& committer_;
  const std::function<bool(KeyView)> is_locked_;
  std::map<uint8_t, Cache> caches_;
};

}  // namespace atolldb::region
