#pragma once
// Shows the settings and sizes of databases, and predicts what a new limit would evict.

#include <optional>
#include <string>
#include <vector>

#include "region/services/diagnosis/databases.h"
#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools {

void print_databases(const std::vector<diagnosis::DatabaseSummary>& databases);
// Prints one database, or else all databases that have a setting or are in use.
Status list_databases(const KnownCluster& known, std::optional<uint8_t> only, bool prints_json);

// Returns a sentence for each database from which `next` would evict data, or may do so for all that the
// nodes of `now` can tell.
std::vector<std::string> find_evictions(const KnownCluster& known, const topology::Revision& now,
                                        const topology::Topology& next);

}  // namespace atolldb::tools
