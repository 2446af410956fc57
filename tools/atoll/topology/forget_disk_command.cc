// `atoll node forget-disk NAME` (docs/operations/troubleshooting.md, "Writes grow after many restarts").

#include <CLI/CLI.hpp>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "tools/atoll/base/command.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/connect/topology_in_use.h"

namespace atolldb::tools {
namespace {

int run_forget_disk(const Globals& globals, const std::string& name) {
  const auto known = load_cluster_in_use(globals);
  const auto answer = known ? known->order(name, region::Op::forget_disk) : known.error();
  if (!answer) return report("node forget-disk", answer.error());
  if (globals.json)
    std::cout << nlohmann::ordered_json{{"node", name}, {"forgotten", answer->found}}.dump() << "\n";
  else if (answer->found)
    std::cout << "The cluster no longer waits for an earlier disk of " << name << ".\n";
  else
    std::cout << "The cluster was not waiting for an earlier disk of " << name << ".\n";
  return 0;
}

}  // namespace

void register_forget_disk(CLI::App& node, Globals& globals) {
  CLI::App& command = add_command(
      node, globals, "forget-disk",
      "Declare that a node's lost or replaced disk will never be used again, so that the cluster can shorten "
      "its version vectors. Writes that only that disk holds are given up, and a node without replicas "
      "serves again");
  const auto name = std::make_shared<std::string>();
  command.add_option("NAME", *name, "Name of the node")->required();
  command.callback([&globals, name] { globals.exit_status = run_forget_disk(globals, *name); });
}

}  // namespace atolldb::tools
