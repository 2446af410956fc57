#pragma once
// Preallocated log segments, made ready before they are needed. Space is taken and filled with zeros ahead of
// time, so that a sync of the log writes data and no metadata, and so that a full disk shows here, where
// nothing is lost yet, and not in the middle of a record.
//
// The pool's worker creates and recycles segments. The log writer takes them, and the loop returns them.
// The worker also measures the disk's free space, because that can block.

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>

#include "storage/files/file_system.h"
#include "storage/files/worker.h"

namespace atolldb::storage {

// A write that found the disk full is retried after this time.
inline constexpr Duration kFullRetry = Duration::millis(200);

// Holds a segment's file. LogWriter defines its content.
struct SegmentFile {
  std::unique_ptr<File> file;
  uint64_t bytes = 0;       // the file's size, including the header block
  bool filled = true;       // false: its space is allocated, and SegmentPool::fill() is still to come
  bool is_reusable = true;  // false: the pool deletes the file, because the data needs its space
  std::string closed_path = {};

  // A long log has more segments than a process has descriptors, so `file` is null in old segments.
  const std::string& path() const { return file ? file->path() : closed_path; }
  Status open(FileSystem& files);
  void close();
};

// Returns the path of a slot's file. The name says nothing about the file's position in the log.
std::string segment_path(const std::string& directory, uint64_t slot);

class SegmentPool final : public Worker {
 public:
  struct Options {
    std::string directory;
    uint64_t segment_bytes = 16u << 20;
    size_t spares = 2;       // the number of segments that are created in advance
    size_t spares_kept = 4;  // Returned segments are reused up to this number of spares.
  };
  struct Hooks {
    std::function<void()> wake;  // wakes the worker
    std::function<void()>
        notify;  // signals a new spare, or a change of has_room(), failed() or a watched disk
  };
  // New files are numbered from `next_slot`, which no file in the directory may use yet.
  SegmentPool(const Options& options, FileSystem& files, uint64_t next_slot, Hooks hooks);

  // -- any thread
  // Returns a segment of at least `bytes` with a zeroed header, if one is ready. Otherwise wait for `notify`.
  std::optional<SegmentFile> take(uint64_t bytes);
  // Allocates a segment for one large record at once; it may need fill(). Fails with Errc::full or Errc::io.
  Result<SegmentFile> allocate(uint64_t bytes);
  // Writes and syncs the zeros of a segment from allocate(). That takes time, so it is for workers only.
  Status fill(SegmentFile& segment);
  // The disk counts as full until a segment of `bytes` can be made, which allocate() then returns.
  void want(uint64_t bytes);
  // A segment that is no longer needed: kept as a spare, or deleted.
  void give_back(SegmentFile&& segment);
  // Returns the space for records in the spare segments. This includes returned segments that are still being
  // recycled, and the first segment even before it exists.
  uint64_t ready_bytes() const;
  uint64_t usual_bytes() const { return options_.segment_bytes; }
  // Returns false if no spare is left and the disk is too full to create one, which is retried every 200 ms.
  // The rest of the current segment is the log's reserve.
  bool has_room() const;
  // Returns the last measurement, and counts the returned segments as free. The disk is measured after each
  // segment that is taken or created.
  DiskSpace disk_space() const;
  // Returns whether disk_space() has changed since the last call.
  bool take_disk_news() {
    return has_disk_news_.load(std::memory_order_relaxed) && has_disk_news_.exchange(false);
  }
  // Returns whether returned segments still wait to be recycled or deleted.
  bool is_releasing() const;
  // A watched disk is also measured once a second, and `notify` reports a loss of free space.
  void watch_disk(bool watches);
  // Returns any error other than a full disk. The node must then stop.
  std::optional<Error> failed() const;
  void stop() override;

  // -- the worker
  bool begin(Instant now) override;
  void complete(Instant now) override;
  Instant wake_at() const override;
  bool ended() const override;

 private:
  bool wanted() const;
  bool full() const { return short_ && (ready_.empty() || large_wanted_ > 0); }
  bool is_usual(const SegmentFile& segment) const {
    return segment.filled && segment.is_reusable && segment.bytes == options_.segment_bytes;
  }
  void recycle(SegmentFile&& segment);
  void discard(const std::string& path);
  void measure(Instant now);
  Result<SegmentFile> prepare();
  void finish(Result<SegmentFile>&& made, Instant now);

  const Options options_;
  FileSystem& files_;
  const Hooks hooks_;

  // These hold the task that begin() started. Only the worker uses them.
  std::optional<SegmentFile> recycling_;
  std::unique_ptr<File> preparing_;
  uint64_t preparing_bytes_ = 0;

  mutable std::mutex mutex_;
  std::deque<SegmentFile> ready_;
  std::deque<SegmentFile> returned_;
  size_t coming_ = 0;          // the number of returned segments of the usual size that are not ready yet
  uint64_t large_wanted_ = 0;  // bytes of a segment larger than usual that somebody waits for
  uint64_t next_slot_;
  DiskSpace disk_;
  uint64_t releasing_bytes_ = 0;  // of the returned segments that are not recycled or deleted yet
  Instant measure_at_{0};         // applies while the disk is watched
  bool watches_disk_ = false, is_disk_stale_ = false;
  std::atomic<bool> has_disk_news_{true};
  Instant retry_at_{INT64_MIN};
  bool short_ = false;  // the disk had no space for a segment
  bool stopped_ = false, made_one_ = false;
  std::optional<Error> failed_;
  std::atomic<bool> broken_{false};  // lets every write check for failed_ without the lock
};

}  // namespace atolldb::storage
