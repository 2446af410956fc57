#pragma once
// A restore goes through its files several times. This module keeps what the process has downloaded from a
// bucket in one temporary file, so that each byte is downloaded once. Backups and parts never change.

#include <functional>
#include <string>

#include "tools/atoll/transfer/files/s3_request.h"

namespace atolldb::tools::backup {

// While this object exists, downloads are kept, in at most half of the free space of TMPDIR. Only one such
// object may exist at a time.
class DownloadKeeper {
 public:
  // `warn` hears once if a download cannot be kept.
  explicit DownloadKeeper(std::function<void(const std::string&)> warn);
  ~DownloadKeeper();
  DownloadKeeper(const DownloadKeeper&) = delete;
  DownloadKeeper& operator=(const DownloadKeeper&) = delete;
};

// Returns the object's bytes from `offset` on. They are fewer than `bytes` only at the object's end.
Result<S3Reply> download(const std::string& path, uint64_t offset, uint64_t bytes);

}  // namespace atolldb::tools::backup
