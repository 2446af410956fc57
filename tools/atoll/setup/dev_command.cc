// `atoll dev` runs a whole cluster on this machine (docs/tutorials/region-failure.md).

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>

#include "tools/atoll/base/command.h"
#include "tools/atoll/base/placement_choice.h"
#include "tools/atoll/base/ports_in_use.h"
#include "tools/atoll/base/progress.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/setup/dev_cluster.h"
#include "topology/sites.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

using topology::Node;

// The parsed command line. The subcommands' callbacks share ownership of this object.
struct DevOptions {
  std::string dir = ".atoll-dev";
  std::string regions = "eu,us,ap";
  std::string sites;
  std::vector<uint32_t> nodes;
  uint32_t base_port = 7000;
  uint32_t feed_hours = 0;
  std::string wan_delay = "40ms";
  PlacementChoice placement;
  DatabaseChoice databases;
  std::string target;
  std::vector<std::string> pair;
  bool wipe = false, secure = false, link_only = false, dead = false;
  CLI::Option* regions_given = nullptr;
  CLI::Option* nodes_given = nullptr;
  CLI::Option* base_port_given = nullptr;
  CLI::Option* wan_delay_given = nullptr;
  CLI::Option* feed_hours_given = nullptr;
};

nlohmann::json names_json(const NodeList& nodes) {
  nlohmann::json names = nlohmann::json::array();
  for (const Node* node : nodes) names.push_back(node->name);
  return names;
}

void say(const Globals& globals, const nlohmann::json& machine, const std::string& person) {
  std::cout << (globals.json ? machine.dump() : person) << "\n";
}

// Turns the options of an ordinary cluster into those of a stretched cluster.
Status stretch(DevSpec& spec, const DevOptions& options) {
  if (!spec.placement.by_slots)
    return {Errc::invalid, "found --placement hash with --stretched, expected slots"};
  spec.regions = split_names(options.sites);
  spec.site_nodes.assign(spec.regions.size(), options.nodes.empty() ? 1 : options.nodes.front());
  if (options.nodes.size() > 1) spec.site_nodes = options.nodes;
  if (options.nodes.empty() && spec.has_fixed_home()) spec.site_nodes.front() = DevSpec().nodes;
  spec.nodes = std::ranges::max(spec.site_nodes);
  return ok();
}

Result<DevSpec> spec_from(const DevOptions& options) {
  if (options.nodes.size() > 1 && options.sites.empty())
    return {Errc::invalid, "found several numbers in --nodes, expected them only with --stretched"};
  const auto delay = parse_delay(options.wan_delay);
  if (!delay) return delay.error();
  const auto placement = options.placement.applied_to(options.sites.empty() ? kPlacementOfNewClusters
                                                                            : kPlacementOfStretchedClusters);
  if (!placement) return placement.error();
  DevSpec spec{split_names(options.regions),
               options.nodes.empty() ? DevSpec().nodes : options.nodes.front(),
               options.base_port,
               *delay,
               options.secure,
               *placement,
               options.feed_hours};
  spec.databases = options.databases;
  if (!options.sites.empty())
    if (Status stretched = stretch(spec, options); !stretched) return stretched.error();
  if (Status valid = check(spec); !valid) return valid.error();
  return spec;
}

// An existing cluster keeps its layout, so an option that contradicts the layout is refused.
Status check_same(const DevOptions& options, const DevSpec& asked, const DevCluster& cluster) {
  const DevSpec& made = cluster.spec();
  const bool has_names = *options.regions_given || asked.is_stretched();
  if (has_names && asked.is_stretched() != made.is_stretched())
    return {Errc::refused,
            cluster.paths().dir() + " holds a cluster of " + describe(made) +
                "; to run a second cluster beside it, choose another --dir, and add --base-port " +
                std::to_string(made.base_port + 100 * std::max<size_t>(5, made.regions.size()))};
  const bool has_other_nodes =
      asked.nodes != made.nodes || (asked.is_stretched() && asked.site_nodes != made.site_nodes);
  const bool differs = (has_names && asked.regions != made.regions) ||
                       (*options.nodes_given && has_other_nodes) ||
                       (*options.base_port_given && asked.base_port != made.base_port) ||
                       (*options.wan_delay_given && asked.wan_delay_ms != made.wan_delay_ms);
  if (asked.secure && !made.secure)
    return {Errc::refused, cluster.paths().dir() +
                               " holds a cluster that was made without --secure; choose another "
                               "--dir, or remove it: atoll dev down --wipe"};
  if (*options.feed_hours_given && asked.feed_hours != cluster.topology().feed_hours)
    return {Errc::refused, cluster.paths().dir() + " holds a cluster with feed_hours = " +
                               std::to_string(cluster.topology().feed_hours) +
                               "; change that setting with `atoll topology apply`"};
  if (Status same = options.databases.check_same(cluster.topology(), cluster.paths().dir()); !same)
    return same;
  if (!differs) return options.placement.check_same(cluster.topology().placement, cluster.paths().dir());
  return {Errc::refused,
          cluster.paths().dir() + " holds a cluster of " + describe(made) +
              "; leave the options out, choose another --dir, or remove it: atoll dev down --wipe"};
}

Status wait_with_progress(DevCluster& cluster, const NodeList& nodes) {
  Progress progress(stderr);
  return cluster.wait_until_serving(
      nodes, kServeLimit, [&](size_t ready, size_t all, const std::string& waiting_for) {
        const std::string tail = waiting_for.empty() ? "" : ": waiting for " + waiting_for;
        progress.update(ready, all, std::to_string(ready) + " of " + counted(all, "node") + " serve" + tail);
        if (ready == all) progress.show(ready, all, counted(all, "node") + (all == 1 ? " serves" : " serve"));
      });
}

// Adds the running nodes to an error, because the user would not expect a failed command to leave any.
Status name_running(const DevCluster& cluster, const Status& failed) {
  if (failed) return ok();
  const NodeList running = cluster.running();
  const std::string left = running.empty()
                               ? "no node runs"
                               : names_of(running) + (running.size() == 1 ? " runs" : " run") +
                                     "; to stop: atoll dev down --dir " + shell_word(cluster.paths().dir());
  return {failed.error().code, failed.error().message + "\n" + left};
}

// Starts those of the nodes that do not run, and waits until all serve.
Result<NodeList> start_and_wait(DevCluster& cluster, const NodeList& nodes) {
  auto started = cluster.start(nodes);
  const Status serving = started ? wait_with_progress(cluster, nodes) : Status(started.error());
  if (Status done = name_running(cluster, serving); !done) return done.error();
  return started;
}

std::string next_steps(const DevCluster& cluster) {
  std::string text;
  for (const std::string& location : locations_of(cluster.topology())) {
    const Node* first = cluster.select(location)->front();
    text += "  " + location + ": RESP 127.0.0.1:" + std::to_string(first->resp.port) + ", C++ clients " +
            first->client.endpoint() + "\n";
  }
  text += advice_on_databases(cluster.topology().placement,
                              "127.0.0.1:" + std::to_string(cluster.topology().nodes.front().resp.port),
                              cluster.spec().secure);
  if (const auto at = announced_cluster_port(cluster.paths().settings(), cluster.topology().nodes.front()))
    text += "  cluster port: " + at->text() + "\n";
  if (const auto at = announced_sentinel_port(cluster.paths().settings(), cluster.topology().nodes.front()))
    text += "  Sentinel port: " + at->text() + "\n";
  if (cluster.spec().secure) {
    const DevPaths& paths = cluster.paths();
    const Node& first = cluster.topology().nodes.front();
    const std::string user = std::string(kDevUser),
                      password = "\"$(cat " + shell_word(paths.password()) + ")\"";
    text += "  Redis: redis-cli --tls --cacert " + shell_word(paths.certificate()) + " -p " +
            std::to_string(first.resp.port) + " --user " + user + " --pass " + password +
            "\n  HTTP:  curl --cacert " + shell_word(paths.certificate()) + " -u " + user + ":" + password +
            " https://localhost:" + std::to_string(first.http.port) + "/v1/kv/greeting\n";
  }
  const std::string host = cluster.spec().secure ? "https://localhost:" : "http://127.0.0.1:";
  text += "  console: " + host + std::to_string(cluster.topology().nodes.front().http.port) + "/console\n";
  return text + "  next: atoll status -t " + shell_word(cluster.paths().topology());
}

// Returns the first port that the kernel gives to outgoing connections, or Linux's default if it is unknown.
uint32_t ephemeral_from() {
  std::ifstream range("/proc/sys/net/ipv4/ip_local_port_range");
  uint32_t first = 0;
  return range >> first ? first : 32'768;
}

Status up(const DevOptions& options, const Globals& globals) {
  const auto asked = spec_from(options);
  if (!asked) return asked.error();
  if (const std::string warning = port_warning(*asked, ephemeral_from()); !warning.empty())
    std::cerr << "atoll dev: warning: " << warning << "\n";
  auto cluster = DevCluster::open_or_create(options.dir, *asked, globals.key_file);
  if (!cluster) return cluster.error();
  if (Status same = check_same(options, *asked, *cluster); !same) return same;
  const NodeList nodes = cluster->all();
  const auto started = start_and_wait(*cluster, nodes);
  if (!started) return started.error();
  if (cluster->spec().has_fixed_home()) {
    Progress progress(stderr);
    if (Status fixed = name_running(*cluster, cluster->fix_home(progress)); !fixed) return fixed;
  }
  std::string person;
  if (started->empty()) {
    person = "the cluster in " + cluster->paths().dir() + " was running: " + describe(cluster->spec());
  } else if (started->size() < nodes.size()) {
    person =
        "the cluster in " + cluster->paths().dir() + " was running in part; started " + names_of(*started);
  } else {
    person = "started " + describe(cluster->spec()) + " in " + cluster->paths().dir();
  }
  say(globals,
      {{"dir", cluster->paths().dir()},
       {"topology", cluster->paths().topology()},
       {"started", names_json(*started)}},
      person + "\n" + next_steps(*cluster));
  return ok();
}

nlohmann::json status_json(const Node& node, const std::optional<ProcessId>& process,
                           const NodeState& state) {
  return {{"node", node.name},
          {"running", process.has_value()},
          {"pid", process ? nlohmann::json(process->pid) : nlohmann::json()},
          {"answers", state.answers},
          {"ready", state.ready},
          {"detail", state.detail},
          {"resp", node.resp.port},
          {"http", node.http.port},
          {"peer", node.peer.port},
          {"client", node.client.port},
          {"ring", node.ring.port}};
}

void print_status_line(const Node& node, const std::optional<ProcessId>& process, const NodeState& state) {
  const std::string pid = process ? std::to_string(process->pid) : "-";
  const char* what = !process ? "down" : state.ready ? "serves" : state.answers ? "answers" : "silent";
  std::printf("%-12s %-8s %-9s %6u %6u %6u %6u  %s\n", node.name.c_str(), pid.c_str(), what, node.resp.port,
              node.http.port, node.peer.port, node.client.port,
              state.ready || !process ? "" : state.detail.c_str());
}

Status status(const DevCluster& cluster, const DevOptions& /*options*/, Globals& globals) {
  const NodeList nodes = cluster.all();
  std::vector<std::optional<ProcessId>> processes;
  std::vector<NodeNumber> running;
  for (const Node* node : nodes) {
    processes.push_back(cluster.process_of(*node));
    if (processes.back()) running.push_back(node->number);
  }
  const auto cuts = read_cuts(cluster.paths());
  if (!cuts) return cuts.error();
  const auto states = cluster.ask_states(running, Duration::seconds(2));
  nlohmann::json lines = nlohmann::json::array();
  if (!globals.json) {
    std::printf("%-12s %-8s %-9s %6s %6s %6s %6s\n", "node", "pid", "state", "resp", "http", "peer",
                "client");
  }
  size_t asked = 0;
  bool all_serve = true;
  for (size_t i = 0; i < nodes.size(); ++i) {
    const NodeState state = processes[i] ? states[asked++] : NodeState{};
    all_serve = all_serve && state.ready;
    if (globals.json) {
      lines.push_back(status_json(*nodes[i], processes[i], state));
    } else {
      print_status_line(*nodes[i], processes[i], state);
    }
  }
  if (globals.json) {
    std::printf("%s\n", nlohmann::json{{"nodes", lines}, {"cuts", words_of(*cuts)}}.dump().c_str());
  } else {
    for (const Cut& cut : *cuts)
      std::printf("cut: %s %s%s\n", cut.a.c_str(), cut.b.c_str(), cut.link_only ? " (direct link only)" : "");
  }
  if (!all_serve) globals.exit_status = 1;
  return ok();
}

Status kill(DevCluster& cluster, const DevOptions& options, const Globals& globals) {
  const auto nodes = cluster.select(options.target);
  if (!nodes) return nodes.error();
  const auto killed = cluster.kill(*nodes);
  if (!killed) return killed.error();
  say(globals, {{"killed", names_json(*killed)}},
      killed->empty() ? "nothing ran in " + options.target : "killed " + names_of(*killed));
  return ok();
}

Status start_target(DevCluster& cluster, const DevOptions& options, const Globals& globals) {
  const auto nodes = cluster.select(options.target);
  if (!nodes) return nodes.error();
  const auto started = start_and_wait(cluster, *nodes);
  if (!started) return started.error();
  say(globals, {{"started", names_json(*started)}},
      started->empty() ? options.target + " was running" : "started " + names_of(*started));
  return ok();
}

std::string far_end(const DevOptions& options) {
  return options.pair.size() == 2 ? options.pair[1] : "the other sites";
}

Status cut_regions(DevCluster& cluster, const DevOptions& options, const Globals& globals) {
  if (Status done = cluster.cut(options.pair, options.link_only); !done) return done;
  if (options.link_only)
    say(globals, {{"cut", options.pair}, {"link", true}},
        "cut the direct link between " + options.pair[0] + " and " + options.pair[1]);
  else
    say(globals, {{"cut", options.pair}}, "cut " + options.pair[0] + " from " + far_end(options));
  return ok();
}

Status heal(DevCluster& cluster, const DevOptions& options, const Globals& globals) {
  if (options.pair.empty()) {
    if (Status done = cluster.heal_all(); !done) return done;
    say(globals, {{"healed", "all"}}, "healed every link");
    return ok();
  }
  if (Status done = cluster.heal(options.pair); !done) return done;
  say(globals, {{"healed", options.pair}}, "healed " + options.pair[0] + " and " + far_end(options));
  return ok();
}

template <bool adds>
Status change_regions(DevCluster& cluster, const DevOptions& options, const Globals& globals) {
  {
    Progress progress(stderr);
    const Status done = adds ? cluster.add_region(options.target, progress)
                             : cluster.remove_region(options.target, options.dead, progress);
    if (!done) return done;
  }
  const std::string what = adds ? "added" : "removed";
  say(globals, {{what, options.target}}, what + " region " + options.target + "\n" + next_steps(cluster));
  return ok();
}

Status down(DevCluster& cluster, const DevOptions& options, const Globals& globals) {
  const auto forced = cluster.stop_all(kStopLimit);
  if (!forced) return forced.error();
  std::string person = "stopped the cluster in " + cluster.paths().dir();
  if (*forced > 0) person += "; " + counted(*forced, "node") + " did not stop in time and got SIGKILL";
  if (options.wipe) {
    if (Status wiped = cluster.wipe(); !wiped) return wiped;
    person += " and removed it";
  }
  say(globals, {{"stopped", true}, {"forced", *forced}, {"wiped", options.wipe}}, person);
  return ok();
}

using Options = std::shared_ptr<DevOptions>;

CLI::App& add(CLI::App& dev, Globals& globals, const Options& options, const char* name, const char* about) {
  CLI::App& command = *dev.add_subcommand(name, about);
  command
      .add_option("--dir", options->dir,
                  "The cluster's directory; an atolld.toml in it applies to every node")
      ->capture_default_str();
  command.add_flag("--json", globals.json, "Print JSON instead of text");
  return command;
}

void add_up(CLI::App& dev, Globals& globals, const Options& options) {
  CLI::App& command = add(dev, globals, options, "up",
                          "Create the local cluster if it does not exist, and start all stopped nodes");
  options->regions_given =
      command.add_option("--regions", options->regions, "The names of the regions, separated by commas")
          ->capture_default_str();
  command
      .add_option("--stretched", options->sites,
                  "Stretch one linearizable region over these sites; the first site is the home, and the "
                  "second of only two sites just forwards requests")
      ->type_name("SITES")
      ->excludes(options->regions_given);
  options->nodes_given = command
                             .add_option("--nodes", options->nodes,
                                         "The number of nodes in each region (default: 3) or site (default: "
                                         "1, or 3,1 for two sites); sites may differ, as in 2,2,1")
                             ->delimiter(',')
                             ->allow_extra_args(false);
  options->base_port_given =
      command
          .add_option("--base-port", options->base_port,
                      "The base port; node j of region or site i serves Redis clients on base + 100 i + j")
          ->capture_default_str();
  options->wan_delay_given = command
                                 .add_option("--wan-delay", options->wan_delay,
                                             "The simulated one-way delay between regions or sites")
                                 ->capture_default_str();
  options->placement.add_options(command);
  options->databases.add_options(command);
  options->feed_hours_given = command
                                  .add_option("--feed-hours", options->feed_hours,
                                              "Turn the change feed on, and keep this many hours of it")
                                  ->check(CLI::Range(uint32_t{0}, topology::kFeedHoursMax));
  command.add_flag("--secure", options->secure, "Also create a user, a password and TLS certificates");
  command.callback([options, &globals] {
    if (const Status done = up(*options, globals); !done) globals.exit_status = report("dev", done.error());
  });
}

}  // namespace

void register_dev(CLI::App& app, Globals& globals) {
  const auto options = std::make_shared<DevOptions>();
  CLI::App& dev =
      *app.add_subcommand("dev", "Run a multi-region cluster on this machine, for development and tests");
  dev.require_subcommand(1);
  add_up(dev, globals, options);
  // The other subcommands work on an existing cluster.
  using Run = std::function<Status(DevCluster&, const DevOptions&, Globals&)>;
  const auto command = [&](const char* name, const Run& run, const char* about) {
    return add(dev, globals, options, name, about).callback([options, run, &globals] {
      auto cluster = DevCluster::open(options->dir, globals.key_file);
      const Status done = cluster ? run(*cluster, *options, globals) : cluster.error();
      if (!done) globals.exit_status = report("dev", done.error());
    });
  };
  command("status", status, "Show each node's process and ports; the exit status is 0 if all nodes serve");
  command("kill", kill, "Kill a node, or all nodes of a region or site, with SIGKILL")
      ->add_option("TARGET", options->target, "A region, a site or a node, such as eu or eu-1")
      ->required();
  command("start", start_target, "Start a region, a site or a node, and wait until it serves")
      ->add_option("TARGET", options->target, "A region, a site or a node, such as eu or eu-1")
      ->required();
  CLI::App* cutting =
      command("cut", cut_regions, "Stop all traffic between two regions or sites, or cut one site off");
  cutting->add_option("REGIONS", options->pair, "Two regions or sites, such as eu us, or one site")
      ->required()
      ->expected(1, 2);
  cutting->add_flag("--link", options->link_only,
                    "Cut only the direct link, so that a third region can carry the traffic");
  command("heal", heal, "Restore the links between two regions or sites, or all links")
      ->add_option("REGIONS", options->pair,
                   "Two regions or sites, such as eu us, or one site (default: all links)")
      ->expected(0, 2);
  command("add", change_regions<true>, "Add a region to the running cluster")
      ->add_option("REGION", options->target, "The name of the new region")
      ->required();
  CLI::App* removing = command("remove", change_regions<false>,
                               "Remove a region from the running cluster, and delete its files");
  removing->add_option("REGION", options->target, "The name of the region")->required();
  removing->add_flag("--dead", options->dead,
                     "Give up a region whose nodes are down; its unsent writes are lost");
  command("down", down, "Stop every node")
      ->add_flag("--wipe", options->wipe, "Also delete the cluster's files");
}

}  // namespace atolldb::tools
