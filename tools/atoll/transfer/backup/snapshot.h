#pragma once
// Reads all keys of a region as they were at one moment (docs/internals/backup.md). A dump reads one
// partition after the other, so it goes to a temporary file, and is then merged with the changes that were
// made meanwhile.

#include "tools/atoll/transfer/backup/feed_changes.h"
#include "tools/atoll/transfer/files/chain.h"

namespace atolldb::tools::backup {

// Visits the lines of the keys that a backup holds, and returns a session token that covers them. The
// partitions show different moments. `between_pages` may do other work.
Result<Bytes> dump_for_backup(const Arguments& arguments, const Cluster& cluster, const LineVisitor& visit,
                              std::function<Status()> between_pages = {});

struct Snapshot {
  // Without a value, the keys have not been read, and `state` only says why no snapshot is possible.
  std::optional<Chain> keys;
  ChangesRead state;
};

// Fails only for reasons that would make dump_for_backup() fail too.
Result<Snapshot> take_snapshot(const Arguments& arguments, const Cluster& cluster);

}  // namespace atolldb::tools::backup
