#include "tools/atoll/conflicts/conflict_walk.h"

#include <algorithm>
#include <utility>

#include "region/request/request_settlement.h"
#include "tools/atoll/connect/partition_walk.h"

namespace atolldb::tools {

namespace {

Result<std::vector<region::ConflictEntry>> conflicts_of_page(const region::Response& page) {
  std::vector<region::ConflictEntry> entries;
  for (const Bytes& value : page.values) {
    auto entry = region::decode_conflict(value);
    if (!entry) return entry.error();
    entries.push_back(std::move(*entry));
  }
  return entries;
}

}  // namespace

Result<bool> ConflictWalk::run(client::Client& client, const topology::Topology& topology, RegionId region,
                               const Visit& visit) {
  bool whole = true;
  const auto take = [&](region::Response&& page) -> Status {
    whole = whole && page.found;
    auto entries = conflicts_of_page(page);
    if (!entries) return entries.error();
    for (region::ConflictEntry& entry : *entries) visit(std::move(entry));
    return ok();
  };
  const Status walked =
      walk_partitions(client, topology.placement, region, {.op = region::Op::conflicts}, take);
  if (!walked) return walked.error();
  return whole;
}

Status ConflictWalk::to_settle(const Cluster& cluster, const std::optional<Key>& key,
                               const VisitPage& visit) {
  const auto take = [&](region::Response&& page) -> Status {
    if (page.outcome != region::Outcome::done) return {page.code, page.message};
    if (Status known = region::check_can_settle(page); !known) return known;
    if (!page.found) return {Errc::unavailable, "the index of conflicts is being built; try again soon"};
    auto entries = conflicts_of_page(page);
    if (!entries) return entries.error();
    return visit(std::move(*entries));
  };
  region::Request listing{.op = region::Op::conflicts, .key = key.value_or(Key())};
  region::arg::ToSettle::set(listing, true);
  client::Client& client = cluster.client();
  if (key) return take(client.call(std::move(listing)));
  return walk_partitions(client, cluster.topology().placement, client.region(), listing, take);
}

Result<region::ConflictEntry> find_conflict_by_id(const Cluster& cluster, const std::string& id) {
  auto request = region::find_conflict(id);
  if (!request) return request.error();
  region::arg::WholeWinner::set(*request, true);
  std::vector<region::ConflictEntry> found;
  bool whole = true;
  for (Bytes next = request->args[0]; !next.empty();) {
    request->args[0] = std::move(next);
    region::Response page = cluster.client().call(region::Request(*request));
    if (page.outcome != region::Outcome::done) return Error{page.code, page.message};
    whole = whole && page.found;
    auto entries = conflicts_of_page(page);
    if (!entries) return entries.error();
    std::ranges::move(*entries, std::back_inserter(found));
    next = std::move(page.value);
  }
  if (found.size() > 1)
    return {Errc::invalid, "several conflicts begin with " + id + "; give more of the id"};
  if (found.size() == 1) return std::move(found.front());
  return {Errc::not_found,
          "there is no conflict " + id +
              (whole ? ": somebody has resolved it, or its journal has dropped it; atoll conflicts lists them"
                     : " yet: the index is being built, ask again soon")};
}

}  // namespace atolldb::tools
