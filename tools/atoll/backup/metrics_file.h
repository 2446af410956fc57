#pragma once
// The file from which node_exporter's textfile collector reads the state of backups
// (docs/reference/metrics.md).

#include <cstdint>
#include <string>

#include "tools/atoll/backup/format/envelope.h"

namespace atolldb::tools::backup {

// Replaces the file atomically. `backup` is null after a failed attempt; the file then keeps its figures of
// the last successful backup. `target` becomes a label, so that the files of several folders do not collide.
Status write_metrics_file(const std::string& path, const std::string& target, const Envelope* backup,
                          uint64_t overdue_after_ms);

}  // namespace atolldb::tools::backup
