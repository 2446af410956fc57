#pragma once
// The last step of giving up a region: saves the data that the region's unfinished repair has removed from
// moved keys, and writes that data back (rule 117 of docs/internals/replication/moves.md, "Repairs").
// The step uses the code of backups, so transfer/backup/write_back.cc defines it.

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools::backup {

struct RecoveryOptions {
  bool only_saves = false, dry_run = false;
  std::function<Status()> confirm = {};  // If this is set, it is called before anything is saved or written.
};

struct Recovered {
  std::vector<std::string> files;
  uint64_t written = 0,
           left = 0;  // These count the keys that have got data back, and those with newer content.
  nlohmann::ordered_json json() const { return {{"files", files}, {"written", written}, {"left", left}}; }
};

// Does nothing unless a running node keeps such data. The nodes drop the data only at the end, so the call
// can be repeated after a failure. The messages go to standard error.
Result<Recovered> recover_moved_data(const KnownCluster& known, const topology::Revision& now,
                                     const RecoveryOptions& options);

}  // namespace atolldb::tools::backup
