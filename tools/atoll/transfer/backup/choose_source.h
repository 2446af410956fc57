#pragma once
// Finds the backup that a command line names with its path, --before and --at.

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/folder.h"

namespace atolldb::tools::backup {

Result<ChosenBackup> choose_source(const Arguments& arguments);

}  // namespace atolldb::tools::backup
