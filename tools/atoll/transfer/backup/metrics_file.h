#pragma once
// The file from which node_exporter's textfile collector reads the state of backups
// (docs/reference/metrics.md).

#include <cstdint>
#include <optional>

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/envelope.h"

namespace atolldb::tools::backup {

// Where a value is absent, the file keeps its earlier figures.
struct BackupMetrics {
  std::optional<Envelope> last_success;
  bool has_failed = false;
  std::optional<uint64_t> restorable_ms;  // This is the latest time that the follower has made restorable.
  bool lacks_users = false;               // The follower cannot read the users that it should save.

  void note(const Result<Envelope>& attempt) {
    has_failed = !attempt;
    if (attempt) last_success = *attempt;
  }
};

// Returns the age at which the last full or incremental backup is overdue.
uint64_t overdue_after_ms(const Arguments& arguments);
// Replaces the file of --metrics-file atomically, if that option is given.
Status write_metrics_file(const Arguments& arguments, const BackupMetrics& metrics);

}  // namespace atolldb::tools::backup
