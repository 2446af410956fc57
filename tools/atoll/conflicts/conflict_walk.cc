#include "tools/atoll/conflicts/conflict_walk.h"

#include <utility>

#include "tools/atoll/connect/partition_walk.h"

namespace atolldb::tools {

Result<bool> ConflictWalk::run(client::Client& client, const topology::Topology& topology, RegionId region,
                               const Visit& visit) {
  bool whole = true;
  const auto take = [&](region::Response&& page) -> Status {
    whole = whole && page.found;
    for (const Bytes& value : page.values) {
      auto entry = region::decode_conflict(value);
      if (!entry) return entry.error();
      visit(std::move(*entry));
    }
    return ok();
  };
  const Status walked = walk_partitions(client, topology.placement, region, region::Op::conflicts, take);
  if (!walked) return walked.error();
  return whole;
}

}  // namespace atolldb::tools
