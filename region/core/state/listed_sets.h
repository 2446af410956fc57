#pragma once
// Remembers the keys of volatile caches whose members a client has lately listed (rule 107 of
// docs/internals/replication/caches.md). An invalidation lists its tag set before it deletes the set, so the
// coordinator can tell such a key from an entry even if the key is absent. Work owns this object.

#include <cstdint>
#include <unordered_set>
#include <utility>

#include "region/request/request.h"
#include "topology/topology.h"

namespace atolldb::region {

// Returns whether the request lists a set or a sorted set of a volatile cache.
inline bool may_list_tag_set(const topology::Topology& topology, const Request& request) {
  return (request.op == Op::smembers || request.op == Op::zscan) &&
         topology.spares_keys_without_ttl(request.key.database());
}

class ListedSets {
 public:
  // The hashes are those of use_hash_of().
  void note(uint64_t hash) {
    if (newer_.size() == kRememberedMin) older_ = std::exchange(newer_, {});
    newer_.insert(hash);
  }
  bool contains(uint64_t hash) const { return newer_.contains(hash) || older_.contains(hash); }

 private:
  static constexpr size_t kRememberedMin = 32'768;

  std::unordered_set<uint64_t> newer_, older_;
};

}  // namespace atolldb::region
