#pragma once
// Reads and checks the files of a cluster's folder that its pods mount, and writes the manifests from them.

#include <optional>
#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "tools/atoll/deploy/cluster_folder.h"
#include "tools/atoll/deploy/kubernetes_manifests.h"

namespace atolldb::tools {

inline constexpr const char* kNextTopology = "topology.next.toml";

struct KubernetesCluster {
  KubernetesOptions options;
  topology::Topology current;
  std::optional<topology::Topology> next;  // of a change that the cluster has not applied yet

  const topology::Topology& target() const { return next ? *next : current; }
};

// The files that are the same for all regions, apart from the topology.
struct SharedFiles {
  std::string settings;  // The sections for users and TLS are added if their files are in the folder.
  MountedFiles secrets;
  std::string backup_key;    // empty unless the cluster has users and backups
  bool keeps_users = false;  // The cluster keeps its users, so the pods have no users file.
  bool has_users() const { return keeps_users || secrets.contains("access.toml"); }
  bool has_tls() const { return secrets.contains("tls.pem"); }
};

// Refuses files with which the pods could not start or could not pass their probes.
Result<SharedFiles> read_shared_files(const ClusterFolder& folder, const KubernetesCluster& cluster);

// Returns the objects of each region, which has a pod for every node of the current or the next topology.
// Errc::invalid: the key of a node is missing or wrong.
Result<std::vector<RegionObjects>> collect_regions(const ClusterFolder& folder,
                                                   const KubernetesCluster& cluster,
                                                   const SharedFiles& shared);

// How the manifests of a region differ from those of the previous run.
struct ManifestNews {
  std::string region;
  std::vector<std::string> removed;  // objects as "kind/name", apart from volumes
  bool gains_update_guard = false;
};

// Writes DIR/manifests, and deletes the manifests of other regions from it.
Result<std::vector<ManifestNews>> write_manifests(const ClusterFolder& folder,
                                                  const std::vector<RegionObjects>& regions,
                                                  const KubernetesOptions& options);

}  // namespace atolldb::tools
