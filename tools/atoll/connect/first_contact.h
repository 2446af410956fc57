#pragma once
// Sends a request to nodes before the cluster's current topology is known. Every node accepts a CURVE
// handshake for the cluster's key as well as for its own, so a credential authenticates any node, including
// a node that has joined since. A caller with a key never falls back to an unencrypted connection.

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"
#include "crdt/base/time.h"
#include "region/request/request.h"
#include "tools/atoll/connect/credential.h"
#include "topology/revision.h"

namespace atolldb::tools {

class KnownCluster;

inline constexpr uint16_t kDefaultClientPort = 10000;

// Parses HOST, HOST:PORT or [IPV6]:PORT. The port is the node's client port.
Result<topology::Address> parse_node_address(std::string_view text);

struct Contact {
  topology::Address address;
  std::string public_key;  // the key of the node or of its cluster
};
// Given a response, returns how much longer it is worth waiting for the other nodes.
using Patience = std::function<Duration(const region::Response&)>;

// Sends the request to all contacts at once, without encryption if `secret_key` is empty. A contact fails
// with Errc::unavailable if it cannot be reached, Errc::refused if the handshake fails, Errc::forbidden if it
// refuses the key, and Errc::timeout if the request may have arrived.
std::vector<Result<region::Response>> call_contacts(const std::vector<Contact>& contacts,
                                                    const std::string& secret_key, region::Request request,
                                                    bool by_slots, const Patience& patience = {});

// Calls one node of the credential's cluster. The messages of errors say what to do.
Result<region::Response> call_address(const topology::Address& address, const Credential& credential,
                                      region::Request request);
Result<topology::Revision> fetch_revision(const topology::Address& address, const Credential& credential);

// Asks the nodes for the cluster's key, and combines that key with `secret_key`.
Result<Credential> credential_for(const KnownCluster& known, const std::string& secret_key);

}  // namespace atolldb::tools
