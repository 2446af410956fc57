#pragma once
// A command's handle on a cluster: a topology that the nodes have used, and the key that they accept. The
// handle holds no connection, so it can be copied, and also works while the nodes are down. Its requests go
// to chosen nodes, whereas the client library normally routes a request by its key.

#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/client.h"
#include "tools/atoll/connect/first_contact.h"
#include "topology/revision.h"

namespace atolldb::tools {

struct ClusterKey {
  std::string file = {};  // This is empty if the command does not authenticate.
  // If this is set, a caller with a key asks nodes without users for nothing but their status.
  bool requires_encryption = false;

  // Returns an empty text if there is no file.
  Result<std::string> secret() const;
};
// Returns `given`. If that is empty, returns the key of the dev cluster that has this topology file, if any.
std::string given_or_dev_key(const std::string& given, const std::string& topology_file);

struct NodeAnswer {
  NodeNumber node{};
  std::optional<region::Response> response;  // This is empty if the node did not answer in time.
  bool done() const { return response && response->outcome == region::Outcome::done; }
};

// Maps each node that has answered to its status. Older versions lack some fields, so callers must read the
// fields with value().
using Statuses = std::map<NodeNumber, nlohmann::ordered_json>;

// Holds the parts of a node's status that say whether the node serves.
struct NodeState {
  bool answers = false;
  bool ready = false;       // The node takes part in quorums. Its region may still be returning.
  bool is_opening = false;  // The node is new, and its health checks fail until it has caught up.
  std::string detail;       // Says why the node does not answer or is not ready.
};

struct RevisionSearch {
  std::vector<NodeNumber> nodes = {};  // A full search asks these nodes, or by default all nodes.
  // A quick search is content with a few answers, and never gives up encryption. A change of the topology
  // must hear all nodes instead.
  bool is_quick = false;
  uint64_t known_number = 0;  // An older revision counts only if all nodes answer.
  std::optional<Contact> last_resort = {};
};

class KnownCluster {
 public:
  static constexpr Duration kAnswerWithin = Duration::seconds(3);

  KnownCluster() = default;
  KnownCluster(topology::Topology topology, ClusterKey key)
      : topology_(std::move(topology)), key_(std::move(key)) {}
  // Returns a handle on the same cluster, with the nodes and addresses of another topology.
  KnownCluster with(topology::Topology other) const { return {std::move(other), key_}; }

  const topology::Topology& topology() const { return topology_; }
  const ClusterKey& key() const { return key_; }
  // The client uses the handle's key, whichever key the options name.
  Result<std::unique_ptr<client::Client>> open_client(client::Options options,
                                                      const client::Quorum& quorum = {},
                                                      const client::Failover& failover = {}) const;

  // Returns the latest revision that the nodes use. Errc::refused: the cluster has split in two, or its
  // addresses belong to another cluster. Errc::forbidden: the nodes refuse the user. Errc::version: a node is
  // too old for live changes. Errc::unavailable: no node answers.
  Result<topology::Revision> ask_revision(const RevisionSearch& search = {}) const;

  // Sends `request` to all `nodes` at once, and returns the answers in the same order, at the latest after
  // `limit`.
  std::vector<NodeAnswer> ask_each(const std::vector<NodeNumber>& nodes, const region::Request& request,
                                   Duration limit = kAnswerWithin) const;
  std::vector<NodeAnswer> ask_all(const region::Request& request, Duration limit = kAnswerWithin) const;
  // Fails unless the node that the operator has named carries out the operation.
  Result<region::Response> order(const std::string& name, region::Op op) const;

  Statuses statuses() const;
  Statuses statuses(const std::vector<NodeNumber>& nodes) const;
  std::vector<NodeState> ask_states(const std::vector<NodeNumber>& nodes, Duration limit) const;
  // Errc::forbidden: the nodes refuse their status to this user. statuses() leaves such nodes out, so call
  // this before you blame nodes for their silence.
  Status check_may_see_statuses() const;

 protected:
  topology::Topology topology_;
  ClusterKey key_;
};

// Sends `request` to all `nodes` at once, and returns their responses in the same order. An unreachable node
// yields a rejection, at the latest after `deadline_ms`.
std::vector<region::Response> ask_nodes(client::Client& client, const std::vector<NodeNumber>& nodes,
                                        const region::Request& request, uint32_t deadline_ms = 2'000);
// Any other response comes from the client itself, which has reached no node.
inline bool is_from_node(const region::Response& response) { return raw(response.node) != 0; }

std::vector<NodeNumber> numbers_outside(const topology::Topology& topology,
                                        const std::vector<RegionId>& regions);
inline std::vector<NodeNumber> numbers_in(const topology::Topology& topology) {
  return numbers_outside(topology, {});
}

}  // namespace atolldb::tools
