// `atoll node init` creates the files that a machine needs for its node, and starts the node.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cctype>
#include <filesystem>
#include <iostream>
#include <memory>
#include <string>

#include "crdt/base/siphash.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/database_choice.h"
#include "tools/atoll/base/placement_choice.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/setup/dev_files.h"
#include "tools/atoll/setup/node_service.h"
#include "tools/atoll/setup/node_settings.h"
#include "topology/databases.h"
#include "topology/format.h"
#include "topology/names.h"

namespace atolldb::tools {
namespace {

namespace fs = std::filesystem;

constexpr const char* kLoopback = "127.0.0.1";

struct InitOptions : NodeService {
  std::string cluster = "atoll", region, zone, address;
  uint16_t number = 0;  // 0: the command chooses the node's number
  PlacementChoice placement;
  DatabaseChoice databases;
  bool section = false, no_start = false, users = false, usual_tls = false, stretched = false;

  bool wants_tls() const { return usual_tls || !certificate.empty(); }
};

int refuse(const std::string& message) { return report("node init", {Errc::refused, message}); }

// Starts a node whose files are complete, unless --no-start was given.
int start(const InitOptions& options, const topology::Node& node) {
  if (options.no_start) {
    std::cout << "Made " << options.topology << " and the key of " << node.name << ".\n";
    options.print_url(node);
    return 0;
  }
  if (const Status started = options.start(); !started) return report("node init", started.error());
  options.print_ports(node);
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
      << "\nTo add " << options.name
      << " to the running cluster, use `atoll node invite` and `atoll node join`, or:\n1. Append the section "
         "to "
      << file
      << " on this machine. Start from the file that `atoll topology show` prints.\n"
         "2. Give the node the settings, users file and token.key of the other nodes, and a certificate if "
         "they use TLS.\n   Start the node with --join: "
      << (options.has_unit()
              ? "put ATOLL_OPTIONS=--join into /etc/default/" + std::string(options.instance().name) +
                    ", and run\n   systemctl enable --now " + options.instance().unit(options.name)
              : "\n   " + options.daemon_command() + " --join")
      << "\n3. atoll topology apply " << file << "\n4. Copy the file to the other machines.\n";
  if (region.n < 3)
    std::cerr << "\nRegion " << region.name << " has n = " << region.n
              << " (replicas of each key). Once the region has three nodes, remove that line in step 1.\n";
  if (std::ranges::any_of(known.nodes, has_loopback_address))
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
  node.zone = options.zone;
  // Names and addresses are validated before a key is created.
  node.public_key = std::string(topology::kPublicKeyBytes, '0');
  const std::string others =
      known != nullptr ? read_whole(options.topology) + "\n" + region_text + topology::format(region, node)
                       : cluster_of_one(options.cluster, region.name, {}, node, false);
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
  if (!options.zone.empty() && options.zone != node.zone)
    return refuse(options.topology + " does not have " + node.name + " in zone " + options.zone +
                  ". Correct --zone, or change the zone with `atoll topology apply`");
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

// Returns the machine's settings, with the sections that --users and --tls ask for.
Result<std::string> first_settings(const InitOptions& options) {
  const NodeFiles files = options.files();
  std::string wanted = options.users ? kClusterUsersSection : "";
  if (options.wants_tls())
    wanted += tls_section(options.tls({files.beside("tls.pem"), files.beside("tls.key")}));
  if (wanted.empty()) return wanted;
  auto text = with_missing_sections(read_whole(files.settings()), wanted, files.settings());
  if (!text) return text;
  const auto settings = check_settings(*text, files);
  if (!settings) return settings.error();
  if (!options.address.empty()) warn_of_foreign_certificate(*text, files, options.address);
  if (!options.users || settings->cluster_users) return text;
  return {Errc::refused,
          files.settings() + " names a users file: remove its section [access], or leave out --users"};
}

// An option that protects the cluster must never be ignored.
Status check_has_protections(const InitOptions& options) {
  const auto settings = region::read_settings(options.files().settings());
  const std::string exists = options.topology + " exists, and only a new cluster takes ";
  if (options.users && !(settings && settings->cluster_users))
    return {Errc::refused, exists + "--users: see docs/operations/users.md"};
  if (options.wants_tls() && (!settings || settings->tls.certificate.empty()))
    return {Errc::refused, exists + "--tls: see docs/operations/tls.md"};
  return ok();
}

int make_cluster(const InitOptions& options) {
  const NodeFiles files = options.files();
  std::error_code ignored;
  if (fs::exists(files.data + "/identity", ignored))
    return refuse(files.data + " has the data of a node already, and " + options.topology +
                  " is missing: put that file back, or choose another name");
  topology::Node node =
      node_at(options.name, options.address.empty() ? kLoopback : options.address, options.base_port);
  node.zone = options.zone;
  if (options.number != 0) node.number = NodeNumber{options.number};
  if (const Status free = options.check_ports(node); !free) return report("node init", free.error());
  const auto settings = first_settings(options);
  if (!settings) return report("node init", settings.error());
  const auto placement = options.placement.applied_to(options.stretched ? kPlacementOfStretchedClusters
                                                                        : kPlacementOfNewClusters);
  if (!placement) return report("node init", placement.error());
  const auto databases = options.databases.settings(*placement);
  if (!databases) return report("node init", databases.error());
  const std::string region = !options.region.empty() ? options.region : options.stretched ? "sites" : "main";
  const auto text = [&](const Placement& with) {
    return cluster_of_one(options.cluster, region, with, node, options.stretched) +
           topology::format_databases(*databases);
  };
  // Names and addresses are validated before the first file is created.
  node.public_key = std::string(topology::kPublicKeyBytes, '0');
  auto planned = topology::parse(text(*placement), "the new topology");
  if (!planned) return report("node init", planned.error());
  auto key = keep_node_key(files);
  if (!key) return report("node init", key.error());
  node.public_key = *std::move(key);
  if (const Status written = settings->empty() ? ok() : write_settings(*settings, files); !written)
    return report("node init", written.error());
  const auto administrator =
      options.users ? write_administrator(files, options.wants_tls()) : Result<std::string>(std::string());
  if (!administrator) return report("node init", administrator.error());
  const Status created = write_new_cluster(*planned, {files.topology, files.token(), files.settings()},
                                           [&]() -> Result<std::string> {
                                             if (Status given = give_to_node(files.token(), files); !given)
                                               return given.error();
                                             return text(planned->placement);
                                           });
  if (!created) return report("node init", created.error());
  if (!options.users) return start(options, node);
  const auto credential = credential_from_files(files, *administrator);
  if (!credential) return report("node init", credential.error());
  std::cout << "The credential of the administrator " << kAdministrator
            << " is shown only once. `atoll context add` asks for it:\n  " << *credential << "\n\n"
            << std::flush;
  return start(options, node);
}

int init(const InitOptions& options) {
  std::error_code ignored;
  if (!topology::is_name(options.name))
    return refuse("found the name \"" + options.name + "\", expected letters, digits, '-', '_' and '.'");
  const auto lock = options.lock();
  if (!lock) return report("node init", lock.error());
  if (fs::exists(options.files().joining(), ignored))
    return refuse(options.name +
                  " has begun to join a cluster: repeat `atoll node join`, or see "
                  "docs/operations/nodes.md#when-a-join-fails");
  if (!fs::exists(options.topology, ignored))
    return options.section ? print_section(options, nullptr) : make_cluster(options);
  const auto known = topology::load(options.topology);
  if (!known) return report("node init", known.error());
  if (options.stretched && !known->is_stretched())
    return refuse(options.topology + " holds a cluster that is not stretched, which cannot change");
  if (const Status same = options.placement.check_same(known->placement, options.topology); !same)
    return report("node init", same.error());
  if (const Status same = options.databases.check_same(*known, options.topology); !same)
    return report("node init", same.error());
  if (const Status has = check_has_protections(options); !has) return report("node init", has.error());
  const topology::Node* node = known->find(options.name);
  return node == nullptr ? print_section(options, &*known) : start_known(options, *node);
}

int init_stretched(InitOptions options, const CLI::App& command) {
  options.use_stretched_defaults(command);
  if (command.count("--cluster") == 0) options.cluster = "stretched";
  if (options.zone.empty() && (command.count("NAME") == 0 || stem_of(options.name) == options.name))
    return refuse("a stretched cluster needs the node's site: name the node like eu-1, or pass --zone SITE");
  if (options.zone.empty()) options.zone = stem_of(options.name);
  return init(options);
}

}  // namespace

void register_node(CLI::App& app, Globals& globals) {
  CLI::App* node =
      app.add_subcommand("node", "Set up, add and remove nodes, or take a node out of the ring and back in");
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
  command->add_flag(
      "--stretched", options->stretched,
      "Create a stretched cluster, by default in /etc/atoll-stretched and with the base port 7500");
  command->add_option("--zone", options->zone,
                      "The node's zone, or its site (with --stretched, eu for a node named eu-1)");
  command->add_flag("--users", options->users,
                    "Require users from the start, and print the credential of the administrator ops");
  command->add_flag(
      "--tls", options->usual_tls,
      "Use tls.pem and tls.key beside the topology file; with --users, other machines must use TLS");
  options->add_options(*command);
  options->placement.add_options(*command);
  options->databases.add_options(*command);
  command
      ->add_flag("--section", options->section,
                 "Create no cluster, but the node's key, and print the text to append to the cluster's "
                 "topology file")
      ->excludes("--placement", "--whole", "--partitions", "--cache", "--deletes-win", "--users", "--tls",
                 "--tls-certificate");
  command->add_flag("--no-start", options->no_start, "Create the files without starting the node");
  command->callback([&globals, options, command] {
    globals.exit_status = options->stretched ? init_stretched(*options, *command) : init(*options);
  });
  register_node_joining(*node, globals);
  register_node_orders(*node, globals);
  register_compact(*node, globals);
  register_forget_disk(*node, globals);
  register_repair_time(*node, globals);
}

}  // namespace atolldb::tools
