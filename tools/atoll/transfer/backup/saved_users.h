#pragma once
// The users in a backup. A backup holds them with their revocations, and a restore merges them into the
// cluster's users as another node's copy would be merged. Whatever either side has revoked stays revoked.

#include <string>
#include <utility>

#include "tools/atoll/access/cluster_users.h"
#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/backup_file.h"
#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::backup {

// Returns Header::users, which is empty without --users.
Result<Bytes> users_for_header(const Arguments& arguments, const Cluster& cluster);

class UsersRestore {
 public:
  // Checks everything, and prints what would change. `chosen` is the backup of the keys.
  static Result<UsersRestore> plan(const Arguments& arguments, const Cluster& cluster,
                                   const BackupFile& chosen);

  bool changes_users() const { return !change_.empty(); }
  void describe(JsonObject& object) const { object.bytes("users_change", change_); }
  // This comes last, because the command's own user may lose access.
  Status run(const Arguments& arguments, const Cluster& cluster) const;

 private:
  UsersRestore(ClusterUsers present, Bytes saved) : present_(std::move(present)), saved_(std::move(saved)) {}

  ClusterUsers present_;
  Bytes saved_;
  std::string change_;
};

}  // namespace atolldb::tools::backup
