#pragma once
// The region of a running cluster that a command reads from or writes to.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "client/client.h"
#include "topology/revision.h"

namespace atolldb::tools {

class Cluster {
 public:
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
  Cluster() = default;

  topology::Topology topology_;
  topology::Revision revision_;
  std::unique_ptr<client::Client> client_;
  uint32_t retry_limit_ms_ = 0;
};

}  // namespace atolldb::tools
