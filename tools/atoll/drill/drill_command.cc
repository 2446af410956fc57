// Defines the command line of `atoll drill` (docs/tutorials/region-failure.md).

#include <CLI/CLI.hpp>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <optional>

#include "region/io/os/build_info.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/progress.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/topology_in_use.h"
#include "tools/atoll/drill/drill.h"
#include "tools/atoll/drill/members.h"
#include "tools/atoll/drill/package_index.h"
#include "tools/atoll/setup/dev_cluster.h"

namespace atolldb::tools {
namespace {

constexpr const char* kNeedsRegions =
    "found a stretched cluster, expected a cluster of regions; `atoll dev cut SITE` and `atoll dev kill "
    "SITE` test the loss of a site";

struct DrillCommand {
  std::string dir = ".atoll-dev";
  std::string topology_file;
  std::string input;
  size_t limit = 0;
  bool no_kill = false;
  uint32_t outage_s = 15;
  uint32_t retry_s = 600;
  uint32_t converge_s = 300;
  DrillOptions drill;
};

Result<PackageIndex> read_input(const DrillCommand& command) {
  auto text = command.input.empty() ? read_machine_index() : read_index_file(command.input);
  if (!text) return text.error();
  return PackageIndex::parse(std::move(text->text), text->source, command.limit);
}

// Returns the dev cluster's directory. With -t, that is the directory of the topology file.
std::string directory_of(const DrillCommand& command) {
  if (command.topology_file.empty()) return command.dir;
  return std::filesystem::absolute(command.topology_file).parent_path().string();
}

Result<DrillReport> run(DrillCommand& command, const std::string& key_file, Progress& progress) {
  command.drill.outage = Duration::seconds(command.outage_s);
  command.drill.retry_limit = Duration::seconds(command.retry_s);
  command.drill.converge_limit = Duration::seconds(command.converge_s);
  const auto index = read_input(command);
  if (!index) return index.error();
  progress.line("read " + std::to_string(index->packages().size()) + " packages from " + index->source());
  const bool kills = !command.no_kill && !command.drill.verify_only;
  if (!kills && !command.topology_file.empty()) {
    const auto topology = topology::load(command.topology_file);
    if (!topology) return topology.error();
    if (topology->is_stretched()) return {Errc::refused, kNeedsRegions};
    const KnownCluster known(*topology, {key_file});
    return run_drill(find_topology_in_use(command.topology_file, known).value_or(known), nullptr, *index,
                     command.drill, progress);
  }
  auto cluster = DevCluster::open(directory_of(command), key_file);
  if (!cluster) {
    if (!kills || command.topology_file.empty()) return cluster.error();
    return {cluster.error().code, cluster.error().message +
                                      "; only a region of a dev cluster can be killed, any "
                                      "other cluster takes --no-kill"};
  }
  if (cluster->topology().is_stretched()) return {Errc::refused, kNeedsRegions};
  return run_drill(*cluster, kills ? &*cluster : nullptr, *index, command.drill, progress);
}

// Runs a drill with a progress bar, prints the drill's report, and returns the exit status.
template <typename Drill>
int execute(const char* name, const Globals& globals, const Drill& drill) {
  if (!region::profile_warning().empty()) std::cerr << "atoll drill: " << region::profile_warning() << "\n";
  std::optional<Progress> progress(globals.json ? stderr : stdout);
  const auto result = drill(*progress);
  progress.reset();
  if (!result) return report(name, result.error());
  if (globals.json)
    std::printf("%s\n", to_json(*result).c_str());
  else
    print_table(stdout, *result);
  return result->passed() ? 0 : kFailedStatus;
}

void register_members(CLI::App& drill, std::string& dir, Globals& globals) {
  const auto options = std::make_shared<MembersOptions>();
  CLI::App& members = *drill.add_subcommand(
      "members", "Add, remove and replace nodes of a dev cluster while clients write and nodes are killed");
  members.add_option("--dir", dir, "The dev cluster's directory")->capture_default_str();
  members
      .add_option("--megabytes", options->megabytes, "Megabytes to load first, so that there is data to move")
      ->check(CLI::Range(0, 100'000))
      ->capture_default_str();
  members
      .add_option("--rate", options->rate,
                  "Megabytes per second that each node may send (default: the capacity that clients leave)")
      ->check(CLI::Range(1, 10'000));
  members
      .add_option("--rest", options->rest_s, "Seconds to measure the clients before and after the changes")
      ->check(CLI::Range(1, 3600))
      ->capture_default_str();
  members.add_option("--only", options->only, "Run only this change")->check(CLI::IsMember(member_changes()));
  members.add_flag("!--no-kill", options->kill, "Do not kill any node");
  members.add_flag("--json", globals.json, "Print JSON instead of a table; progress goes to standard error");
  members.callback([&dir, options, &globals] {
    globals.exit_status = execute("drill members", globals, [&](Progress& progress) {
      auto cluster = DevCluster::open(dir, globals.key_file);
      if (cluster && cluster->topology().is_stretched()) cluster = Error{Errc::refused, kNeedsRegions};
      return cluster ? run_members_drill(*cluster, *options, progress) : cluster.error();
    });
  });
}

}  // namespace

void register_drill(CLI::App& app, Globals& globals) {
  const auto command = std::make_shared<DrillCommand>();
  CLI::App& drill = *app.add_subcommand(
      "drill",
      "Test a region failure: write a Debian package index, kill a region midway, and verify every node");
  drill.add_option("--dir", command->dir, "The dev cluster's directory")->capture_default_str();
  add_key_option(drill, globals.key_file);
  drill.add_option("-t,--topology", command->topology_file, "The cluster's topology file, instead of --dir");
  drill.add_option(
      "--input", command->input,
      "A Debian package index (default: the output of `apt-cache dumpavail`, or dpkg's status file)");
  drill.add_option("--limit", command->limit, "Write at most this many packages; 0 means all")
      ->capture_default_str();
  drill.add_option("--seed", command->drill.seed, "The random seed for the order of the writes")
      ->capture_default_str();
  drill.add_option("--in-flight", command->drill.in_flight, "The number of writes in flight in each region")
      ->check(CLI::Range(1, 4096))
      ->capture_default_str();
  drill
      .add_option("--outage", command->outage_s, "Restart the killed region after at most this many seconds")
      ->check(CLI::Range(0, 300))
      ->capture_default_str();
  drill
      .add_option("--retry-limit", command->retry_s,
                  "Seconds for which the killed region's writes are retried")
      ->check(CLI::Range(1, 600))
      ->capture_default_str();
  drill.add_option("--converge-limit", command->converge_s, "Seconds within which all nodes must converge")
      ->check(CLI::Range(1, 3600))
      ->capture_default_str();
  drill.add_flag("--no-kill", command->no_kill, "Only write the data; do not kill a region");
  drill.add_flag("--verify-only", command->drill.verify_only,
                 "Only verify the data that an earlier drill wrote");
  drill.add_flag("--json", globals.json, "Print JSON instead of a table; progress goes to standard error");
  register_members(drill, command->dir, globals);
  drill.callback([command, &drill, &globals] {
    if (drill.get_subcommands().empty())
      globals.exit_status =
          execute("drill", globals, [&](Progress& bar) { return run(*command, globals.key_file, bar); });
  });
}

}  // namespace atolldb::tools
