#pragma once
// The address at which a node listens if the topology gives it a host name. An orchestrator may publish that
// name only after the node has started, and name servers may still return the address of the node's previous
// container. The node therefore waits until its name leads to this machine. While the name does not
// resolve, the node uses its last working address, provided that this machine still has that address.

#include <optional>

#include "crdt/base/log.h"
#include "crdt/base/result.h"
#include "crdt/base/time.h"
#include "region/io/config/settings.h"
#include "region/io/os/signals.h"
#include "topology/topology.h"
#include "topology/working_addresses.h"

namespace atolldb::region {

// Returns `listen`, in which every port without an address of its own has the number that the node's name
// stands for. All ports thus agree, even if name servers do not. Blocks for about `most`, and not at all if
// no port depends on a name. Returns nothing if a signal has asked the node to stop. Errc::io: the time is
// over.
Result<std::optional<Settings::Listen>> await_own_address(Settings::Listen listen, const topology::Node& self,
                                                          topology::WorkingAddresses& working, Duration most,
                                                          Signals& signals, EventLog& log);

// Logs a warning if the node listens at a loopback address while other nodes are on other machines.
void warn_of_loopback(const Settings::Listen& listen, const topology::Topology& cluster,
                      const topology::Node& self, const topology::WorkingAddresses& working, EventLog& log);

}  // namespace atolldb::region
