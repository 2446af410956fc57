#pragma once
// What the manifests of a cluster depend on besides its topology. The folder remembers these options in
// kubernetes.json, so that a later run with fewer options does not change the cluster by accident.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"
#include "tools/atoll/deploy/cluster_folder.h"
#include "topology/topology.h"

namespace atolldb::tools {

// The value that turns an option off. An empty value means that the option was not given.
inline constexpr const char* kOptionOff = "none";
inline constexpr const char* kZoneLabel = "topology.kubernetes.io/zone";

struct KubernetesOptions {
  std::string name_space, domain, context, image, storage, storage_class, spread, zone_label, updates;
  std::string clients, peers, backup, backup_class, backup_recipients, backup_location;
  uint16_t highest_number = 0;      // of all nodes that the folder has ever had
  bool allows_unprotected = false;  // The folder forgets this option, because it would hide later mistakes.

  // Errc::invalid names the wrong option.
  Status check() const;
  // Nodes are named like their pods, and are reached through their region's headless service.
  NodeNaming naming(const std::string& cluster) const;
  // Errc::invalid unless the nodes of each region are exactly the pods of a StatefulSet.
  Status check_nodes(const topology::Topology& cluster) const;

  bool has_separate_clusters() const;
  // The kubectl context of a region, or an empty text for the current context.
  std::string context_of(const std::string& region) const;
  bool updates_automatically() const { return updates != "manual"; }
  bool guards_updates() const { return updates == "automatic"; }
  bool has_backups() const { return backup != kOptionOff; }
};

struct KubernetesOption {
  const char* name;  // on the command line and in the file
  std::string KubernetesOptions::*value;
  const char* usual;
  const char* help;
  int since_version = 1;  // of the file
};
inline constexpr std::array<KubernetesOption, 15> kKubernetesOptions{{
    {"namespace", &KubernetesOptions::name_space, "atoll", "The namespace of all objects"},
    {"domain", &KubernetesOptions::domain, "cluster.local",
     "The DNS domain of the Kubernetes cluster; {region} stands for the name of a region"},
    {"context", &KubernetesOptions::context, kOptionOff,
     "The kubectl context in the printed commands; {region} stands for the name of a region", 2},
    {"image", &KubernetesOptions::image, "atoll", "The container image"},
    {"storage", &KubernetesOptions::storage, "10Gi", "The size of each node's volume"},
    {"storage-class", &KubernetesOptions::storage_class, "", "The storage class of the volumes"},
    {"spread", &KubernetesOptions::spread, "required",
     "Whether a region's pods need different machines: required or preferred"},
    {"zone-label", &KubernetesOptions::zone_label, kOptionOff,
     "The label that gives the zone of a machine; --zones sets it to topology.kubernetes.io/zone", 2},
    {"updates", &KubernetesOptions::updates, "automatic",
     "How outdated pods are replaced: automatic (needs Kubernetes 1.31), unguarded or manual", 2},
    {"clients", &KubernetesOptions::clients, kOptionOff,
     "Add a NetworkPolicy that admits clients only from these namespaces, separated by commas", 2},
    {"peers", &KubernetesOptions::peers, kOptionOff,
     "The pod networks of the other Kubernetes clusters for that policy, separated by commas", 2},
    {"backup", &KubernetesOptions::backup, kOptionOff,
     "Add an hourly backup job to each region, with a volume of this size", 2},
    {"backup-class", &KubernetesOptions::backup_class, "", "The storage class of the backup volumes", 2},
    {"backup-encrypt-to", &KubernetesOptions::backup_recipients, kOptionOff,
     "Encrypt the backups to these public keys from `atoll backup keygen`, separated by commas", 3},
    {"backup-to", &KubernetesOptions::backup_location, kOptionOff,
     "Keep the backups below this S3 location; the Secret atoll-backup-store must hold the AWS_* variables",
     4},
}};

// The entries of a list such as --clients.
std::vector<std::string> entries_of(const std::string& list);
// A size such as 10Gi or 2Ti in GiB, or nothing if the text has another form.
std::optional<uint64_t> gibibytes_of(std::string_view size);
// Whether Kubernetes accepts the text as the value of a label.
bool is_label_value(std::string_view text);

KubernetesOptions usual_kubernetes_options();
Result<KubernetesOptions> read_kubernetes_options(const std::string& path);
Status write_kubernetes_options(const std::string& path, const KubernetesOptions& options);

}  // namespace atolldb::tools
