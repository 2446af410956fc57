#pragma once
// Finds the backup that a command line names with its path, --before and --at.

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/folder.h"
#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::backup {

Result<ChosenBackup> choose_source(const Arguments& arguments);

// Returns "the cache in database 1", or "the caches in databases 1 and 2".
std::string caches_text(DatabaseSet databases);
// Adds the members `left_out` and `torn`, if they apply.
void describe_content(JsonObject& object, const Header& header);
// Warns if a backup has selected no keys, is no snapshot, or may lack the writes of other regions.
void warn_of_content(const Arguments& arguments, const std::string& name, const Envelope& backup);

}  // namespace atolldb::tools::backup
