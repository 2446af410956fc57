#include "crdt/rows/partition_fences.h"

#include <algorithm>
#include <bit>

#include "crdt/base/own_keys.h"

namespace atolldb::crdt {

namespace {
constexpr size_t kFieldsOfRange = 3;
}  // namespace

bool is_in_ranges(KeyView key) { return !has_record_shape(key) && !is_own(key) && !is_transfer_claim(key); }

void PartitionFences::note_stamp(uint8_t database, uint64_t stamp) {
  if (stamp <= latest_stamp(database)) return;
  latest_.resize(std::max<size_t>(latest_.size(), database + 1U));
  latest_[database] = stamp;
}

const KeyFence* PartitionFences::find_range(uint8_t database, uint64_t hash) const {
  const KeyFence* latest = nullptr;
  for (uint64_t shifts = shifts_; shifts != 0; shifts &= shifts - 1) {
    const auto shift = static_cast<uint8_t>(std::countr_zero(shifts));
    const auto at = ranges_.find(HashRange::around(hash, shift, database));
    if (at != ranges_.end() && (latest == nullptr || latest->is_before(at->second))) latest = &at->second;
  }
  return latest;
}

bool PartitionFences::add_range(const HashRange& range, const KeyFence& fence) {
  const auto [at, is_new] = ranges_.try_emplace(range, fence);
  if (!is_new && !at->second.is_before(fence)) return false;
  at->second = fence;
  shifts_ |= uint64_t{1} << range.shift;
  databases_ |= 1U << range.database;
  return true;
}

void PartitionFences::forget_ranges(const DotSet& passed) {
  std::erase_if(ranges_, [&passed](const auto& one) { return passed.contains(one.second.dot); });
  if (ranges_.empty()) shifts_ = 0;
  databases_ = 0;
  for (const auto& [range, fence] : ranges_) databases_ |= 1U << range.database;
}

PartitionFences PartitionFences::between(uint64_t first, uint64_t last) const {
  PartitionFences out;
  out.latest_ = latest_;
  if (ranges_.empty()) return out;
  const auto widest = static_cast<uint8_t>(std::bit_width(shifts_) - 1);
  for (auto at = ranges_.lower_bound({HashRange::around(first, widest, 0).first});
       at != ranges_.end() && at->first.first <= last; ++at)
    if (at->first.last() >= first) out.add_range(at->first, at->second);
  return out;
}

void PartitionFences::write(Writer& writer) const {
  writer.array(2);
  writer.array(latest_.size());
  for (const uint64_t stamp : latest_) writer.uint(stamp);
  writer.array(kFieldsOfRange * ranges_.size());
  for (const auto& [range, fence] : ranges_) {
    writer.uint(range.database);
    writer.uint(range.first);
    crdt::write(writer, KeyFences{fence});
  }
}

PartitionFences PartitionFences::read(Reader& reader) {
  PartitionFences out;
  reader.array_of(2);
  const size_t databases = reader.array();
  if (databases > kDatabases) reader.fail("fences of too many databases");
  for (uint8_t database = 0; database < databases && reader.ok(); ++database)
    out.note_stamp(database, reader.uint(INT64_MAX));
  const size_t fields = reader.array();
  if (fields % kFieldsOfRange != 0) reader.fail("a fenced range has three fields");
  for (size_t i = 0; i < fields && reader.ok(); i += kFieldsOfRange) {
    const auto database = static_cast<uint8_t>(reader.uint(kDatabases - 1));
    const uint64_t first = reader.uint();
    const KeyFences fences = read_key_fences(reader);
    if (fences.size() != 1 || !fences.front().is_range() || fences.front().stamp > out.latest_stamp(database))
      reader.fail("a fenced range has one fence, which is no later than its database's timestamp");
    else
      out.add_range(HashRange::around(first, fences.front().shift, database), fences.front());
  }
  return out;
}

}  // namespace atolldb::crdt
