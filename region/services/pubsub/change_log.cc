#include "region/services/pubsub/change_log.h"

namespace atolldb::pubsub {

void ChangeLog::set(Kind kind, BytesView name, uint32_t subscribers) {
  auto& [key, version] = *versions_[kind].try_emplace(Bytes(name), 0).first;
  entries_.erase(version);
  if (tombstones_.erase(version) > 0) tombstone_bytes_ -= kEntryBytes + key.size();
  version = ++version_;
  entries_.emplace_hint(entries_.end(), version, Interest{kind, key, subscribers});
  if (subscribers > 0) return;
  tombstones_.insert(tombstones_.end(), version);
  tombstone_bytes_ += kEntryBytes + key.size();
  while (tombstone_bytes_ > tombstone_bytes_max_) drop_oldest_tombstone();
}

void ChangeLog::drop_oldest_tombstone() {
  floor_ = *tombstones_.begin();
  tombstones_.erase(tombstones_.begin());
  const Interest oldest = entries_.at(floor_);
  entries_.erase(floor_);
  tombstone_bytes_ -= kEntryBytes + oldest.name.size();
  versions_[oldest.kind].erase(versions_[oldest.kind].find(oldest.name));
}

ChangeLog::Chunk ChangeLog::after(uint64_t from, size_t bytes_max) const {
  Chunk chunk;
  size_t bytes = 0;
  for (auto at = entries_.upper_bound(from); at != entries_.end(); ++at) {
    if (bytes >= bytes_max) return chunk;
    bytes += kEntryBytes + at->second.name.size();
    chunk.interests.push_back(at->second);
    chunk.to = at->first;
  }
  chunk.to = version_;
  return chunk;
}

}  // namespace atolldb::pubsub
