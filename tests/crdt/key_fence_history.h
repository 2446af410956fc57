#pragma once
// Random histories of fences on real replicas (rule 107 of docs/internals/replication/caches.md). Three
// regions write keys of several types, and a fourth replica loses its disk now and then. Updates arrive in
// any order, by all merge paths and by syncs, while each replica forgets fences at its own pace.
//
// The oracle derives from the history which writes lack a fence. Each replica must hold what a replica
// without fences holds after merging only the other writes.

#include <cstdint>
#include <string>

namespace atolldb::crdt {

// Returns what has gone wrong, or an empty string.
std::string run_key_fence_history(uint64_t seed);

}  // namespace atolldb::crdt
