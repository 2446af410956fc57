#include "tools/atoll/transfer/files/downloads.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <memory>
#include <mutex>
#include <utility>

#include "tools/atoll/transfer/files/file.h"

namespace atolldb::tools::backup {
namespace {

Result<S3Reply> request_range(const std::string& path, uint64_t offset, uint64_t bytes) {
  return send_to_store(
      {.path = path, .range = std::to_string(offset) + "-" + std::to_string(offset + bytes - 1)});
}

class KeptDownloads {
 public:
  explicit KeptDownloads(std::function<void(const std::string&)> warn) : warn_(std::move(warn)) {}

  Result<S3Reply> read(const std::string& path, uint64_t offset, uint64_t bytes) {
    const std::lock_guard guard(mutex_);
    const auto known = objects_.find(path);
    if (known == objects_.end()) return fetch(path, offset, bytes);
    const KeptObject& object = known->second;
    S3Reply whole{.etag = object.etag, .object_bytes = object.bytes};
    for (const uint64_t end = std::min(offset + bytes, object.bytes); offset < end;) {
      const auto next = object.ranges.upper_bound(offset);
      Bytes part;
      if (next != object.ranges.end() && next->second.begin <= offset) {
        const uint64_t at = next->second.in_file + offset - next->second.begin;
        if (Status copied = file_->read(at, std::min(end, next->first) - offset, part); !copied)
          return copied.error();
      } else {
        auto gap = fetch(path, offset,
                         (next == object.ranges.end() ? end : std::min(end, next->second.begin)) - offset);
        if (!gap) return gap;
        if (gap->etag != object.etag || gap->body.empty())
          return {Errc::io, path + " has changed while it was being read"};
        part = std::move(gap->body);
      }
      offset += part.size();
      whole.body += part;
    }
    return whole;
  }

 private:
  struct KeptRange {
    uint64_t begin = 0, in_file = 0;
  };
  struct KeptObject {
    std::string etag;
    uint64_t bytes = 0;
    std::map<uint64_t, KeptRange> ranges = {};  // The ranges are disjoint, and are filed under their ends.
  };

  Result<S3Reply> fetch(const std::string& path, uint64_t offset, uint64_t bytes) {
    auto reply = request_range(path, offset, bytes);
    if (!reply || reply->body.empty() || has_failed_) return reply;
    KeptObject& object = objects_.try_emplace(path, reply->etag, reply->object_bytes).first->second;
    if (object.etag != reply->etag) return reply;
    const Result<uint64_t> at = append(reply->body);
    has_failed_ = !at;
    if (at)
      object.ranges[offset + reply->body.size()] = {offset, *at};
    else
      warn_("parts of the backup are downloaded several times, because " + at.error().message);
    return reply;
  }

  Result<uint64_t> append(BytesView bytes) {
    if (!file_) {
      auto file = File::temporary({});
      if (!file) return file.error();
      file_ = std::make_unique<File>(std::move(*file));
      std::error_code ignored;
      bytes_max_ =
          std::filesystem::space(std::filesystem::temp_directory_path(ignored), ignored).available / 2;
    }
    const uint64_t at = file_->size();
    if (at + bytes.size() > bytes_max_)
      return {Errc::full, "a copy would take more than half of the free space for temporary files (TMPDIR)"};
    if (Status written = file_->write(bytes); !written) return written.error();
    return at;
  }

  const std::function<void(const std::string&)> warn_;
  std::mutex mutex_;
  std::map<std::string, KeptObject> objects_;
  std::unique_ptr<File> file_;
  uint64_t bytes_max_ = 0;
  bool has_failed_ = false;
};

std::unique_ptr<KeptDownloads>& kept_downloads() {
  static std::unique_ptr<KeptDownloads> kept;
  return kept;
}

}  // namespace

DownloadKeeper::DownloadKeeper(std::function<void(const std::string&)> warn) {
  kept_downloads() = std::make_unique<KeptDownloads>(std::move(warn));
}

DownloadKeeper::~DownloadKeeper() { kept_downloads().reset(); }

Result<S3Reply> download(const std::string& path, uint64_t offset, uint64_t bytes) {
  return kept_downloads() ? kept_downloads()->read(path, offset, bytes) : request_range(path, offset, bytes);
}

}  // namespace atolldb::tools::backup
