// `atoll node init` creates the files that a machine needs for its node, and starts the node.

#include <fcntl.h>
#include <spawn.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cctype>
#include <filesystem>
#include <iostream>
#include <memory>
#include <string>
#include <vector>

#include "crdt/base/siphash.h"
#include "region/io/os/descriptor.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/base/placement_choice.h"
#include "tools/atoll/base/ports_in_use.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/setup/dev_files.h"
#include "tools/atoll/setup/node_files.h"
#include "topology/format.h"
#include "topology/names.h"

namespace atolldb::tools {
namespace {

namespace fs = std::filesystem;

constexpr const char* kTopology = "/etc/atoll/topology.toml";
constexpr const char* kData = "/var/lib/atoll";
constexpr const char* kLoopback = "127.0.0.1";
constexpr uint16_t kHighestOffset = 4000;
constexpr const char* kAnySeed = "00000000000000000000000000000001";

struct InitOptions {
  std::string name = "node-1", cluster = "atoll", region, address;
  std::string topology = kTopology, data = kData;
  uint16_t base_port = 7000;
  uint16_t number = 0;  // 0: the command chooses the node's number
  PlacementChoice placement;
  bool section = false, no_start = false;

  NodeFiles files() const { return {topology, data + "/" + name}; }
  // Returns whether systemd is running and the paths are those of the package's unit.
  bool has_unit() const {
    return topology == kTopology && data == kData && fs::exists("/run/systemd/system");
  }
};

int refuse(const std::string& message) { return report("node init", {Errc::refused, message}); }

int run_program(std::vector<std::string> words) {
  std::vector<char*> argv;
  argv.reserve(words.size() + 1);
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  pid_t child = 0;
  int status = 0;
  if (::posix_spawnp(&child, argv[0], nullptr, nullptr, argv.data(), environ) != 0) return -1;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  return status;
}

bool is_local(const topology::Node& node) {
  return node.resp.host.starts_with("127.") || node.resp.host == "::1" || node.resp.host == "localhost";
}

void print_ports(const InitOptions& options, const topology::Node& node) {
  const std::string redis = "redis-cli -h " + node.resp.host + " -p " + std::to_string(node.resp.port);
  Table table({{"FOR"}, {"ADDRESS"}, {"TRY"}});
  table.add({"Redis clients", node.resp.text(), redis + " set greeting hello"});
  if (const auto at = announced_cluster_port(options.files().settings(), node))
    table.add(
        {"cluster clients", at->text(), "redis-cli -c -h " + at->host + " -p " + std::to_string(at->port)});
  table.add({"HTTP clients", node.http.text(), "curl http://" + node.http.text() + "/v1/kv/greeting"});
  table.add({"web console", node.http.text(), "http://" + node.http.text() + "/console"});
  table.add({"atoll, C++ clients", node.client.text(),
             "atoll status" + (options.topology == kTopology ? "" : " -t " + options.topology)});
  table.add({"other nodes", node.peer.text() + ", " + std::to_string(node.ring.port)});
  table.print(std::cout);
  if (is_local(node)) return;
  std::cout
      << "Anyone who can reach these ports has full access until you add users: see atoll access --help\n";
}

std::string daemon_command(const InitOptions& options) {
  std::error_code ignored;
  const NodeFiles files = options.files();
  return "atolld --topology " + shell_word(options.topology) + " --node " + options.name + " --data " +
         shell_word(files.data) +
         (fs::exists(files.settings(), ignored) ? " --config " + shell_word(files.settings()) : "");
}

// Starts a node whose files are complete, unless --no-start was given.
int start(const InitOptions& options, const topology::Node& node) {
  if (options.no_start) {
    std::cout << "Made " << options.topology << " and the key of " << node.name << ".\n";
    return 0;
  }
  if (!options.has_unit()) {
    std::cout << "To start it:\n  " << daemon_command(options) << "\n\n";
    print_ports(options, node);
    return 0;
  }
  const std::string unit = "atoll@" + node.name;
  std::cerr << "Starting " << unit << "\n";
  if (run_program({"systemctl", "enable", "--quiet", "--now", unit}) != 0) {
    run_program({"journalctl", "--unit", unit, "--lines", "5", "--output", "cat", "--no-pager"});
    return refuse(unit + " did not start. Fix the cause in the log lines above, and run this command again");
  }
  std::cout << node.name << " is running, and will start when this machine boots.\n\n";
  print_ports(options, node);
  return 0;
}

// Returns the number that ends a name, such as 12 for "eu-12", or 0 if there is no valid node number.
uint16_t number_in(const std::string& name) {
  const auto digits =
      std::find_if_not(name.rbegin(), name.rend(), [](unsigned char c) { return std::isdigit(c) != 0; });
  const std::string text(digits.base(), name.end());
  const unsigned long number = text.empty() || text.size() > 5 ? 0 : std::stoul(text);
  return static_cast<uint16_t>(number <= UINT16_MAX ? number : 0);
}

// Chooses a number for a new node. Without a topology file the numbers of the other nodes are unknown, and
// names such as eu-1 and us-1 end alike. The number then comes from a hash of the whole name, in a range that
// people rarely choose. `atoll topology check` reports the rare collision.
NodeNumber choose_number(const InitOptions& options, const topology::Topology* known) {
  constexpr uint64_t kHashedFrom = 10'000, kHashedCount = 50'000;
  if (options.number != 0) return NodeNumber{options.number};
  if (known == nullptr)
    return NodeNumber{static_cast<uint16_t>(kHashedFrom + siphash24(SipKey{}, options.name) % kHashedCount)};
  const NodeNumber named{number_in(options.name)};
  const NodeNumber used = topology::find_highest_number(read_whole(options.topology));
  if (named > used && known->find(named) == nullptr) return named;
  return NodeNumber{static_cast<uint16_t>(raw(std::max(used, known->nodes.back().number)) + 1)};
}

void tell_how_to_join(const InitOptions& options, const topology::Topology& known,
                      const topology::Region& region) {
  const std::string file = shell_word(options.topology);
  std::cerr
      << "\nTo add " << options.name << " to the running cluster:\n1. Append the section to " << file
      << " on this machine. Start from the file that `atoll topology show` prints.\n"
         "2. Give the node the settings, users file and token.key of the other nodes, and a certificate if "
         "they use TLS.\n   Start the node with --join: "
      << (options.has_unit()
              ? "put ATOLL_OPTIONS=--join into /etc/default/atoll, and run\n   systemctl enable --now "
                "atoll@" +
                    options.name
              : "\n   " + daemon_command(options) + " --join")
      << "\n3. atoll topology apply " << file << "\n4. Copy the file to the other machines.\n";
  if (region.n < 3)
    std::cerr << "\nRegion " << region.name << " has n = " << region.n
              << " (replicas of each key). Once the region has three nodes, remove that line in step 1.\n";
  if (std::ranges::any_of(known.nodes, is_local))
    std::cerr
        << "\nA node of the cluster has a loopback address, which other machines cannot reach. Change that "
           "address first.\n";
}

// Creates the node's key, and prints what to append to the topology file. `known` is this machine's topology
// file, or nullptr. If that file lacks the node's region, the output starts with the region's section.
int print_section(const InitOptions& options, const topology::Topology* known) {
  topology::Region region;
  region.name = options.region;
  if (known != nullptr && region.name.empty() && known->regions.size() == 1)
    region.name = known->regions[0].name;
  if (region.name.empty()) return refuse("expected the name of the node's region: --region NAME");
  const topology::Region* in = known == nullptr ? nullptr : known->find_region(region.name);
  const bool is_new_region = known != nullptr && in == nullptr;
  if (is_new_region && !options.section)
    return refuse(options.topology + " has no region " + region.name +
                  ". Correct the name, or pass --section to print the sections for a new region");
  const std::string region_text = is_new_region ? region_of_one(region.name) : "";
  if (options.address.empty())
    return refuse("expected the address of this machine where the other nodes reach it: --address HOST");
  topology::Node node = node_at(options.name, options.address, options.base_port);
  node.number = choose_number(options, known);
  // Names and addresses are validated before a key is created.
  node.public_key = std::string(topology::kPublicKeyBytes, '0');
  const std::string others =
      known != nullptr ? read_whole(options.topology) + "\n" + region_text + topology::format(region, node)
                       : cluster_of_one(options.cluster, region.name, kAnySeed, {}, node);
  if (const auto valid = topology::parse(others, "the topology with this section"); !valid)
    return report("node init", valid.error());
  auto key = keep_node_key(options.files());
  if (!key) return report("node init", key.error());
  node.public_key = *std::move(key);
  // A machine that has a topology file has its settings from that cluster.
  if (const Status written = known == nullptr ? write_new_settings(options.files(), node) : ok(); !written)
    std::cerr << "Automatic re-replication stays off on this machine (docs/operations/self-healing.md): "
              << written.error().message << "\n";
  std::cout << region_text << topology::format(region, node);
  std::cerr
      << "\nAppend this text to the cluster's topology file. No other node may ever have had the number "
      << raw(node.number) << "; --number chooses another one.\n";
  if (is_new_region)
    std::cerr << "If the cluster is already running, first add all nodes of the new region to a copy of the "
                 "file, and set n for the region. Start each of these nodes with that copy, with the users "
                 "and TLS settings of the other nodes and with --join, then "
                 "run `atoll topology apply` with it: see docs/operations/regions.md#adding-a-region\n";
  else if (known != nullptr)
    tell_how_to_join(options, *known, *in);
  return 0;
}

int start_known(const InitOptions& options, const topology::Node& node) {
  std::error_code ignored;
  const NodeFiles files = options.files();
  if (!options.address.empty() && options.address != node.resp.host)
    return refuse(options.topology + " has " + node.name + " at " + node.resp.host +
                  ". To change the address, see docs/operations/nodes.md#changing-an-address");
  if (options.number != 0 && options.number != raw(node.number))
    return refuse(options.topology + " gives " + node.name + " the number " +
                  std::to_string(raw(node.number)) + ", and a node's number cannot change");
  if (!fs::exists(files.key(), ignored))
    return refuse(
        options.topology + " has " + node.name + ", whose key is not in " + files.data +
        ": this is another machine's node, or its disk is lost. To add a new node, choose another name");
  const auto key = keep_node_key(files);
  if (!key) return report("node init", key.error());
  if (*key != node.public_key)
    return refuse(options.topology + " has another public_key for " + node.name + " than " + files.key() +
                  ", whose public half is " + *key);
  return start(options, node);
}

int make_cluster(const InitOptions& options) {
  const NodeFiles files = options.files();
  std::error_code ignored;
  if (fs::exists(files.data + "/identity", ignored))
    return refuse(files.data + " has the data of a node already, and " + options.topology +
                  " is missing: put that file back, or choose another name");
  topology::Node node =
      node_at(options.name, options.address.empty() ? kLoopback : options.address, options.base_port);
  if (options.number != 0) node.number = NodeNumber{options.number};
  const topology::Node* const alone = &node;
  if (const std::string taken = ports_in_use({&alone, 1}); !taken.empty())
    return refuse("another process holds port " + taken +
                  "; stop that process, or choose other ports with --base-port");
  const bool sets_addresses = read_whole(files.settings()).find("listen") != std::string::npos;
  if (!sets_addresses && !is_own_address(node.resp.host))
    return refuse("found the address " + node.resp.host +
                  ", expected an address of this machine. Behind NAT, first set the listen addresses in "
                  "atolld.toml");
  const auto placement = options.placement.applied_to();
  if (!placement) return report("node init", placement.error());
  const auto seed = random_hex(sizeof(SipKey));
  if (!seed) return report("node init", seed.error());
  const std::string region = options.region.empty() ? "main" : options.region;
  const auto text = [&] { return cluster_of_one(options.cluster, region, *seed, *placement, node); };
  // Names and addresses are validated before the first file is created.
  node.public_key = std::string(topology::kPublicKeyBytes, '0');
  if (const auto valid = topology::parse(text(), "the new topology"); !valid)
    return report("node init", valid.error());
  auto key = keep_node_key(files);
  if (!key) return report("node init", key.error());
  node.public_key = *std::move(key);
  if (const Status written = write_cluster_of_one(files, node, text()); !written)
    return report("node init", written.error());
  return start(options, node);
}

int init(const InitOptions& options) {
  std::error_code ignored;
  if (!topology::is_name(options.name))
    return refuse("found the name \"" + options.name + "\", expected letters, digits, '-', '_' and '.'");
  if (!fs::is_directory(options.data, ignored))
    return refuse("there is no directory " + options.data +
                  ": install atoll-server first, or name another one with --data");
  if (::access(options.data.c_str(), W_OK) != 0)
    return refuse("cannot write to " + options.data + ": run this as root");
  // The lock serializes concurrent commands.
  const Descriptor turn(::open(options.data.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!turn.valid() || ::flock(turn.get(), LOCK_EX) != 0) return refuse("cannot lock " + options.data);
  if (!fs::exists(options.topology, ignored))
    return options.section ? print_section(options, nullptr) : make_cluster(options);
  const auto known = topology::load(options.topology);
  if (!known) return report("node init", known.error());
  if (const Status same = options.placement.check_same(known->placement, options.topology); !same)
    return report("node init", same.error());
  const topology::Node* node = known->find(options.name);
  return node == nullptr ? print_section(options, &*known) : start_known(options, *node);
}

}  // namespace

void register_node(CLI::App& app, Globals& globals) {
  CLI::App* node =
      app.add_subcommand("node", "Set up a node on this machine, or take a node out of the ring and back in");
  node->require_subcommand(1);
  const auto options = std::make_shared<InitOptions>();
  CLI::App* command = node->add_subcommand(
      "init",
      "Create and start a one-node cluster. If a topology file exists and lists the node, start the node; "
      "if the file does not list the node, create its key and print its [[node]] section");
  command->add_option("NAME", options->name, "Name of the node")->capture_default_str();
  command->add_option("--address", options->address,
                      "Address at which other machines reach this node (default: 127.0.0.1)");
  command->add_option("--region", options->region,
                      "Name of the region, which cannot change later (default: main)");
  command->add_option("--cluster", options->cluster, "Name of the cluster, which cannot change later")
      ->capture_default_str();
  command
      ->add_option(
          "--number", options->number,
          "Number of the node, which no other node may ever have had (default: chosen automatically)")
      ->check(CLI::Range(1, UINT16_MAX));
  command
      ->add_option("--base-port", options->base_port,
                   "Port for Redis clients; the http, peer, client and ring ports are 1000, 2000, 3000 and "
                   "4000 higher")
      ->check(CLI::Range(1024, UINT16_MAX - kHighestOffset))
      ->capture_default_str();
  options->placement.add_options(*command);
  command
      ->add_flag("--section", options->section,
                 "Create no cluster, but the node's key, and print the text to append to the cluster's "
                 "topology file")
      ->excludes("--placement", "--whole", "--partitions");
  command->add_flag("--no-start", options->no_start, "Create the files without starting the node");
  command->add_option("-t,--topology", options->topology, "Path of the topology file")->capture_default_str();
  command->add_option("--data", options->data, "Parent directory of the nodes' data directories")
      ->capture_default_str();
  command->callback([&globals, options] { globals.exit_status = init(*options); });
  register_node_orders(*node, globals);
  register_forget_disk(*node, globals);
}

}  // namespace atolldb::tools
