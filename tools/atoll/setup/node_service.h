#pragma once
// A node of this machine as `atoll node init` and `atoll node join` see it: its paths and its systemd
// service.

#include <cstdint>
#include <string>

#include "crdt/base/result.h"
#include "region/io/config/settings.h"
#include "region/io/os/descriptor.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/connect/instance.h"
#include "tools/atoll/setup/node_files.h"

namespace atolldb::tools {

struct NodeService {
  // Adds the options that set the fields other than `name`.
  void add_options(CLI::App& command);
  // Takes the paths and ports of a stretched cluster, unless the command line names others.
  void use_stretched_defaults(const CLI::App& command);
  const Instance& instance() const {
    return topology == kStretchedInstance.topology_file() ? kStretchedInstance : kUsualInstance;
  }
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
  void print_url(const topology::Node& node) const;
  void print_ports(const topology::Node& node) const;

  std::string name = "node-1";
  std::string topology = kUsualInstance.topology_file();
  std::string data = kUsualInstance.data();  // the parent of the node's data directory
  uint16_t base_port = kUsualInstance.base_port;
  std::string certificate, certificate_key;  // These are empty unless the command line names them.
};

// Returns "eu" for "eu-4".
inline std::string stem_of(const std::string& name) { return name.substr(0, name.rfind('-')); }
// Returns whether a process of this machine holds one of the node's ports.
bool is_listening(const topology::Node& node);
bool has_loopback_address(const topology::Node& node);

}  // namespace atolldb::tools
