#pragma once
// Preallocated log segments, made ready before they are needed. Space is taken and filled with zeros ahead of
// time, so that a sync of the log writes data and no metadata, and so that a full disk shows here, where
// nothing is lost yet, and not in the middle of a record.
//
// The pool's worker creates and recycles segments. The log writer takes them, and the loop returns them.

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
  uint64_t bytes = 0;  // the file's size, including the header block
  bool filled = true;  // false: its space is allocated, and SegmentPool::fill() is still to come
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
    std::function<void()> wake;    // wakes the worker
    std::function<void()> notify;  // signals a new spare, or a change of has_room() or failed()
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
    return segment.filled && segment.bytes == options_.segment_bytes;
  }
  void recycle(SegmentFile&& segment);
  void discard(const File& file);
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
  Instant retry_at_{INT64_MIN};
  bool short_ = false;  // the disk had no space for a segment
  bool stopped_ = false, made_one_ = false;
  std::optional<Error> failed_;
  std::atomic<bool> broken_{false};  // lets every write check for failed_ without the lock
};

}  // namespace atolldb::storage
