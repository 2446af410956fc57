#include "tools/atoll/topology/database_reports.h"

#include <algorithm>
#include <iostream>
#include <map>

#include "crdt/base/human_bytes.h"
#include "tools/atoll/base/table.h"
#include "topology/databases.h"
#include "topology/ring.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

std::string rounded_size(uint64_t bytes) { return human_bytes(static_cast<double>(bytes)); }

// Returns the database's size in the largest replica of each partition that some node has measured.
std::map<std::string, uint64_t> partition_sizes(const std::vector<NodeAnswer>& digests, uint8_t database) {
  std::map<std::string, uint64_t> out;
  for (const NodeAnswer& answer : digests) {
    if (!answer.response || !answer.done()) continue;
    const auto report = nlohmann::json::parse(answer.response->value, nullptr, false);
    if (!report.contains("sizes")) continue;
    for (const auto& [partition, sizes] : report["sizes"].items())
      out[partition] =
          std::max<uint64_t>(out[partition], database < sizes.size() ? sizes[database].get<uint64_t>() : 0);
  }
  return out;
}

std::string describe_eviction(const topology::Topology& next, uint8_t database,
                              const std::map<std::string, uint64_t>& sizes) {
  const Placement& placement = next.placement;
  const uint64_t share = next.cache_share(database), limit = next.cache_bytes_max(database);
  // Each node evicts from its own partitions, so the region with the most uneven nodes evicts the most.
  uint64_t total = 0, excess = 0;
  for (const auto& [partition, bytes] : sizes) total += bytes;
  for (const topology::Region& region : next.regions) {
    if (region.nodes.empty()) continue;
    std::map<NodeNumber, std::pair<uint64_t, uint64_t>> pools;  // the size and the limit
    const std::vector<NodeNumber> coordinators = topology::preferred_coordinators(next, region.id);
    for (size_t id = 0; id < coordinators.size(); ++id) {
      if (!placement.may_hold(PartitionId{static_cast<uint16_t>(id)}, database)) continue;
      auto& [bytes, bytes_max] = pools[coordinators[id]];
      if (const auto size = sizes.find(std::to_string(id)); size != sizes.end()) bytes += size->second;
      bytes_max += share;
    }
    uint64_t in_region = 0;
    for (const auto& [node, pool] : pools) in_region += pool.first - std::min(pool.first, pool.second);
    excess = std::max(excess, in_region);
  }
  const bool is_known = placement.is_whole(database)
                            ? sizes.contains(std::to_string(raw(placement.partition_of_whole(database))))
                            : sizes.size() == placement.partitions;
  const std::string name = "database " + std::to_string(database),
                    cache = "a cache of " + topology::exact_size(limit);
  if (excess == 0)
    return is_known ? ""
                    : cache + " may evict data from " + name +
                          ", whose size is unknown, because nodes do not answer or are still measuring it";
  return cache + " evicts " +
         (next.spares_keys_without_ttl(database) ? "up to "
          : is_known                             ? "about "
                                                 : "at least ") +
         rounded_size(excess) + " of the " + rounded_size(total) + " in " + name + ", in all regions" +
         (total > limit ? "" : ", because each node may hold only its part of the cache");
}

}  // namespace

void print_databases(const std::vector<diagnosis::DatabaseSummary>& databases) {
  std::vector<Table::Column> columns{{"database"}, {"setting"}};
  for (const char* name : {"size", "limit", "evicted", "hit rate", "fenced keys", "fences dropped"})
    columns.push_back({name, Table::Align::right});
  Table table(columns);
  for (const diagnosis::DatabaseSummary& one : databases) {
    const uint64_t reads = one.hits + one.misses, limit = one.settings.cache_bytes_max;
    table.add({std::to_string(one.settings.number),
               limit > 0 ? (one.settings.evicts_volatile ? "volatile cache" : "cache")
                         : topology::describe_database(one.settings),
               one.bytes ? rounded_size(*one.bytes) : "-", limit > 0 ? rounded_size(limit) : "-",
               std::to_string(one.evicted),
               reads > 0 ? std::to_string((100 * one.hits + reads / 2) / reads) + " %" : "-",
               std::to_string(one.fenced_keys), std::to_string(one.fences_dropped)});
  }
  table.print(std::cout);
}

Status list_databases(const KnownCluster& known, std::optional<uint8_t> only, bool prints_json) {
  const auto now = known.ask_revision();
  if (!now) return now.error();
  diagnosis::Reports reports;
  for (auto& [node, status] : known.with(now->with_leaving()).statuses())
    reports.push_back(std::move(status));
  if (Status allowed = reports.empty() ? known.check_may_see_statuses() : ok(); !allowed) return allowed;
  const auto reported = diagnosis::survey_databases(now->file.placement, reports);
  std::vector<diagnosis::DatabaseSummary> shown;
  for (uint8_t database = 0; database < kDatabases; ++database) {
    const auto found =
        std::ranges::find(reported, database, [](const auto& one) { return one.settings.number; });
    auto summary = found == reported.end() ? diagnosis::DatabaseSummary() : *found;
    summary.settings = topology::settings_of(now->file, database);
    if (only ? only == database : found != reported.end() || summary.settings.deletes_win)
      shown.push_back(summary);
  }
  if (prints_json)
    std::cout << diagnosis::Json{{"databases", diagnosis::databases_json(shown)}}.dump() << "\n";
  else
    print_databases(shown);
  return ok();
}

std::vector<std::string> find_evictions(const KnownCluster& known, const topology::Revision& now,
                                        const topology::Topology& next) {
  std::vector<std::string> sentences;
  std::vector<NodeAnswer> digests;
  for (const topology::DatabaseSettings& one : next.databases) {
    const uint64_t before = now.file.cache_bytes_max(one.number);
    const bool spares_fewer = now.file.spares_keys_without_ttl(one.number) && !one.evicts_volatile;
    if (one.cache_bytes_max == 0 || (before > 0 && before <= one.cache_bytes_max && !spares_fewer)) continue;
    if (digests.empty()) digests = known.with(now.with_leaving()).ask_all({.op = region::Op::digest});
    std::string sentence = describe_eviction(next, one.number, partition_sizes(digests, one.number));
    if (!sentence.empty()) sentences.push_back(std::move(sentence));
  }
  return sentences;
}

}  // namespace atolldb::tools
