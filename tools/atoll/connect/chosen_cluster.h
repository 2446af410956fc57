#pragma once
// Decides which cluster a command means (docs/reference/cli.md#which-cluster-a-command-uses). Options
// come before environment variables, and those come before the defaults. If two sources of the same rank
// disagree, the command fails instead of guessing.

#include <optional>
#include <string>

#include "tools/atoll/base/command.h"
#include "tools/atoll/connect/context.h"
#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools {

struct ChosenCluster {
  std::string file;
  std::optional<Context> context = {};

  // Returns whether load_cluster() replaces the file's content with the cluster's current topology.
  bool follows_cluster() const;
};

// Contacts no node.
Result<ChosenCluster> choose_cluster(const Globals& globals);
// Returns whether an option, an environment variable or the current context names a cluster.
bool names_cluster(const Globals& globals);
// Returns the file of the chosen cluster, or an empty text.
std::string topology_path(const Globals& globals);
// Returns nothing if load_cluster() returns a file as the operator has seen it. Otherwise, returns the path
// of the operator's file, which is empty with a context.
std::optional<std::string> followed_topology_file(const Globals& globals);

// Returns a handle on the chosen cluster. Unless the operator has named a key, this also finds the key.
Result<KnownCluster> load_cluster(const Globals& globals);
// Returns a text such as "cluster shop" or "stretched cluster queues".
std::string cluster_text(const std::string& name, bool is_stretched);
// Each administrative command calls this before it changes a cluster or asks for confirmation. The line goes
// to standard error, because programs parse standard output.
void announce_cluster(const KnownCluster& known);
// Tells the chosen context, if there is one, about a change that this command has made.
void remember_topology(const Globals& globals, const topology::Revision& revision);

}  // namespace atolldb::tools
