#pragma once
// Writes the log's lines to standard error on a thread of its own. Whoever reads them may stall, and a disk
// may take seconds: a thread that logs waits for neither. Lines for which there is no room are dropped, the
// oldest first; the next line that is written says how many.
//
// With a file, standard error becomes that file, so that what libraries and the system say when the process
// breaks down stands there, too.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "crdt/base/log.h"
#include "crdt/base/result.h"

namespace atolldb::region {

// Makes standard error the end of this file, which is created where it is missing. It may block.
Status log_into(const std::string& path);

// What libraries and broken invariants write to stderr waits for its reader for a second at most, from now
// on: a process that is to end would otherwise stand still with its last words.
void bound_last_words();

class LogOutput {
 public:
  // Gives a line its time and form, newline included. Called from the thread that writes.
  using Format = std::function<std::string(LogLevel, std::string_view)>;
  // `file` is empty, or what log_into() has opened.
  LogOutput(std::string file, Format format, size_t waiting_bytes_max = 1u << 20);
  ~LogOutput();  // flushes
  LogOutput(const LogOutput&) = delete;
  LogOutput& operator=(const LogOutput&) = delete;

  // -- any thread; neither waits for a write
  void write(std::string&& line);
  // Gives the lines that wait a second to be written.
  void flush();
  // Opens the file anew, as after its renaming. Requires a file.
  void reopen();

 private:
  struct State;
  // Shared with the thread, which the end of the process may find in a write that never returns.
  const std::shared_ptr<State> state_;
};

}  // namespace atolldb::region
