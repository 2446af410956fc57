#include "tools/atoll/transfer/backup/metrics_file.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "storage/files/replace_file.h"
#include "tools/atoll/base/remote_path.h"

namespace atolldb::tools::backup {
namespace {

// Without --every, the interval is unknown. A daily backup that is two hours late is overdue.
constexpr uint64_t kOverdueAfterMs = uint64_t{26} * 3'600'000;
constexpr uint64_t kIntervalsUntilOverdue = 3;
// node_exporter runs as another user.
constexpr unsigned kWorldReadable = 0644;

// The label keeps the files of several folders from colliding.
std::string label_of(const Arguments& arguments) {
  std::error_code ignored;
  const std::string target =
      arguments.path == "-" || is_in_bucket(arguments.path)
          ? arguments.path
          : std::filesystem::absolute(arguments.path, ignored).lexically_normal().string();
  std::string label = "{target=\"";
  for (const char c : printable(target)) (c == '"' || c == '\\' ? label += '\\' : label) += c;
  return label + "\"} ";
}

std::string seconds_text(uint64_t ms) {
  return std::to_string(ms / 1000) + "." + std::to_string(1000 + ms % 1000).substr(1);
}

// Returns the value that the file has for the series, or "0".
std::string earlier_value(const std::string& path, const std::string& series) {
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);) {
    const bool is_number = line.find_first_not_of("0123456789.", series.size()) == std::string::npos;
    if (line.starts_with(series) && line.size() > series.size() && is_number)
      return line.substr(series.size());
  }
  return "0";
}

}  // namespace

uint64_t overdue_after_ms(const Arguments& arguments) {
  if (arguments.overdue_after_ms > 0) return arguments.overdue_after_ms;
  return arguments.every_ms > 0 ? kIntervalsUntilOverdue * arguments.every_ms : kOverdueAfterMs;
}

Status write_metrics_file(const Arguments& arguments, const BackupMetrics& metrics) {
  const std::string& path = arguments.metrics_file;
  if (path.empty()) return ok();
  const std::string label = label_of(arguments);
  std::string text;
  const auto gauge = [&](const std::string& name, const char* help, const std::string& value) {
    text += "# HELP " + name + " " + help + "\n# TYPE " + name + " gauge\n" + name + label + value + "\n";
  };
  const auto if_known = [&](bool is_known, const std::string& name, const char* help,
                            const std::string& value) {
    gauge(name, help, is_known ? value : earlier_value(path, name + label));
  };
  const auto of_success = [&](const std::string& name, const char* help, const std::string& value) {
    if_known(metrics.last_success.has_value(), name, help, value);
  };
  const Envelope last = metrics.last_success.value_or(Envelope());
  const uint64_t ended_ms = last.summary.ended_ms;
  of_success("atoll_backup_last_success_timestamp_seconds", "When the last successful backup ended, or 0.",
             seconds_text(ended_ms));
  of_success("atoll_backup_duration_seconds", "How long the last successful backup took.",
             seconds_text(ended_ms - std::min(ended_ms, last.header.began_ms)));
  if_known(last.summary.keys.has_value(), "atoll_backup_keys",
           "Keys in the last backup that has read all keys.", std::to_string(last.summary.keys.value_or(0)));
  of_success("atoll_backup_file_bytes", "Size of the file that the last successful backup wrote.",
             std::to_string(last.file_bytes));
  gauge("atoll_backup_last_attempt_failed", "1 if the last attempt to take a backup failed.",
        metrics.has_failed || metrics.lacks_users ? "1" : "0");
  gauge("atoll_backup_overdue_after_seconds", "The age at which the last successful backup is overdue.",
        seconds_text(overdue_after_ms(arguments)));
  if (arguments.follow)
    if_known(metrics.restorable_ms.has_value(), "atoll_backup_restorable_timestamp_seconds",
             "The latest time that `atoll restore --at` can restore, or 0.",
             seconds_text(metrics.restorable_ms.value_or(0)));
  return storage::replace_file(
      path, text,
      {.temporary = path + "." + std::to_string(::getpid()), .mode = kWorldReadable, .ignores_umask = true});
}

}  // namespace atolldb::tools::backup
