// `atoll node repair-time NAME` (docs/internals/replication.md, rule 67).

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

// Returns how many milliseconds the node's data time has moved forward.
Result<int64_t> repair_time_of(const Globals& globals, const std::string& name) {
  const auto known = load_cluster_in_use(globals);
  if (!known) return known.error();
  announce_cluster(*known);
  const auto response = known->order(name, region::Op::repair_time);
  if (!response) return response.error();
  return response->number;
}

int run_repair_time(const Globals& globals, const std::string& name) {
  const Result<int64_t> skipped_ms = repair_time_of(globals, name);
  if (!skipped_ms) return report("node repair-time", skipped_ms.error());
  if (globals.json)
    std::cout << nlohmann::ordered_json{{"node", name}, {"skipped_ms", *skipped_ms}}.dump() << "\n";
  else
    std::cout << "New TTLs run at their real speed. Running TTLs were shortened by " << *skipped_ms / 1000
              << " s.\n";
  return 0;
}

}  // namespace

void register_repair_time(CLI::App& node, Globals& globals) {
  CLI::App& command = add_command(node, globals, "repair-time",
                                  "Let TTLs run again after a wrong clock has been corrected, if `atoll "
                                  "status` asks for that. Running TTLs "
                                  "are shortened by the time that the node's timestamps are ahead");
  const auto name = std::make_shared<std::string>();
  command.add_option("NAME", *name, "Name of the node")->required();
  command.callback([&globals, name] { globals.exit_status = run_repair_time(globals, *name); });
}

}  // namespace atolldb::tools
