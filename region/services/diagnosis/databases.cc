#include "region/services/diagnosis/databases.h"

#include <algorithm>
#include <map>

#include "crdt/base/human_bytes.h"
#include "topology/databases.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

constexpr uint64_t kOverLimitToldAfterMs = 60'000, kDatabaseTroubleToldForMs = 600'000;
constexpr const char* kEndOutage =
    "reconnect any absent region, and bring back or remove the nodes that are down";

Json database_entry(const Json& node, uint8_t database) {
  if (const auto all = node.find("databases"); all != node.end())
    for (const Json& one : *all)
      if (one.value("number", -1) == database) return one;
  return Json::object();
}

std::optional<DatabaseSummary> summarize_database(const Placement& placement, const Reports& nodes,
                                                  uint8_t database) {
  struct Replicas {
    uint64_t count = 0, bytes = 0, fenced_keys = 0;
  };
  std::map<std::string, Replicas> regions;
  const bool is_whole = placement.is_whole(database);
  DatabaseSummary out;
  int64_t newest_file = -1;
  for (const Json& node : nodes) {
    if (!node.contains("databases")) continue;
    const Json entry = database_entry(node, database);
    const auto figure = [&entry](const char* name) { return entry.value(name, uint64_t{0}); };
    Replicas& replicas = regions[node.value("region", "")];
    // A node without an entry holds only empty replicas.
    replicas.count +=
        entry.empty() && !is_whole ? node.value("partitions", uint64_t{0}) : figure("partitions");
    replicas.bytes += figure("bytes");
    replicas.fenced_keys += figure("fenced_keys");
    out.evicted += figure("evicted");
    out.refused += figure("refused");
    out.hits += figure("hits");
    out.misses += figure("misses");
    out.fences_dropped += figure("fences_dropped");
    const int64_t file = node.value("file_number", int64_t{0});
    if (entry.empty() || file <= newest_file) continue;
    newest_file = file;
    out.settings = {database, figure("cache_bytes_max"), entry.value("deletes_win", false),
                    entry.value("evict", "") == "volatile"};
    out.key_bytes_max = figure("key_bytes_max");
  }
  if (newest_file < 0) return std::nullopt;
  const uint64_t partitions = is_whole ? 1 : placement.partitions;
  for (const auto& [name, replicas] : regions) {
    if (replicas.count == 0) continue;
    out.bytes = std::max(out.bytes.value_or(0), replicas.bytes * partitions / replicas.count);
    out.fenced_keys =
        std::max(out.fenced_keys, (replicas.fenced_keys * partitions + replicas.count - 1) / replicas.count);
  }
  return out;
}

}  // namespace

std::vector<DatabaseSummary> survey_databases(const Placement& placement, const Reports& nodes) {
  std::vector<DatabaseSummary> out;
  for (uint8_t database = 0; database < kDatabases; ++database)
    if (const auto summary = summarize_database(placement, nodes, database)) out.push_back(*summary);
  return out;
}

Json databases_json(const std::vector<DatabaseSummary>& databases) {
  Json out = Json::array();
  for (const DatabaseSummary& one : databases)
    out.push_back({{"number", one.settings.number},
                   {"cache_bytes_max", one.settings.cache_bytes_max},
                   {"deletes_win", one.settings.deletes_win},
                   {"policy", topology::redis_policy_of(one.settings)},
                   {"key_bytes_max", one.key_bytes_max},
                   {"bytes", one.bytes ? Json(*one.bytes) : Json()},
                   {"evicted", one.evicted},
                   {"refused", one.refused},
                   {"hits", one.hits},
                   {"misses", one.misses},
                   {"fenced_keys", one.fenced_keys},
                   {"fences_dropped", one.fences_dropped}});
  return out;
}

Lines find_database_troubles(const Placement& placement, const Reports& nodes) {
  Lines lines;
  for (const DatabaseSummary& summary : survey_databases(placement, nodes)) {
    const uint8_t database = summary.settings.number;
    std::set<std::string> over, dropping;
    bool has_oversized = false, has_refused = false, has_ranges = false, has_many_fences = false;
    for (const Json& node : nodes) {
      const Json entry = database_entry(node, database);
      const auto is_recent = [&entry](const char* age) {
        return entry.value(age, UINT64_MAX) < kDatabaseTroubleToldForMs;
      };
      if (entry.value("over_limit_ms", uint64_t{0}) >= kOverLimitToldAfterMs)
        over.insert(node.value("node", ""));
      if (is_recent("fences_dropped_age_ms")) dropping.insert(node.value("node", ""));
      has_oversized |= is_recent("oversized_age_ms");
      has_ranges |= entry.value("fenced_ranges", uint64_t{0}) > 0;
      has_many_fences |= entry.value("partitions_over_fence_limit", uint64_t{0}) > 0;
      has_refused |= is_recent("refused_age_ms");
    }
    const std::string name = "database " + std::to_string(database);
    const std::string enlarge = "raise the limit with `atoll topology " + name + " --cache SIZE`";
    const bool is_cache = summary.settings.cache_bytes_max > 0, spares = summary.settings.evicts_volatile;
    // Nodes before version 0.8 do not report this limit, and evict the keys that exceed a partition's share.
    const std::string key_limit = human_bytes(static_cast<double>(
        summary.key_bytes_max > 0
            ? summary.key_bytes_max
            : summary.settings.cache_bytes_max / (placement.is_whole(database) ? 1 : placement.partitions)));
    if (!over.empty())
      lines.push_back("the cache in " + name + " has been above its limit for over a minute on " +
                      joined(over) +
                      ": eviction takes time after the limit was lowered, and needs a write quorum. If the "
                      "cache does not shrink, start the stopped nodes, " +
                      (spares ? "delete keys without a TTL, " : "") + "or " + enlarge);
    if (has_oversized && is_cache)
      lines.push_back(
          "the cache in " + name +
          " has evicted keys in the last ten minutes that exceeded the limit for one key, which is " +
          key_limit + ": store smaller keys, or " + enlarge);
    if (has_refused && is_cache)
      lines.push_back("the cache in " + name +
                      " has refused writes with OOM in the last ten minutes: keep each key below " +
                      key_limit + (spares ? ", delete keys without a TTL or give them one" : "") + ", or " +
                      enlarge);
    if (has_ranges)
      lines.push_back(
          "the cache in " + name +
          " drops ranges of keys in all regions, because its fences have filled half of its size: " +
          kEndOutage + ", or " + enlarge);
    if (has_many_fences && spares)
      lines.push_back("the fences of the volatile cache in " + name +
                      " exceed half of its size, and grow for as long as a node or region is away: " +
                      kEndOutage + ". If the disks run short, `atoll topology " + name +
                      " --evict allkeys` bounds the fences, but lets the cache drop keys without a TTL");
    if (!dropping.empty())
      lines.push_back("some deletes in " + name + " may be undone by concurrent writes, because " +
                      joined(dropping) +
                      " had no room for their fences in the last ten minutes: give full disks more space, " +
                      kEndOutage + (is_cache ? ", or " + enlarge : ""));
  }
  return lines;
}

}  // namespace atolldb::diagnosis
