// GET /v1/cluster returns the topology, the latest report of every node, and the diagnosed problems.

#include <algorithm>
#include <map>
#include <tuple>

#include "region/http/paths/console.h"
#include "region/http/paths/gathered.h"
#include "region/services/diagnosis/checks.h"
#include "region/services/diagnosis/diagnosis.h"
#include "topology/wording.h"

namespace atolldb::http {
namespace {

using diagnosis::Finding;
using diagnosis::Severity;
using OrderedJson = nlohmann::ordered_json;
using ReportState = region::NodeReport::State;

// The node's event loop answers at once. If it hangs, the caller must not hold a worker of /healthz for long.
constexpr uint32_t kClusterDeadlineMs = 1000;
// A healthy node that is up sends its report within this time.
constexpr uint64_t kOverdueMs = 5000;
// Every node has noticed the death of another node after this time.
constexpr uint64_t kNoticedWithinMs = 11'000;

const char* state_name(ReportState state) {
  if (state == ReportState::reported) return "reported";
  if (state == ReportState::awaited) return "awaited";
  return state == ReportState::too_old ? "too_old" : "unheard";
}

const char* severity_name(Severity severity) {
  if (severity == Severity::failure) return "failure";
  return severity == Severity::warning ? "warning" : "note";
}

// Returns whether the reports suggest that the node is alive, although the observer does not hear it. A
// report lists only the peers that are not healthy.
bool is_only_cut_off(const Gathered& cluster, const Gathered::Node& silent) {
  return std::ranges::any_of(cluster.nodes, [&](const Gathered::Node& witness) {
    if (witness.state != ReportState::reported) return false;
    if (witness.place.name == cluster.observer)
      return witness.report.value(OrderedJson::json_pointer("/regions") / silent.region / "cut", false);
    const bool is_recent = silent.state != ReportState::silent || silent.ms > witness.ms + kNoticedWithinMs;
    return is_recent &&
           witness.report.value(OrderedJson::json_pointer("/peers") / silent.place.name / "up", true);
  });
}

Finding finding_of_missing(const Gathered& cluster, const Gathered::Node& node) {
  const std::string why = cluster.why_missing(node);
  if (node.state == ReportState::too_old)
    return {Severity::note, why, "Findings about these nodes appear only in `atoll status`."};
  if (node.state == ReportState::awaited)
    return {Severity::warning, why, "The node is overloaded, or the link to it is slow."};
  if (node.state == ReportState::deaf || is_only_cut_off(cluster, node))
    return {Severity::warning, why,
            "The link from " + cluster.observer + " is broken. Open another node's console to see the rest."};
  return {Severity::failure, why,
          "Start the nodes that have stopped. If they run, check the network and their logs."};
}

// Nodes of one region that are missing for the same reason share a finding, which gives the shortest time.
std::vector<diagnosis::Absence> find_missing_reports(const Gathered& cluster) {
  struct Group {
    uint64_t ms = UINT64_MAX;
    diagnosis::Absence absence;
  };
  const topology::Node* observer = cluster.topology.find(cluster.observer);
  std::map<std::tuple<Severity, ReportState, RegionId>, Group> groups;
  for (const Gathered::Node& node : cluster.nodes) {
    if (node.state == ReportState::reported || (node.state == ReportState::awaited && node.ms < kOverdueMs))
      continue;
    Finding finding = finding_of_missing(cluster, node);
    Group& group = groups[{finding.severity, node.state, node.place.region}];
    group.absence.region = node.region;
    group.absence.nodes.insert(node.place.name);
    if (observer != nullptr && node.state != ReportState::too_old)
      group.absence.unheard_in = cluster.topology.region(observer->region).name;
    if (node.ms >= group.ms) continue;
    group.ms = node.ms;
    group.absence.finding = std::move(finding);
  }
  std::vector<diagnosis::Absence> out;
  out.reserve(groups.size());
  for (auto& [kind, group] : groups) {
    group.absence.finding.text.insert(0, joined(group.absence.nodes) + ": ");
    out.push_back(std::move(group.absence));
  }
  return out;
}

// Converts the reports to the form that diagnose() expects.
std::vector<OrderedJson> statuses_of(const Gathered& cluster) {
  std::vector<OrderedJson> out;
  for (const Gathered::Node& node : cluster.nodes) {
    if (node.state == ReportState::reported)
      out.push_back(node.report);
    else
      out.push_back({{"node", node.place.name},
                     {"region", node.region},
                     {"unreachable", cluster.why_missing(node)},
                     {"votes", node.votes}});
  }
  return out;
}

diagnosis::Diagnosis diagnosis_of(const Gathered& cluster) {
  std::vector<OrderedJson> statuses = statuses_of(cluster);
  const auto changes = diagnosis::find_changes(cluster.revision, statuses);
  return diagnosis::diagnose(cluster.topology, std::move(statuses), changes, find_missing_reports(cluster));
}

OrderedJson findings_json(const std::vector<Finding>& findings) {
  OrderedJson out = OrderedJson::array();
  for (const Finding& finding : findings)
    out.push_back({{"severity", severity_name(finding.severity)},
                   {"text", finding.text},
                   {"details", finding.details},
                   {"advice", finding.advice}});
  return out;
}

OrderedJson regions_json(const topology::Topology& file) {
  OrderedJson out = OrderedJson::array();
  for (const RegionId id : topology::present_regions(file)) {
    const topology::Region& one = file.region(id);
    out.push_back({{"name", one.name}, {"n", one.n}, {"r", one.r}, {"w", one.w}});
  }
  return out;
}

Answer cluster_answer(Gathered& cluster) {
  const diagnosis::Diagnosis found = diagnosis_of(cluster);
  OrderedJson out{
      {"cluster", cluster.topology.cluster},
      {"node", cluster.observer},
      {"partitions", cluster.topology.placement.partitions},
      {"complete", std::ranges::count(cluster.nodes, ReportState::awaited, &Gathered::Node::state) == 0},
      {"backup_age_ms", found.backup_age_ms ? OrderedJson(*found.backup_age_ms) : OrderedJson()},
      {"backups", found.backups},
      {"findings", findings_json(found.findings)},
      {"regions", regions_json(cluster.topology)},
      {"databases", diagnosis::databases_json(found.databases)},
      {"nodes", OrderedJson::array()}};
  if (!found.stretched.is_null()) out["stretched"] = found.stretched;
  for (Gathered::Node& node : cluster.nodes) {
    const bool has_reported = node.state == ReportState::reported;
    out["nodes"].push_back({{"node", node.place.name},
                            {"region", node.region},
                            {"zone", node.place.zone},
                            {"http", node.place.http.text()},
                            {"version", node.version},
                            {"state", state_name(node.state)},
                            {"why", cluster.why_missing(node)},
                            {"age_ms", has_reported ? OrderedJson(node.ms) : OrderedJson()},
                            {"report", std::move(node.report)}});
  }
  return ordered_answer(out);
}

}  // namespace

Answer get_cluster(const Exchange& exchange) {
  const auto make = [&exchange] {
    region::Request request = exchange.request(region::Op::cluster);
    request.deadline_ms = kClusterDeadlineMs;
    return answer_gathered(exchange.door.ask(std::move(request)), cluster_answer);
  };
  return exchange.door.share_cluster ? exchange.door.share_cluster(make) : make();
}

}  // namespace atolldb::http
