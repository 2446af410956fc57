#pragma once
// Ports that a node could not listen on, found out before anything is written for it.

#include <span>
#include <string>

#include "topology/topology.h"

namespace atolldb::tools {

// "7001 (RESP of eu-1), 9001 (peers of eu-1)": those that somebody else holds. "": none.
std::string ports_in_use(std::span<const topology::Node* const> nodes);

// False: no interface of this machine has the address.
bool is_own_address(const std::string& host);

}  // namespace atolldb::tools
