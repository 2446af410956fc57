#pragma once
// Makes this machine's node a member of a running cluster (docs/internals/replication.md, rule 62):
//
//   1. Check the token, the address and the certificate. A failure changes nothing, here or in the cluster.
//   2. Store the node's key, claim the invitation with that key, and store the secrets.
//   3. Start the node, which waits and serves no clients.
//   4. Add the node to the topology, and take that change back if no other node reaches the new node.
//   5. Wait until the node has its data.
//
// Every step is safe to repeat, and the cluster does not depend on the machine before step 4.

#include <string>

#include "tools/atoll/connect/credential.h"
#include "tools/atoll/setup/node_service.h"
#include "tools/atoll/topology/topology_apply.h"

namespace atolldb::tools {

struct JoinOptions {
  NodeService service;  // Its name is that of the token.
  topology::Address contact;
  Credential token;
  std::string address;  // If this is empty, the node uses the address from which it reaches `contact`.
  ApplyOptions apply;
  uint64_t connect_within_ms = 60'000;
};

// Returns a revision that lists the node.
Result<topology::Revision> join_cluster(const JoinOptions& options, Progress& progress);

}  // namespace atolldb::tools
