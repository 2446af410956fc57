#include "region/services/diagnosis/diagnosis.h"

#include <algorithm>

#include "region/services/diagnosis/backups.h"
#include "region/services/diagnosis/checks.h"
#include "region/services/diagnosis/databases.h"
#include "region/services/diagnosis/incidents.h"
#include "region/services/diagnosis/races.h"

namespace atolldb::diagnosis {
namespace {

constexpr const char* kCheckDisks =
    "The nodes repair this by themselves if all replicas run. Check the disks and the RAM of these machines.";
constexpr const char* kWatchLag =
    "If the lag lasts, check the bandwidth of the link, and the quorum, load and disks of the lagging "
    "region.";

std::optional<uint64_t> find_backup_age(const Reports& nodes) {
  std::optional<uint64_t> least;
  for (const Json& node : nodes)
    if (const auto age = node.find("backup_age_ms"); age != node.end() && age->is_number())
      least = std::min(least.value_or(UINT64_MAX), age->get<uint64_t>());
  return least;
}

std::set<std::string> forwarders_of(const SiteSurvey& survey) {
  std::set<std::string> names;
  for (const Site& site : survey.sites)
    if (!site.stores_data && site.name != survey.home) names.insert(site.nodes.begin(), site.nodes.end());
  return names;
}

// A line that begins with spaces is a detail of the line before it.
void add_finding(std::vector<Finding>& findings, Finding&& next) {
  const auto has_it = [&](const Finding& one) { return std::ranges::count(one.details, next.text) > 0; };
  if (next.text.starts_with("  ") && !findings.empty())
    findings.back().details.push_back(next.text.substr(2));
  else if (std::ranges::none_of(findings, has_it))
    findings.push_back(std::move(next));
}

}  // namespace

Diagnosis diagnose(const topology::Topology& topology, Reports nodes, const std::vector<std::string>& changes,
                   const std::vector<Absence>& absences) {
  const Unserved unserved = find_unserved(topology, nodes);
  Diagnosis out;
  out.unserved = unserved.partitions;
  out.fails = std::ranges::any_of(unserved.regions, &Unserved::OfRegion::refuses_requests) ||
              std::ranges::any_of(nodes, [](const auto& node) { return node.contains("unreachable"); });
  out.backup_age_ms = find_backup_age(nodes);
  out.backups = survey_backups(nodes);
  out.databases = survey_databases(topology.placement, nodes);
  const SiteSurvey survey = survey_sites(topology, nodes);
  out.stretched = sites_json(survey);
  out.fails |= std::ranges::count(survey.sites, Site::State::cut_off, &Site::state) > 0;
  out.findings = take_incidents(topology, nodes, absences, unserved, survey);
  const auto add = [&out](Severity severity, const Lines& lines, const char* advice = "") {
    for (const std::string& line : lines) add_finding(out.findings, {severity, line, advice});
    out.fails |= severity == Severity::failure && !lines.empty();
  };

  // One row for each diagnosis, in the order in which `atoll status` prints them.
  add(Severity::failure, find_down_nodes(nodes),
      "Check the nodes, the network and the disks of this region.");
  add(Severity::failure, find_hung_disks(nodes));
  add(Severity::failure, find_stalled_recoveries(nodes));
  add(Severity::failure, find_lost_writes(nodes));
  add(Severity::failure, find_moved_data(nodes));
  add(Severity::failure, find_refusing_nodes(nodes));
  add(Severity::failure, find_invalid_certificates(nodes),
      "Install a valid certificate and its key. The node reads the files without a restart.");
  add(Severity::failure, unserved.full_disks);
  add(Severity::failure, find_lasting_differences(nodes), kCheckDisks);
  add(Severity::failure, find_stalled_expiry(nodes));
  add(Severity::failure, find_disputed_time(nodes));
  add(Severity::failure, find_start_files_without_peers(nodes),
      "Replace that file with the output of `atoll topology show`.");

  add(Severity::warning, find_overloaded(nodes),
      "Spread the clients over all nodes, send less, or add nodes.");
  add(Severity::warning, find_slow_nodes(nodes),
      "Check the network cards, cables and routes of these machines.");
  add(Severity::warning, find_undecided_transactions(nodes),
      "The keys are unlocked as soon as both partitions have a quorum. Start the stopped nodes.");
  add(Severity::warning, find_late_backups(out.backups));
  add(Severity::warning, find_torn_backups(out.backups),
      "Remove the cause. The next backup that is a snapshot ends this warning.");
  add(Severity::warning, find_weak_writes(nodes));
  add(Severity::warning, find_races(nodes));
  add(Severity::warning, find_database_troubles(topology.placement, nodes));
  add(Severity::warning, find_cross_slot_clients(topology.placement, nodes));

  add(Severity::warning, find_lagging(nodes), kWatchLag);
  add(Severity::warning, find_failed_waits(nodes), "Bring the other regions back, or require fewer regions.");

  add(Severity::warning, find_lost_messages(nodes),
      "Messages are not sent again. Check the links between the nodes, or publish less.");

  add(Severity::warning, find_late_feed_readers(nodes),
      "Keep the reader running, or raise feed_hours and feed_bytes_max.");

  add(Severity::warning, find_differing(nodes));

  add(Severity::warning, find_remarks(nodes));
  add(Severity::warning, find_large_partitions(topology.placement, nodes),
      "Spread the data over more databases, hash tags or keys. See \"Large partitions\" on the manual's page "
      "of limits.");
  add(Severity::warning, find_stalled_repairs(nodes));
  add(Severity::warning, find_long_syncs(topology.placement, nodes),
      "Start the region's stopped nodes, and give full disks more space.");
  add(Severity::warning, find_regions_without_spare(topology, nodes));

  add(Severity::warning, find_healing(topology, nodes));
  add(Severity::note, find_repairs(nodes));
  add(Severity::note, find_catching_up(nodes));
  add(Severity::note, find_returning_nodes(nodes));
  add(Severity::note, find_open_conflicts(nodes));
  add(Severity::note, find_lost_conflicts(nodes));
  add(Severity::note, find_away_from_home(survey));
  add(Severity::note, find_orders(nodes, forwarders_of(survey)));
  add(Severity::note, find_compactions(nodes));
  add(Severity::note, find_fold_obstacles(nodes));
  add(Severity::warning, changes);
  add(Severity::warning, find_regions_apart(nodes));
  add(Severity::warning, find_access_remarks(nodes));
  add(Severity::note, find_missing_users(nodes));
  return out;
}

}  // namespace atolldb::diagnosis
