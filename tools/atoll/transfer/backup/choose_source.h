#pragma once
// Finds the backup that a command line names with its path, --before and --at.

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/folder.h"

namespace atolldb::tools::backup {

Result<ChosenBackup> choose_source(const Arguments& arguments);

// Warns if a backup has selected no keys, or may lack the writes of other regions.
void warn_of_content(const Arguments& arguments, const std::string& name, const Envelope& backup);

}  // namespace atolldb::tools::backup
