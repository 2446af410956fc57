#pragma once
// The Kubernetes objects of one region as YAML (docs/operations/kubernetes.md). A region refers to no object
// of another region, so each region can run in a Kubernetes cluster of its own.
//
// Kubernetes refuses to change the selector, the service name, the pod management policy and the volume
// templates of a StatefulSet. These fields must stay as they are, or existing clusters cannot be updated.

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "tools/atoll/deploy/kubernetes_options.h"
#include "tools/atoll/deploy/kubernetes_yaml.h"

namespace atolldb::tools {

// The first line of every manifest.
inline constexpr std::string_view kManifestMark =
    "# Written by `atoll kubernetes`, which overwrites this file.\n";
// The directories in which a pod finds the files of the ConfigMap and of the Secret.
inline constexpr const char* kConfigMount = "/etc/atoll/";
inline constexpr const char* kSecretMount = "/run/secrets/atoll/";

using MountedFiles = std::map<std::string, std::string>;  // contents by name

struct PodPlace {
  std::string name, host, zone;
};

struct RegionObjects {
  std::string cluster, region;
  std::vector<PodPlace> pods;  // by ordinal
  bool uses_tls = false;
  MountedFiles config, secrets;
  std::string backup_key;  // empty unless the cluster has users and backups
  bool is_site = false;    // `region` names a site of a stretched cluster.

  std::string name() const { return cluster + "-" + region; }
  // Whether each pod is kept in the zone that the topology gives its node.
  bool is_anchored(const KubernetesOptions& options) const;
};

// All objects of the region apart from its Secrets.
std::string region_manifest(const RegionObjects& objects, const KubernetesOptions& options);
// The Secrets have a file of their own, so that the other file can be kept in version control.
std::string secret_manifest(const RegionObjects& objects, const KubernetesOptions& options);
// The Prometheus job that scrapes all nodes.
std::string scrape_configuration(const std::vector<RegionObjects>& regions, bool has_users);

// The optional parts of region_manifest(). Each part ends with a document separator. `values` has the
// placeholders that all templates of the region share.
std::string update_guard_objects(Placeholders values);
std::string anchor_objects(const RegionObjects& objects, Placeholders values);
std::string network_policy_object(const KubernetesOptions& options, Placeholders values);
std::string backup_objects(const RegionObjects& objects, const KubernetesOptions& options,
                           Placeholders values);

// The labels of one of the region's programs, as a YAML map. Only nodes have the name "atoll", by which the
// services and the disruption budget select them.
std::string labels_of(const RegionObjects& objects, const std::string& name, const std::string& more = "");
// The line that chooses a storage class, or nothing for the default class.
std::string storage_class_line(const std::string& storage_class, size_t indent);

}  // namespace atolldb::tools
