#pragma once
// Takes one backup, and prints its result.

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/folder.h"

namespace atolldb::tools::backup {

// Returns the header of a full backup that begins now.
Header header_for(const Arguments& arguments, const Cluster& cluster);

// All backups of a folder hold the same keys of the same cluster, so that `restore` and --keep may take any
// of them for a newer version of the others. After an encrypted backup, all further backups are encrypted.
Status check_same_source(const Folder& folder, const Cluster& cluster, const Arguments& arguments);

// Adds the cheapest possible kind of backup, and then applies --keep.
Result<Envelope> back_up_to_folder(const Arguments& arguments, const Cluster& cluster, FolderWriter& writer);
Result<Envelope> back_up_to_output(const Arguments& arguments);

// Compressing takes a whole processor. On Linux, the nice value belongs to a thread, and the threads that
// it starts later inherit the value.
void lower_priority(int nice);

}  // namespace atolldb::tools::backup
