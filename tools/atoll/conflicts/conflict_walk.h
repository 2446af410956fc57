#pragma once
// Fetches the conflicts of all partitions from one region, many partitions at a time.

#include <functional>
#include <optional>
#include <vector>

#include "client/client.h"
#include "crdt/base/result.h"
#include "region/request/request_conflict.h"
#include "tools/atoll/connect/cluster.h"
#include "topology/revision.h"

namespace atolldb::tools {

struct ConflictWalk {
  using Visit = std::function<void(region::ConflictEntry&&)>;

  // Visits each conflict once, those of a partition in the order of their keys' hashes. Returns whether the
  // nodes' indexes are whole; while they are being built, some conflicts may be missing.
  static Result<bool> run(client::Client& client, const topology::Topology& topology, RegionId region,
                          const Visit& visit);

  // Visits the pages of all conflicts, or of one key's, as arg::ToSettle lists them. Fails if a node knows no
  // settlements, or if its index is being built. The first error of `visit` ends the walk.
  using VisitPage = std::function<Status(std::vector<region::ConflictEntry>&&)>;
  static Status to_settle(const Cluster& cluster, const std::optional<Key>& key, const VisitPage& visit);
};

// Fetches the conflict whose id begins with `id`, including its whole values.
Result<region::ConflictEntry> find_conflict_by_id(const Cluster& cluster, const std::string& id);

}  // namespace atolldb::tools
