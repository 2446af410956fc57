#include "region/core/repair/sync_progress.h"

#include <algorithm>
#include <utility>

namespace atolldb::region {

namespace {
// The rate is the average of a minute, because fetching and merging take turns. An outage is left out.
constexpr Duration kRateSampleEvery = Duration::seconds(5), kRateRestartsAfter = Duration::seconds(10);
constexpr size_t kRateSamplesMax = 12, kListedRestartsMax = 8;
}  // namespace

void SyncProgress::observe(Instant now, bool is_repairing) {
  if (std::exchange(is_repairing_, is_repairing) != is_repairing) {
    began_ = progressed_ = now;
    samples_.clear();
  }
  if (!is_repairing) {
    bytes_ = inherited_bytes_ = sized_bytes_ = sized_syncs_ = 0;
    bytes_left_.clear();
    return;
  }
  if (samples_.empty() || now - samples_.back().at >= kRateSampleEvery) samples_.push_back({now, bytes_});
  if (samples_.size() > kRateSamplesMax) samples_.pop_front();
}

void SyncProgress::note_fetched(Instant now, PartitionId partition, uint64_t bytes, uint64_t bytes_left) {
  if (stalled_for(now) > kRateRestartsAfter) samples_ = {{now, bytes_}};
  bytes_ += bytes;
  fetched_bytes_ += bytes;
  bytes_left_[partition] = bytes_left;
  progressed_ = now;
}

void SyncProgress::note_resumed(PartitionId partition, uint64_t stored_bytes) {
  ++resumes_;
  if (!bytes_left_.contains(partition)) inherited_bytes_ += stored_bytes;
}

std::optional<uint64_t> SyncProgress::bytes_left(PartitionId partition) const {
  const auto at = bytes_left_.find(partition);
  return at == bytes_left_.end() ? std::nullopt : std::optional(at->second);
}

void SyncProgress::note_size(uint64_t bytes) {
  sized_bytes_ += bytes;
  ++sized_syncs_;
}

void SyncProgress::note_restart(const Restart& restart) {
  ++restarts_;
  latest_restarts_.push_back(restart);
  if (latest_restarts_.size() > kListedRestartsMax) latest_restarts_.pop_front();
}

SyncProgress::Report SyncProgress::report(Instant now) const {
  Report out;
  if (!is_repairing_) return out;
  out.bytes_done = bytes_ + inherited_bytes_;
  const auto millis =
      static_cast<uint64_t>(std::max<int64_t>((now - samples_.front().at).as_millis(), 1'000));
  out.bytes_per_second = (bytes_ - samples_.front().bytes) * 1'000 / millis;
  out.age = now - began_;
  out.stalled_for = stalled_for(now);
  return out;
}

}  // namespace atolldb::region
