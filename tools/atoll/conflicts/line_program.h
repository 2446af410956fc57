#pragma once
// Runs an operator's shell command, and exchanges lines with it through pipes. The command may buffer its
// output for as long as it likes, because no call waits for the answer to a particular line.

#include <sys/types.h>

#include <functional>
#include <string>
#include <string_view>

#include "crdt/base/result.h"

namespace atolldb::tools {

class LineProgram {
 public:
  // This is called for each line that the program prints. An error is passed on to the caller.
  using TakeLine = std::function<Status(std::string_view)>;

  explicit LineProgram(TakeLine take) : take_(std::move(take)) {}
  // Terminates the program unless finish() has seen its exit.
  ~LineProgram();
  LineProgram(const LineProgram&) = delete;
  LineProgram& operator=(const LineProgram&) = delete;

  Status start(const std::string& command);
  // Returns when the pipe has taken the line, which has no line feed.
  Status send(std::string line);
  // Ends the program's input, and takes its remaining lines. Fails unless the program exits with status 0.
  Status finish();

 private:
  Status read_lines();

  TakeLine take_;
  pid_t pid_ = 0;
  int to_program_ = -1, from_program_ = -1;
  std::string partial_line_;
  void (*earlier_handler_)(int) = nullptr;  // of SIGPIPE
};

}  // namespace atolldb::tools
