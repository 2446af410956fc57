#pragma once
// Sends requests directly to the client ports of chosen nodes. Commands such as `atoll dev` and `atoll
// status` need this, because the client library normally routes a request by its key.

#include <optional>
#include <string>
#include <vector>

#include "client/client.h"
#include "crdt/base/ids.h"
#include "crdt/base/result.h"
#include "crdt/base/time.h"
#include "region/request/request.h"
#include "topology/topology.h"

namespace atolldb::tools {

// Names the key file with which all clients of this program authenticate (--key, ATOLL_KEY). It may be empty.
std::string& key_file();
// If this is set, a caller with a key asks nodes without users for nothing but their status.
bool& requires_encryption();
// If key_file() is empty, uses the dev cluster's key if that lies beside the topology file.
void find_key_beside(const std::string& topology_file);
// Returns the key of the dev cluster that has this topology file, or an empty text.
std::string key_beside(const std::string& topology_file);

// Sends `request` to all `nodes` at once, and returns their responses in the same order. An unreachable node
// yields a rejection, at the latest after `deadline_ms`.
std::vector<region::Response> ask_nodes(client::Client& client, const std::vector<NodeNumber>& nodes,
                                        const region::Request& request, uint32_t deadline_ms = 2'000);

// Any other response comes from the client itself, which has reached no node.
inline bool is_from_node(const region::Response& response) { return raw(response.node) != 0; }

struct NodeAnswer {
  NodeNumber node{};
  std::optional<region::Response> response;  // This is empty if the node did not answer in time.
  bool done() const { return response && response->outcome == region::Outcome::done; }
};

std::vector<NodeNumber> numbers_in(const topology::Topology& topology);

// Opens a client, sends `request` to all `nodes`, and waits until all have answered or `limit` is over. The
// answers have the order of `nodes`.
std::vector<NodeAnswer> ask_nodes(const topology::Topology& topology, const std::vector<NodeNumber>& nodes,
                                  const region::Request& request, Duration limit);

// Holds the parts of a node's status that say whether the node serves.
struct NodeState {
  bool answers = false;
  bool ready = false;  // The node takes part in quorums.
  std::string detail;  // Says why the node does not answer or is not ready.
};
std::vector<NodeState> ask_states(const topology::Topology& topology, const std::vector<NodeNumber>& nodes,
                                  Duration limit);

}  // namespace atolldb::tools
