#pragma once
// How the ports that are not ZeroMQ's are opened.

#include <string_view>

#include "crdt/base/result.h"
#include "topology/topology.h"

namespace atolldb::region {

// A socket that listens there, IPv4 as the topology's addresses are, and never blocks; the caller's. Errc::io
// with what is wrong and how to find out who has the port; `what` names the address in that message
// ("RESP").
Result<int> listen_at(const topology::Address& address, std::string_view what);

}  // namespace atolldb::region
