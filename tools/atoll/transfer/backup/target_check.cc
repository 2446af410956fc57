#include "tools/atoll/transfer/backup/target_check.h"

#include "tools/atoll/access/cluster_users.h"
#include "tools/atoll/connect/chosen_cluster.h"
#include "tools/atoll/transfer/cluster/dump.h"

namespace atolldb::tools::backup {
namespace {

Result<std::string> find_signs_of_keys(const Cluster& cluster, const Selection& selection) {
  Meter meter("looking for keys");
  const auto occupied = has_keys(cluster, selection, meter);
  if (!occupied) return occupied.error();
  return std::string(*occupied ? "keys" : "");
}

// Returns "users", "keys", or an empty text. Keys outside of the restore's selection count, too.
Result<std::string> find_signs_of_use(const Cluster& cluster) {
  const auto users = ClusterUsers::read(cluster.client());
  if (users ? users->source() != region::UsersSource::none : users.error().code == Errc::forbidden)
    return std::string("users");
  return users ? find_signs_of_keys(cluster, {}) : users.error();
}

}  // namespace

Status check_restore_target(const Arguments& arguments, const Cluster& cluster, const Header& saved) {
  const topology::Topology& target = cluster.topology();
  const std::string reached = cluster_text(target.cluster, target.is_stretched());
  if (arguments.into_cluster == target.cluster) return ok();
  if (!arguments.into_cluster.empty())
    return {Errc::refused, "--into-cluster: found " + reached + ", expected cluster " +
                               printable(arguments.into_cluster) +
                               "; choose the cluster with -t or --context"};
  const bool restores_users = arguments.with_users || arguments.only_users;
  const bool has_only_keys = !restores_users && !arguments.with_settings;
  // Without --yes, the operator confirms a plan that names both clusters.
  if (has_only_keys && !(arguments.yes && (arguments.replace || arguments.deletes))) return ok();
  // The two clusters of a machine differ in their kind, and may have the same name.
  const auto old = topology::parse(saved.topology, "the backup's topology");
  const std::string origin = cluster_text(saved.cluster, (old ? *old : target).is_stretched());
  if (origin == reached) return ok();
  const Selection selected = arguments.selection.shared_with(saved.selection).value_or(arguments.selection);
  const auto signs = has_only_keys ? find_signs_of_keys(cluster, arguments.map.in_target(selected))
                                   : find_signs_of_use(cluster);
  if (!signs) return signs.error();
  if (signs->empty()) return ok();
  const char* const changed = has_only_keys             ? "data"
                              : !restores_users         ? "settings"
                              : arguments.with_settings ? "users and settings"
                                                        : "users";
  return {Errc::refused, "the backup is from " + origin + ", but this command would change the " + changed +
                             " of " + reached + ", which already has " + *signs +
                             ". Choose the right cluster with -t or --context. If you do mean " + reached +
                             ", pass --into-cluster " + target.cluster};
}

}  // namespace atolldb::tools::backup
