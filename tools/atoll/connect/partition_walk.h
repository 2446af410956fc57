#pragma once
// Fetches what all partitions of one region have of something, such as keys, many partitions at a time.

#include <functional>

#include "client/client.h"
#include "crdt/base/placement.h"
#include "crdt/base/result.h"

namespace atolldb::tools {

using PageVisit = std::function<Status(region::Response&&)>;

// `listing` asks for keys or conflicts, and has no cursor yet. Visits each page once, on the caller's thread,
// those of a partition in the order of their keys' hashes. The first error ends it.
Status walk_partitions(client::Client& client, const Placement& placement, RegionId region,
                       const region::Request& listing, const PageVisit& visit);

}  // namespace atolldb::tools
