#include "tools/atoll/transfer/backup/saved_settings.h"

#include <algorithm>

#include "region/services/pubsub/key_events.h"
#include "tools/atoll/topology/topology_apply.h"
#include "tools/atoll/transfer/backup/cluster_watch.h"
#include "tools/atoll/transfer/cluster/dump.h"
#include "topology/databases.h"
#include "topology/format.h"

namespace atolldb::tools::backup {
namespace {

std::string notification_letters(uint64_t bits) {
  return pubsub::EventFlags{static_cast<uint32_t>(bits)}.letters();
}

Status set_notifications(const Cluster& cluster, const topology::Region& where, const std::string& letters) {
  const region::Response response = cluster.client().call(
      {.op = region::Op::set_event_flags, .value = letters, .deadline_ms = cluster.retry_limit_ms()},
      {std::nullopt, where.id});
  if (response.outcome == region::Outcome::done) return ok();
  return {response.code, "--settings: region " + where.name + ": " + response.message};
}

// A node checks the permission before it refuses the invalid letter.
Status check_may_change_settings(const Cluster& cluster) {
  const Status probed = set_notifications(cluster, cluster.region(), "?");
  return !probed && probed.error().code == Errc::forbidden ? probed : ok();
}

// A user who may not read the whole database has to assume that it has keys.
bool may_have_keys(const Cluster& cluster, uint8_t database) {
  Meter meter("looking for keys");
  const auto occupied = has_keys(cluster, {.database = database}, meter);
  return !occupied || *occupied;
}

}  // namespace

DatabasesRestore DatabasesRestore::plan(const Arguments& arguments, const Cluster& cluster,
                                        const Header& saved, const Selection& selection) {
  DatabasesRestore restore;
  const auto old = topology::parse(saved.topology, "the backup's topology");
  std::optional<bool> may_operate;
  for (uint8_t database = 0; old && database < kDatabases; ++database) {
    auto then = topology::settings_of(*old, database);
    then.number = arguments.map.target_of(database);
    const auto now = topology::settings_of(cluster.topology(), then.number);
    if (then == now || !selection.has_database(database)) continue;
    if (!may_operate) may_operate = static_cast<bool>(check_may_change_settings(cluster));
    // Keys that go into another database are usually there to be inspected.
    const bool is_copy = then.number != database || !selection.has_all_names();
    const bool has_keys_now = may_have_keys(cluster, then.number);
    const bool is_used = has_keys_now || now != topology::DatabaseSettings{.number = now.number};
    const bool is_wanted =
        arguments.with_settings ? then.cache_bytes_max == 0 || !has_keys_now : !is_used && !is_copy;
    if (is_wanted && *may_operate) {
      restore.wanted_.push_back(then);
      restore.changes_used_database_ |= is_used;
      continue;
    }
    const std::string target = then.number == database ? "it" : "database " + std::to_string(then.number);
    arguments.warn("database " + std::to_string(database) + " had another setting in the backup's cluster (" +
                   topology::describe_database(then) + ") than " + target + " has here (" +
                   topology::describe_database(now) + "); " + topology::database_command(then, now) +
                   " restores that setting" + (is_wanted ? ", and needs the permission operate" : ""));
  }
  if (!arguments.json && !restore.wanted_.empty())
    std::cout << "plan for the databases: " << restore.text() << "\n" << std::flush;
  return restore;
}

std::string DatabasesRestore::text() const {
  std::vector<std::string> changes;
  changes.reserve(wanted_.size());
  for (const topology::DatabaseSettings& one : wanted_)
    changes.push_back("database " + std::to_string(one.number) + " (" + topology::describe_database(one) +
                      ")");
  return joined(changes);
}

void DatabasesRestore::describe(JsonObject& object) const {
  if (!wanted_.empty()) object.bytes("databases_change", text());
}

Status DatabasesRestore::run(const Arguments& arguments, const Cluster& cluster) const {
  if (wanted_.empty()) return ok();
  const auto edit = [this](const topology::Revision&, topology::Topology& file) {
    for (const topology::DatabaseSettings& one : wanted_) topology::set_database(file.databases, one);
    return ok();
  };
  Progress progress(stderr);
  const auto applied =
      edit_topology(cluster, edit, {.no_wait = true, .prints_json = arguments.json}, progress);
  if (applied) return ok();
  std::vector<std::string> commands;
  commands.reserve(wanted_.size());
  for (const topology::DatabaseSettings& one : wanted_)
    commands.push_back(
        topology::database_command(one, topology::settings_of(cluster.topology(), one.number)));
  const std::string failure = "cannot restore the settings of the databases: " + applied.error().message;
  if (arguments.with_settings) return {applied.error().code, failure};
  arguments.warn(failure + "\nThe keys are restored nevertheless. Afterwards, run " + joined(commands));
  return ok();
}

bool has_settings_to_restore(const Header& saved) {
  return !saved.cursors.empty() ||
         std::ranges::any_of(saved.notifications, [](const auto& one) { return one.second != 0; });
}

Result<SettingsRestore> SettingsRestore::plan(const Arguments& arguments, const Cluster& cluster,
                                              const Header& saved) {
  if (Status allowed = check_may_change_settings(cluster); !allowed) return allowed.error();
  const auto old = topology::parse(saved.topology, "the backup's topology");
  if (!old) return old.error();
  const topology::Topology& now = cluster.topology();
  if (old->placement.by_slots != now.placement.by_slots ||
      old->placement.whole_databases != now.placement.whole_databases)
    arguments.warn("the backup's cluster had " + topology::describe_placement(old->placement) +
                   ", but this cluster has " + topology::describe_placement(now.placement) +
                   ", which only `atoll node init` can choose");
  if (old->is_stretched() && !now.is_stretched())
    arguments.warn("the backup's cluster was stretched, but this cluster was created without --stretched");
  SettingsRestore restore;
  if (old->feed_hours != now.feed_hours)
    restore.changes_.push_back("feed_hours = " + std::to_string(old->feed_hours));
  if (old->feed_bytes_max != now.feed_bytes_max)
    restore.changes_.push_back("feed_bytes_max = " + std::to_string(old->feed_bytes_max));
  if (restore.changes_settings()) restore.feed_ = *old;
  if (Status planned = restore.plan_notifications(arguments, cluster, *old, saved.notifications); !planned)
    return planned.error();
  if (!arguments.json)
    std::cout << "plan for the settings: "
              << (restore.changes_settings() ? joined(restore.changes_) : "nothing changes") << "\n"
              << std::flush;
  return restore;
}

Status SettingsRestore::plan_notifications(const Arguments& arguments, const Cluster& cluster,
                                           const topology::Topology& old, const ByRegion& saved) {
  ClusterWatch watch(arguments, cluster);
  if (Status looked = watch.look_once(); !looked) return looked;
  for (const topology::Region& one : old.regions) {
    const auto wanted = saved.find(one.name), present = watch.notifications().find(one.name);
    if (wanted == saved.end()) {
      arguments.warn("the backup does not hold notify-keyspace-events of region " + one.name +
                     "; use CONFIG SET");
      continue;
    }
    const std::string text =
        "notify-keyspace-events '" + notification_letters(wanted->second) + "' in region " + one.name;
    if (cluster.topology().find_region(one.name) == nullptr) {
      if (wanted->second != 0)
        arguments.warn("cannot set " + text + ", because this cluster has no such region");
    } else if (present == watch.notifications().end() || present->second != wanted->second) {
      notifications_.insert(*wanted);
      changes_.push_back(text);
    }
  }
  return ok();
}

Status SettingsRestore::run(const Cluster& cluster) const {
  for (const topology::Region& one : cluster.topology().regions)
    if (const auto wanted = notifications_.find(one.name); wanted != notifications_.end())
      if (Status set = set_notifications(cluster, one, notification_letters(wanted->second)); !set)
        return set;
  if (!feed_) return ok();
  const auto edit = [&old = *feed_](const topology::Revision&, topology::Topology& file) {
    file.feed_hours = old.feed_hours;
    file.feed_bytes_max = old.feed_bytes_max;
    return ok();
  };
  Progress progress(stderr);
  const auto applied = edit_topology(cluster, edit, {}, progress);
  if (applied) return ok();
  return {applied.error().code, "--settings: cannot set the change feed: " + applied.error().message};
}

}  // namespace atolldb::tools::backup
