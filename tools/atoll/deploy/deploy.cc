#include "tools/atoll/deploy/deploy.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "storage/files/replace_file.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/deploy/kubernetes_files.h"
#include "tools/atoll/deploy/kubernetes_steps.h"
#include "tools/atoll/deploy/kubernetes_zones.h"
#include "tools/atoll/deploy/site_view.h"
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
  const topology::Topology view = sites_as_regions(cluster);
  for (const topology::Region& region : view.regions)
    regions += (regions.empty() ? "" : ", ") + region.name + " (" + std::to_string(region.nodes.size()) +
               (region.nodes.size() == 1 ? " node)" : " nodes)");
  return "cluster " + cluster.cluster + " with " + regions;
}

Result<std::optional<topology::Topology>> load_requested(const ClusterFolder& folder,
                                                         const DeployRequest& request) {
  if (const Status valid = request.shape.check(); !valid) return valid.error();
  auto known = folder.load();
  if (!known || !*known) return known;
  if (!request.shape.regions.empty() && request.shape.stretched != (*known)->is_stretched())
    return {
        Errc::refused,
        folder.dir() +
            (request.shape.stretched
                 ? " holds a cluster that is not stretched, which cannot change; choose another folder"
                 : " holds a stretched cluster, which has only one region; name its sites with --stretched")};
  if (const Status same = request.shape.placement.check_same((*known)->placement, folder.dir()); !same)
    return same.error();
  if (request.cluster.empty() || request.cluster == (*known)->cluster) return known;
  return {Errc::refused, folder.dir() + " holds the cluster " + (*known)->cluster +
                             ", whose name cannot change; choose another folder for a new cluster"};
}

Result<KubernetesOptions> kept_options(const ClusterFolder& folder) {
  if (is_there(folder.file(kOptionsFile))) return read_kubernetes_options(folder.file(kOptionsFile));
  if (is_there(folder.topology()) && is_there(folder.file("manifests")))
    return {Errc::refused, "found manifests but no " + folder.file(kOptionsFile) +
                               ", which remembers their options; restore it from a copy of the folder"};
  return usual_kubernetes_options();
}

Result<KubernetesOptions> choose_options(KubernetesOptions options, const DeployRequest& request) {
  if (!request.zones.empty() && options.zone_label == kOptionOff) options.zone_label = kZoneLabel;
  const KubernetesOptions& given = request.kubernetes;
  for (const KubernetesOption& option : kKubernetesOptions)
    if (!(given.*option.value).empty()) options.*option.value = given.*option.value;
  options.allows_unprotected = given.allows_unprotected;
  if (const Status valid = options.check(); !valid) return valid.error();
  return options;
}

// Kubernetes would refuse the StatefulSets, and with them every later change of the image or the nodes.
Status note_other_volumes(const KubernetesOptions& before, const KubernetesOptions& now, bool may_recreate,
                          FolderNews& news) {
  const uint64_t size_before = gibibytes_of(before.storage).value_or(0),
                 size = gibibytes_of(now.storage).value_or(0);
  news.has_larger_volumes = size > size_before;
  news.has_other_volumes = size != size_before || now.storage_class != before.storage_class;
  if (!news.has_other_volumes || may_recreate) return ok();
  const auto text = [](const KubernetesOptions& one) {
    return "--storage " + one.storage +
           (one.storage_class.empty() ? "" : " --storage-class " + one.storage_class);
  };
  return {Errc::refused,
          "found " + text(now) + ", expected " + text(before) +
              ", because Kubernetes cannot change the volumes of a StatefulSet. Add --recreate to "
              "get the steps that replace the StatefulSets while their pods keep running"};
}

bool has_other_nodes(const topology::Topology& current, const topology::Topology& next,
                     const topology::Region& region) {
  const topology::Region* before = current.find_region(region.name);
  const auto has_other_zone = [&](NodeNumber number) {
    const topology::Node* was = current.find(number);
    return was != nullptr && was->zone != next.find(number)->zone;
  };
  return before != nullptr &&
         (before->nodes.size() != region.nodes.size() || std::ranges::any_of(region.nodes, has_other_zone));
}

Status check_change(const KubernetesOptions& options, const topology::Topology& current,
                    const topology::Topology& next) {
  if (Status valid = options.check_nodes(next); !valid) return valid;
  const topology::Change change = topology::change_of(current, next);
  if (!change.refused.empty()) return {Errc::refused, change.refused.front()};
  size_t regions = 0, resized = 0;
  for (const topology::Region& region : next.regions) {
    regions += current.find_region(region.name) == nullptr ? 1 : 0;
    resized += has_other_nodes(current, next, region) ? 1 : 0;
  }
  for (const topology::Region& region : current.regions)
    regions += next.find_region(region.name) == nullptr ? 1 : 0;
  if (regions == 0 || (regions == 1 && resized == 0)) return ok();
  return {Errc::refused,
          "found a change from " + summary_of(current) + " to " + summary_of(next) +
              ", expected one that adds or removes one region, or that changes only the "
              "nodes and their zones. --regions lists all regions that the cluster is to have"};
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

Status create_cluster(const ClusterFolder& folder, const DeployRequest& request, const ZoneLists& zones,
                      const KubernetesOptions& options) {
  const std::string name = request.name_of_new_cluster();
  auto planned = plan_cluster(name, request.shape, options.naming(name));
  if (!planned) return planned.error();
  if (Status valid = options.check_nodes(*planned); !valid) return valid;
  if (Status valid = assign_zones(*planned, zones, options, NodeNumber{0}); !valid) return valid;
  return folder.create(*planned);
}

Result<bool> is_requested(const KubernetesCluster& cluster, const ClusterShape& shape,
                          const ZoneLists& zones) {
  if (!shape.is_shape_of(cluster.target())) return false;
  topology::Topology zoned = cluster.target();
  if (Status valid = assign_zones(zoned, zones, cluster.options, NodeNumber{UINT16_MAX}); !valid)
    return valid.error();
  return zoned.file_hash() == cluster.target().file_hash();
}

// Sets the next topology if the request asks for other regions, nodes or zones. Returns whether it does.
Result<bool> plan_change(const ClusterFolder& folder, const ClusterShape& shape, const ZoneLists& zones,
                         KubernetesCluster& cluster) {
  const auto is_known = is_requested(cluster, shape, zones);
  if (!is_known) return is_known.error();
  if (*is_known) return false;
  if (cluster.next)
    return {Errc::refused, "the change in " + folder.file(kNextTopology) +
                               " is pending. Apply it and run this command with --applied, or delete that "
                               "file if the cluster has not seen it"};
  const NodeNumber highest{cluster.options.highest_number};
  auto next = reshape(cluster.current, shape, cluster.options.naming(cluster.current.cluster), highest);
  if (!next) return next.error();
  Status valid = cluster.options.check_nodes(*next);
  if (valid) valid = assign_zones(*next, zones, cluster.options, highest);
  if (valid) valid = check_change(cluster.options, cluster.current, *next);
  if (!valid) return valid.error();
  cluster.next = *std::move(next);
  return true;
}

// Makes the keys of the planned topology, and writes the file.
Status begin_change(const ClusterFolder& folder, KubernetesOptions& options, topology::Topology& next) {
  const NodeNumber highest{options.highest_number};
  if (Status made = folder.make_keys(next, highest); !made) return made;
  options.highest_number = raw(std::max(highest, next.nodes.back().number));
  return replace_file(folder.file(kNextTopology), topology::format_to_edit(next), 0644);
}

// The options are written first, because the next file may lack the highest node number.
Status finish_change(const ClusterFolder& folder, KubernetesCluster& cluster) {
  if (!cluster.next)
    return {Errc::refused, "found no " + folder.file(kNextTopology) +
                               ", so no change is pending; leave out --applied to write the manifests again"};
  if (Status kept = write_kubernetes_options(folder.file(kOptionsFile), cluster.options); !kept) return kept;
  std::error_code error;
  std::filesystem::rename(folder.file(kNextTopology), folder.topology(), error);
  if (error) return {Errc::io, "cannot replace " + folder.topology() + ": " + error.message()};
  cluster.current = *std::exchange(cluster.next, std::nullopt);
  return storage::sync_name(folder.topology());
}

Result<std::string> publish(const ClusterFolder& folder, const KubernetesCluster& cluster,
                            const SharedFiles& shared, FolderNews news) {
  const auto regions = collect_regions(folder, cluster, shared);
  if (!regions) return regions.error();
  Status kept = write_kubernetes_options(folder.file(kOptionsFile), cluster.options);
  if (kept && shared.settings != read_whole(folder.settings()))
    kept = replace_file(folder.settings(), shared.settings, 0644);
  if (!kept) return kept.error();
  auto written = write_manifests(folder, *regions, cluster.options);
  if (!written) return written.error();
  news.manifests = *std::move(written);
  kept = replace_file(folder.file("scrape.yml"), scrape_configuration(*regions, shared.has_users()), 0644);
  if (!kept) return kept.error();
  return "Wrote the manifests of " + summary_of(cluster.current) + ".\n" +
         kubernetes_warnings(cluster, shared) + kubernetes_steps(folder, cluster, shared, news);
}

// Everything is checked before the first file changes.
Result<std::string> change_folder(const ClusterFolder& folder, const DeployRequest& request,
                                  const ZoneLists& zones, KubernetesCluster cluster, FolderNews news) {
  const KubernetesCluster before = cluster;
  const auto begins = plan_change(folder, request.shape, zones, cluster);
  if (!begins) return begins.error();
  if (const Status valid = check_zones(cluster.target(), cluster.options); !valid) return valid.error();
  const auto shared = read_shared_files(folder, cluster);
  if (!shared) return shared.error();
  if (const auto regions = collect_regions(folder, before, *shared); !regions) return regions.error();
  Status changed = request.applied ? finish_change(folder, cluster) : ok();
  if (*begins && cluster.next) changed = begin_change(folder, cluster.options, *cluster.next);
  if (!changed) return changed.error();
  return publish(folder, cluster, *shared, std::move(news));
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
    const topology::Node first = naming.node(sites_as_regions(cluster).regions.front().name, 0);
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
  auto kept = kept_options(folder);
  if (!kept) return kept.error();
  // Kubernetes would update the StatefulSets of all sites at the same time.
  if (request.shape.stretched && !*known) kept->updates = "manual";
  auto options = choose_options(*kept, request);
  if (!options) return options.error();
  const auto zones = parse_zone_lists(request.zones);
  if (!zones) return zones.error();
  FolderNews news;
  news.is_new = !*known;
  if (is_there(folder.file("manifests")))
    if (const Status valid = note_other_volumes(*kept, *options, request.recreate, news); !valid)
      return valid.error();
  if (news.is_new) {
    if (request.applied) return {Errc::refused, "found no cluster in " + folder.dir() + " for --applied"};
    if (const Status created = create_cluster(folder, request, *zones, *options); !created)
      return created.error();
    if (known = folder.load(); !known) return known.error();
  }
  auto cluster = read_cluster(folder, *std::move(options), **std::move(known));
  if (!cluster) return cluster.error();
  return change_folder(folder, request, *zones, *std::move(cluster), std::move(news));
}

}  // namespace atolldb::tools
