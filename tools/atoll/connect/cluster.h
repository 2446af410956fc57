#pragma once
// A command's handle on a running cluster: its topology, the key that it accepts, and a client. The handle's
// topology never changes, so threads and requests in flight may rely on it. A command that runs for long
// follows the cluster with latest_revision(), current() and check_alive().

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "client/client.h"
#include "topology/revision.h"

namespace atolldb::tools {

class Cluster {
 public:
  // These options have the command's key, and suit requests that name their node: none waits for a node that
  // is down.
  static client::Options options_for_nodes();
  // Takes `topology` as it is, and therefore also works while the nodes are down.
  static Result<Cluster> open(const topology::Topology& topology,
                              client::Options options = options_for_nodes());
  // Fails if the region does not answer, or if its nodes belong to another cluster than `topology` describes.
  // A failing request is retried for `retry_limit_ms`.
  static Result<Cluster> connect(const topology::Topology& topology, client::Options options,
                                 uint32_t retry_limit_ms);

  // Returns the topology that the nodes use, which may be newer than the local file.
  const topology::Topology& topology() const { return topology_; }
  const topology::Region& region() const { return topology_.region(client_->region()); }
  // The revision may number the regions differently than topology() does.
  const topology::Revision& revision() const { return revision_; }
  std::string name_of(NodeNumber number) const;
  client::Client& client() const { return *client_; }
  uint32_t retry_limit_ms() const { return retry_limit_ms_; }
  // Returns an empty text if the handle has no key.
  std::string secret_key() const;

  // Works like ask_nodes(), and also reaches the nodes that have no users yet, which accept no key.
  std::vector<region::Response> ask(const std::vector<NodeNumber>& nodes, const region::Request& request,
                                    uint32_t deadline_ms = 2'000) const;

  // Asks the cluster for its revision. If no node answers, this returns the latest revision that the handle
  // has seen.
  topology::Revision latest_revision() const;
  // Opens a handle with the same options on the nodes of latest_revision().
  Result<Cluster> current() const;
  // Fails if retries are futile, because the cluster refuses the key, or has moved out of the client's reach.
  // A loop may call this at any rate: the nodes are asked at most every two seconds.
  Status check_alive() const;

  // Fails with the names of the region's coordinators that are too old for backups.
  Status check_versions() const;
  // Asks a node for the cluster's time (rule 67). Older nodes report 0.
  struct Time {
    uint64_t real_ms = 0;
    uint64_t lead_ms = 0;  // Response::stamp_ms is this far ahead of the real time.
  };
  Result<Time> ask_time() const;
  // Describes a response that is not `done`.
  Error failure(const region::Response& response) const;
  // Returns a sentence for each region whose latest writes this region may lack. Only a user who may see the
  // state of nodes learns of such regions.
  std::vector<std::string> cut_off_regions() const;

 private:
  struct Latest;

  Cluster() = default;
  void adopt(topology::Revision revision);

  topology::Topology topology_;
  topology::Revision revision_;
  std::unique_ptr<client::Client> client_;
  client::Options options_;
  uint32_t retry_limit_ms_ = 60'000;
  std::shared_ptr<Latest> latest_;
};

}  // namespace atolldb::tools
