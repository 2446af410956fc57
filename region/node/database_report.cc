#include "region/node/database_report.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <numeric>

#include "region/core/fence_bounds.h"

namespace atolldb::node {

void DatabaseReport::tick() {
  const region::NodeState& state = node_.state();
  const Instant now = state.now.monotonic;
  if (now < next_) return;
  next_ = now + Duration::seconds(1);
  for (uint8_t database = 0; database < kDatabases; ++database) {
    History& history = histories_[database];
    history.oversized.note(state.work.counted.evicted_oversized[database], now);
    history.fences_dropped.note(state.work.counted.fences_dropped[database], now);
    history.refused.note(state.work.counted.cache_refusals[database], now);
    const region::CachePool& pool = state.work.caches.of_database[database];
    const bool is_over = pool.excess() > pool.bytes_max() / 10;
    history.over_since = is_over ? std::optional(history.over_since.value_or(now)) : std::nullopt;
  }
}

// Returns null for an unused database. Database 0 always has an entry, so that its metrics always exist.
nlohmann::json DatabaseReport::entry_of(uint8_t database, uint64_t fenced_keys) const {
  const region::NodeState& state = node_.state();
  const Placement& placement = state.topology.placement;
  uint64_t bytes = 0, measured = 0, ranges = 0, overfenced = 0;
  for (const auto& [id, partition] : node_.partitions()) {
    if (placement.is_whole(database) && placement.partition_of_whole(database) != id) continue;
    const auto size = partition->is_member() ? partition->data().database_bytes(database) : std::nullopt;
    bytes += size.value_or(0);
    measured += size ? 1 : 0;
    for (const auto& [range, fence] : partition->data().fences().ranges())
      ranges += range.database == database ? 1 : 0;
    overfenced += fenced_keys > 0 && region::has_too_many_fences(state, {id, database}) ? 1 : 0;
  }
  const auto& counts = state.work.counted;
  const region::Lookups& lookups = lookups_->at(database);
  const bool deletes_win = ((state.topology.fenced_databases() >> database) & 1) != 0;
  if (database != 0 && !deletes_win && bytes + fenced_keys + ranges + lookups.hits + lookups.misses == 0)
    return {};
  const History& history = histories_[database];
  const Instant now = state.now.monotonic;
  const Instant over_since = history.over_since.value_or(now);
  nlohmann::json out{{"number", database},
                     {"cache_bytes_max", state.topology.cache_bytes_max(database)},
                     {"deletes_win", deletes_win},
                     {"bytes", bytes},
                     {"partitions", measured},
                     {"over_limit_ms", (now - over_since).as_millis()},
                     {"evicted", counts.evicted[database]},
                     {"evicted_oversized", counts.evicted_oversized[database]},
                     {"refused", counts.cache_refusals[database]},
                     {"hits", lookups.hits},
                     {"misses", lookups.misses},
                     {"fenced_keys", fenced_keys},
                     {"fenced_ranges", ranges},
                     {"partitions_over_fence_limit", overfenced},
                     {"fences_dropped", counts.fences_dropped[database]}};
  if (state.topology.spares_keys_without_ttl(database)) out["evict"] = "volatile";
  if (const region::CachePool& pool = state.work.caches.of_database[database]; pool.share > 0)
    out["key_bytes_max"] = pool.key_bytes_max;
  if (history.refused.count > 0) out["refused_age_ms"] = (now - history.refused.at).as_millis();
  if (history.oversized.count > 0) out["oversized_age_ms"] = (now - history.oversized.at).as_millis();
  if (history.fences_dropped.count > 0)
    out["fences_dropped_age_ms"] = (now - history.fences_dropped.at).as_millis();
  return out;
}

void DatabaseReport::add_to_status(nlohmann::json& status) const {
  const region::NodeState& state = node_.state();
  std::array<uint64_t, kDatabases> fenced{};
  for (const auto& [scope, tally] : state.held.fences.scopes()) fenced.at(scope.second) += tally.keys;
  const auto sum = [](const auto& counts) { return std::reduce(counts.begin(), counts.end()); };
  status["evicted"] = sum(state.work.counted.evicted);
  status["fenced_keys"] = sum(fenced);
  status["fences_dropped"] = sum(state.work.counted.fences_dropped);
  nlohmann::json& databases = status["databases"] = nlohmann::json::array();
  for (uint8_t database = 0; database < kDatabases; ++database)
    if (nlohmann::json entry = entry_of(database, fenced[database]); !entry.is_null())
      databases.push_back(std::move(entry));
}

nlohmann::json partition_sizes_json(const region::Node& node) {
  nlohmann::json out = nlohmann::json::object();
  for (const auto& [id, partition] : node.partitions()) {
    if (!partition->is_member() || !partition->data().database_bytes(0)) continue;
    std::vector<uint64_t> sizes(kDatabases);
    for (uint8_t database = 0; database < kDatabases; ++database)
      sizes[database] = partition->data().database_bytes(database).value_or(0);
    while (!sizes.empty() && sizes.back() == 0) sizes.pop_back();
    out[std::to_string(raw(id))] = sizes;
  }
  return out;
}

}  // namespace atolldb::node
