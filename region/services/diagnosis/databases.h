#pragma once
// Combines what the nodes report about each database, and finds the troubles of caches and fences.

#include <optional>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

struct DatabaseSummary {
  topology::DatabaseSettings settings;
  // These two describe one copy, in the region that has the most. They are estimates while nodes are missing.
  std::optional<uint64_t> bytes = {};
  uint64_t fenced_keys = 0;
  // These counters are sums over the running nodes.
  uint64_t evicted = 0, hits = 0, misses = 0, fences_dropped = 0, refused = 0;
  uint64_t key_bytes_max = 0;  // This is 0 unless the database is a cache.
};

// Returns the databases that have a setting or are in use, sorted by number.
std::vector<DatabaseSummary> survey_databases(const Placement& placement, const Reports& nodes);
Json databases_json(const std::vector<DatabaseSummary>& databases);
// Names the caches that stay above their limit or have lately met oversized keys or refused writes, and the
// databases whose fences have no room.
Lines find_database_troubles(const Placement& placement, const Reports& nodes);

}  // namespace atolldb::diagnosis
