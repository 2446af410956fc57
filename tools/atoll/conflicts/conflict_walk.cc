#include "tools/atoll/conflicts/conflict_walk.h"

#include <utility>

#include "region/request/request_revision.h"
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

topology::Revision ask_for_names(client::Client& client, const topology::Topology& file) {
  constexpr uint32_t kNamesWithinMs = 1'000;
  region::Request request;
  request.op = region::Op::file;
  request.deadline_ms = kNamesWithinMs;
  auto revision = region::decode_revision(client.call(std::move(request)).value);
  return revision ? *std::move(revision) : topology::Revision(file);
}

}  // namespace atolldb::tools
