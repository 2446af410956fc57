#pragma once
// `atoll topology plan NEW`: what a changed topology file changes, what moves, what is at risk, and whether
// the nodes will take it. It compares with the file that the nodes go by, and changes nothing.

#include <string>
#include <vector>

#include "tools/atoll/base/command.h"

namespace atolldb::tools {

// The exit status.
int run_plan(const Globals& globals, const std::string& file, const std::vector<std::string>& dead);

}  // namespace atolldb::tools
