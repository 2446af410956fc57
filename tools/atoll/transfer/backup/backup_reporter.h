#pragma once
// Tells the cluster the state of a backup of all keys, so that `atoll status` shows a backup that is behind,
// or whose process has died.

#include <optional>
#include <string>

#include "region/services/backups/backup_state.h"
#include "tools/atoll/transfer/cluster/arguments.h"

namespace atolldb::tools::backup {

// The times are those of this machine's clock, and 0 stands for an unknown time.
struct BackupStanding {
  uint64_t first_ms = 0, restorable_ms = 0;
  std::string trouble = {};
  std::string torn_because = {};  // This is empty if the latest backup is a snapshot.
};

// Returns a text that names no key, because users who may read no keys can read the status.
std::string public_text_of(const Error& error);

// Does not wait for the reply. A cluster of an older version ignores the report.
void send_standing(const Arguments& arguments, const Cluster& cluster, const BackupStanding& standing);
// Connects to the cluster, and waits for the reply. Does nothing for a backup that has no schedule.
void report_standing(const Arguments& arguments, const BackupStanding& standing);

}  // namespace atolldb::tools::backup
