#pragma once
// The Kubernetes objects of one region as YAML (docs/kubernetes.md). A region refers to no object of another
// region, so each region can run in a Kubernetes cluster of its own.

#include <cstddef>
#include <map>
#include <string>
#include <string_view>

#include "tools/atoll/deploy/kubernetes_options.h"

namespace atolldb::tools {

// The first line of every manifest.
inline constexpr std::string_view kManifestMark =
    "# Written by `atoll kubernetes`, which overwrites this file.\n";
// The directories in which a pod finds the files of the ConfigMap and of the Secret.
inline constexpr const char* kConfigMount = "/etc/atoll/";
inline constexpr const char* kSecretMount = "/run/secrets/atoll/";

using MountedFiles = std::map<std::string, std::string>;  // contents by name

struct RegionObjects {
  std::string cluster, region;
  size_t pods = 0;
  bool uses_tls = false;
  MountedFiles config, secrets;
};

// The ConfigMap, both services, the disruption budget and the StatefulSet.
std::string region_manifest(const RegionObjects& objects, const KubernetesOptions& options);
// The Secret has a file of its own, so that the other file can be kept in version control.
std::string secret_manifest(const RegionObjects& objects, const KubernetesOptions& options);

}  // namespace atolldb::tools
