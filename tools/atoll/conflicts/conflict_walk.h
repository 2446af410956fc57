#pragma once
// Fetches the conflicts of all partitions from one region, many partitions at a time.

#include <functional>

#include "client/client.h"
#include "crdt/base/result.h"
#include "region/request/request_conflict.h"
#include "topology/revision.h"

namespace atolldb::tools {

struct ConflictWalk {
  using Visit = std::function<void(region::ConflictEntry&&)>;

  // Visits each conflict once, those of a partition in the order of their keys' hashes. Returns whether the
  // nodes' indexes are whole; while they are being built, some conflicts may be missing.
  static Result<bool> run(client::Client& client, const topology::Topology& topology, RegionId region,
                          const Visit& visit);
};

}  // namespace atolldb::tools
