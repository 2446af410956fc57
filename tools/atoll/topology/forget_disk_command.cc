// `atoll node forget-disk NAME` (docs/operations/troubleshooting.md, "Writes grow after many restarts").

#include <CLI/CLI.hpp>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "tools/atoll/base/command.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/node_calls.h"
#include "tools/atoll/connect/topology_in_use.h"

namespace atolldb::tools {
namespace {

// Returns whether the node had an earlier disk.
Result<bool> forget_disk_of(const Globals& globals, const std::string& name) {
  const auto known = load_topology_in_use(globals);
  if (!known) return known.error();
  const topology::Node* node = known->find(name);
  if (node == nullptr)
    return {Errc::invalid,
            "found the node \"" + name + "\", expected one of those that `atoll status` lists"};
  region::Request request;
  request.op = region::Op::forget_disk;
  const auto response = ask_nodes(*known, {node->number}, request, Duration::seconds(5)).front().response;
  if (!response) return {Errc::unavailable, name + " does not answer; start the node, and try again"};
  if (response->outcome != region::Outcome::done) return {response->code, name + ": " + response->message};
  return response->found;
}

int run_forget_disk(const Globals& globals, const std::string& name) {
  const Result<bool> forgotten = forget_disk_of(globals, name);
  if (!forgotten) return report("node forget-disk", forgotten.error());
  if (globals.json)
    std::cout << nlohmann::ordered_json{{"node", name}, {"forgotten", *forgotten}}.dump() << "\n";
  else if (*forgotten)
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
