#pragma once
// Detects changes of files. The checks have their own thread, so a hanging disk blocks no other work. A
// change is reported once the files have stayed the same for a second, and at the latest after three seconds.

#include <cstdint>
#include <functional>
#include <string>
#include <thread>
#include <vector>

namespace atolldb::region {

class FileWatch {
 public:
  // Changes are measured against the files' present state, so the owner must read the files after this call.
  explicit FileWatch(std::vector<std::string> paths);
  FileWatch(const FileWatch&) = delete;
  FileWatch& operator=(const FileWatch&) = delete;
  // `on_look` is called twice a second on a thread of this name, and is told whether the files have changed.
  // The calls without a change let the owner retry a failed read, or act on the time.
  void start(const char* name, std::function<void(bool changed)> on_look);

 private:
  struct Look {  // A file counts as changed if any of these values changes.
    uint64_t inode = 0, size = 0;
    int64_t changed_ns = 0;  // the inode's time, which chmod, chown and `cp -p` change too
    bool operator==(const Look&) const = default;
  };
  std::vector<Look> look() const;
  void poll();

  const std::vector<std::string> paths_;
  std::vector<Look> read_;
  std::vector<Look> previous_ = read_;
  int same_looks_ = 0, changed_looks_ = 0;
  std::function<void(bool)> on_look_;
  std::jthread thread_;
};

}  // namespace atolldb::region
