#pragma once
// The options with which commands that create a cluster choose its placement.

#include <cstdint>
#include <string>

#include "crdt/base/placement.h"
#include "crdt/base/result.h"

namespace CLI {
class App;
}

namespace atolldb::tools {

// docs/operations/sizing.md gives the reasons for the number of partitions.
inline constexpr Placement kPlacementOfNewClusters{{}, 256, true, kUsualWholeDatabases};
inline constexpr Placement kPlacementOfStretchedClusters{{}, 16, true, UINT16_MAX};

// Returns indented lines that give the URL for a program that was written for one Redis server.
std::string advice_on_databases(const Placement& placement, const std::string& address, bool has_tls);

// An empty text or a 0 means that the option was not given.
struct PlacementChoice {
  std::string placement, whole;
  uint32_t partitions = 0;

  // This object must live as long as the command.
  void add_options(CLI::App& command);
  // Returns `usual` with the given options applied. Errc::invalid names the wrong option.
  Result<Placement> applied_to(Placement usual = kPlacementOfNewClusters) const;
  // Fails if an option contradicts the placement of the cluster that `path` already holds.
  Status check_same(const Placement& existing, const std::string& path) const;
};

}  // namespace atolldb::tools
