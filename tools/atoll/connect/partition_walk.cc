#include "tools/atoll/connect/partition_walk.h"

#include "crdt/base/big_endian.h"
#include "region/request/refusals.h"
#include "tools/atoll/connect/calls.h"

namespace atolldb::tools {
namespace {

constexpr uint32_t kPartitionsAtOnce = 64;
constexpr uint32_t kDeadlineMs = 10'000;

Bytes first_place(const Placement& placement, uint32_t partition) {
  Bytes out;
  append_big_endian(out, placement.first_hash(partition));
  return out;
}

Error why(const region::Response& response) {
  const bool older = region::is_unknown_operation(response);
  return {response.code,
          older ? "a node runs a version that does not list them: upgrade it first" : response.message};
}

}  // namespace

Status walk_partitions(client::Client& client, const Placement& placement, RegionId region,
                       const region::Request& listing, const PageVisit& visit) {
  Calls calls(client);
  const std::function<void(uint32_t, const Bytes&)> ask = [&](uint32_t partition, const Bytes& place) {
    region::Request request = listing;
    request.args = {place};
    request.deadline_ms = kDeadlineMs;
    calls.start(std::move(request), region, [&, partition](region::Response&& page) -> Status {
      if (page.outcome != region::Outcome::done) return why(page);
      const BytesView next = page.value;
      if (!next.empty() && raw(placement.partition_of(read_big_endian(next.substr(0, 8)))) == partition)
        ask(partition, page.value);
      return visit(std::move(page));
    });
  };
  for (uint32_t partition = 0; partition < placement.partitions; ++partition) {
    if (Status ran = calls.run_until_at_most(kPartitionsAtOnce - 1); !ran) return ran;
    ask(partition, first_place(placement, partition));
  }
  return calls.run_until_at_most(0);
}

}  // namespace atolldb::tools
