#pragma once
// Reading from and writing to many sockets in one system call, where the system lets us (io_uring, Linux 5.6
// and later, which many containers forbid), and in one call each where it does not.

#include <sys/types.h>

#include <cstddef>
#include <memory>
#include <span>

namespace atolldb::region {

struct SocketOperation {
  enum class Kind { receive, send } kind;
  int fd;
  char* bytes;  // sent from, or received to
  size_t size;
  ssize_t result = 0;  // bytes, or minus an errno: -EAGAIN where there is nothing, or no room
};

class SocketBatch {
 public:
  // `at_once`: false leaves out io_uring.
  explicit SocketBatch(bool at_once = true);
  ~SocketBatch();

  // Carries out all and fills in their results. Waits for nobody.
  void run(std::span<SocketOperation> operations);
  bool at_once() const { return ring_ != nullptr; }

 private:
  struct Ring;
  std::unique_ptr<Ring> ring_;
};

}  // namespace atolldb::region
