#pragma once
// `atoll topology plan NEW`: what a changed topology file changes, what moves, what is at risk, and whether
// the nodes will take it. It compares with the file that the nodes go by, and changes nothing.

#include <string>
#include <vector>

#include "tools/atoll/base/command.h"
#include "tools/atoll/connect/known_cluster.h"
#include "topology/revision.h"

namespace atolldb::tools {

// The exit status.
int run_plan(const Globals& globals, const std::string& file, const std::vector<std::string>& dead);

enum class PlanOutput : uint8_t { none, text, json };
// Prints what applying `file` would change. Fails with the reasons if the nodes would not take the file now.
Status preview_change(const KnownCluster& known, const topology::Revision& now,
                      const topology::Topology& file, const std::vector<std::string>& dead,
                      PlanOutput output);

}  // namespace atolldb::tools
