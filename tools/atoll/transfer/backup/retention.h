#pragma once
// Notices a --keep that is probably a mistake, such as 6m for six months, before it removes anything.

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/folder.h"

namespace atolldb::tools::backup {

// Returns whether `atoll backup` may apply --keep after it has added a backup to `earlier` at `now_ms`. Asks
// or warns if the retention is doubtful. `accepted_ms` is the folder's last accepted retention, or 0. It
// becomes --keep if that retention needs no confirmation in later runs.
bool may_apply_retention(const Arguments& arguments, const Folder& earlier, uint64_t now_ms,
                         uint64_t& accepted_ms);

// The nodes never ask, so `atoll backup start` fails unless the operator confirms a --keep that most of the
// folder's history has outlived.
Status confirm_retention(const Arguments& arguments, const Folder& folder);

}  // namespace atolldb::tools::backup
