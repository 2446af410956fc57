#include "storage/log/segment_pool.h"

#include <algorithm>
#include <cstdio>

#include "storage/log/log_format.h"

namespace atolldb::storage {
namespace {

constexpr Instant kAtOnce{INT64_MIN};
constexpr Duration kMeasureEvery = Duration::seconds(1);

}  // namespace

std::string segment_path(const std::string& directory, uint64_t slot) {
  char name[32];
  std::snprintf(name, sizeof name, "/%010llu.log", static_cast<unsigned long long>(slot));
  return directory + name;
}

Status SegmentFile::open(FileSystem& files) {
  if (file) return ok();
  Result<std::unique_ptr<File>> opened = files.open(closed_path);
  if (!opened) return opened.error();
  file = std::move(*opened);
  return ok();
}

void SegmentFile::close() {
  if (!file) return;
  closed_path = file->path();
  file.reset();
}

SegmentPool::SegmentPool(const Options& options, FileSystem& files, uint64_t next_slot, Hooks hooks)
    : options_(options), files_(files), hooks_(std::move(hooks)), next_slot_(next_slot) {
  if (const Result<DiskSpace> measured = files_.space(options_.directory)) disk_ = *measured;
}

std::optional<SegmentFile> SegmentPool::take(uint64_t bytes) {
  std::optional<SegmentFile> taken;
  {
    const std::lock_guard lock(mutex_);
    const auto found =
        std::find_if(ready_.begin(), ready_.end(), [&](const auto& s) { return s.bytes >= bytes; });
    if (found != ready_.end()) {
      taken = std::move(*found);
      ready_.erase(found);
      is_disk_stale_ = true;
      large_wanted_ = 0;
    } else if (bytes > options_.segment_bytes) {
      large_wanted_ = bytes;
    }
  }
  hooks_.wake();
  return taken;
}

Result<SegmentFile> SegmentPool::allocate(uint64_t bytes) {
  std::unique_lock lock(mutex_);
  const auto made =
      std::ranges::find_if(ready_, [&](const SegmentFile& s) { return !is_usual(s) && s.bytes >= bytes; });
  if (made != ready_.end()) {
    SegmentFile taken = std::move(*made);
    ready_.erase(made);
    large_wanted_ = 0;
    lock.unlock();
    hooks_.wake();
    return taken;
  }
  const std::string path = segment_path(options_.directory, next_slot_++);
  is_disk_stale_ = true;
  lock.unlock();
  Result<std::unique_ptr<File>> file = files_.create(path);
  if (!file) return file.error();
  if (const Status allocated = (*file)->allocate(bytes); !allocated) {
    discard(path);
    return allocated.error();
  }
  return SegmentFile{std::move(*file), bytes, false};
}

Status SegmentPool::fill(SegmentFile& segment) {
  Status made = segment.file->reserve(segment.bytes);
  if (made) made = files_.sync_directory(options_.directory);
  segment.filled = made.has_value();
  return made;
}

void SegmentPool::want(uint64_t bytes) {
  {
    const std::lock_guard lock(mutex_);
    const uint64_t large =
        std::max(bytes, options_.segment_bytes + kSegmentHeaderBytes);  // unlike the spares
    if (large <= large_wanted_) return;
    large_wanted_ = large;
    short_ = false;  // The worker tries at once, and its failure is news for poll().
    retry_at_ = kAtOnce;
  }
  hooks_.wake();
}

void SegmentPool::give_back(SegmentFile&& segment) {
  {
    const std::lock_guard lock(mutex_);
    if (is_usual(segment)) ++coming_;
    releasing_bytes_ += segment.bytes;
    returned_.push_back(std::move(segment));
  }
  hooks_.wake();
}

uint64_t SegmentPool::ready_bytes() const {
  const std::lock_guard lock(mutex_);
  const uint64_t usual = options_.segment_bytes - kSegmentHeaderBytes;
  const size_t coming =
      std::min(coming_, options_.spares_kept - std::min(options_.spares_kept, ready_.size()));
  uint64_t bytes = made_one_ || short_ ? 0 : usual;
  bytes += coming * usual;
  for (const SegmentFile& segment : ready_) bytes += segment.bytes - kSegmentHeaderBytes;
  return bytes;
}

bool SegmentPool::has_room() const {
  const std::lock_guard lock(mutex_);
  return !full();
}

DiskSpace SegmentPool::disk_space() const {
  const std::lock_guard lock(mutex_);
  return {disk_.total_bytes, disk_.free_bytes + releasing_bytes_};
}

bool SegmentPool::is_releasing() const {
  const std::lock_guard lock(mutex_);
  return releasing_bytes_ > 0;
}

void SegmentPool::watch_disk(bool watches) {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(watches_disk_, watches) || !watches) return;
  }
  hooks_.wake();
}

// If the measurement fails, the previous one stays valid. Requires: mutex_ is not held.
void SegmentPool::measure(Instant now) {
  const Result<DiskSpace> measured = files_.space(options_.directory);
  {
    const std::lock_guard lock(mutex_);
    measure_at_ = now + kMeasureEvery;
    if (!measured) return;
    const DiskSpace before = std::exchange(disk_, *measured);
    has_disk_news_ = true;
    const uint64_t unit = options_.segment_bytes;
    const bool has_shrunk = disk_.free_bytes / unit < before.free_bytes / unit;
    if (!watches_disk_ || (!has_shrunk && disk_.total_bytes == before.total_bytes)) return;
  }
  hooks_.notify();
}

std::optional<Error> SegmentPool::failed() const {
  if (!broken_) return std::nullopt;
  const std::lock_guard lock(mutex_);
  return failed_;
}

void SegmentPool::stop() {
  const std::lock_guard lock(mutex_);
  stopped_ = true;
}

bool SegmentPool::ended() const {
  const std::lock_guard lock(mutex_);
  return stopped_ || failed_;
}

Instant SegmentPool::wake_at() const {
  const std::lock_guard lock(mutex_);
  // A retry that begin() would decline must not be announced, or the worker would spin.
  return std::min(short_ && wanted() ? retry_at_ : Instant::never(),
                  watches_disk_ ? measure_at_ : Instant::never());
}

bool SegmentPool::wanted() const {
  if (large_wanted_ > 0)
    return std::none_of(ready_.begin(), ready_.end(),
                        [&](const auto& s) { return s.bytes >= large_wanted_; });
  return ready_.size() < options_.spares;
}

bool SegmentPool::begin(Instant now) {
  std::unique_lock lock(mutex_);
  if (std::exchange(is_disk_stale_, false) || (watches_disk_ && now >= measure_at_)) {
    lock.unlock();
    measure(now);
    lock.lock();
  }
  if (failed_) return false;
  if (!returned_.empty()) {
    recycling_ = std::move(returned_.front());
    returned_.pop_front();
    return true;
  }
  if (!wanted() || now < retry_at_) return false;
  preparing_bytes_ = std::max(options_.segment_bytes, large_wanted_);
  const std::string path = segment_path(options_.directory, next_slot_++);
  lock.unlock();
  Result<std::unique_ptr<File>> file = files_.create(path);
  if (file)
    preparing_ = std::move(*file);
  else
    finish(file.error(), now);
  return preparing_ != nullptr;
}

void SegmentPool::complete(Instant now) {
  if (recycling_) {
    recycle(std::move(*std::exchange(recycling_, std::nullopt)));
    return;
  }
  Result<SegmentFile> made = prepare();
  measure(now);
  finish(std::move(made), now);
}

Result<SegmentFile> SegmentPool::prepare() {
  SegmentFile segment{std::move(preparing_), preparing_bytes_, false};
  const Status made = fill(segment);
  if (made) return segment;
  discard(segment.path());
  return made.error();
}

void SegmentPool::finish(Result<SegmentFile>&& made, Instant now) {
  bool news;
  {
    const std::lock_guard lock(mutex_);
    const bool was_short = std::exchange(short_, !made && made.error().code == Errc::full);
    news = !short_ || !was_short;
    retry_at_ = short_ ? now + kFullRetry : kAtOnce;
    if (made) {
      made_one_ = true;
      ready_.push_back(std::move(*made));
    }
    if (!made && !short_) failed_ = made.error();
    broken_ = failed_.has_value();
  }
  if (news) hooks_.notify();
}

// What cannot be removed now is found unused at the next start.
void SegmentPool::discard(const std::string& path) {
  [[maybe_unused]] const Status removed = files_.remove(path);
}

// Only segments of the usual size are kept; the others were made for one large record, or cut short at a
// restart.
void SegmentPool::recycle(SegmentFile&& segment) {
  const bool usual = is_usual(segment);
  bool keep = usual;
  {
    const std::lock_guard lock(mutex_);
    keep = keep && ready_.size() < options_.spares_kept;
  }
  // The header goes first. If a crash keeps the old one, recovery finds records that are older than the
  // checkpoint and continue nothing.
  keep = keep && segment.open(files_) && segment.file->write_at(Bytes(kSegmentHeaderBytes, '\0'), 0);
  if (!keep) {
    segment.close();  // An open file would keep its space.
    discard(segment.path());
  }
  {
    const std::lock_guard lock(mutex_);
    if (usual) --coming_;
    releasing_bytes_ -= segment.bytes;
    // Some file systems report a deleted file's space late. Measuring now would make the log shrink again.
    if (!keep) disk_.free_bytes += segment.bytes;
    has_disk_news_ = true;
    retry_at_ = kAtOnce;  // there is more space than before
    if (!keep) return;
    made_one_ = true;
    ready_.push_back(std::move(segment));
    if (ready_.size() >= options_.spares) short_ = false;
  }
  hooks_.notify();
}

}  // namespace atolldb::storage
