#pragma once
// What the manifests of a cluster depend on besides its topology. The folder remembers these options in
// kubernetes.json, so that a later run with fewer options does not change the cluster by accident.

#include <array>
#include <cstdint>
#include <string>

#include "crdt/base/result.h"
#include "tools/atoll/deploy/cluster_folder.h"
#include "topology/topology.h"

namespace atolldb::tools {

struct KubernetesOptions {
  std::string name_space, domain, image, storage, storage_class, spread;
  bool has_changed = false;     // A topology change was applied, so nodes with empty disks need --join.
  uint16_t highest_number = 0;  // of all nodes that the folder has ever had

  // Errc::invalid names the wrong option.
  Status check() const;
  // Nodes are named like their pods, and are reached through their region's headless service.
  NodeNaming naming(const std::string& cluster) const;
  // Errc::invalid unless the nodes of each region are exactly the pods of a StatefulSet.
  Status check_nodes(const topology::Topology& cluster) const;
};

struct KubernetesOption {
  const char* name;  // on the command line and in the file
  std::string KubernetesOptions::*value;
  const char* usual;
  const char* help;
};
inline constexpr std::array<KubernetesOption, 6> kKubernetesOptions{{
    {"namespace", &KubernetesOptions::name_space, "atoll", "The namespace of all objects"},
    {"domain", &KubernetesOptions::domain, "cluster.local",
     "The DNS domain of the Kubernetes cluster; {region} stands for the name of a region"},
    {"image", &KubernetesOptions::image, "atoll", "The container image"},
    {"storage", &KubernetesOptions::storage, "10Gi", "The size of each node's volume"},
    {"storage-class", &KubernetesOptions::storage_class, "", "The storage class of the volumes"},
    {"spread", &KubernetesOptions::spread, "required",
     "Whether a region's pods need different machines: required or preferred"},
}};

Result<KubernetesOptions> read_kubernetes_options(const std::string& path);
Status write_kubernetes_options(const std::string& path, const KubernetesOptions& options);

}  // namespace atolldb::tools
