#pragma once
// Ports that a node could not listen on, found out before anything is written for it.

#include <optional>
#include <span>
#include <string>

#include "topology/topology.h"

namespace atolldb::tools {

// "7001 (RESP of eu-1), 9001 (peers of eu-1)": those that somebody else holds. "": none.
std::string ports_in_use(std::span<const topology::Node* const> nodes);

// Returns whether the node's Redis port plus `offset` is a valid port number.
bool has_room_for_port(const topology::Node& node, uint16_t offset);
// Returns whether a process on this machine holds that port. Requires: has_room_for_port().
bool is_port_taken(const topology::Node& node, uint16_t offset);
// Returns where cluster clients reach the node, or nothing if the settings file opens no cluster port.
std::optional<topology::Address> announced_cluster_port(const std::string& settings,
                                                        const topology::Node& node);

// Does the same for the Sentinel port.
std::optional<topology::Address> announced_sentinel_port(const std::string& settings,
                                                         const topology::Node& node);

// False: no interface of this machine has the address.
bool is_own_address(const std::string& host);

}  // namespace atolldb::tools
