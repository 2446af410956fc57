#pragma once
// The last step of giving up a region: saves the data that the region's unfinished repair has removed from
// moved keys, and writes that data back (rule 117 of docs/internals/replication/moves.md, "Repairs").
// The step uses the code of backups, so transfer/backup/write_back.cc defines it.

#include <cstdint>

#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools::backup {

enum class MovedData : uint8_t { write_back, only_save };

// Does nothing unless a running node keeps such data. The nodes drop the data only at the end, so the call
// can be repeated after a failure. The report goes to standard error.
Status recover_moved_data(const KnownCluster& known, const topology::Revision& now, MovedData action);

}  // namespace atolldb::tools::backup
