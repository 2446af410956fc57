#pragma once
// `atoll backup --follow` appends the change feed to page files, while another thread takes ordinary backups
// (docs/internals/backup.md). The follower saves no cursors: each start begins at the present with a backup,
// because the feed cannot tell what the keys held while nobody was reading it.

#include "tools/atoll/transfer/cluster/arguments.h"

namespace atolldb::tools::backup {

// Returns only if it fails before its first backup is complete. Any signal may end the process.
Status run_continuous_backup(const Arguments& arguments);

}  // namespace atolldb::tools::backup
