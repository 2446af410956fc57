// `atoll topology check FILE`: says what a topology file means, or what is wrong with it.
// `atoll topology show`: prints the file that the nodes use.
// `atoll topology plan NEW`: says what a changed file changes (topology_plan.h).
// `atoll topology apply NEW`: sends a changed file to the nodes (topology_apply.h).
// `atoll topology keygen --out FILE`: makes a node's CURVE key pair.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <csignal>
#include <iostream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/printable.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/database_choice.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/base/output.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/topology/database_reports.h"
#include "tools/atoll/topology/moved_data.h"
#include "tools/atoll/topology/out_command.h"
#include "tools/atoll/topology/survival.h"
#include "tools/atoll/topology/topology_apply.h"
#include "tools/atoll/topology/topology_plan.h"
#include "tools/atoll/topology/topology_regions.h"
#include "topology/copies/stamped_file.h"
#include "topology/databases.h"
#include "topology/format.h"
#include "topology/ring.h"
#include "topology/sites.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

using topology::Node;
using topology::Region;
using topology::Topology;
using Json = nlohmann::ordered_json;

// Counts the partitions that a node replicates, and those for which it is the preferred coordinator.
struct Share {
  uint32_t replica = 0;
  uint32_t first = 0;
};

std::map<NodeNumber, Share> shares_of(const Topology& topology, const Region& region) {
  std::map<NodeNumber, Share> shares;
  const std::vector<NodeNumber> preferred = topology::preferred_coordinators(topology, region.id);
  const topology::Ring ring(topology, region.id);
  for (uint32_t p = 0; p < topology.placement.partitions; ++p) {
    const auto& replicas = ring.replicas(PartitionId{static_cast<uint16_t>(p)});
    ++shares[preferred[p]].first;
    for (const NodeNumber node : replicas) ++shares[node].replica;
  }
  return shares;
}

size_t zones_of(const Topology& topology, const Region& region) {
  std::set<std::string> zones;
  for (const NodeNumber number : region.nodes) {
    const Node* node = topology.find(number);
    zones.insert(node->zone.empty() ? "node " + node->name : "zone " + node->zone);
  }
  return zones.size();
}

// Returns warnings about settings that are valid, but probably unintended.
std::vector<std::string> remarks_on(const Topology& topology) {
  std::vector<std::string> remarks;
  const auto remark = [&](const Region& region, const std::string& text) {
    remarks.push_back("region " + region.name + ": " + text);
  };
  for (const Region& region : topology.regions) {
    if (region.r + region.w <= region.n)
      remark(region, "r + w is not above n, so a read may miss the latest write");
    if (region.w == region.n && region.n > 1) remark(region, "w = n, so one node that is down stops writes");
    if (region.stretched) continue;
    if (region.n == 1)
      remark(region, "n = 1, so the loss of a disk loses what other regions do not have yet");
    const size_t zones = zones_of(topology, region);
    if (zones < region.n)
      remark(region, std::to_string(zones) + (zones == 1 ? " zone" : " zones") + " for " +
                         std::to_string(region.n) + " replicas, so some share a zone");
  }
  if (topology.durability == topology::Durability::periodic)
    remarks.push_back("durability = \"periodic\": a crash loses writes that were already answered");
  return remarks;
}

Json node_json(const Node& node, const Share& share) {
  return {{"name", node.name},
          {"number", raw(node.number)},
          {"zone", node.zone},
          {"resp", node.resp.endpoint()},
          {"http", node.http.endpoint()},
          {"peer", node.peer.endpoint()},
          {"client", node.client.endpoint()},
          {"ring", node.ring.endpoint()},
          {"replica_of_partitions", share.replica},
          {"first_of_partitions", share.first}};
}

Json stretched_json(const Topology& file, const topology::OutNodes& out) {
  Json vital = Json::array();
  for (const topology::VitalSite& site : topology::find_vital_sites(without_out(file, out)))
    vital.push_back({{"name", site.name}, {"loses_data", site.loses_data}});
  return {{"home_zone", file.regions.front().home_zone},
          {"zone_delay_ms", file.regions.front().zone_delay_ms},
          {"sites", topology::sites_of(file)},
          {"vital_sites", vital}};
}

Json topology_json(const Topology& topology, const topology::OutNodes& nodes_out) {
  Json out = {{"valid", true},
              {"cluster", topology.cluster},
              {"digest", topology.file_digest()},
              {"cluster_digest", topology.digest},
              {"partitions", topology.placement.partitions},
              {"placement", topology.placement.by_slots ? "slots" : "hash"},
              {"whole_databases", topology::whole_databases_in(topology.placement)},
              {"durability", topology.durability == topology::Durability::strict ? "strict" : "periodic"},
              {"strict_disks", topology.strict_disks},
              {"outbox_bytes_max", topology.outbox_bytes_max},
              {"memtable_bytes", topology.memtable_bytes},
              {"feed_hours", topology.feed_hours},
              {"feed_bytes_max", topology.feed_bytes_max},
              {"regions", Json::array()},
              {"links", Json::array()},
              {"databases", Json::array()},
              {"remarks", remarks_on(topology)}};
  if (topology.is_stretched()) out["stretched"] = stretched_json(topology, nodes_out);
  for (const Region& region : topology.regions) {
    auto shares = shares_of(without_out(topology, nodes_out), region);
    Json nodes = Json::array();
    for (const NodeNumber number : region.nodes)
      nodes.push_back(node_json(*topology.find(number), shares[number]));
    out["regions"].push_back(
        {{"name", region.name}, {"n", region.n}, {"r", region.r}, {"w", region.w}, {"nodes", nodes}});
  }
  for (const topology::DatabaseSettings& one : topology.databases)
    out["databases"].push_back({{"number", one.number},
                                {"cache_bytes_max", one.cache_bytes_max},
                                {"deletes_win", one.deletes_win},
                                {"policy", topology::redis_policy_of(one)}});
  for (const topology::Link& link : topology.links)
    out["links"].push_back({{"between", {topology.region(link.a).name, topology.region(link.b).name}},
                            {"delay_ms", link.delay_ms},
                            {"bytes_per_second_max", link.bytes_per_second_max}});
  return out;
}

void print_topology(const Topology& topology, const topology::OutNodes& nodes_out) {
  std::cout << "cluster " << topology.cluster << ": " << counted(topology.regions.size(), "region") << ", "
            << counted(topology.nodes.size(), "node") << ", "
            << topology::describe_placement(topology.placement) << ", durability "
            << (topology.durability == topology::Durability::strict ? "strict" : "periodic") << "\n"
            << "digest " << topology.file_digest() << "\n\n";
  std::vector<Table::Column> columns;
  for (const char* name : {"REGION", "N", "R", "W", "NODE", "NUMBER", "ZONE", "HOST", "RESP", "HTTP", "PEER",
                           "CLIENT", "RING", "PARTITIONS", "FIRST OF"})
    columns.push_back({name});
  Table table(columns);
  for (const Region& region : topology.regions) {
    auto shares = shares_of(without_out(topology, nodes_out), region);
    for (const NodeNumber number : region.nodes) {
      const Node& node = *topology.find(number);
      const Share share = shares[number];
      table.add({region.name, std::to_string(region.n), std::to_string(region.r), std::to_string(region.w),
                 node.name, std::to_string(raw(number)), node.zone.empty() ? "-" : node.zone, node.resp.host,
                 std::to_string(node.resp.port), std::to_string(node.http.port),
                 std::to_string(node.peer.port), std::to_string(node.client.port),
                 std::to_string(node.ring.port), std::to_string(share.replica), std::to_string(share.first)});
    }
  }
  table.print(std::cout);
  for (const topology::DatabaseSettings& one : topology.databases)
    std::cout << "database " << std::to_string(one.number) << ": " << topology::describe_database(one)
              << "\n";
  if (const Region& region = topology.regions.front(); region.stretched)
    std::cout << "\nstretched over " << joined(topology::sites_of(topology))
              << (region.home_zone.empty() ? ", without a home" : ", with its home at " + region.home_zone)
              << "\n";
  for (const std::string& line : describe_survival(topology, nodes_out)) std::cout << line << "\n";
  for (const std::string& remark : remarks_on(topology)) std::cout << "\nremark: " << remark;
  if (!remarks_on(topology).empty()) std::cout << "\n";
}

// No file says which nodes are out of the ring, and those nodes decide what a stretched cluster survives.
topology::OutNodes ask_nodes_out(const Globals& globals, const Topology& file) {
  if (!file.is_stretched() || file.nodes.size() == file.regions.front().n) return {};
  const auto known = load_cluster(globals);
  auto revision = known ? known->ask_revision() : Result<topology::Revision>(known.error());
  if (revision) revision = topology::next_revision(*revision, file, true);
  if (revision) return revision->out;
  std::cerr << "atoll: this summary assumes that all nodes are in the ring (" << revision.error().message
            << ")\n";
  return {};
}

int check(const Globals& globals, const std::string& file) {
  const bool json = globals.json;
  const auto topology = topology::load(file);
  if (!topology) {
    std::cerr << topology.error().message << "\n";
    if (json) std::cout << Json{{"valid", false}, {"error", topology.error().message}}.dump(2) << "\n";
    return 1;
  }
  const topology::OutNodes out = ask_nodes_out(globals, *topology);
  if (json)
    std::cout << topology_json(*topology, out).dump(2) << "\n";
  else
    print_topology(*topology, out);
  return 0;
}

// Handles Ctrl-C: tells the operator how to finish the interrupted change, and exits.
extern "C" void tell_and_end(int) {
  constexpr std::string_view kText =
      "\n"
      "Interrupted. If the nodes have the file already, the change stays unfinished until you run "
      "`atoll topology apply --resume`, or take it back with --undo. Meanwhile, partitions keep moving, and "
      "a "
      "region that is being added or removed refuses clients. `atoll status` shows the change\n";
  (void)!::write(STDERR_FILENO, kText.data(), kText.size());
  ::_exit(128 + SIGINT);
}

int apply(const Globals& globals, ApplyOptions options, const TopologyEdit& edit = {},
          const char* name = "topology apply") {
  const auto known = load_cluster(globals);
  if (!known) return report(name, known.error());
  announce_cluster(*known);
  options.own_file = followed_topology_file(globals);
  options.prints_json = globals.json;
  std::optional<Progress> progress(stderr);
  std::signal(SIGINT, tell_and_end);
  const auto now =
      edit ? edit_topology(*known, edit, options, *progress) : apply_topology(*known, options, *progress);
  progress.reset();
  if (!now) return report(name, now.error());
  remember_topology(globals, *now);
  if (!options.dead.empty())
    if (const auto recovered = backup::recover_moved_data(*known, *now, {}); !recovered)
      return report(name, recovered.error());
  if (globals.json)
    std::cout << Json{{"file_number", now->number},
                      {"moving", now->moves() || now->changes_regions()},
                      {"topology", without_empty_places(now->target()).file_digest()},
                      {"given_up", given_up_json(*now)}}
                     .dump()
              << "\n";
  else if (now->changes_regions())
    std::cout << "The change of regions has begun, and needs `atoll topology apply --resume` to complete. "
                 "Until then, a region that is being added or removed refuses clients.\n";
  else if (now->moves())
    std::cout << "Partitions are moving. `atoll topology apply --resume` follows them, completes the change "
                 "and stops the removed nodes.\n";
  else
    std::cout << "The nodes use topology file number " << now->number
              << ". Contexts and packaged nodes update their copies; replace any other copies.\n";
  return 0;
}

void register_feed_switch(CLI::App& parent, Globals& globals) {
  CLI::App& command = add_command(parent, globals, "feed", "Turn the change feed on or off");
  const auto hours = std::make_shared<uint32_t>();
  command.add_option("HOURS", *hours, "How far the feed reaches back; 0 turns the feed off")
      ->required()
      ->check(CLI::Range(uint32_t{0}, topology::kFeedHoursMax));
  command.callback([&globals, hours] {
    globals.exit_status = apply(globals, {}, [&hours](const topology::Revision&, Topology& file) {
      file.feed_hours = *hours;
      return ok();
    });
  });
}

constexpr const char* kAllowsEvictionHelp = "Do not ask before the limit of a cache evicts existing data";

struct DatabaseOptions {
  std::string number, size, policy;
  bool deletes_win = false, plain = false, yes = false;
};

int run_database(const Globals& globals, const DatabaseOptions& options, const CLI::App& command) {
  constexpr const char* kName = "topology database";
  const bool is_cache = command.count("--cache") > 0, is_named = command.count("N") > 0;
  const auto number = is_named ? parse_database_number(options.number) : uint8_t{0};
  if (!number) return report(kName, number.error());
  const bool has_policy = command.count("--evict") > 0;
  const auto is_volatile = topology::parse_eviction_policy(options.policy);
  if (has_policy && !is_volatile)
    return report(kName, {Errc::invalid, "found --evict \"" + printable(options.policy) + "\", expected " +
                                             is_volatile.error().message});
  if (!is_cache && !has_policy && !options.deletes_win && !options.plain) {
    const auto known = load_cluster(globals);
    const Status listed =
        known ? list_databases(*known, is_named ? std::optional(*number) : std::nullopt, globals.json)
              : known.error();
    return listed ? 0 : report(kName, listed.error());
  }
  if (!is_named)
    return report(
        kName, {Errc::invalid,
                "found no database, expected its number, as in `atoll topology database 0 --cache 20GiB`"});
  const auto edit = [&](const topology::Revision&, Topology& file) -> Status {
    const topology::DatabaseSettings present = topology::settings_of(file, *number);
    const auto bytes = is_cache     ? parse_cache_option(options.size, file.placement, *number)
                       : has_policy ? present.cache_bytes_max
                                    : uint64_t{0};
    if (!bytes) return bytes.error();
    if (has_policy && *bytes == 0)
      return {Errc::invalid, "found --evict for database " + std::to_string(*number) +
                                 ", which is no cache, expected --cache SIZE too"};
    topology::set_database(file.databases,
                           {*number, *bytes, options.deletes_win,
                            *bytes > 0 && (has_policy ? *is_volatile : present.evicts_volatile)});
    return ok();
  };
  return apply(globals, {.allows_eviction = options.yes}, edit, kName);
}

void register_database(CLI::App& parent, Globals& globals) {
  CLI::App& command = add_command(
      parent, globals, "database",
      "Make a database a cache, or let its deletes win; without an option, list the settings and sizes");
  const auto options = std::make_shared<DatabaseOptions>();
  command.add_option("N", options->number, "The number of the database, from 0 to 15");
  command
      .add_option("--cache", options->size,
                  "Evict keys when one copy of the database exceeds this size, such as 20GiB or 512mb; "
                  "deletes win too")
      ->type_name("SIZE");
  command
      .add_option("--evict", options->policy,
                  "Which keys the cache may evict: allkeys, or volatile for only those with a TTL; a new "
                  "cache has allkeys")
      ->type_name("POLICY");
  command.add_flag("--deletes-win", options->deletes_win,
                   "Let no concurrent write undo a delete, as web sessions need; without "
                   "--cache, evict nothing");
  command.add_flag("--plain", options->plain, "Remove the database's setting")
      ->excludes("--cache", "--evict", "--deletes-win");
  command.add_flag("-y,--yes", options->yes, kAllowsEvictionHelp);
  command.callback(
      [&globals, &command, options] { globals.exit_status = run_database(globals, *options, command); });
}

int show(const Globals& globals) {
  const auto known = load_cluster(globals);
  if (!known) return report("topology show", known.error());
  const auto now = known->ask_revision();
  if (!now) return report("topology show", now.error());
  const Topology file = without_empty_places(now->target());
  if (globals.json) {
    Json out = topology_json(file, file.is_stretched() ? now->out : topology::OutNodes());
    out["given_up"] = given_up_json(*now);
    std::cout << out.dump(2) << "\n";
    return 0;
  }
  std::string notes;
  for (const topology::RegionState& state : now->regions)
    notes += "# Note: " + describe_step(*now, state.region) + ".\n";
  for (const topology::OutNode& out : now->out)
    notes += "# Note: node " + now->file.find(out.node)->name +
             " is out of the ring, and stays out when this file is applied.\n";
  std::cout << topology::format_stamped(*now, file, notes);
  return 0;
}

int keygen(const std::string& out, bool json) {
  const auto pair = make_key_pair();
  const Status written = pair ? write_secret(out, pair->secret_key + "\n") : Status(pair.error());
  if (!written) {
    std::cerr << (pair ? "" : "atoll: ") << written.error().message << "\n";
    return 1;
  }
  if (json)
    std::cout << Json{{"public_key", pair->public_key}, {"secret_key_file", out}}.dump(2) << "\n";
  else
    std::cout << pair->public_key << "\n";
  const Status told = flush_output();
  if (told) return 0;
  ::unlink(out.c_str());  // The key is useless, because its public half was not printed.
  std::cerr << "atoll: no key was made: " << told.error().message << "\n";
  return 1;
}

}  // namespace

void register_topology(CLI::App& app, Globals& globals) {
  CLI::App* topology = app.add_subcommand("topology", "Validate, plan and apply cluster changes");
  topology->require_subcommand(1);

  CLI::App& check_command =
      add_command(*topology, globals, "check", "Validate a topology file and summarize it");
  check_command.add_option("FILE", globals.topology_file, "The topology file; the same as -t");
  check_command.callback([&globals] {
    // This command is about a file, so the file in this directory comes before the current context.
    const char* named = std::getenv("ATOLL_TOPOLOGY");
    if (globals.topology_file.empty() && globals.context.empty() && globals.shell == nullptr)
      globals.topology_file = named != nullptr && *named != '\0' ? named : "topology.toml";
    const bool names_file = !globals.topology_file.empty() && globals.context.empty();
    const auto chosen =
        names_file ? Result<ChosenCluster>(ChosenCluster{globals.topology_file}) : choose_cluster(globals);
    globals.exit_status = chosen ? check(globals, chosen->file) : report("topology check", chosen.error());
  });

  CLI::App& show_command =
      add_command(*topology, globals, "show",
                  "Print the topology file that the cluster uses; edit this file for the next change");
  show_command.callback([&globals] { globals.exit_status = show(globals); });

  register_feed_switch(*topology, globals);
  register_database(*topology, globals);

  CLI::App& plan_command =
      add_command(*topology, globals, "plan",
                  "Show what a changed topology file would change, and whether the nodes would accept it");
  const auto changed = std::make_shared<std::string>();
  plan_command.add_option("NEW", *changed, "The changed topology file")->required();
  const auto dead = std::make_shared<std::vector<std::string>>();
  plan_command.add_option("--dead", *dead, "Plan as if `apply` were called with this option (repeatable)")
      ->type_name("NAME")
      ->allow_extra_args(false);
  plan_command.callback(
      [&globals, changed, dead] { globals.exit_status = run_plan(globals, *changed, *dead); });

  CLI::App& apply_command =
      add_command(*topology, globals, "apply",
                  "Apply a changed topology file to the running cluster, and wait until the data has moved");
  const auto how = std::make_shared<ApplyOptions>();
  apply_command.add_option("NEW", how->file, "The changed topology file");
  apply_command.add_flag(
      "--undo", how->undo,
      "Return to the previous topology file; possible only while the change is in progress");
  apply_command.add_flag("--resume", how->resume,
                         "Continue an interrupted change, and wait until the data has moved");
  apply_command.add_flag("-y,--yes", how->allows_eviction, kAllowsEvictionHelp);
  apply_command.add_flag("--no-wait", how->no_wait, "Do not wait until the data has moved");
  apply_command
      .add_option("--dead", how->dead,
                  "Do not wait for this node, which must stay down until the change completes; or give up "
                  "this region, which the file lacks (repeatable)")
      ->type_name("NAME")
      ->allow_extra_args(false);
  apply_command
      .add_option("--rate", how->megabytes_per_second,
                  "Megabytes per second that each node may send (default: the capacity that clients leave); "
                  "apply the same file again to change the rate")
      ->check(CLI::Range(1, 10'000));
  apply_command.callback([&globals, how] {
    if (how->file.empty() == (how->undo || how->resume))
      globals.exit_status = apply(globals, *how);
    else
      globals.exit_status =
          report("topology apply",
                 {Errc::invalid,
                  "found " + std::string(how->file.empty() ? "no file" : "a file and --undo or --resume") +
                      ", expected a changed topology file, --undo or --resume"});
  });

  register_home(*topology, globals);

  CLI::App* keygen_command = topology->add_subcommand(
      "keygen", "Generate a CURVE key pair: print the public key, and write the secret key to a new file");
  const auto out = std::make_shared<std::string>();
  keygen_command
      ->add_option("--out", *out,
                   "The file for the secret key, which must not exist; a missing directory is created")
      ->required();
  keygen_command->add_flag("--json", globals.json, "Print JSON instead of only the public key");
  keygen_command->callback([&globals, out] { globals.exit_status = keygen(*out, globals.json); });
}

}  // namespace atolldb::tools
