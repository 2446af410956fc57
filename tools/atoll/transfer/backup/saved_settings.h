#pragma once
// `atoll restore --settings` restores the settings on which the readers of changes depend: the change feed,
// and each region's keyspace notifications.

#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/envelope.h"
#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::backup {

class SettingsRestore {
 public:
  // Checks the permission, and prints what would change.
  static Result<SettingsRestore> plan(const Arguments& arguments, const Cluster& cluster,
                                      const Header& saved);

  bool changes_settings() const { return !changes_.empty(); }
  void describe(JsonObject& object) const { object.bytes("settings_change", joined(changes_)); }
  // This comes after the keys, so that restored keys cause no notifications.
  Status run(const Cluster& cluster) const;

 private:
  Status plan_notifications(const Arguments& arguments, const Cluster& cluster, const topology::Topology& old,
                            const ByRegion& saved);

  std::optional<topology::Topology> feed_;  // The feed gets the settings of this topology.
  ByRegion notifications_;
  std::vector<std::string> changes_;
};

// Names the selected databases whose settings differ from those of the backup's cluster. No restore changes
// these settings, because a cache's limit would evict the target's own keys.
void warn_of_database_settings(const Arguments& arguments, const Cluster& cluster, const Header& saved,
                               const Selection& selection);

// Returns whether the backup's cluster had the change feed or notifications on.
bool has_settings_to_restore(const Header& saved);

}  // namespace atolldb::tools::backup
