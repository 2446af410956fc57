#pragma once
// A node of this machine as `atoll node init` and `atoll node join` see it: its paths and its systemd
// service.

#include <cstdint>
#include <string>

#include "crdt/base/result.h"
#include "region/io/config/settings.h"
#include "region/io/os/descriptor.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/setup/node_files.h"

namespace atolldb::tools {

inline constexpr const char* kUnitTopology = "/etc/atoll/topology.toml";
inline constexpr const char* kUnitData = "/var/lib/atoll";

struct NodeService {
  // Adds the options that set the fields other than `name`.
  void add_options(CLI::App& command);
  NodeFiles files() const { return {topology, data + "/" + name}; }
  // Returns `usual`, with the files that the command line names.
  region::Settings::Tls tls(region::Settings::Tls usual) const;
  // Serializes the commands that set up nodes on this machine, until the descriptor is closed.
  Result<Descriptor> lock() const;
  // Checks that the node could listen at its addresses.
  Status check_ports(const topology::Node& node) const;

  // Returns whether systemd is running and the paths are those of the package's unit.
  bool has_unit() const;
  std::string daemon_command() const;
  // Starts and enables the unit. Without a unit, this prints the command that starts the node.
  Status start() const;
  // Stops and disables the unit, if there is one.
  void stop() const;
  void print_ports(const topology::Node& node) const;

  std::string name = "node-1";
  std::string topology = kUnitTopology;
  std::string data = kUnitData;  // the parent of the node's data directory
  uint16_t base_port = 7000;
  std::string certificate, certificate_key;  // These are empty unless the command line names them.
};

// Returns whether a process of this machine holds one of the node's ports.
bool is_listening(const topology::Node& node);
bool has_loopback_address(const topology::Node& node);

}  // namespace atolldb::tools
