#pragma once
// Fetches what all partitions of one region have of something, such as keys, many partitions at a time.

#include <functional>

#include "client/client.h"
#include "crdt/base/placement.h"
#include "crdt/base/result.h"

namespace atolldb::tools {

using PageVisit = std::function<Status(region::Response&&)>;

// `op`: keys, those of `database`, or conflicts. Visits each page once, on the caller's thread, those of a
// partition in the order of their keys' hashes. The first error ends it.
Status walk_partitions(client::Client& client, const Placement& placement, RegionId region, region::Op op,
                       const PageVisit& visit, uint8_t database = 0);

}  // namespace atolldb::tools
