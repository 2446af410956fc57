#include "region/core/state/deadline_index.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/rows/row_key.h"

namespace atolldb::region {

namespace {

constexpr size_t kPartitionBytes = 2, kBeforeTime = 1 + kPartitionBytes, kBeforeName = kBeforeTime + 8;

Bytes begin_of(PartitionId partition, uint64_t at_ms) {
  Bytes out = "d";
  append_big_endian(out, raw(partition), 2);
  append_big_endian(out, at_ms);
  return out;
}

DeadlineIndex::Due entry_named(BytesView name) {
  Bytes prefix(name.substr(1, kPartitionBytes));
  prefix.append(name.substr(kBeforeName));
  return {Bytes(name), std::move(prefix), read_big_endian(name.substr(kBeforeTime, sizeof(uint64_t)))};
}

bool names_key(const DeadlineIndex::Due& entry) {
  return crdt::parse_row_key(crdt::row_key(entry.prefix, crdt::header_row())).has_value();
}

}  // namespace

Bytes DeadlineIndex::name_of(BytesView prefix, uint64_t at_ms) {
  Bytes name = begin_of(crdt::partition_of(prefix), at_ms);
  name.append(prefix.substr(kPartitionBytes));
  return name;
}

void DeadlineIndex::note(BytesView prefix, uint64_t at_ms) {
  const PartitionId partition = crdt::partition_of(prefix);
  Bytes name = name_of(prefix, at_ms);
  const auto [first, is_new] = first_.try_emplace(partition, First{at_ms, name});
  if (name < first->second.name) first->second = {at_ms, name};
  noted_.push_back(std::move(name));
  ++added_;
}

void DeadlineIndex::put_back(const Due& entry) {
  const auto [first, is_new] = first_.try_emplace(crdt::partition_of(entry.prefix));
  if (is_new || entry.name < first->second.name) first->second = {entry.at_ms, entry.name};
}

void DeadlineIndex::add_demand(PartitionId partition) {
  if (demands_.size() <= raw(partition)) demands_.resize(size_t{raw(partition)} + 1);
  ++demands_[raw(partition)];
  ++demand_;
}

void DeadlineIndex::drain(storage::Batch& batch) {
  for (Bytes& name : noted_) batch.meta.push_back({std::move(name), Bytes()});
  noted_.clear();
}

bool DeadlineIndex::reload(PartitionId partition) {
  first_.erase(partition);
  due(partition, 0, 1);
  return first_of(partition) != crdt::kNever;
}

uint64_t DeadlineIndex::first_of(PartitionId partition) const {
  const auto at = first_.find(partition);
  return at == first_.end() ? crdt::kNever : at->second.at_ms;
}

std::vector<DeadlineIndex::Due> DeadlineIndex::due(PartitionId partition, uint64_t up_to_ms,
                                                   size_t entries_max) {
  std::vector<Due> out;
  const auto known = first_.extract(partition);
  const Bytes begin = known.empty() ? begin_of(partition, 0) : known.mapped().name;
  const auto visit = [&](BytesView name, BytesView) {
    Due entry = entry_named(name);
    if (entry.at_ms > up_to_ms || out.size() == entries_max) {
      first_[partition] = {entry.at_ms, std::move(entry.name)};
      return false;
    }
    if (names_key(entry)) out.push_back(std::move(entry));
    return true;
  };
  store_.walk_meta(begin, begin_of(partition, UINT64_MAX), visit);
  return out;
}

std::vector<DeadlineIndex::Due> DeadlineIndex::behind(PartitionId partition, BytesView after,
                                                      size_t entries_max) const {
  std::vector<Due> out;
  const auto first = first_.find(partition);
  if (first == first_.end()) return out;
  const Bytes begin = std::max(first->second.name, Bytes(after) + '\0');
  store_.walk_meta(begin, begin_of(partition, UINT64_MAX), [&](BytesView name, BytesView) {
    if (Due entry = entry_named(name); names_key(entry)) out.push_back(std::move(entry));
    return out.size() < entries_max;
  });
  return out;
}

size_t DeadlineIndex::count_due(PartitionId partition, uint64_t up_to_ms, size_t entries_max) const {
  size_t out = 0;
  if (first_of(partition) > up_to_ms) return out;
  store_.walk_meta(first_.at(partition).name, begin_of(partition, up_to_ms + 1),
                   [&](BytesView, BytesView) { return ++out < entries_max; });
  return out;
}

void DeadlineIndex::walk(PartitionId partition, uint64_t from_ms, uint64_t up_to_ms,
                         const std::function<bool(Bytes&&)>& visit) const {
  if (first_of(partition) > up_to_ms) return;
  store_.walk_meta(std::max(first_.at(partition).name, begin_of(partition, from_ms)),
                   begin_of(partition, up_to_ms + 1), [&visit](BytesView name, BytesView) {
                     Due entry = entry_named(name);
                     return !names_key(entry) || visit(std::move(entry.prefix));
                   });
}

// A new entry earns a little too, because it makes its key's previous entry stale.
size_t DeadlineIndex::take_earned_looks() {
  constexpr size_t kLooksOfErasedKey = 2, kNewEntriesOfLook = 32;
  constexpr int64_t kCreditMax = 4'096;
  const auto erased = static_cast<size_t>(std::max<int64_t>(erased_keys_, 0));
  erased_keys_ = std::clamp<int64_t>(erased_keys_, -kCreditMax, 0);
  const uint64_t rewarded = std::exchange(rewarded_, added_ / kNewEntriesOfLook);
  return kLooksOfErasedKey * erased + (rewarded_ - rewarded);
}

bool DeadlineIndex::has(BytesView prefix, uint64_t at_ms) const {
  Bytes value;
  return store_.get_meta(name_of(prefix, at_ms), value) == storage::Found::yes;
}

std::vector<DeadlineIndex::Due> DeadlineIndex::scan(Bytes& cursor, size_t steps,
                                                    const std::function<uint64_t(PartitionId)>& first_ms,
                                                    size_t& work) const {
  std::vector<Due> out;
  const Bytes from = cursor.empty() ? Bytes("d") : std::exchange(cursor, {});
  storage::Steps limit{steps, {}};
  const auto visit = [&](BytesView name, BytesView) {
    if (name.size() <= kBeforeName) return true;
    Due entry = entry_named(name);
    const PartitionId partition = crdt::partition_of(entry.prefix);
    if (entry.at_ms < first_ms(partition)) cursor = begin_of(partition, first_ms(partition));
    if (cursor.empty() && names_key(entry)) out.push_back(std::move(entry));
    return cursor.empty();
  };
  store_.walk_meta(from, "e", std::cref(visit), &limit);
  work += std::max<size_t>(steps - limit.left, 1);
  if (cursor.empty()) cursor = std::move(limit.stopped_at);
  return out;
}

}  // namespace atolldb::region
