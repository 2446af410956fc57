// `atoll backup`: takes one backup, or one backup after the other.

#include <sys/resource.h>

#include <filesystem>
#include <thread>
#include <utility>

#include "crdt/base/human_bytes.h"
#include "tools/atoll/backup/arguments.h"
#include "tools/atoll/backup/dump.h"
#include "tools/atoll/backup/format/backup_writer.h"
#include "tools/atoll/backup/format/folder.h"
#include "tools/atoll/backup/format/json_writer.h"
#include "tools/atoll/backup/metrics_file.h"
#include "tools/atoll/base/times.h"
#include "topology/format.h"

namespace atolldb::tools::backup {
namespace {

// Without --every, the interval is unknown. A daily backup that is two hours late is overdue.
constexpr uint64_t kOverdueAfterMs = uint64_t{26} * 3'600'000;
constexpr uint64_t kIntervalsUntilOverdue = 3;

Result<Envelope> write_backup(const Arguments& arguments, const Cluster& cluster, File& out,
                              const Chain* parent) {
  for (const std::string& sentence : cluster.cut_off_regions()) arguments.warn(sentence);
  const topology::Topology& topology = cluster.topology();
  BackupWriter writer(
      out, {topology.cluster, topology.digest, cluster.region().name, wall_now_ms(), {}, arguments.selection},
      topology::format(topology), parent, arguments.path);
  Meter meter("backing up", arguments.rate);
  auto token = dump(cluster, arguments.selection, meter, [&writer](Line&& line) { return writer.add(line); },
                    {arguments.page_keys, arguments.path == "-" ? "" : arguments.path,
                     [&arguments](const std::string& text) { arguments.warn(text); }, true});
  if (!token) return token.error();
  return writer.finish(wall_now_ms(), std::move(*token));
}

void print_backup(std::ostream& out, const Arguments& arguments, const std::string& path,
                  const Envelope& backup) {
  const Summary& summary = backup.summary;
  if (arguments.json) {
    std::string text;
    JsonObject object(text);
    object.bytes("file", path).flag("full", backup.header.is_full()).number("keys", summary.keys);
    object.number("changed", summary.changed).number("deleted", summary.deleted);
    object.number("file_bytes", backup.file_bytes).number("began_ms", backup.header.began_ms);
    object.number("ended_ms", summary.ended_ms).text("sha256", summary.sha256).close();
    out << text << std::endl;
    return;
  }
  out << (backup.header.is_full() ? "full backup of " : "incremental backup of ")
      << counted(summary.keys, "key");
  if (!backup.header.is_full())
    out << " (" << summary.changed << " changed, " << summary.deleted << " deleted)";
  out << ": " << (path == "-" ? "standard output" : path) << ", "
      << human_bytes(static_cast<double>(backup.file_bytes)) << std::endl;
}

// All backups of a folder hold the same keys of the same cluster, so that `restore` and --keep may take any
// of them for a newer version of the others.
Status check_same_source(const Folder& folder, const Cluster& cluster, const Selection& selection) {
  for (const Folder::Entry& entry : folder.entries()) {
    if (!entry.envelope) continue;
    const Header& header = entry.envelope->header;
    if (header.cluster_id != cluster.topology().digest)
      return {Errc::invalid, entry.path + " is a backup of another cluster (" + header.cluster + ", id " +
                                 header.cluster_id +
                                 "), expected only backups of this cluster: use another folder"};
    if (header.selection != selection)
      return {Errc::invalid, entry.path + " holds " + header.selection.text() +
                                 ", but this backup would hold " + selection.text() + ": use another folder"};
  }
  return ok();
}

// Returns the chain that the next backup continues. A damaged chain is not continued, and does not prevent
// further backups either.
std::optional<Chain> parent_in(const Folder& folder, const Arguments& arguments) {
  const Status whole = folder.check_newest();
  if (!whole) arguments.warn(whole.error().message + "; taking a full backup");
  if (!whole || arguments.full || folder.entries().empty()) return std::nullopt;
  auto chain = folder.open_chain(folder.entries().size() - 1);
  if (!chain) arguments.warn(chain.error().message + "; taking a full backup");
  if (!chain || chain->is_worn_out()) return std::nullopt;
  return std::move(*chain);
}

Result<Envelope> back_up_to_folder(const Arguments& arguments) {
  auto writer = FolderWriter::lock(arguments.path);
  if (!writer) return writer.error();
  const auto cluster = arguments.connect();
  if (!cluster) return cluster.error();
  if (Status same = check_same_source(writer->folder(), *cluster, arguments.selection); !same)
    return same.error();
  const std::optional<Chain> parent = parent_in(writer->folder(), arguments);
  auto added = writer->add(
      [&](File& file) { return write_backup(arguments, *cluster, file, parent ? &*parent : nullptr); });
  if (!added) return {added.error().code, added.error().message + "; no backup was written"};
  print_backup(std::cout, arguments, added->path, *added->envelope);
  if (arguments.keep_ms == 0) return added->envelope;
  const uint64_t now_ms = wall_now_ms();
  const auto removed = writer->remove_chains_before(now_ms - std::min(now_ms, arguments.keep_ms));
  if (!removed)
    arguments.warn(removed.error().message);
  else if (*removed > 0 && !arguments.json)
    std::cout << "removed " << counted(*removed, "old backup") << std::endl;
  return added->envelope;
}

Result<Envelope> back_up_to_output(const Arguments& arguments) {
  auto out = File::standard_output();
  if (!out) return out.error();
  const auto cluster = arguments.connect();
  if (!cluster) return cluster.error();
  auto backup = write_backup(arguments, *cluster, *out, nullptr);
  if (!backup) return {backup.error().code, backup.error().message + "; the output is not a complete backup"};
  print_backup(std::cerr, arguments, arguments.path, *backup);
  return backup;
}

Status record_attempt(const Arguments& arguments, const Result<Envelope>& backup) {
  if (arguments.metrics_file.empty()) return ok();
  const uint64_t by_default =
      arguments.every_ms > 0 ? kIntervalsUntilOverdue * arguments.every_ms : kOverdueAfterMs;
  std::error_code ignored;
  const std::string target =
      arguments.path == "-" ? "-" : std::filesystem::absolute(arguments.path, ignored).lexically_normal();
  return write_metrics_file(arguments.metrics_file, target, backup ? &*backup : nullptr,
                            arguments.overdue_after_ms > 0 ? arguments.overdue_after_ms : by_default);
}

// Compressing takes a whole processor. On Linux, the nice value belongs to a thread, and the threads that
// begin later inherit it.
void lower_priority(int nice) {
  if (::getpriority(PRIO_PROCESS, 0) < nice) ::setpriority(PRIO_PROCESS, 0, nice);
}

Status back_up_once(const Arguments& arguments) {
  const Result<Envelope> backup =
      arguments.path == "-" ? back_up_to_output(arguments) : back_up_to_folder(arguments);
  Status recorded = record_attempt(arguments, backup);
  if (backup) return recorded;
  if (!recorded) arguments.warn(recorded.error().message);
  return backup.error();
}

}  // namespace

// A failure of the first backup ends the command, because it usually means a mistake in the command line.
Status run_backup(const Arguments& arguments) {
  lower_priority(arguments.nice);
  auto began = std::chrono::steady_clock::now();
  if (Status first = back_up_once(arguments); !first || arguments.every_ms == 0) return first;
  for (;;) {
    began = std::max(began + std::chrono::milliseconds(arguments.every_ms), std::chrono::steady_clock::now());
    std::this_thread::sleep_until(began);
    if (const Status next = back_up_once(arguments); !next)
      arguments.warn(next.error().message + "; trying again in " + span_text(arguments.every_ms));
  }
}

}  // namespace atolldb::tools::backup
