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

}  // namespace

void DeadlineIndex::note(BytesView prefix, uint64_t at_ms) {
  const PartitionId partition = crdt::partition_of(prefix);
  Bytes name = begin_of(partition, at_ms);
  name.append(prefix.substr(kPartitionBytes));
  const auto [first, is_new] = first_.try_emplace(partition, First{at_ms, name});
  if (name < first->second.name) first->second = {at_ms, name};
  noted_.push_back(std::move(name));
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
    const uint64_t at_ms = read_big_endian(name.substr(kBeforeTime, sizeof at_ms));
    if (at_ms > up_to_ms || out.size() == entries_max) {
      first_[partition] = {at_ms, Bytes(name)};
      return false;
    }
    Bytes prefix(name.substr(1, kPartitionBytes));
    prefix.append(name.substr(kBeforeName));
    const Bytes row = crdt::row_key(prefix, crdt::header_row());
    if (crdt::parse_row_key(row)) out.push_back({Bytes(name), prefix});
    return true;
  };
  store_.walk_meta(begin, begin_of(partition, UINT64_MAX), visit);
  return out;
}

size_t DeadlineIndex::count_due(PartitionId partition, uint64_t up_to_ms, size_t entries_max) const {
  size_t out = 0;
  if (first_of(partition) > up_to_ms) return out;
  store_.walk_meta(first_.at(partition).name, begin_of(partition, up_to_ms + 1),
                   [&](BytesView, BytesView) { return ++out < entries_max; });
  return out;
}

}  // namespace atolldb::region
