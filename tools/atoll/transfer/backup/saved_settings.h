#pragma once
// `atoll restore --settings` restores the settings on which the readers of changes depend: the change feed,
// and each region's keyspace notifications. Every restore brings back the settings of the databases.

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

// Brings back the settings of the selected databases. A database that is in use keeps its own setting unless
// the operator passes --settings, and never becomes a cache, which would evict its keys.
class DatabasesRestore {
 public:
  // Prints what would change, and warns of the settings that stay different. `selection` numbers the
  // databases as the backup does.
  static DatabasesRestore plan(const Arguments& arguments, const Cluster& cluster, const Header& saved,
                               const Selection& selection);

  bool changes_used_database() const { return changes_used_database_; }
  void describe(JsonObject& object) const;
  // This comes before the keys, so that a repeated restore finds it done. A failure is only a warning without
  // --settings.
  Status run(const Arguments& arguments, const Cluster& cluster) const;

 private:
  std::string text() const;

  std::vector<topology::DatabaseSettings> wanted_;
  bool changes_used_database_ = false;
};

// Returns whether the backup's cluster had the change feed or notifications on.
bool has_settings_to_restore(const Header& saved);

}  // namespace atolldb::tools::backup
