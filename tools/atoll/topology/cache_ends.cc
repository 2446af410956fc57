#include "tools/atoll/topology/cache_ends.h"

#include <algorithm>
#include <optional>
#include <set>
#include <vector>

#include "tools/atoll/base/clock.h"

namespace atolldb::tools {
namespace {

constexpr Duration kFencesArriveWithin = Duration::seconds(30), kLookForFencesEvery = Duration::millis(100);

std::vector<uint8_t> ending_caches(const topology::Topology& before, const topology::Topology& next) {
  std::vector<uint8_t> ending;
  for (const topology::DatabaseSettings& one : before.databases)
    if (one.cache_bytes_max > 0 && (next.cache_bytes_max(one.number) == 0 ||
                                    (!one.evicts_volatile && next.spares_keys_without_ttl(one.number))))
      ending.push_back(one.number);
  return ending;
}

// Nodes before version 0.8 have no fences that remove a whole key, and report no ranges.
bool any_reports(const Statuses& statuses, uint8_t database, const char* figure) {
  for (const auto& [node, status] : statuses)
    for (const auto& entry : status.value("databases", nlohmann::ordered_json::array()))
      if (entry.value("number", -1) == database && entry.contains("fenced_ranges") &&
          entry.value(figure, uint64_t{0}) > 0)
        return true;
  return false;
}

bool are_all_in_contact(const topology::Topology& file, const Statuses& statuses) {
  for (const auto& [node, status] : statuses) {
    for (const auto& peer : status.value("peers", nlohmann::ordered_json::object()))
      if (!peer.value("up", true)) return false;
    for (const auto& region : status.value("regions", nlohmann::ordered_json::object()))
      if (region.value("cut", false) && region.value("via", nlohmann::ordered_json::array()).empty())
        return false;
  }
  return std::ranges::all_of(file.nodes,
                             [&](const topology::Node& node) { return statuses.contains(node.number); });
}

// Returns whether each region has a node with this revision, and no answering node has an earlier revision.
bool has_reached_all_regions(const topology::Revision& now, const Statuses& statuses) {
  std::set<RegionId> missing;
  for (const topology::Node& node : now.file.nodes) missing.insert(node.region);
  for (const auto& [number, status] : statuses) {
    if (status.value("file_number", uint64_t{0}) < now.number) return false;
    if (const topology::Node* node = now.file.find(number)) missing.erase(node->region);
  }
  return missing.empty();
}

// Returns the age of the oldest update that some region has not acknowledged.
Duration longest_wait_for_region(const Statuses& statuses) {
  int64_t longest_ms = 0;
  for (const auto& [node, status] : statuses)
    for (const auto& region : status.value("regions", nlohmann::ordered_json::object()))
      longest_ms = std::max(longest_ms, region.value("unacknowledged_ms", int64_t{0}));
  return Duration::millis(longest_ms);
}

}  // namespace

std::string need_of_ending_caches(const topology::Revision& now, const topology::Topology& next,
                                  const Statuses& statuses) {
  for (const uint8_t database : ending_caches(now.file, next)) {
    const bool may_drop_ranges = any_reports(statuses, database, "fenced_ranges") ||
                                 any_reports(statuses, database, "partitions_over_fence_limit");
    if (may_drop_ranges ||
        (any_reports(statuses, database, "fenced_keys") && !are_all_in_contact(now.file, statuses)))
      return "the cache in database " + std::to_string(database) +
             " has fences that some region may lack, and they would discard writes that are made under the "
             "new "
             "setting: reconnect any absent region, bring back or remove the nodes that are down, and try "
             "again in "
             "a minute. Until then, use another database for data that must not be lost";
  }
  return {};
}

Status await_ends_of_caches(const KnownCluster& known, const topology::Topology& before,
                            const topology::Revision& now) {
  const std::vector<uint8_t> ending = ending_caches(before, now.file);
  if (ending.empty()) return ok();
  std::optional<Instant> adopted;  // No node has evicted under the old setting since then.
  for (const Instant end = monotonic_now() + kFencesArriveWithin; monotonic_now() < end;
       sleep_for(kLookForFencesEvery)) {
    const Instant asked = monotonic_now();
    const Statuses statuses = known.with(now.file).statuses();
    if (!has_reached_all_regions(now, statuses)) continue;
    const auto any_has = [&](const char* figure) {
      return std::ranges::any_of(ending,
                                 [&](uint8_t database) { return any_reports(statuses, database, figure); });
    };
    const bool have_arrived = adopted && longest_wait_for_region(statuses) < asked - *adopted;
    if (!any_has("fenced_ranges") && (have_arrived || !any_has("fenced_keys"))) return ok();
    if (!adopted) adopted = monotonic_now();
  }
  return {
      Errc::refused,
      "the setting is changed, but some region still lacks it or the fences of the former cache, which can "
      "discard new writes: treat database " +
          std::to_string(ending.front()) +
          " as a cache until `atoll status` shows that all regions have caught up"};
}

}  // namespace atolldb::tools
