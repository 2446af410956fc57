#pragma once
// Makes and revokes join tokens. The nodes agree on the public half of each token, and the secret half exists
// only in the output of `atoll node invite`.

#include <cstdint>
#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "tools/atoll/connect/known_cluster.h"
#include "topology/revision.h"

namespace atolldb::tools {

// In the token of a stretched cluster, this follows the node's name. The machine has to choose its folders
// before it asks the cluster.
inline constexpr const char* kStretchedTokenMark = " stretched";

struct InviteOptions {
  std::vector<std::string> names;
  std::string region, zone, replaces;
  std::vector<std::string> new_regions;
  uint32_t replicas = 0;
  uint64_t valid_ms = 3'600'000;
};

struct Invited {
  topology::Invitation invitation;
  std::string token;
};

Result<std::vector<Invited>> invite_nodes(const KnownCluster& known, const InviteOptions& options);
Status revoke_invitations(const KnownCluster& known, const std::vector<std::string>& names);

}  // namespace atolldb::tools
