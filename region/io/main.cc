// atolld: reads the command line and hands over to the daemon.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>
#include <iostream>
#include <map>
#include <string>
#include <vector>

#include "region/io/config/local_path.h"
#include "region/io/config/start_file.h"
#include "region/io/daemon.h"
#include "region/io/joining/join_messages.h"
#include "region/io/os/build_info.h"
#include "region/io/os/large_pages.h"
#include "region/io/os/standard_descriptors.h"
#include "topology/topology.h"

// Read by jemalloc, where the daemon is linked with it. One thread does most of the work: more arenas would
// only hold memory; what a burst took goes back within a second, and what is large at once (large_pages.h).
extern "C" {
extern const char* malloc_conf;
const char* malloc_conf = "narenas:2,dirty_decay_ms:1000,muzzy_decay_ms:0,oversize_threshold:8388608";
}

namespace atolldb::region {
namespace {

const std::map<std::string, LogLevel> kLevels{{"debug", LogLevel::debug},
                                              {"info", LogLevel::info},
                                              {"warn", LogLevel::warn},
                                              {"error", LogLevel::error}};

std::vector<std::string> names_of_levels() {
  std::vector<std::string> names;
  for (const auto& [name, level] : kLevels) names.push_back(name);
  return names;
}

// The pods of a StatefulSet share one command line. While a change is pending, the old nodes must keep the
// old file, and only the new nodes may start with the next file.
void join_if_new(DaemonOptions& options, const std::string& next_file) {
  std::error_code ignored;
  if (next_file.empty() || !std::filesystem::exists(next_file, ignored)) return;
  const auto current = topology::load(options.topology_file);
  if (!current || current->find(options.node) != nullptr) return;
  options.topology_file = next_file;
  options.joins = true;
}

// `atoll node join` leaves the machine's topology file alone until the cluster has added the node.
void join_if_invited(DaemonOptions& options) {
  std::error_code ignored;
  const std::string file = options.data_directory + "/" + kJoiningFile;
  if (!std::filesystem::exists(file, ignored)) return;
  // The file is left over if another command has completed an interrupted join.
  if (const auto kept = kept_topology(options.data_directory); kept && *kept)
    if (const auto own = topology::load(options.topology_file);
        own && own->find(options.node) != nullptr &&
        std::ranges::count((*kept)->followed, own->file_hash()) > 0)
      return;
  if (options.token_key_file.empty())
    options.token_key_file = std::filesystem::path(options.topology_file).replace_filename("token.key");
  options.topology_file = file;
  options.joins = true;
}

int run(int argc, char** argv) {
  CLI::App app{"atolld: one node of an Atoll cluster"};
  DaemonOptions options;
  options.version = build_version();
  app.set_version_flag("--version", version_text("atolld"));
  app.add_option("--topology", options.topology_file,
                 "The cluster's topology file, which is the same on every node")
      ->required();
  app.add_option("--node", options.node, "This node's name in the topology file")->required();
  app.add_option("--data", options.data_directory,
                 "This node's data directory; it is created if it does not exist")
      ->required();
  app.add_option("--secret-key", options.secret_key_file,
                 "The file with this node's CURVE secret key (default: node.key in the data directory)");
  app.add_option("--token-key", options.token_key_file,
                 "The file with the secret of session tokens (default: token.key beside the topology file)");
  app.add_option(
      "--config", options.settings_file,
      "A TOML file with this node's own settings, such as listen addresses, users and TLS (default: none)");
  app.add_flag("--join", options.joins,
               "Join a running cluster: with an empty data directory, wait until `atoll topology apply` has "
               "added this node");
  app.add_flag("--allow-unprotected", options.allows_unprotected,
               "Serve clients even if this node lacks the users or the TLS settings that its cluster has");
  std::string next_file;
  app.add_option(
      "--join-with", next_file,
      "If the topology file does not list this node and this file exists, use this file and --join");
  app.add_option("--address-wait", options.address_wait_s,
                 "Seconds to wait until this node's host name resolves to an address of this machine")
      ->check(CLI::Range(0, 86'400))
      ->take_last()
      ->capture_default_str();
  bool refreshes = false;
  app.add_flag(
      "--refresh-topology", refreshes,
      "Start no node: update the topology file from the data directory, unless the file has a pending edit");
  bool keeps_file = false;
  app.add_flag("--keep-topology-file", keeps_file,
               "Never rewrite the topology file, because another tool keeps that file current");
  std::string level = "info";
  app.add_option(
         "--notice", options.notice_s,
         "Seconds to keep serving after SIGTERM while /readyz returns 503, so that load balancers can react")
      ->check(CLI::Range(0, 300))
      ->take_last()
      ->capture_default_str();
  app.add_option("--log-level", level, "The lowest level to log: debug, info, warn or error")
      ->check(CLI::IsMember(names_of_levels()))
      ->type_name("LEVEL")
      ->capture_default_str();
  app.add_option("--log-file", options.log_file,
                 "Append the log to this file, which SIGHUP reopens (default: standard error)");
  app.add_flag("--log-json", options.log_json, "Write each log line as a JSON object");
  for (const char* name :
       {"--topology", "--data", "--secret-key", "--token-key", "--config", "--join-with", "--log-file"})
    app.get_option(name)->each([](const std::string& path) {
      if (const Status local = check_node_path(path); !local)
        throw CLI::ValidationError(local.error().message);
    });
  app.footer(
      "Examples:\n"
      "  atolld --topology /etc/atoll/topology.toml --node eu-1 --data /var/lib/atoll/eu-1");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : static_cast<int>(ExitCode::usage);
  }
  if (refreshes) {
    const auto outcome = refresh_start_file(options.topology_file, options.node, options.data_directory);
    std::cerr << (outcome ? *outcome : outcome.error().message) << "\n";
    return outcome ? 0 : static_cast<int>(ExitCode::usage);
  }
  options.log_level = kLevels.at(level);
  if (!keeps_file) options.refreshed_file = options.topology_file;
  join_if_new(options, next_file);
  join_if_invited(options);
  return static_cast<int>(run_daemon(options));
}

}  // namespace
}  // namespace atolldb::region

int main(int argc, char** argv) {
  atolldb::region::fill_standard_descriptors();
  atolldb::region::use_large_pages();
  return atolldb::region::run(argc, argv);
}
