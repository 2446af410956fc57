// `atoll backup`: takes one backup, or one backup after the other.

#include <thread>

#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/backup/backup_reporter.h"
#include "tools/atoll/transfer/backup/continuous_backup.h"
#include "tools/atoll/transfer/backup/metrics_file.h"
#include "tools/atoll/transfer/backup/take_backup.h"
#include "tools/atoll/transfer/files/s3_request.h"

namespace atolldb::tools::backup {
namespace {

Result<Envelope> lock_and_back_up(const Arguments& arguments) {
  auto writer = FolderWriter::lock(arguments.path);
  if (!writer) return writer.error();
  const auto cluster = arguments.connect();
  return cluster ? back_up_to_folder(arguments, *cluster, *writer) : cluster.error();
}

Status back_up_once(const Arguments& arguments, bool is_first) {
  const Result<Envelope> backup =
      arguments.path == "-" ? back_up_to_output(arguments) : lock_and_back_up(arguments);
  BackupMetrics metrics;
  metrics.note(backup);
  // A mistake in the command line must not leave a finding in the status.
  if (backup)
    report_standing(arguments,
                    {.restorable_ms = backup->summary.ended_ms, .torn_because = backup->header.torn_because});
  else if (!is_first)
    report_standing(arguments, {.trouble = public_text_of(backup.error())});
  Status recorded = write_metrics_file(arguments, metrics);
  if (backup) return recorded;
  if (!recorded) arguments.warn(recorded.error().message);
  return backup.error();
}

}  // namespace

// A failure of the first backup ends the command, because it usually means a mistake in the command line.
Status run_backup(const Arguments& arguments) {
  limit_all_temporary_files();  // A node may keep its data on the same disk.
  if (arguments.follow) return run_continuous_backup(arguments);
  lower_priority(arguments.nice);
  auto began = std::chrono::steady_clock::now();
  if (Status first = back_up_once(arguments, true); !first || arguments.every_ms == 0) return first;
  for (;;) {
    began = std::max(began + std::chrono::milliseconds(arguments.every_ms), std::chrono::steady_clock::now());
    std::this_thread::sleep_until(began);
    Status next = back_up_once(arguments, false);
    if (!next && store_needs_restart()) return next;
    if (!next) arguments.warn(next.error().message + "; trying again in " + span_text(arguments.every_ms));
  }
}

}  // namespace atolldb::tools::backup
