#include "tools/atoll/deploy/kubernetes_steps.h"

#include <algorithm>

#include "tools/atoll/base/words.h"
#include "tools/atoll/deploy/kubernetes_zones.h"
#include "tools/atoll/deploy/site_view.h"
#include "tools/atoll/topology/survival.h"
#include "topology/change.h"

namespace atolldb::tools {
namespace {

class KubectlSteps {
 public:
  KubectlSteps(const ClusterFolder& folder, const KubernetesCluster& cluster, const SharedFiles& shared)
      : folder_(folder),
        cluster_{cluster.options, sites_as_regions(cluster.current), sites_as_regions(cluster.target())},
        options_(cluster.options),
        shared_(shared) {}

  std::string start() const {
    std::string text = "\nTo start the cluster:\n";
    for (const topology::Region& region : cluster_.current.regions) {
      text += kubectl(region.name) + "create namespace " + options_.name_space + "\n";
      if (!options_.has_separate_clusters()) break;
    }
    return text + apply({&cluster_.current}) + wait_for_pods(cluster_.current) + run_atoll("status");
  }

  std::string update() const { return "\nTo update the cluster:\n" + apply({&cluster_.current}); }

  std::string change(const topology::Change& pending) const {
    const topology::Topology &current = cluster_.current, &next = cluster_.target();
    std::string text = "\nThis change is pending:\n";
    for (const std::string& line : pending.done) text += "  " + line + "\n";
    return text +
           "\nTo carry it out, run these commands in order. Pods see the new file after about a minute.\n" +
           apply({&current, &next}) +
           run_atoll(std::string("topology apply ") + kConfigMount + kNextTopology) + "  atoll kubernetes " +
           shell_word(folder_.dir()) + " --applied\n" + apply({&next}) + moved_pods();
  }

  // Kubernetes needs a second or two to load a new admission policy, and an update begins at once.
  std::string wait_for_guard(const std::vector<ManifestNews>& manifests) const {
    std::string text;
    for (const ManifestNews& news : manifests)
      if (news.gains_update_guard) text += wait_for_pods(news.region);
    if (text.empty()) return text;
    return "\nThe next `kubectl apply` adds the policies that make updates wait for a pod that is down. They "
           "take\n"
           "effect too late for the first pod of this update, so make sure first that all pods are ready:\n" +
           text;
  }

  std::string recreate(bool is_larger) const {
    std::string text =
        "\nBefore you apply the manifests, delete the StatefulSets. Their pods keep running.\n";
    text += is_larger ? "The storage class must allow volume expansion.\n"
                      : "Only volumes that are created later get the new size and class.\n";
    for (const topology::Region& region : cluster_.current.regions) {
      for (const NodeNumber node : region.nodes)
        if (is_larger)
          text += in_namespace(region.name) + "patch pvc data-" + cluster_.current.find(node)->name +
                  R"( -p '{"spec":{"resources":{"requests":{"storage":")" + options_.storage + "\"}}}}'\n";
      text += in_namespace(region.name) + "delete statefulset " + set_of(region.name) + " --cascade=orphan\n";
    }
    return text;
  }

  // `kubectl apply` leaves the objects alone that a manifest no longer has.
  std::string remove(const std::vector<ManifestNews>& manifests) const {
    std::string text;
    for (const ManifestNews& news : manifests) {
      if (news.removed.empty()) continue;
      text += in_namespace(news.region) + "delete --ignore-not-found";
      for (const std::string& object : news.removed) text += " " + object;
      text += "\n";
    }
    return text.empty() ? text
                        : "\nAfterwards, delete the objects that the manifests no longer have:\n" + text;
  }

 private:
  std::string set_of(const std::string& region) const { return cluster_.current.cluster + "-" + region; }

  std::string kubectl(const std::string& region) const {
    const std::string context = options_.context_of(region);
    return "  kubectl " + (context.empty() ? "" : "--context " + shell_word(context) + " ");
  }

  std::string in_namespace(const std::string& region) const {
    return kubectl(region) + "-n " + options_.name_space + " ";
  }

  std::string apply(const std::vector<const topology::Topology*>& files) const {
    if (!options_.has_separate_clusters())
      return kubectl("") + "apply -f " + shell_word(folder_.file("manifests")) + "\n";
    std::string text;
    for (const topology::Topology* file : files)
      for (const topology::Region& region : file->regions) {
        const bool is_added = file != files.front();
        if (is_added && files.front()->find_region(region.name) != nullptr) continue;
        if (is_added) text += kubectl(region.name) + "create namespace " + options_.name_space + "\n";
        const std::string stem = folder_.file("manifests/" + region.name);
        text += kubectl(region.name) + "apply -f " + shell_word(stem + ".secret.yaml") + " -f " +
                shell_word(stem + ".yaml") + "\n";
      }
    return text;
  }

  std::string wait_for_pods(const std::string& region) const {
    const topology::Region* found = cluster_.current.find_region(region);
    if (found == nullptr) return {};
    return in_namespace(region) + "wait statefulset/" + set_of(region) +
           " --timeout=10m --for='jsonpath={.status.readyReplicas}=" + std::to_string(found->nodes.size()) +
           "'\n";
  }

  std::string wait_for_pods(const topology::Topology& file) const {
    std::string text;
    for (const topology::Region& region : file.regions) text += wait_for_pods(region.name);
    return text;
  }

  // The administrator's key is in no Secret. It stays in the pod's memory only while the command runs.
  std::string run_atoll(const std::string& words) const {
    const auto stays = std::ranges::find_if(cluster_.current.regions, [&](const topology::Region& region) {
      return cluster_.target().find_region(region.name) != nullptr;
    });
    const std::string exec = in_namespace(stays->name) + "exec " + set_of(stays->name) + "-0 ";
    if (!shared_.has_users()) return exec + "-- atoll " + words + "\n";
    // A new pod has not received the cluster's users yet, and admits only the keys of nodes.
    if (shared_.keeps_users)
      return exec + "-- atoll " + words + " --key " + kSecretMount + set_of(stays->name) + "-0.key\n";
    return exec + R"(-i -- sh -c 'k=$(mktemp -p /dev/shm) && trap "rm $k" EXIT && cat >$k && atoll )" +
           words + " --key $k' <" + shell_word(folder_.file("ops.key")) + "\n";
  }

  // Changing a node's zone moves neither its running pod nor its volume, even though the pod's anchor moves.
  std::string moved_pods() const {
    std::string names;
    for (const topology::Node& node : cluster_.target().nodes) {
      const topology::Node* before = cluster_.current.find(node.number);
      if (before != nullptr && before->zone != node.zone) names += (names.empty() ? "" : ", ") + node.name;
    }
    if (names.empty() || options_.zone_label == kOptionOff) return {};
    return "\nThese nodes get another zone: " + names +
           ".\nEach of their pods that is not in its new zone needs a new volume: see "
           "docs/operations/kubernetes.md#changing-zones\n";
  }

  const ClusterFolder& folder_;
  const KubernetesCluster cluster_;  // Its sites appear as regions.
  const KubernetesOptions& options_;
  const SharedFiles& shared_;
};

std::string site_warnings(const KubernetesCluster& cluster) {
  std::string text;
  if (!cluster.options.has_separate_clusters() && cluster.options.zone_label == kOptionOff)
    text =
        "The pods are not tied to their sites. Pass --domain with {region}, or a --zone-label whose values "
        "are the sites.\n";
  else
    for (const std::string& line : describe_survival(cluster.target()))
      text += "With all nodes in the ring, " + line + ".\n";
  return text + "Kubernetes guards each site separately, so update or drain only one site at a time.\n";
}

}  // namespace

std::string kubernetes_warnings(const KubernetesCluster& cluster, const SharedFiles& shared) {
  const KubernetesOptions& options = cluster.options;
  std::string text;
  if (!shared.has_users())
    text +=
        "The cluster has no users, so every pod that reaches it can read and delete all data: see "
        "docs/operations/kubernetes.md#users-and-tls\n";
  if (cluster.current.is_stretched())
    text += site_warnings(cluster);
  else
    for (const topology::Region& region : cluster.target().regions)
      if (const std::string weakness = weakness_of(cluster.target(), region, options); !weakness.empty())
        text += weakness + "\n";
  if (options.allows_unprotected)
    text +=
        "The pods may serve with less protection than the cluster had. When all pods have been replaced, run "
        "this command without --allow-unprotected, and apply the manifests again.\n";
  if (options.clients == kOptionOff) text += "The manifests have no NetworkPolicy. --clients adds one.\n";
  if (!options.has_backups()) text += "The manifests have no backup job. --backup adds one.\n";
  if (options.backup_location != kOptionOff)
    text += "The backup jobs need the Secret atoll-backup-store with the AWS_* variables of the store.\n";
  if (options.guards_updates())
    text +=
        "The manifests need Kubernetes 1.31. For older versions, see "
        "docs/operations/kubernetes.md#older-versions-of-kubernetes\n";
  else if (options.updates_automatically())
    text +=
        "An update does not wait for a pod that is down, so apply the manifests only while all pods are "
        "ready.\n";
  else
    text +=
        "Pods keep their image and settings until you replace them: see "
        "docs/operations/kubernetes.md#manual-updates\n";
  if (options.has_separate_clusters() && options.context == kOptionOff)
    text +=
        "The commands assume that each kubectl context is named like its region. --context changes that.\n";
  return text;
}

std::string kubernetes_steps(const ClusterFolder& folder, const KubernetesCluster& cluster,
                             const SharedFiles& shared, const FolderNews& news) {
  const KubectlSteps steps(folder, cluster, shared);
  if (news.is_new)
    return "Keep a copy of the folder in a safe place, because it holds the cluster's secrets.\n" +
           steps.start();
  return steps.wait_for_guard(news.manifests) +
         (news.has_other_volumes ? steps.recreate(news.has_larger_volumes) : "") +
         (cluster.next ? steps.change(topology::change_of(cluster.current, *cluster.next)) : steps.update()) +
         steps.remove(news.manifests);
}

}  // namespace atolldb::tools
