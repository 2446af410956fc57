#include "tools/atoll/transfer/backup/target_check.h"

#include "tools/atoll/access/cluster_users.h"
#include "tools/atoll/connect/chosen_cluster.h"
#include "tools/atoll/transfer/cluster/dump.h"

namespace atolldb::tools::backup {
namespace {

// Returns "users", "keys", or an empty text. Keys outside of the restore's selection count, too.
Result<std::string> find_signs_of_use(const Cluster& cluster) {
  const auto users = ClusterUsers::read(cluster.client());
  if (users ? users->source() != region::UsersSource::none : users.error().code == Errc::forbidden)
    return std::string("users");
  if (!users) return users.error();
  Meter meter("looking for keys");
  const auto occupied = has_keys(cluster, {}, meter);
  if (!occupied) return occupied.error();
  return std::string(*occupied ? "keys" : "");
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
  if (!restores_users && !arguments.with_settings) return ok();
  // The two clusters of a machine differ in their kind, and may have the same name.
  const auto old = topology::parse(saved.topology, "the backup's topology");
  const std::string origin = cluster_text(saved.cluster, (old ? *old : target).is_stretched());
  if (origin == reached) return ok();
  const auto signs = find_signs_of_use(cluster);
  if (!signs) return signs.error();
  if (signs->empty()) return ok();
  const char* const changed = !restores_users           ? "settings"
                              : arguments.with_settings ? "users and settings"
                                                        : "users";
  return {Errc::refused, "the backup is from " + origin + ", but this command would change the " + changed +
                             " of " + reached + ", which already has " + *signs +
                             ". Choose the right cluster with -t or --context. If you do mean " + reached +
                             ", pass --into-cluster " + target.cluster};
}

}  // namespace atolldb::tools::backup
