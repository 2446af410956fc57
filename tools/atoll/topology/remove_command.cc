// `atoll node remove` and `atoll region remove` (docs/operations/nodes.md, docs/operations/regions.md). The
// nodes remember how far a removal has come, so repeating the command completes the removal.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <csignal>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>

#include "tools/atoll/base/prompt.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/instance.h"
#include "tools/atoll/connect/local_node.h"
#include "tools/atoll/topology/moved_data.h"
#include "tools/atoll/topology/removal.h"
#include "tools/atoll/topology/topology_apply.h"
#include "tools/atoll/topology/topology_plan.h"
#include "tools/atoll/topology/topology_regions.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

struct RemoveArguments {
  bool of_regions = false;
  std::vector<std::string> names;
  bool dead = false, yes = false, dry_run = false, only_saves = false;
  uint64_t megabytes_per_second = 0;
};

extern "C" void end_interrupted_removal(int /*signal*/) {
  constexpr std::string_view kText =
      "\nInterrupted. Repeat this command to complete the removal, or take it back with `atoll topology "
      "apply "
      "--undo`. Until then, a region that is being removed refuses clients.\n";
  (void)!::write(STDERR_FILENO, kText.data(), kText.size());
  ::_exit(128 + SIGINT);
}

std::vector<std::string> present_names(const topology::Revision& now, std::vector<std::string> names) {
  const topology::Topology present = now.with_leaving();
  std::erase_if(names, [&](const std::string& name) {
    return present.find(name) == nullptr && present.find_region(name) == nullptr;
  });
  return names;
}

Status check_own_key_stays(const KnownCluster& known, const topology::Revision& now, const Removal& removal) {
  const topology::Topology present = now.with_leaving();
  const topology::Node* own = node_with_key(present, known.key().file);
  if (own == nullptr || !removal.covers(*own)) return ok();
  return {Errc::refused, "this command authenticates with the key of " + own->name +
                             ", which loses its rights before the removal ends. Run the command on a node "
                             "that stays, or with a context"};
}

// Another removal may come first, and the operator has not confirmed that both together cost replicas.
TopologyEdit as_confirmed(const Removal& removal, const topology::Topology& confirmed) {
  return [&](const topology::Revision& now, topology::Topology& file) -> Status {
    if (Status edited = removal(now, file); !edited) return edited;
    for (const topology::Region& region : file.regions)
      if (const topology::Region* shown = confirmed.find_region(region.name);
          shown != nullptr && region.n < std::min(shown->n, now.file.find_region(region.name)->n))
        return {Errc::refused,
                "the cluster has changed since the preview, and the removal would now lower n of region " +
                    region.name + ". Nothing was removed. Repeat the command to see the new plan"};
    return ok();
  };
}

void print_removed(const Globals& globals, const RemoveArguments& arguments, const topology::Revision& now,
                   const backup::Recovered& recovered) {
  if (globals.json) {
    std::cout << nlohmann::ordered_json{{"cluster", now.file.cluster},
                                        {"file_number", now.number},
                                        {"removed", arguments.names},
                                        {"given_up", given_up_json(now)},
                                        {"moved_data", recovered.json()}}
                     .dump()
              << "\n";
    return;
  }
  const Instance& instance = now.file.is_stretched() ? kStretchedInstance : kUsualInstance;
  std::cout << "Cluster " << now.file.cluster << " no longer has " << joined(arguments.names)
            << ". On each removed machine, run `systemctl disable " << instance.unit("NODE")
            << "`, and delete the node's data directory"
            << (arguments.dead ? " once you have checked that no data is missing. " : ". ")
            << instance.folder() << " still holds the cluster's secrets.\n";
}

backup::RecoveryOptions options_of_recovery(const Globals& globals, const RemoveArguments& arguments) {
  backup::RecoveryOptions options{arguments.only_saves, arguments.dry_run};
  if (!arguments.yes) options.confirm = [&globals] { return ask_to_go_on(globals.json); };
  return options;
}

Status end_removal(const Globals& globals, const RemoveArguments& arguments, const KnownCluster& known,
                   const topology::Revision& now) {
  const auto recovered = arguments.of_regions && arguments.dead
                             ? backup::recover_moved_data(known, now, options_of_recovery(globals, arguments))
                             : backup::Recovered();
  if (!recovered) return recovered.error();
  print_removed(globals, arguments, now, *recovered);
  return ok();
}

Status run_recovery(const Globals& globals, const RemoveArguments& arguments) {
  const auto known = load_cluster(globals);
  if (!known) return known.error();
  announce_cluster(*known);
  const auto now = known->ask_revision();
  if (!now) return now.error();
  if (now->changes_regions())
    return {Errc::refused,
            "a change of regions is unfinished: complete it with `atoll topology apply --resume`"};
  if (Status allowed = known->check_may_see_statuses(); !allowed) return allowed;
  const auto recovered = backup::recover_moved_data(*known, *now, options_of_recovery(globals, arguments));
  if (!recovered) return recovered.error();
  if (globals.json)
    std::cout << recovered->json().dump() << "\n";
  else if (!arguments.dry_run)
    std::cout << "No running node keeps moved data of a given-up region"
              << (recovered->files.empty() ? ".\n" : " any more.\n");
  return ok();
}

Status run_removal(const Globals& globals, RemoveArguments arguments) {
  const auto known = load_cluster(globals);
  if (!known) return known.error();
  announce_cluster(*known);
  const auto now = known->ask_revision();
  if (!now) return now.error();
  const auto removal =
      (arguments.of_regions ? Removal::of_regions : Removal::of_nodes)(*now, arguments.names);
  if (!removal) return removal.error();
  if (removal->empty()) return end_removal(globals, arguments, *known, *now);
  const auto file = edited_file(*now, *removal);
  if (!file) return file.error();
  if (Status stays = check_own_key_stays(*known, *now, *removal); !stays) return stays;
  ApplyOptions options;
  options.megabytes_per_second = arguments.megabytes_per_second;
  if (arguments.dead) options.dead = present_names(*now, arguments.names);
  const PlanOutput output = !globals.json       ? PlanOutput::text
                            : arguments.dry_run ? PlanOutput::json
                                                : PlanOutput::none;
  if (Status possible = preview_change(*known, *now, *file, options.dead, output);
      !possible || arguments.dry_run)
    return possible;
  if (Status confirmed = arguments.yes ? ok() : ask_to_go_on(globals.json); !confirmed) return confirmed;
  arguments.yes = true;

  const auto usual_handler = std::signal(SIGINT, end_interrupted_removal);
  std::optional<Progress> progress(stderr);
  const auto after = edit_topology(known->with(without_empty_places(now->file)),
                                   as_confirmed(*removal, *file), options, *progress);
  progress.reset();
  std::signal(SIGINT, usual_handler);
  if (!after) return after.error();
  remember_topology(globals, *after);
  return end_removal(globals, arguments, *known, *after);
}

CLI::Option* add_only_save(CLI::App& command, RemoveArguments& arguments) {
  return command.add_flag(
      "--only-save", arguments.only_saves,
      "Only save the moved data that an unfinished repair has removed, and do not write it back");
}

void add_recovery(CLI::App& parent, Globals& globals) {
  const auto arguments = std::make_shared<RemoveArguments>();
  CLI::App& command = add_command(parent, globals, "recover",
                                  "Write back the moved data that nodes still keep for a given-up region");
  add_only_save(command, *arguments);
  command.add_flag("--dry-run", arguments->dry_run, "Only show what would change");
  command.add_flag("--yes", arguments->yes, "Do not ask for confirmation");
  command.callback([&globals, arguments] {
    if (const Status recovered = run_recovery(globals, *arguments); !recovered)
      globals.exit_status = report("region recover", recovered.error());
  });
}

void add_removal(CLI::App& parent, Globals& globals, bool of_regions) {
  const auto arguments = std::make_shared<RemoveArguments>();
  arguments->of_regions = of_regions;
  CLI::App& command = add_command(
      parent, globals, "remove",
      of_regions ? "Remove a region after it has sent its last writes, or give up a dead region"
                 : "Remove nodes for good, and move their partitions to the other nodes of their region");
  command
      .add_option("NAME", arguments->names,
                  of_regions ? "The region, or several regions with --dead" : "Names of the nodes")
      ->required();
  command.add_flag("--dead", arguments->dead,
                   of_regions
                       ? "The region is lost for good: give up the writes that have reached no other region"
                       : "The nodes are stopped and stay stopped: do not wait for them");
  command.add_flag("--dry-run", arguments->dry_run, "Only show what would change");
  command.add_flag("--yes", arguments->yes, "Do not ask for confirmation");
  if (of_regions)
    add_only_save(command, *arguments)->needs("--dead");
  else
    command
        .add_option("--rate", arguments->megabytes_per_second,
                    "Megabytes per second that each node may send (default: the capacity that clients leave)")
        ->check(CLI::Range(1, 10'000));
  command.callback([&globals, arguments, name = parent.get_name() + " remove"] {
    if (const Status removed = run_removal(globals, *arguments); !removed)
      globals.exit_status = report(name, removed.error());
  });
}

}  // namespace

void register_node_removal(CLI::App& node, Globals& globals) { add_removal(node, globals, false); }

void register_region(CLI::App& app, Globals& globals) {
  CLI::App& region = *app.add_subcommand("region", "Remove a region from the cluster")->require_subcommand(1);
  add_removal(region, globals, true);
  add_recovery(region, globals);
}

}  // namespace atolldb::tools
