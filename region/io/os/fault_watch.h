#pragma once
// The store maps a file into memory. Where that file becomes shorter, or its disk cannot read a page, the
// system ends the process by SIGBUS, without a word. This says which file it was and ends the process with an
// exit code.
//
// The thread that met the fault stands still meanwhile: another one speaks.

#include <functional>
#include <string>
#include <thread>

namespace atolldb::region {

class FaultWatch {
 public:
  // Says why, and returns the exit code. Called from a thread of its own.
  using Say = std::function<int(const std::string& reason)>;
  // One at a time in a process.
  explicit FaultWatch(Say say);
  ~FaultWatch();
  FaultWatch(const FaultWatch&) = delete;
  FaultWatch& operator=(const FaultWatch&) = delete;

 private:
  std::thread thread_;
};

}  // namespace atolldb::region
