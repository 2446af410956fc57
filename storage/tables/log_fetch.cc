#include "storage/tables/log_fetch.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "storage/log/log_format.h"

namespace atolldb::storage {
namespace {

// LogWriter::read() begins with this many bytes, whatever the record's size.
constexpr uint64_t kFirstReadBytes = 1024;
// The kernel shortens longer requests to the disk's read-ahead size.
constexpr uint64_t kAdvisedBytesMax = 128U << 10;
// Further records would push the first ones out of a small cache.
constexpr uint64_t kFetchedLogBytesMax = 64U << 20;

// Keeps one segment open at a time. If the segment is gone, all calls do nothing.
class SegmentReader {
 public:
  SegmentReader() = default;
  ~SegmentReader() { close(); }
  SegmentReader(const SegmentReader&) = delete;
  SegmentReader& operator=(const SegmentReader&) = delete;

  void request(const LogPlace& place, uint64_t bytes) {
    for (uint64_t at = 0; at < bytes; at += kAdvisedBytesMax)
      ::posix_fadvise(open(place), static_cast<off_t>(place.offset + at),
                      static_cast<off_t>(std::min(kAdvisedBytesMax, bytes - at)), POSIX_FADV_WILLNEED);
  }
  // Waits for the bytes, and returns the last of them.
  BytesView read(const LogPlace& place, uint64_t bytes) {
    buffer_.resize(std::min(kAdvisedBytesMax, bytes));
    ssize_t got = 0;
    for (uint64_t at = 0; at < bytes; at += buffer_.size())
      got = ::pread(open(place), buffer_.data(), std::min<uint64_t>(buffer_.size(), bytes - at),
                    static_cast<off_t>(place.offset + at));
    return BytesView(buffer_).substr(0, static_cast<size_t>(std::max<ssize_t>(got, 0)));
  }

 private:
  int open(const LogPlace& place) {
    if (place.path == path_) return file_;
    close();
    path_ = place.path;
    file_ = ::open(path_.c_str(), O_RDONLY | O_CLOEXEC);
    ::posix_fadvise(file_, 0, 0, POSIX_FADV_RANDOM);
    return file_;
  }
  void close() const {
    if (file_ >= 0) ::close(file_);
  }

  std::string path_;
  int file_ = -1;
  Bytes buffer_;
};

}  // namespace

void LogFetch::finish() {
  SegmentReader reader;
  for (const LogPlace& place : places_) reader.request(place, kFirstReadBytes);
  std::vector<std::pair<const LogPlace*, uint64_t>> longer;
  uint64_t bytes = 0;
  for (const LogPlace& place : places_) {
    const auto head =
        read_record_head(reader.read(place, kFirstReadBytes), place.position.value, place.incarnation);
    if (!head || record_extent(head->size) <= kFirstReadBytes || bytes >= kFetchedLogBytesMax) continue;
    const uint64_t extent = record_extent(head->size);
    reader.request(place, extent);
    longer.emplace_back(&place, extent);
    bytes += extent;
  }
  for (const auto& [place, extent] : longer) reader.read(*place, extent);
}

}  // namespace atolldb::storage
