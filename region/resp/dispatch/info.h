#pragma once
// INFO: the sections that clients and people look for in Redis, and one of our own.

#include <optional>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "region/resp/dispatch/session.h"

namespace atolldb::resp {

// Describes the port of a connection for INFO, HELLO and ROLE.
struct ShownPort {
  BytesView mode;
  uint16_t number = 0;
  std::optional<topology::Address> primary = {};  // This is set at the replica port.
  bool is_linked = true;                          // The replica port reaches a quorum.
};

// For those who may not see the node's state: what libraries look for when they connect, and for whoever has
// not signed in whether the node is ready.
std::string short_info(const region::Response& status, bool signed_in, const ShownPort& port);

// `status`: the answer to Op::status with the argument "keys". `sections`: lower case, none is "default".
// Each is shown once, in Redis' order; "default" leaves out what has a line for each command, "all" and
// "everything" do not.
std::string info_text(const Node& node, const region::Response& status, const std::vector<Bytes>& sections,
                      uint8_t database, const ShownPort& port);

}  // namespace atolldb::resp
