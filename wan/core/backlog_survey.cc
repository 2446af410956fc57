#include "wan/core/backlog_survey.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/prng.h"
#include "crdt/deltas/delta.h"

namespace atolldb::wan {

namespace {
constexpr uint64_t kSamplesMin = 8, kSamplesMax = 512, kSampledBytes = 4U << 20;
constexpr uint64_t kShortSyncBytesMax = 2U << 20;  // A longer sync would disturb the receiver's clients.
constexpr int64_t kStepsOfSample = 4;
constexpr size_t kSampledBytesOfStep = 256;
constexpr size_t kWalksOfLeafMax = 8;  // A larger leaf holds a large collection, which a sync would list.
}  // namespace

BacklogSurvey::BacklogSurvey(const Port& port, PartitionId partition, crdt::DotSet lacks, uint64_t first,
                             uint64_t unsent_there)
    : partition_(partition),
      lacks_(std::move(lacks)),
      unsent_there_(unsent_there),
      next_(first),
      end_(port.outbox(partition).end()) {
  const uint64_t entries = end_ - first;
  const uint64_t bytes = std::max<uint64_t>(1, port.outbox(partition).bytes_between(first, end_));
  const uint64_t samples = std::clamp(kSampledBytes * entries / bytes, kSamplesMin, kSamplesMax);
  stride_ = std::max<uint64_t>(1, (entries + samples - 1) / samples);
}

// The sample takes a random entry of each stride, because clients often write their keys in turn.
void BacklogSurvey::take_sample(Port& port, int64_t& steps) {
  const uint64_t sequence = next_ + Prng(next_).below(std::min(stride_, end_ - next_));
  next_ += stride_;
  steps -= kStepsOfSample;
  const storage::Outbox& outbox = port.outbox(partition_);
  if (sequence < outbox.begin() || sequence >= outbox.end()) return;
  const storage::Outbox::Entry entry = outbox.at(sequence);
  Bytes bytes;
  if (!lacks_.contains(entry.dot) || !port.read_or_mark_lost(partition_, entry, bytes)) return;
  steps -= static_cast<int64_t>(bytes.size() / kSampledBytesOfStep);
  const auto delta = crdt::decode_outline(bytes, 0);
  if (!delta) return;
  uint64_t keys = 0;  // An update counts as an overwrite only if another update has exactly the same keys.
  for (const auto& section : delta->sections()) {
    const KeyPlace place = port.placement().place(section.key);
    keys += place.hash;
    leaves_.set(port.placement().leaf_of(place.hash));
  }
  ++samples_;
  ++keys_[keys];
  backlog_bytes_ += bytes.size();
  backlog_rows_ += delta->rows();
}

// The share of keys that the sample has once estimates how many of the other updates have unknown keys (Good,
// Biometrika 1953). Arbitrary leaves stand in for the leaves of those keys. Returns false if no key repeats.
bool BacklogSurvey::extrapolate() {
  const auto singles =
      static_cast<uint64_t>(std::ranges::count_if(keys_, [](const auto& key) { return key.second == 1; }));
  if (singles == samples_) return false;
  const uint64_t updates = std::max(samples_, lacks_.size());
  const uint64_t unknown = singles * (updates - samples_) / samples_, bytes_each = backlog_bytes_ / samples_;
  backlog_bytes_ = bytes_each * updates;
  backlog_rows_ = backlog_rows_ * updates / samples_;
  uint64_t further = unknown + unsent_there_;
  for (uint32_t leaf = 0; leaf < kTreeLeaves && further > 0; ++leaf) {
    further -= leaves_[leaf] ? 0 : 1;
    leaves_.set(leaf);
  }
  if (!leaves_.all()) sync_ = {.bytes = unknown * bytes_each, .changed_rows = unknown};
  return true;
}

BacklogSurvey::Verdict BacklogSurvey::go_on(Port& port, int64_t& steps) {
  while (next_ < end_ && steps > 0) take_sample(port, steps);
  if (next_ < end_) return Verdict::open;
  if (!std::exchange(is_extrapolated_, true) && !extrapolate()) return Verdict::stream;
  if (canary("backlog_sync_unweighed")) return Verdict::sync;
  for (; next_leaf_ < kTreeLeaves; ++next_leaf_) {
    if (!leaves_[next_leaf_]) continue;
    if (steps <= 0) return Verdict::open;
    const LeafWeight leaf =
        port.weigh_leaf(partition_, next_leaf_, lacks_, kWalksOfLeafMax * port.walked_max());
    steps -= static_cast<int64_t>(1 + leaf.passed + leaf.bytes / kSampledBytesOfStep);
    sync_.bytes += leaf.bytes;
    sync_.changed_rows += leaf.changed_rows;
    if (port.placement().by_slots && sync_.bytes > kShortSyncBytesMax) return Verdict::stream;
    if (!leaf.is_whole || sync_.bytes * kLeastGain > backlog_bytes_ ||
        sync_.changed_rows * kLeastGain > backlog_rows_)
      return Verdict::stream;
  }
  return Verdict::sync;
}

}  // namespace atolldb::wan
