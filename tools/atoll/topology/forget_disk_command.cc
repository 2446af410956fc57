// `atoll node forget-disk NAME...` (docs/operations/nodes.md, "Recovering from the loss of a quorum").

#include <CLI/CLI.hpp>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "region/services/diagnosis/checks.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/connect/topology_in_use.h"

namespace atolldb::tools {
namespace {

struct ForgetArguments {
  std::vector<std::string> names;
  bool dead = false;
};

Result<bool> forget_replaced_disk(const KnownCluster& known, const std::string& name) {
  const auto answer = known.order(name, region::Op::forget_disk);
  if (!answer) return answer.error();
  return answer->found;
}

// Only the nodes that wait get the request, because an older version would forget its own earlier disk.
Result<bool> forget_dead_disk(const KnownCluster& known, const Statuses& statuses, const std::string& name) {
  std::vector<NodeNumber> waiting;
  for (const auto& [node, status] : statuses)
    if (diagnosis::lists(status, "awaited_nodes", name)) waiting.push_back(node);
  for (const NodeAnswer& answer : known.ask_each(waiting, {.op = region::Op::forget_disk, .value = name})) {
    const std::string& asked = known.topology().find(answer.node)->name;
    if (!answer.response) return {Errc::unavailable, asked + " does not answer; try again"};
    if (!answer.done()) return {answer.response->code, asked + ": " + answer.response->message};
  }
  return !waiting.empty();
}

Status check_forgettable(const KnownCluster& known, const Statuses& statuses, const std::string& name) {
  const topology::Node* node = known.topology().find(name);
  if (node == nullptr)
    return {Errc::invalid,
            "found the node \"" + name + "\", expected one of those that `atoll status` lists"};
  if (statuses.contains(node->number))
    return {Errc::refused, name + " answers; stop that node first, or leave out --dead"};
  for (const auto& [number, status] : statuses)
    if (status.contains("peers") && status["peers"].contains(name) &&
        status["peers"][name].value("up", false))
      return {Errc::refused, status.value("node", "") + " still hears " + name + "; stop that node first"};
  return ok();
}

Status run_forget_disk(const Globals& globals, const ForgetArguments& arguments) {
  const auto known = load_cluster_in_use(globals);
  if (!known) return known.error();
  announce_cluster(*known);
  const Statuses statuses = arguments.dead ? known->statuses() : Statuses();
  if (arguments.dead && statuses.empty()) {
    if (Status allowed = known->check_may_see_statuses(); !allowed) return allowed;
    return {Errc::unavailable, "no node answers; start the surviving nodes, and try again"};
  }
  for (const std::string& name : arguments.names)
    if (Status possible = check_forgettable(*known, statuses, name); !possible) return possible;
  for (const std::string& name : arguments.names) {
    const auto found =
        arguments.dead ? forget_dead_disk(*known, statuses, name) : forget_replaced_disk(*known, name);
    if (!found) return found.error();
    if (globals.json)
      std::cout << nlohmann::ordered_json{{"node", name}, {"forgotten", *found}}.dump() << "\n";
    else
      std::cout << "The cluster " << (*found ? "no longer waits" : "was not waiting") << " for "
                << (arguments.dead ? "the" : "an earlier") << " disk of " << name << ".\n";
  }
  return ok();
}

}  // namespace

void register_forget_disk(CLI::App& node, Globals& globals) {
  CLI::App& command =
      add_command(node, globals, "forget-disk",
                  "Declare that the lost or replaced disks of these nodes will never be used again, and "
                  "accept the loss of "
                  "the writes that only those disks hold. Nodes that have waited for the disks serve again");
  const auto arguments = std::make_shared<ForgetArguments>();
  command.add_option("NAME", arguments->names, "Names of the nodes")->required();
  command.add_flag("--dead", arguments->dead,
                   "The nodes are lost for good: let their peers recover without them");
  command.callback([&globals, arguments] {
    if (const Status forgotten = run_forget_disk(globals, *arguments); !forgotten)
      globals.exit_status = report("node forget-disk", forgotten.error());
  });
}

}  // namespace atolldb::tools
