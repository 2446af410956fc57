#pragma once
// `atoll conflicts show | restore | drop | resolve`: one conflict, told and put right.

#include "tools/atoll/base/command.h"

namespace atolldb::tools {

void register_conflict_actions(CLI::App& conflicts, Globals& globals);

}  // namespace atolldb::tools
