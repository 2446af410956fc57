// `atoll node compact NAME` (docs/operations/sizing.md, "Getting disk space back").

#include <CLI/CLI.hpp>
#include <chrono>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>

#include "crdt/base/human_bytes.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/progress.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/connect/topology_in_use.h"

namespace atolldb::tools {
namespace {

struct CompactOptions {
  std::string name;
  bool dry_run = false, no_wait = false, cancel = false;
};

class CompactedNode {
 public:
  using Report = nlohmann::ordered_json;
  CompactedNode(client::Client& client, const topology::Node& node) : client_(client), node_(node) {}

  // Returns the node's last report on its compaction.
  Result<Report> run(const CompactOptions& options) {
    Result<Report> now = fetch_report();
    if (!now || options.dry_run) return now;
    const auto ordered = call(options.cancel ? region::Op::cancel_compaction : region::Op::compact);
    if (!ordered) return ordered.error();
    Progress progress(stderr);
    if (ordered->found && !options.cancel) progress.line(node_.name + " is compacting its data file already");
    for (now = fetch_report(); now && now->value("state", "") == "running" && !options.no_wait;
         now = fetch_report()) {
      progress.update(now->value("percent", 0U), 100, "of the data file of " + node_.name + " copied");
      std::this_thread::sleep_for(kAskEvery);
    }
    return now;
  }

 private:
  static constexpr std::chrono::milliseconds kAskEvery{200};
  static constexpr std::chrono::seconds kRetryFor{10};

  // A busy node can be silent for a moment. All operations of this command are safe to repeat.
  Result<region::Response> call(region::Op op) {
    region::Request request;
    request.op = op;
    const auto until = std::chrono::steady_clock::now() + kRetryFor;
    for (;; std::this_thread::sleep_for(kAskEvery)) {
      region::Response response = ask_nodes(client_, {node_.number}, request).front();
      if (response.outcome == region::Outcome::done) return response;
      if (response.code != Errc::unavailable && response.code != Errc::timeout)
        return Error{response.code, node_.name + ": " + response.message};
      if (std::chrono::steady_clock::now() >= until)
        return Error{response.code, response.message + "; run this command again when the node serves"};
    }
  }

  Result<Report> fetch_report() {
    const auto response = call(region::Op::status);
    if (!response) return response.error();
    const Report status = Report::parse(response->value, nullptr, false);
    if (!status.contains("compaction"))
      return Error{Errc::version, node_.name + " runs a version that cannot compact; upgrade the node"};
    Report out = status["compaction"];
    for (const char* field : {"node", "map_bytes", "reclaimable_bytes", "disk_free_bytes"})
      out[field] = status.value(field, Report());
    return out;
  }

  client::Client& client_;
  const topology::Node& node_;
};

Result<std::string> describe_compaction(const CompactedNode::Report& now, const CompactOptions& options) {
  const auto size = [&](const char* field) { return human_bytes(now.value(field, 0.0)); };
  const std::string &name = options.name, state = now.value("state", "");
  if (options.dry_run)
    return "A compaction of " + name + " would free about " + size("reclaimable_bytes") + " of " +
           size("map_bytes") + ". Its disk has " + size("disk_free_bytes") + " free.";
  if (state == "running") return name + " is compacting its data file. `atoll status` shows the progress.";
  if (options.cancel) return "No compaction is running on " + name + " now.";
  if (state == "done")
    return "The data file of " + name + " had " + size("bytes_before") + ", and now has " +
           size("bytes_after") + ".";
  if (state == "failed") return Error{Errc::io, name + " keeps its data file: " + now.value("error", "")};
  return Error{Errc::unavailable,
               (state == "cancelled" ? "the compaction was cancelled" : name + " has restarted") +
                   "; no data is lost, and you can run this command again"};
}

Status compact_node(const Globals& globals, const CompactOptions& options) {
  const auto cluster = open_cluster_in_use(globals);
  if (!cluster) return cluster.error();
  announce_cluster(*cluster);
  const topology::Node* node = cluster->topology().find(options.name);
  if (node == nullptr)
    return {Errc::invalid,
            "found the node \"" + options.name + "\", expected one of those that `atoll status` lists"};
  const auto now = CompactedNode(cluster->client(), *node).run(options);
  if (!now) return now.error();
  const auto text = describe_compaction(*now, options);
  if (!text) return text.error();
  std::cout << (globals.json ? now->dump() : *text) << "\n";
  return ok();
}

}  // namespace

void register_compact(CLI::App& node, Globals& globals) {
  CLI::App& command = add_command(
      node, globals, "compact",
      "Give the unused space of a node's data file back to the file system, while the node serves");
  const auto options = std::make_shared<CompactOptions>();
  command.add_option("NAME", options->name, "Name of the node")->required();
  CLI::Option* dry_run =
      command.add_flag("--dry-run", options->dry_run, "Only show how much space that would free");
  CLI::Option* no_wait =
      command.add_flag("--no-wait", options->no_wait, "Do not wait until the compaction ends");
  command.add_flag("--cancel", options->cancel, "Stop the running compaction")
      ->excludes(dry_run)
      ->excludes(no_wait);
  command.callback([&globals, options] {
    const Status done = compact_node(globals, *options);
    globals.exit_status = done ? 0 : report("node compact", done.error());
  });
}

}  // namespace atolldb::tools
