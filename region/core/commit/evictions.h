#pragma once
// Evicts the keys of one partition, by deletes that wait for no other region (rule 106 of
// docs/internals/replication/caches.md). CacheEvictor chooses the keys. The Coordinator owns this object.
// Every call does bounded work.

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

  enum class Outcome : uint8_t { evicted, busy, kept };

  bool may_evict() const;
  EvictionSample& sample_of(uint8_t database) { return caches_[database].sample; }
  // Commits the key's first update. Requires: may_evict().
  Outcome evict(const EvictionSample::Candidate& candidate);
  // Returns whether a deleted key of the database still has rows here.
  bool is_erasing(uint8_t database) const;
  // Erases some of those rows, and returns false if there was nothing to do. Requires: may_evict().
  bool continue_erasing(uint8_t database);

 private:
  struct Cache {
    EvictionSample sample;
    std::optional<Key> unfinished;  // This key needs further updates.
    uint64_t victim_bytes = 0;      // The updates so far have freed this much of that key.
    bool has_deleted = false;       // Its value is gone, and a new value must stay.
  };

  uint64_t bytes_of(uint8_t database) const {
    return term_.partition.data().database_bytes(database).value_or(0);
  }
  bool is_sweeping(uint8_t database) const;
  bool is_spared(KeyView key) const;
  bool evict(const Key& key, Cache& cache, uint64_t estimated_bytes);

  Term& term_;
  WritePath& writes_;
  Committer& committer_;
  const std::function<bool(KeyView)> is_locked_;
  std::map<uint8_t, Cache> caches_;
};

}  // namespace atolldb::region
