#pragma once
// Finds the backup that a command line names with its path, --before and --at.

#include "tools/atoll/backup/arguments.h"
#include "tools/atoll/backup/format/folder.h"

namespace atolldb::tools::backup {

Result<ChosenBackup> choose_source(const Arguments& arguments);

}  // namespace atolldb::tools::backup
