#pragma once
// The options with which commands choose the settings of databases.

#include <string>
#include <string_view>
#include <vector>

#include "topology/topology.h"

namespace CLI {
class App;
}

namespace atolldb::tools {

Result<uint8_t> parse_database_number(std::string_view text);
// Parses the size that --cache has named.
Result<uint64_t> parse_cache_option(std::string_view size, const Placement& placement, uint8_t database);

// Holds the options of a command that creates a cluster.
struct DatabaseChoice {
  std::vector<std::string> caches, deletes_win;

  // This object must live as long as the command.
  void add_options(CLI::App& command);
  Result<std::vector<topology::DatabaseSettings>> settings(const Placement& placement) const;
  // Fails if an option contradicts the cluster that `path` already holds.
  Status check_same(const topology::Topology& existing, const std::string& path) const;
  friend bool operator==(const DatabaseChoice&, const DatabaseChoice&) = default;
};

}  // namespace atolldb::tools
