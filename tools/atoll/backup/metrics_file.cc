#include "tools/atoll/backup/metrics_file.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <fstream>

#include "tools/atoll/backup/format/file.h"

namespace atolldb::tools::backup {
namespace {

// node_exporter runs as another user.
constexpr unsigned kWorldReadable = 0644;

std::string label_of(const std::string& target) {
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

Status replace_file(const std::string& path, const std::string& text) {
  const std::string partial = path + "." + std::to_string(::getpid());
  ::unlink(partial.c_str());
  auto file = File::create(partial, kWorldReadable);
  if (!file) return file.error();
  Status status = file->write(text);
  if (status) status = file->sync();
  if (status &&
      (::chmod(partial.c_str(), kWorldReadable) != 0 || ::rename(partial.c_str(), path.c_str()) != 0))
    status = system_error("write", path);
  if (!status) ::unlink(partial.c_str());
  return status;
}

}  // namespace

Status write_metrics_file(const std::string& path, const std::string& target, const Envelope* backup,
                          uint64_t overdue_after_ms) {
  const std::string label = label_of(target);
  std::string text;
  const auto gauge = [&](const std::string& name, const char* help, const std::string& value) {
    text += "# HELP " + name + " " + help + "\n# TYPE " + name + " gauge\n" + name + label + value + "\n";
  };
  const auto of_success = [&](const std::string& name, const char* help, const std::string& value) {
    gauge(name, help, backup != nullptr ? value : earlier_value(path, name + label));
  };
  const Envelope last = backup != nullptr ? *backup : Envelope();
  const uint64_t ended_ms = last.summary.ended_ms;
  of_success("atoll_backup_last_success_timestamp_seconds", "When the last successful backup ended, or 0.",
             seconds_text(ended_ms));
  of_success("atoll_backup_duration_seconds", "How long the last successful backup took.",
             seconds_text(ended_ms - std::min(ended_ms, last.header.began_ms)));
  of_success("atoll_backup_keys", "Keys that the last successful backup can restore.",
             std::to_string(last.summary.keys));
  of_success("atoll_backup_file_bytes", "Size of the file that the last successful backup wrote.",
             std::to_string(last.file_bytes));
  gauge("atoll_backup_last_attempt_failed", "1 if the last attempt to take a backup failed.",
        backup != nullptr ? "0" : "1");
  gauge("atoll_backup_overdue_after_seconds", "The age at which the last successful backup is overdue.",
        seconds_text(overdue_after_ms));
  return replace_file(path, text);
}

}  // namespace atolldb::tools::backup
