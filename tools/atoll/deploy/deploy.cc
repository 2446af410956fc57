#include "tools/atoll/deploy/deploy.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "tools/atoll/base/words.h"
#include "tools/atoll/deploy/kubernetes_files.h"
#include "tools/atoll/setup/dev_files.h"
#include "topology/change.h"
#include "topology/format.h"

namespace atolldb::tools {
namespace {

constexpr const char* kOptionsFile = "kubernetes.json";

bool is_there(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::exists(path, ignored);
}

std::string summary_of(const topology::Topology& cluster) {
  std::string regions;
  for (const topology::Region& region : cluster.regions)
    regions += (regions.empty() ? "" : ", ") + region.name + " (" + std::to_string(region.nodes.size()) +
               (region.nodes.size() == 1 ? " node)" : " nodes)");
  return "cluster " + cluster.cluster + " with " + regions;
}

Result<std::optional<topology::Topology>> load_requested(const ClusterFolder& folder,
                                                         const DeployRequest& request) {
  if (const Status valid = request.shape.check(); !valid) return valid.error();
  auto known = folder.load();
  if (!known || !*known || request.cluster.empty() || request.cluster == (*known)->cluster) return known;
  return {Errc::refused, folder.dir() + " holds the cluster " + (*known)->cluster +
                             ", whose name cannot change; choose another folder for a new cluster"};
}

Result<KubernetesOptions> choose_options(const ClusterFolder& folder, const KubernetesOptions& given) {
  KubernetesOptions options;
  for (const KubernetesOption& option : kKubernetesOptions) options.*option.value = option.usual;
  if (is_there(folder.file(kOptionsFile))) {
    auto kept = read_kubernetes_options(folder.file(kOptionsFile));
    if (!kept) return kept;
    options = *std::move(kept);
  } else if (is_there(folder.topology()) && is_there(folder.file("manifests"))) {
    return {Errc::refused, "found manifests but no " + folder.file(kOptionsFile) +
                               ", which remembers their options; restore it from a copy of the folder"};
  }
  for (const KubernetesOption& option : kKubernetesOptions)
    if (!(given.*option.value).empty()) options.*option.value = given.*option.value;
  if (const Status valid = options.check(); !valid) return valid.error();
  return options;
}

Status check_change(const KubernetesOptions& options, const topology::Topology& current,
                    const topology::Topology& next) {
  if (Status valid = options.check_nodes(next); !valid) return valid;
  const topology::Change change = topology::change_of(current, next);
  if (!change.refused.empty()) return {Errc::refused, change.refused.front()};
  size_t regions = 0, resized = 0;
  for (const topology::Region& region : next.regions) {
    const topology::Region* before = current.find_region(region.name);
    regions += before == nullptr ? 1 : 0;
    resized += before != nullptr && before->nodes.size() != region.nodes.size() ? 1 : 0;
  }
  for (const topology::Region& region : current.regions)
    regions += next.find_region(region.name) == nullptr ? 1 : 0;
  if (regions == 0 || (regions == 1 && resized == 0)) return ok();
  return {Errc::refused, "found a change from " + summary_of(current) + " to " + summary_of(next) +
                             ", expected one that adds or removes one region, or that changes only the "
                             "nodes. --regions lists all regions that the cluster is to have"};
}

// Reads the folder of an existing cluster. `known` is its topology file.
Result<KubernetesCluster> read_cluster(const ClusterFolder& folder, KubernetesOptions options,
                                       topology::Topology known) {
  KubernetesCluster cluster{std::move(options), std::move(known), std::nullopt};
  if (const Status valid = cluster.options.check_nodes(cluster.current); !valid) return valid.error();
  uint16_t& highest = cluster.options.highest_number;
  highest = std::max(highest, raw(cluster.current.nodes.back().number));
  if (!is_there(folder.file(kNextTopology))) return cluster;
  auto next = topology::load(folder.file(kNextTopology));
  if (!next) return next.error();
  if (const Status valid = check_change(cluster.options, cluster.current, *next); !valid)
    return valid.error();
  highest = std::max(highest, raw(next->nodes.back().number));
  cluster.next = *std::move(next);
  return cluster;
}

Status create_cluster(const ClusterFolder& folder, const DeployRequest& request,
                      const KubernetesOptions& options) {
  const std::string name = request.name_of_new_cluster();
  auto planned = plan_cluster(name, request.shape, options.naming(name));
  if (!planned) return planned.error();
  if (Status valid = options.check_nodes(*planned); !valid) return valid;
  return folder.create(*planned);
}

// Writes the next topology file if the request asks for other regions or nodes.
Status begin_change(const ClusterFolder& folder, const ClusterShape& shape, KubernetesCluster& cluster) {
  if (shape.is_shape_of(cluster.next ? *cluster.next : cluster.current)) return ok();
  if (cluster.next)
    return {Errc::refused, "the change in " + folder.file(kNextTopology) +
                               " is pending. Apply it and run this command with --applied, or delete that "
                               "file if the cluster has not seen it"};
  const NodeNumber highest{cluster.options.highest_number};
  auto next = reshape(cluster.current, shape, cluster.options.naming(cluster.current.cluster), highest);
  if (!next) return next.error();
  if (Status valid = check_change(cluster.options, cluster.current, *next); !valid) return valid;
  if (Status made = folder.make_keys(*next, highest); !made) return made;
  cluster.options.highest_number = raw(std::max(highest, next->nodes.back().number));
  cluster.next = *std::move(next);
  return replace_file(folder.file(kNextTopology), topology::format_to_edit(*cluster.next), 0644);
}

// The options are written first, so that an interrupted command can be repeated.
Status finish_change(const ClusterFolder& folder, KubernetesCluster& cluster) {
  if (!cluster.next)
    return {Errc::refused, "found no " + folder.file(kNextTopology) +
                               ", so no change is pending; leave out --applied to write the manifests again"};
  cluster.options.has_changed = true;
  if (Status kept = write_kubernetes_options(folder.file(kOptionsFile), cluster.options); !kept) return kept;
  std::error_code error;
  std::filesystem::rename(folder.file(kNextTopology), folder.topology(), error);
  if (error) return {Errc::io, "cannot replace " + folder.topology() + ": " + error.message()};
  cluster.current = *std::exchange(cluster.next, std::nullopt);
  return ok();
}

std::string next_steps(const ClusterFolder& folder, const KubernetesCluster& cluster, bool is_new) {
  const std::string& space = cluster.options.name_space;
  const std::string apply = "  kubectl apply -f " + shell_word(folder.file("manifests")) + "\n";
  const auto stays = std::ranges::find_if(cluster.current.regions, [&](const topology::Region& region) {
    return !cluster.next || cluster.next->find_region(region.name) != nullptr;
  });
  const std::string exec =
      "  kubectl -n " + space + " exec " + cluster.current.cluster + "-" + stays->name + "-0 -- atoll ";
  if (is_new)
    return "Keep a copy of the folder in a safe place, because it holds the cluster's secrets.\n\nTo start "
           "the "
           "cluster:\n  kubectl create namespace " +
           space + "\n" + apply + exec + "status\n";
  if (!cluster.next) return "\nTo update the cluster:\n" + apply;
  std::string text = "\nThis change is pending:\n";
  for (const std::string& line : topology::change_of(cluster.current, *cluster.next).done)
    text += "  " + line + "\n";
  return text +
         "\nTo carry it out, run these commands in order. Pods see the new file after about a minute.\n" +
         apply + exec + "topology apply " + kConfigMount + kNextTopology + "\n  atoll kubernetes " +
         shell_word(folder.dir()) + " --applied\n" + apply;
}

Result<std::string> publish(const ClusterFolder& folder, const KubernetesCluster& cluster,
                            const SharedFiles& shared, bool is_new) {
  const auto regions = collect_regions(folder, cluster, shared);
  if (!regions) return regions.error();
  Status kept = write_kubernetes_options(folder.file(kOptionsFile), cluster.options);
  if (kept && shared.settings != read_whole(folder.settings()))
    kept = replace_file(folder.settings(), shared.settings, 0644);
  if (!kept) return kept.error();
  const auto gone = write_manifests(folder, *regions, cluster.options);
  if (!gone) return gone.error();
  std::string text = "Wrote the manifests of " + summary_of(cluster.current) + ".\n";
  if (!shared.has_users())
    text +=
        "The cluster has no users, so every pod that reaches it can read and delete all data: see "
        "docs/kubernetes.md#users-and-tls\n";
  text += next_steps(folder, cluster, is_new);
  for (const std::string& region : *gone)
    text += "  kubectl -n " + cluster.options.name_space +
            " delete statefulset,service,pdb,configmap,secret -l app.kubernetes.io/instance=" +
            cluster.current.cluster + ",atoll-region=" + region + "\n";
  return text;
}

}  // namespace

Result<std::string> init_cluster_folder(const DeployRequest& request) {
  const ClusterFolder folder(request.dir);
  const NodeNaming naming{"", 1, request.address.empty() ? "{node}" : request.address};
  const auto known = load_requested(folder, request);
  if (!known) return known.error();
  if (*known) {
    const topology::Topology& cluster = **known;
    const std::string holds = folder.dir() + " already holds " + summary_of(cluster);
    const topology::Node first = naming.node(cluster.regions.front().name, 0);
    const topology::Node* found = cluster.find(first.name);
    if (request.shape.is_shape_of(cluster) &&
        (request.address.empty() || (found != nullptr && found->resp.host == first.resp.host)))
      return holds + ". Nothing was changed.\n";
    return {Errc::refused, holds +
                               ", which differs from these options. Choose another folder for a new "
                               "cluster, or change this cluster with `atoll topology apply`"};
  }
  if (naming.address.find("{node}") == std::string::npos)
    return {Errc::invalid,
            "found \"" + naming.address +
                "\" for --address, expected a host name with {node}, such as {node}.example.com"};
  auto planned = plan_cluster(request.name_of_new_cluster(), request.shape, naming);
  if (!planned) return planned.error();
  if (const Status created = folder.create(*planned); !created) return created.error();
  const std::string& node = planned->nodes.front().name;
  return "Created " + summary_of(*planned) +
         ".\nStart each node on its own host, like this:\n  atolld --node " + node +
         " --data /var/lib/atoll/" + node + " --topology " + shell_word(folder.topology()) + " --config " +
         shell_word(folder.settings()) + " --secret-key " + shell_word(folder.key(node)) + "\n";
}

Result<std::string> update_kubernetes_folder(const DeployRequest& request) {
  const ClusterFolder folder(request.dir);
  auto known = load_requested(folder, request);
  if (!known) return known.error();
  auto options = choose_options(folder, request.kubernetes);
  if (!options) return options.error();
  const bool is_new = !*known;
  if (is_new) {
    if (request.applied) return {Errc::refused, "found no cluster in " + folder.dir() + " for --applied"};
    if (const Status created = create_cluster(folder, request, *options); !created) return created.error();
    if (known = folder.load(); !known) return known.error();
  }
  auto cluster = read_cluster(folder, *std::move(options), **std::move(known));
  if (!cluster) return cluster.error();
  // Everything is checked before the first file changes.
  const auto shared = read_shared_files(folder);
  if (!shared) return shared.error();
  if (const auto regions = collect_regions(folder, *cluster, *shared); !regions) return regions.error();
  const Status changed =
      request.applied ? finish_change(folder, *cluster) : begin_change(folder, request.shape, *cluster);
  if (!changed) return changed.error();
  return publish(folder, *cluster, *shared, is_new);
}

}  // namespace atolldb::tools
