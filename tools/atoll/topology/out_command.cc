// `atoll node out NAME`, `atoll node in NAME` and `atoll node hold NAME --for 2h`
// (docs/operations/self-healing.md), and `atoll topology home SITE`.

#include "tools/atoll/topology/out_command.h"

#include <CLI/CLI.hpp>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "tools/atoll/base/command.h"
#include "tools/atoll/base/run.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/topology/topology_apply.h"
#include "topology/durations.h"

namespace atolldb::tools {
namespace {

constexpr uint64_t kHoldMaxMs = uint64_t{30} * 86'400'000;

std::string outcome_of(const topology::Revision& now, const NodeOrder& order, const std::string& name) {
  const topology::Node* node = now.file.find(name);
  if (node == nullptr) return "has been removed in the meantime";
  const bool is_out = now.is_out(node->number);
  if (order.kind == NodeOrder::Kind::hold) {
    if (order.hold_ms == 0) return "is not held any more";
    return "is held for " + span_text(order.hold_ms) +
           (is_out ? ": it does not come back into the ring by itself"
                   : ": it stays in the ring if it stops");
  }
  if (now.moves() && is_out != (find_out(now.other_out, node->number) != nullptr))
    return std::string(is_out ? "is going out of" : "is coming back into") +
           " the ring. `atoll topology apply --resume` follows the partitions, and completes the change";
  return is_out ? "is out of the ring and holds no partitions. `atoll node in " + name + "` brings it back"
                : "is in the ring";
}

int run_order(const Globals& globals, const std::string& command, const ApplyOptions& options,
              const NodeOrder& order) {
  const auto known = load_cluster(globals);
  if (!known) return report(command, known.error());
  announce_cluster(*known);
  ApplyOptions ordered = options;
  ordered.order = order;
  std::optional<Progress> progress(stderr);
  const auto now = apply_topology(*known, ordered, *progress);
  progress.reset();
  if (!now) return report(command, now.error());
  remember_topology(globals, *now);
  if (!globals.json) {
    if (order.kind == NodeOrder::Kind::home)
      std::cout << "The home of cluster " << now->file.cluster << " is " << order.site
                << ". The replicas there coordinate whenever they are reachable and up to date.\n";
    for (const std::string& name : order.names)
      std::cout << name << " " << outcome_of(*now, order, name) << ".\n";
    return 0;
  }
  nlohmann::ordered_json out = nlohmann::ordered_json::array();
  for (const topology::OutNode& one : now->out) out.push_back(now->file.find(one.node)->name);
  std::cout
      << nlohmann::ordered_json{{"file_number", now->number}, {"moving", now->moves()}, {"out", out}}.dump()
      << "\n";
  return 0;
}

CLI::App& add_order(CLI::App& node, Globals& globals, const char* name, const char* help, NodeOrder& order) {
  CLI::App& command = add_command(node, globals, name, help);
  command.add_option("NAME", order.names, "Names of the nodes")->required();
  return command;
}

void register_move(CLI::App& node, Globals& globals, NodeOrder::Kind kind, const char* name,
                   const char* help) {
  const auto order = std::make_shared<NodeOrder>();
  const auto how = std::make_shared<ApplyOptions>();
  order->kind = kind;
  CLI::App& command = add_order(node, globals, name, help, *order);
  command.add_flag("--no-wait", how->no_wait, "Do not wait until the data has moved");
  command
      .add_option("--dead", how->dead,
                  "Do not wait for this node, which must stay down until the change completes (repeatable)")
      ->type_name("NAME")
      ->allow_extra_args(false);
  command
      .add_option("--rate", how->megabytes_per_second,
                  "Megabytes per second that each node may send (default: the capacity that clients leave)")
      ->check(CLI::Range(1, 10'000));
  command.callback([&globals, order, how, name] {
    globals.exit_status = run_order(globals, std::string("node ") + name, *how, *order);
  });
}

void register_hold(CLI::App& node, Globals& globals) {
  const auto order = std::make_shared<NodeOrder>();
  const auto span = std::make_shared<std::string>();
  order->kind = NodeOrder::Kind::hold;
  CLI::App& command =
      add_order(node, globals, "hold",
                "Suspend automatic re-replication for nodes, for example during maintenance", *order);
  command.add_option("--for", *span, "How long, such as 30m or 2h, up to 30d; 0 ends the hold")
      ->type_name("TIME")
      ->required();
  command.callback([&globals, order, span] {
    order->hold_ms = span_ms(*span);
    if ((!topology::parse_duration(*span) && *span != "0") || order->hold_ms > kHoldMaxMs) {
      report("node hold", {Errc::invalid, "--for: found \"" + *span +
                                              "\", expected a time such as 30m or 2h, at most 30d, or 0"});
      globals.exit_status = kUsageStatus;
      return;
    }
    ApplyOptions how;
    how.no_wait = true;  // This command does not wait for a change that is in progress.
    globals.exit_status = run_order(globals, "node hold", how, *order);
  });
}

}  // namespace

void register_home(CLI::App& parent, Globals& globals) {
  const auto order = std::make_shared<NodeOrder>();
  order->kind = NodeOrder::Kind::home;
  CLI::App& command =
      add_command(parent, globals, "home", "Move the home of a stretched cluster, where writes are fastest");
  command.add_option("SITE", order->site, "The new home")->required();
  command.add_flag(
      "--fixed", order->fixed,
      "Keep all replicas at the home, and let the other sites forward requests until `atoll node in`");
  command.callback(
      [&globals, order] { globals.exit_status = run_order(globals, "topology home", {}, *order); });
}

void register_node_orders(CLI::App& node, Globals& globals) {
  register_move(node, globals, NodeOrder::Kind::out, "out",
                "Take nodes out of the ring, and copy their partitions to the other nodes of their region");
  register_move(node, globals, NodeOrder::Kind::in, "in",
                "Bring nodes that are out back into the ring, and give them their partitions again");
  register_hold(node, globals);
  register_node_removal(node, globals);
}

}  // namespace atolldb::tools
