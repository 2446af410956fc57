#include "storage/log/log_writer.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::storage {
namespace {

constexpr Duration kPeriod = Duration::millis(100);
constexpr size_t kReadAhead = 1024;  // most records, in one call
constexpr size_t kToldAtOnce = 32;   // records: a thread needs longer to wake up than they to be put there
constexpr size_t kOpenSegments = 64, kReopenedSegments = 16;

Error not_kept(LogPosition at) {
  return {Errc::not_found, "log position " + std::to_string(at.value) + " is not kept"};
}
Error not_a_record(LogPosition at) {
  return {Errc::corrupt, "no record that verifies begins at log position " + std::to_string(at.value)};
}

}  // namespace

LogWriter::LogWriter(const Options& options, std::deque<std::shared_ptr<Segment>> kept, uint64_t begin,
                     uint64_t next_sequence, FileSystem& files, SegmentPool& pool, Hooks hooks)
    : options_(options),
      files_(files),
      pool_(pool),
      hooks_(std::move(hooks)),
      start_(begin),
      next_sequence_(next_sequence),
      written_(begin),
      end_(begin),
      told_(begin),
      due_(begin),
      kept_(std::move(kept)),
      synced_(begin),
      durable_(begin) {
  waiting_.start(begin);
  writing_.start(begin);
  for (const auto& segment : kept_) kept_bytes_ += segment->segment.bytes;
}

bool LogWriter::has_room() const {
  if (full_) return false;
  if (end_ - durable_ < options_.waiting_bytes_max) return true;  // what waits lies behind what is durable
  const std::lock_guard lock(mutex_);
  return end_ - waiting_.begin() < options_.waiting_bytes_max;
}

bool LogWriter::secure(size_t bytes) {
  const uint64_t extent = record_extent(bytes), needed = kSegmentHeaderBytes + extent;
  if (secured_ && secured_->bytes >= needed) return true;
  release_unused();
  if (end_ + extent <= capacity()) return true;
  // A spare takes it, and another one is left for what follows. Each record that is not written yet may leave
  // unused the end of a segment, which is less than its own size.
  const uint64_t usual = pool_.usual_bytes();
  if (needed <= usual && space() >= usual + extent + (end_ - durable_)) return true;
  Result<SegmentFile> segment = pool_.allocate(needed);
  if (segment) secured_ = std::move(*segment);
  return segment ||
         segment.error().code != Errc::full;  // The workers meet other errors, too, and report them.
}

void LogWriter::release_unused() {
  if (secured_) pool_.give_back(*std::exchange(secured_, std::nullopt));
}

std::vector<LogPosition> LogWriter::append(const Batch& batch) {
  const std::vector<Bytes>& records = batch.records;
  std::vector<LogPosition> positions;
  if (!batch.has_records()) return positions;
  const bool many = records.size() >= kToldAtOnce;
  if (many) hooks_.wake();
  positions.reserve(records.size());
  {
    const std::lock_guard lock(mutex_);
    for (const Bytes& record : records) positions.push_back(waiting_.add(record, options_.incarnation));
    if (!batch.shared_record.empty())
      positions.push_back(waiting_.add_shared(batch.shared_record, options_.incarnation));
    end_ = waiting_.end();
    if (!batch.defers_sync) due_ = end_;
    if (secured_) {
      const auto largest =
          std::ranges::max_element(records, {}, [](const Bytes& record) { return record.size(); });
      const auto secured_for = batch.shared_record.empty() ? largest : records.end();
      own_segments_.emplace(positions[static_cast<size_t>(secured_for - records.begin())].value,
                            *std::exchange(secured_, std::nullopt));
    }
  }
  if (many && take_news()) hooks_.wake();
  return positions;
}

void LogWriter::request_sync(LogPosition end) {
  ensure(end.value <= end_, "only appended records can be synced");
  if (end.value <= std::max(due_, durable().value)) return;
  const std::lock_guard lock(mutex_);
  due_ = end.value;
}

// The position at which the segment at work ends.
uint64_t LogWriter::capacity() const {
  const std::lock_guard lock(mutex_);
  if (kept_.empty() || kept_.back()->header.incarnation != options_.incarnation) return start_;
  const Segment& last = *kept_.back();
  return last.header.begin + last.segment.bytes - kSegmentHeaderBytes;
}

uint64_t LogWriter::space() const {
  const uint64_t end_of_segment = capacity();
  const uint64_t ready = pool_.ready_bytes() + end_of_segment;
  return ready - std::min(ready, end_);
}

LogPosition LogWriter::begin() const {
  const std::lock_guard lock(mutex_);
  if (!kept_.empty()) return {kept_.front()->header.begin};
  for (const LogGroup* group : {&writing_, &waiting_})
    if (!group->empty()) return {group->begin()};
  return {end_};
}

// Requires: mutex_ is held.
const Segment* LogWriter::find_segment(LogPosition at) const {
  const auto found =
      std::ranges::upper_bound(kept_, at.value, {}, [](const auto& segment) { return segment->end; });
  return found == kept_.end() || at.value < (*found)->header.begin ? nullptr : found->get();
}

Result<const File*> LogWriter::file_of(const Segment& segment) const {
  if (segment.segment.file) return segment.segment.file.get();
  if (const auto found = std::ranges::find(reopened_, &segment, &Reopened::segment);
      found != reopened_.end()) {
    std::rotate(found, found + 1, reopened_.end());
  } else {
    if (reopened_.size() == kReopenedSegments) reopened_.erase(reopened_.begin());
    Result<std::unique_ptr<File>> file = files_.open(segment.segment.path());
    if (!file && !reopened_.empty()) {  // The process may have run out of descriptors.
      reopened_.clear();
      file = files_.open(segment.segment.path());
    }
    if (!file) return file.error();
    reopened_.push_back({&segment, std::move(*file)});
  }
  return reopened_.back().file.get();
}

Result<Bytes> LogWriter::read(LogPosition at) const {
  const Segment* segment = nullptr;
  {
    const std::lock_guard lock(mutex_);
    if (at.value >= end_) return not_kept(at);
    for (const LogGroup* group : {&writing_, &waiting_}) {
      if (at.value < group->begin() || at.value >= group->end()) continue;
      const auto record = group->find(at);
      return record ? Result<Bytes>(Bytes(*record)) : not_a_record(at);
    }
    segment = find_segment(at);
  }
  if (!segment) return not_kept(at);
  const uint64_t offset = kSegmentHeaderBytes + (at.value - segment->header.begin);
  Bytes bytes(kReadAhead, '\0');
  const Result<const File*> opened = file_of(*segment);
  if (!opened) return opened.error();
  const File& file = **opened;
  const Result<size_t> got = file.read_at(bytes.data(), bytes.size(), offset);
  if (!got) return got.error();
  bytes.resize(*got);
  const auto head = read_record_head(bytes, at.value, segment->header.incarnation);
  if (!head) return not_a_record(at);
  const size_t had = bytes.size();
  bytes.resize(kRecordHeadBytes + head->size);
  if (bytes.size() > had) {
    const Result<size_t> more = file.read_at(bytes.data() + had, bytes.size() - had, offset + had);
    if (!more) return more.error();
    if (*more < bytes.size() - had) return not_a_record(at);
  }
  bytes.erase(0, kRecordHeadBytes);
  if (!verify_record(*head, bytes, at.value, segment->header.incarnation)) return not_a_record(at);
  return bytes;
}

std::optional<LogPlace> LogWriter::locate(LogPosition at) const {
  const std::lock_guard lock(mutex_);
  const Segment* segment = find_segment(at);
  if (segment == nullptr) return std::nullopt;
  return LogPlace{segment->segment.path(), kSegmentHeaderBytes + (at.value - segment->header.begin), at,
                  segment->header.incarnation};
}

void LogWriter::drop_below(LogPosition position) { drop_to_size(0, position); }

void LogWriter::drop_to_size(uint64_t bytes, LogPosition limit, Dropped fate) {
  std::vector<std::shared_ptr<Segment>> dropped;
  {
    const std::lock_guard lock(mutex_);
    // One that was synced always stays: with the first sync of the next one outstanding, a power cut could
    // otherwise leave no log at all.
    while (kept_.size() > 1 && kept_bytes_ > bytes && kept_.front()->end <= limit.value &&
           kept_[1]->header.previous_end <= limit.value && kept_[1]->header.begin < synced_) {
      kept_bytes_ -= kept_.front()->segment.bytes;
      dropped.push_back(std::move(kept_.front()));
      kept_.pop_front();
    }
  }
  for (const auto& segment : dropped) {
    std::erase_if(reopened_, [&](const Reopened& open) { return open.segment == segment.get(); });
    segment->segment.is_reusable = fate == Dropped::reusable;
    pool_.give_back(std::move(segment->segment));
  }
  close_old_files();
}

void LogWriter::close_old_files() {
  const std::lock_guard lock(mutex_);
  for (size_t i = kept_.size() - std::min(kept_.size(), kOpenSegments); i > 0 && kept_[i - 1]->segment.file;
       --i)
    kept_[i - 1]->segment.close();
}

uint64_t LogWriter::kept_bytes() const {
  const std::lock_guard lock(mutex_);
  return kept_bytes_;
}

std::optional<Error> LogWriter::failed() const {
  if (!broken_) return std::nullopt;
  const std::lock_guard lock(mutex_);
  return failed_;
}

LogPosition LogWriter::synced() const {
  const std::lock_guard lock(mutex_);
  return {synced_};
}

void LogWriter::stop() {
  const std::lock_guard lock(mutex_);
  stopping_ = true;
}

bool LogWriter::ended() const {
  const std::lock_guard lock(mutex_);
  if (failed_) return true;
  if (!stopping_ || synced_ != written_) return false;
  // What waits for space now would wait for ever.
  return (waiting_.empty() && writing_.empty()) || retry_at_ || !pool_.has_room() || pool_.failed();
}

Instant LogWriter::wake_at() const { return std::min(sync_at_, retry_at_.value_or(Instant::never())); }

bool LogWriter::begin(Instant now) {
  bool stopping;
  {
    const std::lock_guard lock(mutex_);
    if (failed_) return false;
    stopping = stopping_;
    if (writing_.empty() && !waiting_.empty() && (waiting_.begin() < due_ || stopping)) {
      std::swap(waiting_, writing_);
      waiting_.start(writing_.end());
    }
  }
  Part part = Part::nothing;
  if (!writing_.empty() && (!retry_at_ || now >= *retry_at_)) part = write_part(now);
  if (part == Part::failed) return false;
  syncing_ =
      synced_ < written_ && (!options_.periodic || stopping || part == Part::segment_full || now >= sync_at_);
  return syncing_ || part == Part::written;
}

// Writes what of the group fits into one segment. A segment gets nothing before the one ahead of it is
// synced: recovery relies on that.
LogWriter::Part LogWriter::write_part(Instant now) {
  const uint64_t first = writing_.end_of(next_) - written_;
  if (room() < first) {
    if (synced_ < written_) return Part::segment_full;
    auto segment = next_segment(first + kSegmentHeaderBytes);
    if (!segment) return refused(segment.error(), now);
    if (!*segment) return Part::nothing;
    if (Status begun = begin_segment(std::move(**segment)); !begun) return refused(begun.error(), now);
  }
  const uint64_t space = room();
  size_t end = next_ + 1;
  while (end < writing_.size() && writing_.end_of(end) - written_ <= space) ++end;
  // Their heads say that the log is synced up to the group. Behind a full segment it is further by now; where
  // durability is periodic, not so far.
  if (options_.periodic || synced_ != writing_.begin())
    writing_.seal(next_, end, options_.incarnation, synced_);
  const uint64_t to = writing_.end_of(end - 1);
  for (uint64_t from = written_; from < to;) {
    const BytesView bytes = writing_.bytes(from, to);
    const uint64_t offset = kSegmentHeaderBytes + (from - current_->header.begin);
    Status done = current_->segment.file->append_at(bytes, offset, current_->segment.bytes);
    if (!done && !canary("refused_write_counts")) return refused(done.error(), now);
    from += bytes.size();
  }
  retry_at_.reset();
  full_ = false;
  if (options_.periodic && synced_ == written_) sync_at_ = now + kPeriod;
  written_ = to;
  next_ = end;
  return Part::written;
}

// The segment for the next record, which takes `bytes` with the header. Nothing: the pool has none yet.
Result<std::optional<SegmentFile>> LogWriter::next_segment(uint64_t bytes) {
  std::unique_lock lock(mutex_);
  auto own = own_segments_.extract(written_);
  lock.unlock();
  if (own.empty()) return pool_.take(bytes);
  SegmentFile& segment = own.mapped();
  if (segment.bytes < bytes) {  // It was secured for a smaller record.
    pool_.give_back(std::move(segment));
    return pool_.take(bytes);
  }
  const Status filled = segment.filled ? ok() : pool_.fill(segment);
  if (filled) return std::optional(std::move(segment));
  pool_.give_back(std::move(segment));
  return filled.error();
}

// Returns the segments of records that have fitted into another one after all. Requires: mutex_ is not held.
void LogWriter::release_passed() {
  std::unique_lock lock(mutex_);
  while (!own_segments_.empty() && own_segments_.begin()->first < written_) {
    auto own = own_segments_.extract(own_segments_.begin());
    lock.unlock();
    pool_.give_back(std::move(own.mapped()));
    lock.lock();
  }
}

uint64_t LogWriter::room() const {
  if (!current_) return 0;
  return current_->segment.bytes - kSegmentHeaderBytes - (written_ - current_->header.begin);
}

Status LogWriter::begin_segment(SegmentFile&& segment) {
  auto begun = std::make_shared<Segment>();
  begun->segment = std::move(segment);
  begun->header.sequence = next_sequence_;
  begun->header.begin = written_;
  begun->header.incarnation = options_.incarnation;
  begun->end = written_;
  {
    const std::lock_guard lock(mutex_);
    begun->header.previous_end = kept_.empty() ? written_ : kept_.back()->end;
  }
  ++next_sequence_;  // also where the header may be on the disk in part: no two segments have one number
  if (Status written = begun->segment.file->write_at(encode_segment_header(begun->header), 0); !written) {
    pool_.give_back(std::move(begun->segment));
    return written;
  }
  const std::lock_guard lock(mutex_);
  current_ = begun;
  kept_bytes_ += begun->segment.bytes;
  kept_.push_back(std::move(begun));
  return ok();
}

// Space was taken when the segment was made, but not every file system keeps that promise.
LogWriter::Part LogWriter::refused(const Error& error, Instant now) {
  if (error.code != Errc::full) {
    fail(error);
    return Part::failed;
  }
  retry_at_ = now + kFullRetry;
  if (!full_.exchange(true)) hooks_.notify();
  return Part::nothing;
}

void LogWriter::complete(Instant) {
  if (syncing_) {
    // Whatever a failed sync says, what it covered may be lost: there is no second try.
    Status synced = current_->segment.file->sync_data();
    if (!synced && !canary("failed_sync_ignored")) return fail({Errc::io, synced.error().message});
    syncs_.fetch_add(1, std::memory_order_relaxed);
    sync_at_ = Instant::never();
  }
  bool has_own_segments = false;
  {
    const std::lock_guard lock(mutex_);
    has_own_segments = !own_segments_.empty();
    if (syncing_) synced_ = written_;
    current_->end = written_;
    if (next_ == writing_.size() && next_ > 0) {
      writing_.start(written_);
      next_ = 0;
    }
  }
  if (has_own_segments) release_passed();
  durable_.store(written_, std::memory_order_release);
  hooks_.notify();
}

void LogWriter::fail(const Error& error) {
  {
    const std::lock_guard lock(mutex_);
    failed_ = error;
    broken_ = true;
  }
  hooks_.notify();
}

}  // namespace atolldb::storage
