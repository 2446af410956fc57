#include "tools/atoll/transfer/backup/cluster_backup.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "region/request/refusals.h"
#include "region/services/backups/backup_state.h"
#include "region/services/diagnosis/backups.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/progress.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/topology/topology_apply.h"
#include "tools/atoll/transfer/backup/retention.h"
#include "tools/atoll/transfer/backup/take_backup.h"
#include "tools/atoll/transfer/files/location.h"
#include "tools/atoll/transfer/files/s3_request.h"

namespace atolldb::tools::backup {
namespace {

using Json = nlohmann::ordered_json;

constexpr uint32_t kFeedHoursOfBackup = 24;
// A new writer may have to wait until the lock of its predecessor has expired.
constexpr uint64_t kWriterAwaitedMs = 75'000;
constexpr Duration kSettingSpreadsWithin = Duration::seconds(5), kStatusPolledEvery = Duration::millis(250);

Result<uint64_t> send_change(const Cluster& cluster, region::Request&& request) {
  const region::Response response = cluster.client().call(std::move(request));
  if (region::is_unknown_operation(response))
    return {Errc::version, "the nodes are too old to run or watch backups; upgrade them to 0.8 or later"};
  if (response.outcome != region::Outcome::done) return cluster.failure(response);
  return static_cast<uint64_t>(response.number);
}

// Returns one status for each node of the topology. The status of a silent node is empty.
std::vector<Json> ask_statuses(const Cluster& cluster) {
  std::vector<NodeNumber> numbers;
  for (const topology::Node& node : cluster.topology().nodes) numbers.push_back(node.number);
  std::vector<Json> statuses;
  for (const region::Response& response : cluster.ask(numbers, {.op = region::Op::status})) {
    Json status = Json::parse(response.value, nullptr, false);
    statuses.push_back(status.is_object() ? std::move(status) : Json::object());
  }
  return statuses;
}

uint64_t stored_setting_of(const Json& status) {
  return status.value("backups", Json::object()).value("stored_setting", uint64_t{0});
}

// Fails unless the setting survives the loss of a node.
Status await_copies(const Arguments& arguments, const Cluster& cluster, uint64_t version) {
  const std::vector<topology::Node>& nodes = cluster.topology().nodes;
  std::vector<std::string> lacking;
  for (const Instant until = monotonic_now() + kSettingSpreadsWithin;; sleep_for(kStatusPolledEvery)) {
    const std::vector<Json> statuses = ask_statuses(cluster);
    lacking.clear();
    for (size_t i = 0; i < nodes.size(); ++i)
      if (stored_setting_of(statuses[i]) < version) lacking.push_back(nodes[i].name);
    if (lacking.empty()) return ok();
    if (monotonic_now() >= until) break;
  }
  const std::string text =
      "these nodes keep the earlier setting until they hear the other nodes: " + joined(lacking);
  if (nodes.size() - lacking.size() < std::min<size_t>(nodes.size(), 2))
    return {Errc::unavailable, text + "; too few nodes have stored it, so run the command again"};
  arguments.warn(text);
  return ok();
}

// A store may refuse deletes, so a probe that stays is no error.
Status check_folder(const Arguments& arguments, const Cluster& cluster) {
  const auto folder = Folder::read(arguments.path);
  if (!folder && folder.error().code != Errc::not_found) return folder.error();
  if (folder)
    if (Status same = check_same_source(*folder, cluster, arguments); !same) return same;
  if (folder)
    if (Status confirmed = confirm_retention(arguments, *folder); !confirmed) return confirmed;
  const std::string probe = path_in(arguments.path, ".probe-" + std::to_string(wall_now_ms()));
  if (const auto written = send_to_store({.method = "PUT", .path = probe}); !written) return written.error();
  (void)send_to_store({.method = "DELETE", .path = probe, .is_retried = false});
  return ok();
}

Status turn_feed_on(const Cluster& cluster) {
  if (cluster.topology().feed_hours > 0) return ok();
  const auto edit = [](const topology::Revision& /*now*/, topology::Topology& file) {
    if (file.feed_hours == 0) file.feed_hours = kFeedHoursOfBackup;
    return ok();
  };
  Progress progress(stderr);
  const auto changed = edit_topology(cluster, edit, {}, progress);
  if (!changed) return changed.error();
  std::cerr << "The change feed is now on, and reaches back " << kFeedHoursOfBackup << " hours.\n";
  return ok();
}

Result<backups::Setting> setting_of(const Arguments& arguments) {
  if (!is_in_bucket(arguments.path))
    return {Errc::invalid,
            "found a local folder, expected s3://BUCKET/FOLDER, which every node can reach; "
            "`atoll backup --follow --to DIR` writes to a local folder"};
  const auto variables = portable_store_variables();
  if (!variables) return variables.error();
  backups::Setting setting{.location = arguments.path,
                           .keep_ms = arguments.keep_ms,
                           .every_ms = arguments.every_ms,
                           .with_caches = arguments.with_caches};
  for (const BackupPublicKey& key : arguments.recipients) setting.recipients.push_back(key.text());
  for (const auto& [name, value] : *variables) setting.variables.push_back({name, value});
  return setting;
}

// Returns the report that has the first restorable time.
Result<Json> await_first_backup(const Cluster& cluster, const std::string& location, uint64_t version) {
  const Instant began = monotonic_now();
  std::string writer;
  for (;; sleep_for(kStatusPolledEvery)) {
    const std::vector<Json> statuses = ask_statuses(cluster);
    if (std::ranges::any_of(statuses,
                            [version](const Json& one) { return stored_setting_of(one) > version; }))
      return {Errc::refused,
              "another command has changed the backup's setting meanwhile; see `atoll status`"};
    if (Status alive = cluster.check_alive(); !alive) return alive.error();
    for (const Json& folder : diagnosis::survey_backups(statuses)) {
      if (folder["location"] != location) continue;
      const std::string error = folder.value("error", "");
      const std::string node = folder["writer"].is_string() ? folder["writer"].get<std::string>() : "";
      const Json age_ms = folder["restorable_age_ms"];
      if (age_ms.is_number() && age_ms < (monotonic_now() - began).as_millis() && !node.empty() &&
          error.empty())
        return folder;
      if ((!error.empty() && folder["state"] != "ok") ||
          folder.value("report_age_ms", uint64_t{0}) > kWriterAwaitedMs)
        return {
            Errc::unavailable,
            (error.empty() ? "no node writes the backup; another `atoll backup` may have locked the folder"
                           : "the backup has failed on " + node + ": " + error) +
                "; the nodes keep trying until you run this command again, or `atoll backup stop`"};
      if (!node.empty() && std::exchange(writer, node) != node)
        std::cerr << node << " is taking the first backup, which goes on if you interrupt this command.\n";
    }
  }
}

}  // namespace

Status run_start(const Arguments& arguments) {
  const auto setting = setting_of(arguments);
  if (!setting) return setting.error();
  const auto cluster = arguments.connect();
  if (!cluster) return cluster.error();
  // This request changes nothing. It fails if the user or the cluster cannot take a setting.
  Status ready = ok();
  if (const auto allowed = send_change(*cluster, {.op = region::Op::set_backup}); !allowed)
    ready = allowed.error();
  if (ready) ready = check_folder(arguments, *cluster);
  if (ready) ready = turn_feed_on(*cluster);
  if (!ready) return ready;
  if (!std::ranges::contains(setting->variables, "AWS_ACCESS_KEY_ID", &backups::Variable::name))
    std::cerr << "Your credentials are temporary. The nodes keep the key that they have stored, or else use "
                 "their own credentials, such as their machines' roles.\n";
  const auto version = send_change(*cluster, request_for(*setting));
  if (!version) return version.error();
  if (Status copied = await_copies(arguments, *cluster, *version); !copied) return copied;
  const auto folder = await_first_backup(*cluster, setting->location, *version);
  if (!folder) return folder.error();
  if (folder->value("torn", false))
    arguments.warn("the first backup is no snapshot: " + folder->value("torn_because", ""));
  if (arguments.json)
    std::cout << folder->dump() << "\n";
  else
    std::cout << "The cluster backs itself up to " << setting->location << ", and "
              << folder->value("writer", "") << " is the writer. `atoll status` shows the backup's state.\n";
  return ok();
}

Status run_stop(const Arguments& arguments) {
  const auto cluster = arguments.connect();
  if (!cluster) return cluster.error();
  const auto version = send_change(*cluster, request_for(backups::Setting()));
  if (!version) return version.error();
  if (Status copied = await_copies(arguments, *cluster, *version); !copied) return copied;
  std::cout << (arguments.json
                    ? "{\"stopped\":true}\n"
                    : "The cluster takes no backups. The saved backups and the change feed remain.\n");
  return ok();
}

Status run_forget(const Arguments& arguments) {
  const auto cluster = arguments.connect();
  if (!cluster) return cluster.error();
  if (const auto sent = send_change(*cluster, {.op = region::Op::forget_backups}); !sent) return sent.error();
  std::cout
      << (arguments.json
              ? "{\"forgotten\":true}\n"
              : "The cluster has forgotten the backups that it does not run, until they report again.\n");
  return ok();
}

}  // namespace atolldb::tools::backup
