#pragma once
// The warnings and the commands that `atoll kubernetes` prints. The commands can be run as they stand: each
// one goes to the Kubernetes cluster of its region, and authenticates if the cluster has users.

#include <string>
#include <vector>

#include "tools/atoll/deploy/cluster_folder.h"
#include "tools/atoll/deploy/kubernetes_files.h"

namespace atolldb::tools {

// What one run of the command has changed in the folder.
struct FolderNews {
  bool is_new = false;
  bool has_other_volumes = false;  // The StatefulSets have another volume template.
  bool has_larger_volumes = false;
  std::vector<ManifestNews> manifests;
};

std::string kubernetes_warnings(const KubernetesCluster& cluster, const SharedFiles& shared);
std::string kubernetes_steps(const ClusterFolder& folder, const KubernetesCluster& cluster,
                             const SharedFiles& shared, const FolderNews& news);

}  // namespace atolldb::tools
