#pragma once
// `atoll conflicts`: what concurrent writes did to a cluster's data.

#include "tools/atoll/base/command.h"

namespace atolldb::tools {

void register_conflicts(CLI::App& app, Globals& globals);

}  // namespace atolldb::tools
