#pragma once
// `atoll topology init` and `atoll kubernetes`, apart from their command lines. Both commands only write
// files, contact nobody, and may be repeated. Each returns the text for the operator.

#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "tools/atoll/deploy/cluster_folder.h"
#include "tools/atoll/deploy/kubernetes_options.h"

namespace atolldb::tools {

// An empty text means that the option was not given.
struct DeployRequest {
  std::string dir, cluster;
  ClusterShape shape;
  std::string address;           // of `atoll topology init`
  KubernetesOptions kubernetes;  // of `atoll kubernetes`, like the following fields
  std::vector<std::string> zones;
  bool applied = false, recreate = false;

  std::string name_of_new_cluster() const {
    return !cluster.empty() ? cluster : shape.stretched ? "stretched" : "atoll";
  }
};

Result<std::string> init_cluster_folder(const DeployRequest& request);
Result<std::string> update_kubernetes_folder(const DeployRequest& request);

}  // namespace atolldb::tools
