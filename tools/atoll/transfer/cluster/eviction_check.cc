#include "tools/atoll/transfer/cluster/eviction_check.h"

#include <utility>

#include "region/services/diagnosis/databases.h"
#include "tools/atoll/base/clock.h"

namespace atolldb::tools::backup {

// A silent node may have evicted keys. A restarted node has forgotten its count, so the size counts, too.
bool EvictionCheck::ask(uint8_t database) {
  if (!file_) file_ = cluster_.latest_revision().file;  // A restore may have made the database a cache.
  const topology::Topology& file = *file_;
  if (file.cache_bytes_max(database) == 0) return false;
  if (evicting_[database] || monotonic_now() < next_question_) return evicting_[database];
  diagnosis::Reports reports;
  for (auto& [node, status] : cluster_.statuses()) reports.push_back(std::move(status));
  if (reports.size() < file.nodes.size()) evicting_.set();
  for (const diagnosis::DatabaseSummary& one : diagnosis::survey_databases(file.placement, reports))
    if (one.evicted + one.refused > 0 || one.bytes.value_or(UINT64_MAX) > one.settings.cache_bytes_max / 2)
      evicting_.set(one.settings.number);
  next_question_ = monotonic_now() + Duration::seconds(1);
  return evicting_[database];
}

}  // namespace atolldb::tools::backup
