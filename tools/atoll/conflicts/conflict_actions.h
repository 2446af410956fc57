#pragma once
// Adds the subcommands of `atoll conflicts`.

#include <memory>

#include "tools/atoll/base/command.h"
#include "tools/atoll/conflicts/conflict_filter.h"

namespace atolldb::tools {

// `outer` receives the options before the subcommand's name, which also limit what a subcommand selects.
void register_conflict_actions(CLI::App& conflicts, Globals& globals,
                               const std::shared_ptr<const ConflictFilter>& outer);

}  // namespace atolldb::tools
