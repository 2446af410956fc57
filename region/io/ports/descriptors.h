#pragma once
// File descriptors: how many this process may have open, and how many of these the connections of clients may
// take. The store opens files and other nodes connect for as long as the node runs, and a store that cannot
// open a file ends the node: what they need is kept for them.
//
// ZeroMQ takes connections of the client port by itself, without asking: these are not bounded here.

#include <cstddef>

#include "region/io/ports/http_server.h"
#include "region/io/ports/resp_server.h"

namespace atolldb::region {

// Raises the limit as far as the system lets this process. Returns what it is now.
size_t raise_descriptor_limit();

struct DoorLimits {
  RespLimits resp;
  HttpLimits http;
  size_t descriptors_max = SIZE_MAX;  // that may be open when a C++ client is accepted
  bool lowered = false;               // fewer connections than with descriptors enough
};

// Of a node in a cluster of so many, with so many descriptors for everything.
DoorLimits door_limits(size_t descriptors, size_t nodes);

}  // namespace atolldb::region
