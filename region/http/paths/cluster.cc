// GET /v1/cluster returns the topology, the latest report of every node, and the diagnosed problems.

#include <algorithm>
#include <map>
#include <tuple>

#include "region/diagnosis/checks.h"
#include "region/diagnosis/diagnosis.h"
#include "region/http/paths/console.h"
#include "region/http/paths/gathered.h"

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

struct ListedFinding {
  Finding finding;
  std::vector<std::string> details = {};
};

// Nodes of one region that are missing for the same reason share a finding, which gives the shortest time.
// The lines of `suspected` that concern these nodes move into its details.
std::vector<ListedFinding> find_missing_reports(const Gathered& cluster,
                                                std::vector<std::string>& suspected) {
  struct Group {
    std::string names;
    uint64_t ms = UINT64_MAX;
    ListedFinding listed;
  };
  std::map<std::tuple<Severity, ReportState, RegionId>, Group> groups;
  for (const Gathered::Node& node : cluster.nodes) {
    if (node.state == ReportState::reported || (node.state == ReportState::awaited && node.ms < kOverdueMs))
      continue;
    Finding finding = finding_of_missing(cluster, node);
    Group& group = groups[{finding.severity, node.state, node.place.region}];
    group.names += (group.names.empty() ? "" : ", ") + node.place.name;
    const auto line = std::ranges::find_if(
        suspected, [&node](const std::string& one) { return one.starts_with(node.place.name + " "); });
    if (line != suspected.end() && finding.severity != Severity::note) {
      group.listed.details.push_back(*line);
      suspected.erase(line);
    }
    if (node.ms >= group.ms) continue;
    group.ms = node.ms;
    group.listed.finding = std::move(finding);
  }
  std::vector<ListedFinding> out;
  out.reserve(groups.size());
  for (auto& [kind, group] : groups) {
    group.listed.finding.text.insert(0, group.names + ": ");
    out.push_back(std::move(group.listed));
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

// One broken link makes many nodes suspect each other, so suspicions are listed as details.
std::vector<ListedFinding> list_findings(const Gathered& cluster) {
  const std::vector<OrderedJson> statuses = statuses_of(cluster);
  const std::vector<std::string> all_suspected = diagnosis::find_suspected(statuses);
  std::vector<std::string> suspected = all_suspected;
  std::vector<ListedFinding> out = find_missing_reports(cluster, suspected);
  const auto changes = diagnosis::find_changes(cluster.revision, statuses);
  for (Finding& finding : diagnosis::diagnose(cluster.topology, statuses, changes).findings) {
    if (std::ranges::count(all_suspected, finding.text) > 0) continue;
    if (finding.text.starts_with("  ") && !out.empty())
      out.back().details.push_back(finding.text.substr(2));
    else
      out.push_back({std::move(finding)});
  }
  if (!suspected.empty())
    out.push_back({{Severity::warning, "some nodes are not heard by all of their peers"}, suspected});
  return out;
}

OrderedJson findings_json(const Gathered& cluster) {
  OrderedJson out = OrderedJson::array();
  for (const ListedFinding& listed : list_findings(cluster))
    out.push_back({{"severity", severity_name(listed.finding.severity)},
                   {"text", listed.finding.text},
                   {"details", listed.details},
                   {"advice", listed.finding.advice}});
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
  OrderedJson out{
      {"cluster", cluster.topology.cluster},
      {"node", cluster.observer},
      {"partitions", cluster.topology.placement.partitions},
      {"complete", std::ranges::count(cluster.nodes, ReportState::awaited, &Gathered::Node::state) == 0},
      {"findings", findings_json(cluster)},
      {"regions", regions_json(cluster.topology)},
      {"nodes", OrderedJson::array()}};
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
