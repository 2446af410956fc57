#pragma once
// Notices a --keep that is probably a mistake, such as 6m for six months, before it removes anything.

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/folder.h"

namespace atolldb::tools::backup {

// Returns whether `atoll backup` may apply --keep after it has added a backup to `earlier` at `now_ms`. A
// retention that has been at work in the folder needs no confirmation. Asks or warns in the other cases.
bool may_apply_retention(const Arguments& arguments, const Folder& earlier, uint64_t now_ms);

// The nodes never ask, so `atoll backup start` fails unless the operator confirms a --keep that most of the
// folder's history has outlived.
Status confirm_retention(const Arguments& arguments, const Folder& folder);

}  // namespace atolldb::tools::backup
