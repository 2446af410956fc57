#pragma once
// Writes the log with group commit (DeWitt et al., SIGMOD 1984). The protocol thread encodes records into the
// waiting group, because it has them in its cache, and does not block. The worker writes the whole group with
// one pwrite and one fdatasync, and publishes the synced position. Meanwhile the next group gathers. The
// worker is woken at the end of a loop iteration, and never waits for more records. A large append wakes the
// worker first, so that the wake-up overlaps with the encoding.
//
// The file is written through the page cache, since streams to other regions read its latest records from
// there; O_DIRECT would save about 15 µs for 32 KiB. A worker that waited 50 to 400 µs for more records made
// a node serve 2 to 10 % fewer requests.

#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "storage/files/worker.h"
#include "storage/log/log_group.h"
#include "storage/log/segment_pool.h"

namespace atolldb::storage {

// Describes a segment that the log still retains.
struct Segment {
  SegmentFile segment;
  SegmentHeader header;
  uint64_t end = 0;  // the position after the segment's last record
};

class LogWriter final : public Worker {
 public:
  struct Options {
    uint64_t incarnation = 0;
    uint64_t waiting_bytes_max = 64u << 20;  // appended and not yet written
    bool periodic = false;                   // publish what is written, sync every tenth of a second
  };
  struct Hooks {
    std::function<void()> wake;    // there is something to write
    std::function<void()> notify;  // called by the worker when durable(), synced() or failed() changes
  };
  // Continues behind `kept`, whose records are all synced. `begin` is where the next record goes: the end of
  // the last kept segment, or further after damage.
  LogWriter(const Options& options, std::deque<std::shared_ptr<Segment>> kept, uint64_t begin,
            uint64_t next_sequence, FileSystem& files, SegmentPool& pool, Hooks hooks);

  // -- the protocol thread
  bool has_room() const;  // whether more records may be queued
  // Reserves space for a large record of up to `bytes` in the next append(), either in the available segments
  // or in a dedicated segment. Returns false if the disk has no space for that segment.
  bool secure(size_t bytes);
  // Returns a segment that secure() has allocated for a record that was not appended.
  void release_unused();
  // Queues the batch's records, and returns their positions. The caller must check has_room() first.
  std::vector<LogPosition> append(const Batch& batch);
  // Makes the records below `end` due, even if their sync was deferred.
  void request_sync(LogPosition end);
  // Returns whether records are due of which the worker has not been notified. The caller must then wake
  // the worker, or do its work. A large append() notifies the worker by itself.
  bool take_news() { return std::exchange(told_, due_) != due_; }
  // Returns the free bytes in the current and the spare segments.
  uint64_t space() const;
  LogPosition end() const { return {end_}; }
  LogPosition begin() const;
  Result<Bytes> read(LogPosition at) const;
  // Returns nothing if the record is not in a file.
  std::optional<LogPlace> locate(LogPosition at) const;
  // Gives segments that end at or below `position` back to the pool; the newest stays.
  void drop_below(LogPosition position);
  // Drops the oldest segments until at most `bytes` are kept, but no segment that ends above `limit`.
  // Also closes the files of all but the newest segments.
  enum class Dropped : unsigned char { reusable, deleted };
  void drop_to_size(uint64_t bytes, LogPosition limit, Dropped fate = Dropped::reusable);
  uint64_t kept_bytes() const;
  uint64_t syncs() const { return syncs_.load(std::memory_order_relaxed); }

  // -- any thread
  // All records below this position are synced, or only written if durability is periodic.
  LogPosition durable() const { return {durable_.load(std::memory_order_acquire)}; }
  LogPosition synced() const;
  std::optional<Error> failed() const;
  // The worker ends when it has written what waits, as far as it can without waiting for space.
  void stop() override;

  // -- the worker. A task writes and syncs the part of a group that fits into one segment.
  bool begin(Instant now) override;
  void complete(Instant now) override;
  Instant wake_at() const override;
  bool ended() const override;

 private:
  enum class Part : unsigned char { nothing, written, segment_full, failed };

  struct Reopened {
    const Segment* segment;
    std::unique_ptr<File> file;
  };

  const Segment* find_segment(LogPosition at) const;
  Result<const File*> file_of(const Segment& segment) const;
  void close_old_files();
  Part write_part(Instant now);
  uint64_t room() const;
  uint64_t capacity() const;
  Result<std::optional<SegmentFile>> next_segment(uint64_t bytes);
  void release_passed();
  Status begin_segment(SegmentFile&& segment);
  Part refused(const Error& error, Instant now);
  void fail(const Error& error);

  const Options options_;
  FileSystem& files_;
  SegmentPool& pool_;
  const Hooks hooks_;
  const uint64_t start_;  // everything from here on is in segments of this process

  // Only the worker uses these members.
  std::shared_ptr<Segment> current_;
  uint64_t next_sequence_;
  uint64_t written_;                    // end of what is in the file
  size_t next_ = 0;                     // the first unwritten record in writing_
  bool syncing_ = false;                // complete() must sync.
  Instant sync_at_ = Instant::never();  // when the next periodic sync is due
  std::optional<Instant> retry_at_;     // when to retry after the disk was full

  // Only the protocol thread uses these members.
  uint64_t end_;
  uint64_t told_;                           // The worker has been notified of the records below this.
  std::optional<SegmentFile> secured_;      // for the large record of the next append()
  mutable std::vector<Reopened> reopened_;  // closed segments that were read recently, the latest last

  mutable std::mutex mutex_;
  LogGroup waiting_, writing_;  // swapped and emptied under the lock; what is being written does not change
  std::map<uint64_t, SegmentFile> own_segments_;  // dedicated segments of unwritten records, by position
  // The waiting group is written only if it begins below this position. Only the protocol thread changes it.
  uint64_t due_;
  bool stopping_ = false;
  // Only the protocol thread removes segments and closes their files. The closed segments are the oldest.
  std::deque<std::shared_ptr<Segment>> kept_;
  uint64_t kept_bytes_ = 0;
  uint64_t synced_;
  std::optional<Error> failed_;
  std::atomic<bool> broken_{false};  // lets every write check for failed_ without the lock

  std::atomic<uint64_t> durable_, syncs_{0};
  std::atomic<bool> full_{false};
};

}  // namespace atolldb::storage
