#pragma once
// Notices that another program has removed, truncated or overwritten a file.

#include <cstdint>
#include <filesystem>
#include <string>
#include <utility>

#include "crdt/base/result.h"

namespace atolldb::tools::backup {

class WatchedFile {
 public:
  using Verify = Status (*)(const std::string& path);

  WatchedFile(std::string path, uint64_t bytes, Verify verify) : path_(std::move(path)), verify_(verify) {
    note_written(bytes);
  }

  const std::string& path() const { return path_; }
  uint64_t bytes() const { return bytes_; }
  void note_written(uint64_t bytes) {
    bytes_ = bytes;
    modified_ = modified();
  }

  // Reads the file only if its modification time has changed. Some network file systems update that time
  // late, so it is ignored after a few false alarms.
  Status check() {
    constexpr int kFalseAlarmsMax = 3;
    std::error_code error;
    const uint64_t found = std::filesystem::file_size(path_, error);
    if (error) return {Errc::not_found, path_ + " is gone: " + error.message()};
    if (found != bytes_)
      return {Errc::corrupt, path_ + " was changed by another program: found " + std::to_string(found) +
                                 " bytes, expected " + std::to_string(bytes_)};
    if (false_alarms_ == kFalseAlarmsMax || modified() == modified_) return ok();
    ++false_alarms_;
    modified_ = modified();
    return verify_(path_);
  }

 private:
  std::filesystem::file_time_type modified() const {
    std::error_code ignored;
    return std::filesystem::last_write_time(path_, ignored);
  }

  std::string path_;
  Verify verify_;
  uint64_t bytes_ = 0;
  std::filesystem::file_time_type modified_;
  int false_alarms_ = 0;
};

}  // namespace atolldb::tools::backup
