#pragma once
// Joins what the nodes at both ends report about the replication from one region to another.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

// Describes one direction of a link. A figure is absent if no node that knows it has answered.
struct RegionLink {
  std::string from, to;
  bool is_connected = true;  // Each end that has answered hears the other end.
  bool is_cut = false;
  std::string via;      // These regions relay the traffic.
  uint64_t lag_ms = 0;  // This is the age of the oldest write of `from` that `to` may lack.
  std::optional<uint64_t> round_trip_ms;
  std::optional<uint64_t> waiting_updates;
  std::optional<std::string> limit;  // "none", "link" or "receiver"
};

// Returns both directions of each link that a node reports on, ordered by the regions' names.
std::vector<RegionLink> survey_links(const Reports& nodes);
// Returns "up", "via" with the relaying regions, "cut" or "down".
std::string state_of(const RegionLink& link);
Json links_json(const std::vector<RegionLink>& links);

}  // namespace atolldb::diagnosis
