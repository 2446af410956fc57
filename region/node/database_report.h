#pragma once
// Reports the size, evictions and fences of each database (docs/internals/formats/reports.md), and remembers
// when the troubles of a database began or last occurred.

#include <array>
#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <utility>

#include "region/core/node.h"
#include "region/request/lookups.h"

namespace atolldb::node {

class DatabaseReport {
 public:
  DatabaseReport(const region::Node& node, std::shared_ptr<const region::LookupsByDatabase> lookups)
      : node_(node), lookups_(std::move(lookups)) {}

  // Samples the sizes and counters once a second.
  void tick();
  void add_to_status(nlohmann::json& status) const;

 private:
  struct Rise {
    uint64_t count = 0;
    Instant at;  // The counter was first seen with this count then.

    void note(uint64_t latest, Instant now) {
      if (std::exchange(count, latest) != latest) at = now;
    }
  };
  struct History {
    Rise oversized, refused, fences_dropped;
    std::optional<Instant> over_since;  // The node's pool is above 110 % of its size.
  };

  nlohmann::json entry_of(uint8_t database, uint64_t fenced_keys) const;

  const region::Node& node_;
  const std::shared_ptr<const region::LookupsByDatabase> lookups_;
  std::array<History, kDatabases> histories_;
  Instant next_{INT64_MIN};
};

// Maps each measured replica to the sizes of its databases, without trailing zeros.
nlohmann::json partition_sizes_json(const region::Node& node);

}  // namespace atolldb::node
