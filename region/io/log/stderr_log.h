#pragma once
// Writes the daemon's log to standard error or a file, as text or as one JSON object per line. Any thread may
// write, and a slow reader of the log blocks no thread (log_output.h).

#include <string>

#include "crdt/base/log.h"
#include "region/io/log/log_output.h"

namespace atolldb::region {

class StderrLog final : public EventLog {
 public:
  // Lines below `level` are left out. `file` is empty, or the path that log_into() has opened.
  StderrLog(LogLevel level, bool json, const std::string& file = {});
  void write(LogLevel level, std::string_view line) override;
  void flush() { output_.flush(); }  // This waits for at most a second.
  // Reopens the log file. The log must have been constructed with a file.
  void reopen() { output_.reopen(); }

 private:
  const LogLevel level_;
  const bool json_;
  LogOutput output_;
};

}  // namespace atolldb::region
