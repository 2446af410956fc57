#pragma once
// The daemon's log: lines on standard error or in a file, as text or as one JSON object a line. Any thread
// may write, and none waits for whoever reads (log_output.h).

#include <memory>
#include <string>

#include "crdt/base/log.h"
#include "region/io/log/log_output.h"

namespace spdlog {
class logger;
}

namespace atolldb::region {

class StderrLog final : public EventLog {
 public:
  // Lines below `level` are left out. `file` is empty, or what log_into() has opened.
  StderrLog(LogLevel level, bool json, const std::string& file = {});
  ~StderrLog() override;
  void write(LogLevel level, std::string_view line) override;
  void flush() { output_.flush(); }  // for a second at most
  // Requires a file.
  void reopen() { output_.reopen(); }

 private:
  const bool json_;
  LogOutput output_;
  std::unique_ptr<spdlog::logger> logger_;
};

}  // namespace atolldb::region
