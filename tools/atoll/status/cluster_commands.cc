// `atoll status` shows the health of every node, and `atoll digest` checks that the nodes hold the same data.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <iostream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "crdt/base/human_bytes.h"
#include "region/services/diagnosis/checks.h"
#include "region/services/diagnosis/diagnosis.h"
#include "region/services/diagnosis/links.h"
#include "region/services/diagnosis/races.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/json_bytes.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/connect/local_node.h"
#include "tools/atoll/connect/topology_in_use.h"
#include "tools/atoll/status/topology_remarks.h"
#include "tools/atoll/topology/database_reports.h"
#include "topology/format.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

using topology::Node;
using topology::Topology;
using Json = nlohmann::ordered_json;

constexpr std::chrono::milliseconds kDigestPeriod{250};

// Returns each node's JSON reply, in the topology's order. A failure yields an object with "unreachable".
std::vector<Json> ask_all(const Cluster& cluster, region::Op op) {
  const Topology& topology = cluster.topology();
  std::vector<Json> out;
  for (const region::Response& answer : cluster.ask(numbers_in(topology), {.op = op})) {
    Json one;
    if (answer.outcome == region::Outcome::done) one = Json::parse(answer.value, nullptr, false);
    if (!one.is_object())
      one = {{"unreachable", answer.outcome == region::Outcome::done ? "an answer that is not a JSON object"
                                                                     : answer.message}};
    if (answer.code == Errc::forbidden) one["forbidden"] = true;  // The node is up, but refuses this user.
    const Node& node = topology.nodes[out.size()];
    one["node"] = node.name;
    one["region"] = topology.region(node.region).name;
    if (topology.is_stretched()) one["site"] = node.zone;
    out.push_back(std::move(one));
  }
  return out;
}

bool reachable(const Json& node) { return !node.contains("unreachable"); }

std::string bytes_of(const Json& object, const std::string& field) {
  const auto found = object.find(field);
  return found != object.end() && found->is_number() ? human_bytes(found->get<double>()) : "-";
}

// ---- status

// Returns a text such as "8/8": how many of the peers in a node's status are up.
std::string peers_up(const Json& status) {
  const auto peers = status.find("peers");
  if (peers == status.end() || !peers->is_object()) return "-";
  const auto up = std::count_if(peers->begin(), peers->end(),
                                [](const Json& peer) { return peer.is_object() && peer.value("up", false); });
  return std::to_string(up) + "/" + std::to_string(peers->size());
}

// Returns a text such as "us 0 via sa, ap 12 cut": how many updates each other region lacks, and its link.
std::string waiting_updates(const Json& status) {
  const auto regions = status.find("regions");
  if (regions == status.end() || !regions->is_object()) return "-";
  std::string out;
  for (const auto& [name, region] : regions->items()) {
    if (!region.is_object()) continue;
    out += (out.empty() ? "" : ", ") + name + " " + text_of(region, "lag_entries");
    if (const std::string via = diagnosis::via_text(region); !via.empty())
      out += " via " + via;
    else if (region.value("cut", false))
      out += " cut";
    else if (!region.value("connected", true))
      out += " away";
  }
  return out.empty() ? "-" : out;
}

void print_status(const std::vector<Json>& nodes, bool by_site) {
  using Align = Table::Align;
  const char* location = by_site ? "site" : "region";
  // A stretched cluster has no use for the two columns about other regions.
  const auto shown = [by_site](auto row) {
    if (by_site) row.erase(row.end() - 4, row.end() - 2);
    return row;
  };
  Table table(shown(std::vector<Table::Column>{{"node"},
                                               {location},
                                               {"up"},
                                               {"start", Align::right},
                                               {"standing"},
                                               {"coordinates", Align::right},
                                               {"unsettled", Align::right},
                                               {"peers", Align::right},
                                               {"waiting updates"},
                                               {"outbox", Align::right},
                                               {"memtable", Align::right},
                                               {"log", Align::right}}));
  for (const Json& node : nodes) {
    const std::string name = text_of(node, "node"), region = text_of(node, location);
    if (!reachable(node)) {
      table.add({name, region, node.contains("forbidden") ? "yes" : "NO"});
      continue;
    }
    table.add(shown(std::vector<std::string>{
        name, region, "yes", text_of(node, "start"), text_of(node, "standing"), text_of(node, "epochs_held"),
        text_of(node, "unsettled"), peers_up(node), waiting_updates(node), text_of(node, "outbox_entries"),
        bytes_of(node, "memtable_bytes"), bytes_of(node, "log_bytes")}));
  }
  table.print(std::cout);
  for (const Json& node : nodes)
    if (!reachable(node)) std::cerr << text_of(node, "node") << ": " << text_of(node, "unreachable") << "\n";
}

std::string delay_text(uint64_t ms) {
  if (ms < 1'000) return std::to_string(ms) + " ms";
  if (ms < 120'000) return std::to_string(ms / 1'000) + "." + std::to_string(ms / 100 % 10) + " s";
  return rounded_duration(static_cast<int64_t>(ms));
}

void print_links(const std::vector<diagnosis::RegionLink>& links) {
  if (links.empty()) return;
  Table table(
      {{"link"}, {"state"}, {"round trip", Table::Align::right}, {"lag", Table::Align::right}, {"limit"}});
  for (const diagnosis::RegionLink& link : links)
    table.add({link.from + " to " + link.to, diagnosis::state_of(link),
               link.round_trip_ms ? delay_text(*link.round_trip_ms) : "-", delay_text(link.lag_ms),
               link.limit.value_or("-")});
  std::cout << "\n";
  table.print(std::cout);
  std::cout << "\n";
}

void print_sites(const Json& stretched) {
  Table table({{"site"},
               {"role"},
               {"state"},
               {"nodes up", Table::Align::right},
               {"coordinates", Table::Align::right}});
  for (const Json& site : stretched["sites"]) {
    std::string state = text_of(site, "state");
    std::ranges::replace(state, '_', ' ');
    table.add({text_of(site, "name"), text_of(site, "role"), state,
               text_of(site, "nodes_up") + "/" + text_of(site, "nodes"), text_of(site, "coordinates")});
  }
  std::cout << "\n";
  table.print(std::cout);
  std::cout << "\n" << text_of(stretched, "resilience") << "\n";
}

// Returns whether any node reports a peer that `topology` does not list.
bool names_other_nodes(const Topology& topology, const std::vector<Json>& nodes) {
  for (const Json& node : nodes)
    if (const auto peers = node.find("peers"); peers != node.end() && peers->is_object())
      for (const auto& [name, peer] : peers->items())
        if (topology.find(name) == nullptr) return true;
  return false;
}

// Returns the health of this machine's other cluster, or null if there is none. The operator's key belongs to
// the chosen cluster, so only root's key is used.
Json ask_other_cluster(const Topology& own) {
  const auto file = other_system_file(own);
  if (!file) return nullptr;
  const auto copy = load_system_topology(*file);
  const auto result = [&copy, &path = *file](const char* health, const std::string& reason) {
    return Json{{"cluster", copy ? copy->topology.cluster : ""},
                {"topology_file", path},
                {"health", health},
                {"reason", reason}};
  };
  const auto cluster = copy ? Cluster::open({copy->topology, {find_root_key(copy->topology)}}) : copy.error();
  if (!cluster) return result("unknown", cluster.error().message);
  const std::vector<Json> nodes = ask_all(*cluster, region::Op::status);
  if (std::ranges::any_of(nodes, [](const Json& node) { return node.contains("forbidden"); }))
    return result("unknown", "only its users and root may see its status");
  const auto found = diagnosis::diagnose(copy->topology, nodes, {}, diagnosis::find_absences(nodes));
  if (!found.fails) return result("healthy", "");
  const auto worst = std::ranges::min_element(found.findings, {}, &diagnosis::Finding::severity);
  return result("unhealthy", worst == found.findings.end() ? "a node does not answer" : worst->text);
}

// The reason is left out, because its advice would name commands that go to the chosen cluster.
void print_other_cluster(const Json& other) {
  if (other.is_null() || other["health"] == "healthy") return;
  const std::string name = other["cluster"];
  std::cout << "this machine's other cluster" << (name.empty() ? "" : ", " + name + ",")
            << (other["health"] == "unknown" ? " could not be checked" : " is UNHEALTHY")
            << "; see `atoll status -t " << text_of(other, "topology_file") << "`\n";
}

// Returns false if the cluster runs no backup by itself.
bool print_own_backup(const Json& folders) {
  const auto own =
      std::ranges::find_if(folders, [](const Json& one) { return one.value("by_cluster", false); });
  if (own == folders.end()) return false;
  const Json writer = own->value("writer", Json()), age = own->value("restorable_age_ms", Json());
  const Json first = own->value("first_restorable_ms", Json());
  std::cout << "backup: " << printable(own->value("location", ""))
            << (own->value("encrypted", false) ? ", encrypted" : "")
            << (writer.is_string() ? ", by " + writer.get<std::string>() : "");
  if (age.is_number())
    std::cout << "; can restore " << (first.is_number() ? time_of(first) + " " : "") << "until "
              << rounded_duration(age) << " ago\n";
  else
    std::cout << "; the first backup is not complete\n";
  return true;
}

int run_status(const Globals& globals) {
  const auto known = load_cluster(globals);
  if (!known) return report("status", known.error());
  auto cluster = Cluster::open(*known);
  if (!cluster) return report("status", cluster.error());
  std::vector<Json> nodes = ask_all(*cluster, region::Op::status);
  const auto changes = globals.json ? std::vector<std::string>() : find_topology_remarks(*known, nodes);
  if (auto used = names_other_nodes(known->topology(), nodes)
                      ? find_topology_in_use(topology_path(globals), *cluster)
                      : std::nullopt) {
    cluster = Cluster::open(*used);
    if (!cluster) return report("status", cluster.error());
    nodes = ask_all(*cluster, region::Op::status);
  }
  const topology::Topology& topology = cluster->topology();
  const diagnosis::Diagnosis found =
      diagnosis::diagnose(topology, nodes, changes, diagnosis::find_absences(nodes));
  if (globals.json) {
    std::cout << Json{{"cluster", topology.cluster},
                      {"placement", topology.placement.by_slots ? "slots" : "hash"},
                      {"whole_databases", topology::whole_databases_in(topology.placement)},
                      {"stretched", found.stretched},
                      {"links", diagnosis::links_json(diagnosis::survey_links(nodes))},
                      {"databases", diagnosis::databases_json(found.databases)},
                      {"unserved", found.unserved},
                      {"backup_age_ms", found.backup_age_ms ? Json(*found.backup_age_ms) : Json()},
                      {"backups", found.backups},
                      {"differences", diagnosis::find_lasting_differences(nodes)},
                      {"races", diagnosis::recent_races(nodes)},
                      {"conflicts_open", diagnosis::open_conflicts(nodes)},
                      {"other_cluster", ask_other_cluster(topology)},
                      {"conflicts_lost", diagnosis::lost_conflicts(nodes)},
                      {"nodes", nodes}}
                     .dump()
              << "\n";
  } else {
    print_status(nodes, topology.is_stretched());
    print_links(diagnosis::survey_links(nodes));
    if (!found.stretched.is_null()) print_sites(found.stretched);
    if (std::ranges::any_of(found.databases, [](const auto& one) { return one.settings.deletes_win; })) {
      std::cout << "\n";
      print_databases(found.databases);
    }
    const std::string file = topology.file_digest();
    if (std::ranges::any_of(nodes, [&](const Json& node) { return text_of(node, "topology") == file; }))
      std::cout << "cluster " << topology.cluster << ": " << topology::describe_placement(topology.placement)
                << "\n";
    const bool has_own_backup = print_own_backup(found.backups);
    if (!has_own_backup &&
        std::ranges::any_of(nodes, [](const Json& node) { return node.contains("backup_age_ms"); }))
      std::cout << "last backup: "
                << (found.backup_age_ms ? span_text(*found.backup_age_ms) + " ago" : "none recorded") << "\n";
    for (const diagnosis::Finding& finding : found.findings) {
      std::cout << finding.text << "\n";
      for (const std::string& detail : finding.details) std::cout << "  " << detail << "\n";
    }
    std::cout << std::flush;
    print_other_cluster(ask_other_cluster(topology));
  }
  return found.fails ? kFailedStatus : 0;
}

// ---- digest

struct Verdict {
  bool equal = true;
  std::string text = "equal";
};

// Compares digests partition by partition, because nodes may replicate different partitions. Version vectors
// (clocks) are compared between nodes with the same partitions: if the rows are equal but the version vectors
// differ, the nodes are still converging.
Verdict compare(const std::vector<const Json*>& nodes) {
  std::map<std::string, std::map<std::string, int>> digests;      // partition -> digest -> node count
  std::map<std::set<std::string>, std::set<std::string>> clocks;  // set of partitions -> version vectors
  std::vector<std::string> silent;
  std::set<std::string> clearing;  // partitions whose digests still count rows of deleted collections
  std::set<std::string> damaged;   // partitions with corrupt rows, which a node is about to fetch again
  for (const Json* node : nodes) {
    if (!reachable(*node)) {
      silent.push_back(text_of(*node, "node"));
      continue;
    }
    std::set<std::string> held;
    const auto partitions = node->find("partitions");
    if (partitions == node->end() || !partitions->is_object())
      ++digests["all"][text_of(*node, "digest")];
    else
      for (const auto& [partition, digest] : partitions->items()) {
        ++digests[partition][digest.dump()];
        held.insert(partition);
      }
    for (const auto& [name, partitions_so] : {std::pair("clearing", &clearing), {"damaged", &damaged}})
      if (const auto said = node->find(name); said != node->end())
        for (const auto& partition : *said) partitions_so->insert(partition.get<std::string>());
    clocks[held].insert(text_of(*node, "clock"));
  }
  const auto different = std::count_if(digests.begin(), digests.end(), [&](const auto& d) {
    return d.second.size() > 1 && !clearing.contains(d.first) && !damaged.contains(d.first);
  });
  std::vector<std::string> reasons;
  if (different > 0)
    reasons.push_back(std::to_string(different) + " of " + std::to_string(digests.size()) + " partitions");
  else if (std::any_of(clocks.begin(), clocks.end(), [](const auto& c) { return c.second.size() > 1; }))
    reasons.push_back("the same content, but not all have seen the same updates");
  if (!clearing.empty())
    reasons.push_back(std::to_string(clearing.size()) +
                      " cannot be compared while large collections are cleared in them");
  if (!damaged.empty())
    reasons.push_back(std::to_string(damaged.size()) + " fetched again, for rows of theirs were damaged");
  if (!silent.empty()) reasons.push_back("no answer from " + joined(silent));
  if (reasons.empty()) return {};
  return {false, "different: " + joined(reasons)};
}

struct Comparison {
  std::vector<Json> nodes;
  std::vector<std::pair<std::string, Verdict>> regions;
  Verdict overall;
};

Comparison compare_cluster(const Cluster& cluster) {
  Comparison out;
  out.nodes = ask_all(cluster, region::Op::digest);
  std::vector<const Json*> all;
  for (const topology::Region& region : cluster.topology().regions) {
    std::vector<const Json*> members;
    for (const Json& node : out.nodes)
      if (node["region"] == region.name) members.push_back(&node);
    all.insert(all.end(), members.begin(), members.end());
    out.regions.emplace_back(region.name, compare(members));
  }
  out.overall = compare(all);
  return out;
}

void print_digests(const Comparison& comparison) {
  Table table({{"node"}, {"region"}, {"digest"}, {"clock"}});
  for (const Json& node : comparison.nodes)
    table.add({text_of(node, "node"), text_of(node, "region"),
               reachable(node) ? text_of(node, "digest") : "no answer: " + text_of(node, "unreachable"),
               text_of(node, "clock")});
  table.print(std::cout);
  for (const auto& [name, verdict] : comparison.regions) std::cout << name << ": " << verdict.text << "\n";
  std::cout << "overall: " << comparison.overall.text << "\n";
}

Json json_of(const Comparison& comparison) {
  Json regions;
  for (const auto& [name, verdict] : comparison.regions)
    regions[name] = {{"equal", verdict.equal}, {"verdict", verdict.text}};
  return {{"nodes", comparison.nodes},
          {"regions", regions},
          {"equal", comparison.overall.equal},
          {"verdict", comparison.overall.text}};
}

int run_digest(const Globals& globals, double wait_seconds) {
  const auto known = load_cluster(globals);
  if (!known) return report("digest", known.error());
  auto cluster = Cluster::open(*known);
  if (!cluster) return report("digest", cluster.error());
  using std::chrono::steady_clock;
  const auto start = steady_clock::now();
  Comparison comparison;
  std::string told;
  for (bool is_first = true;; is_first = false) {
    comparison = compare_cluster(*cluster);
    // Looks for a newer topology, also before reporting success: at first the nodes may have been down, and
    // the topology may have changed since.
    if (auto used = is_first || comparison.overall.equal
                        ? find_topology_in_use(topology_path(globals), *cluster)
                        : std::nullopt) {
      cluster = Cluster::open(*used);
      if (!cluster) return report("digest", cluster.error());
      comparison = compare_cluster(*cluster);
    }
    const double waited = std::chrono::duration<double>(steady_clock::now() - start).count();
    if (comparison.overall.equal || waited >= wait_seconds) break;
    if (told != comparison.overall.text) {
      told = comparison.overall.text;
      std::cerr << "after " << static_cast<int>(waited) << " s: " << told << "\n";
    }
    std::this_thread::sleep_for(kDigestPeriod);  // Nodes do not announce new digests, so this polls.
  }
  if (globals.json)
    std::cout << json_of(comparison).dump() << "\n";
  else
    print_digests(comparison);
  return comparison.overall.equal ? 0 : kFailedStatus;
}

}  // namespace

void register_cluster(CLI::App& app, Globals& globals) {
  CLI::App& status = add_command(app, globals, "status", "Show each node's health and replication lag");
  status.callback([&globals] { globals.exit_status = run_status(globals); });

  CLI::App& digest =
      add_command(app, globals, "digest", "Check whether all replicas in all regions hold the same data");
  auto wait = std::make_shared<double>(0);
  digest.add_option("--wait", *wait, "Wait up to this many seconds for all replicas to become equal")
      ->check(CLI::NonNegativeNumber);
  digest.callback([&globals, wait] { globals.exit_status = run_digest(globals, *wait); });

  register_inspect(app, globals);
  register_conflicts(app, globals);
}

}  // namespace atolldb::tools
