#pragma once
// Notices that files have changed, on a thread of its own: a disk that hangs holds up nobody. A change counts
// once the files have stayed the same for a second, or after three.

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace atolldb::region {

class FileWatch {
 public:
  // How the files are now is what changes are measured by: read them behind this.
  explicit FileWatch(std::vector<std::string> paths);
  ~FileWatch();
  // `on_look` is called twice a second on a thread of this name, and is told whether the files have changed.
  // The calls without a change let the owner retry a failed read, or act on the time.
  void start(const char* name, std::function<void(bool changed)> on_look);

 private:
  struct Look {  // by which a changed file is known
    uint64_t inode = 0, size = 0;
    int64_t changed_ns = 0;  // the inode's time, which chmod, chown and `cp -p` change too
    bool operator==(const Look&) const = default;
  };
  std::vector<Look> look() const;
  void run();

  const std::vector<std::string> paths_;
  std::vector<Look> read_;
  std::function<void(bool)> on_look_;
  std::mutex mutex_;
  std::condition_variable stop_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace atolldb::region
