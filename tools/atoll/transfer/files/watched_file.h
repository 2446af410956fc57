#pragma once
// Notices that another program has removed, truncated or overwritten a file.

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "tools/atoll/transfer/files/location.h"

namespace atolldb::tools::backup {

class WatchedFile {
 public:
  using Verify = Status (*)(const std::string& path);

  WatchedFile(std::string path, uint64_t bytes, Verify verify)
      : path_(std::move(path)), verify_(verify), bytes_(bytes), modified_(modified()) {}

  // Checks files in a bucket, with one listing for each run of files of one folder. A locked bucket has
  // very many parts, so only the parts with the same number are listed.
  static Status check_listed(const std::vector<WatchedFile>& files) {
    std::pair<std::string, std::string> scope;
    Result<std::vector<ListedFile>> listed = Error();
    for (const WatchedFile& file : files) {
      const std::string name = file_name_of(file.path_);
      const std::pair own(folder_of(file.path_),
                          name.ends_with(".part") ? name.substr(0, name.find('-')) : "");
      if (std::exchange(scope, own) != own) listed = list_files(own.first, own.second);
      if (!listed) return listed.error();
      const auto found = std::ranges::find(*listed, name, &ListedFile::name);
      if (found == listed->end()) return {Errc::not_found, file.path_ + " is gone"};
      if (found->bytes != file.bytes_) return file.wrong_size(found->bytes);
    }
    return ok();
  }

  // Checks a local file, and reads it only if its modification time has changed. Some network file systems
  // update that time late, so it is ignored after a few false alarms.
  Status check() {
    constexpr int kFalseAlarmsMax = 3;
    std::error_code error;
    const uint64_t found = std::filesystem::file_size(path_, error);
    if (error) return {Errc::not_found, path_ + " is gone: " + error.message()};
    if (found != bytes_) return wrong_size(found);
    if (false_alarms_ == kFalseAlarmsMax || modified() == modified_) return ok();
    ++false_alarms_;
    modified_ = modified();
    return verify_(path_);
  }

 private:
  Error wrong_size(uint64_t found) const {
    return {Errc::corrupt, path_ + " was changed by another program: found " + std::to_string(found) +
                               " bytes, expected " + std::to_string(bytes_)};
  }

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
