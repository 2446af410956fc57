#pragma once
// Writes the daemon's log to standard error or a file, as text or as one JSON object per line. Any thread may
// write. The lines wait in the queue of spdlog's asynchronous logger, so a slow reader of the log blocks no
// thread. A full queue drops its oldest lines, and the next line that is written says how many.

#include <memory>
#include <string>

#include "crdt/base/log.h"

namespace atolldb::region {

class StderrLog final : public EventLog {
 public:
  // Lines below `level` are left out. `file` is empty, or the path that log_into() has opened.
  StderrLog(LogLevel level, bool json, const std::string& file = {});
  ~StderrLog() override;
  void write(LogLevel level, std::string_view line) override;
  // Waits for at most a second, and returns whether the waiting lines have been written.
  bool flush();
  // Reopens the log file. The log must have been constructed with a file.
  void reopen();

 private:
  struct Output;
  const LogLevel level_;
  std::unique_ptr<Output> output_;
};

}  // namespace atolldb::region
