#pragma once
// A handle on a cluster that also keeps a client open. The handle's
// topology never changes, so threads and requests in flight may rely on it. A command that runs for long
// follows the cluster with latest_revision(), current() and check_alive().

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "client/client.h"
#include "tools/atoll/connect/known_cluster.h"
#include "topology/revision.h"

namespace atolldb::tools {

class Cluster : public KnownCluster {
 public:
  // Takes the topology as it is. The default options suit requests that name their node.
  static Result<Cluster> open(const KnownCluster& known, client::Options options = {.wait_for_nodes = false});
  // Fails if the region does not answer, or if its nodes belong to another cluster than `known` describes.
  // topology() is then the topology that the nodes use. A failing request is retried for `retry_limit_ms`.
  static Result<Cluster> connect(const KnownCluster& known, client::Options options, uint32_t retry_limit_ms);

  const topology::Region& region() const { return topology_.region(client_->region()); }
  // The revision may number the regions differently than topology() does.
  const topology::Revision& revision() const { return revision_; }
  std::string name_of(NodeNumber number) const;
  client::Client& client() const { return *client_; }
  uint32_t retry_limit_ms() const { return retry_limit_ms_; }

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
  // Fails if check_alive() has learnt that a database has become a cache, or has ceased to be one.
  Status check_same_caches() const;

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

  explicit Cluster(const KnownCluster& known) : KnownCluster(known), revision_(topology_) {}
  void adopt(topology::Revision revision);

  topology::Revision revision_;
  std::unique_ptr<client::Client> client_;
  client::Options options_;
  uint32_t retry_limit_ms_ = 60'000;
  std::shared_ptr<Latest> latest_;
};

}  // namespace atolldb::tools
