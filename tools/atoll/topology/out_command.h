#pragma once
// Declares `atoll topology home`, which runs like `atoll node out` and `atoll node in`.

#include "tools/atoll/base/command.h"

namespace atolldb::tools {

void register_home(CLI::App& parent, Globals& globals);

}  // namespace atolldb::tools
