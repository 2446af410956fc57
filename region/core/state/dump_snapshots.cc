#include "region/core/state/dump_snapshots.h"

#include <algorithm>

namespace atolldb::region {

DumpSnapshots::Snapshot& DumpSnapshots::open(const crdt::Replica& replica, KeyView key, KeyView reader,
                                             uint64_t id, Instant now) {
  close(crdt::key_prefix(replica.place_of(key), key), reader);
  if (is_full()) open_.pop_front();
  Snapshot& snapshot = open_.emplace_back(replica, key);
  snapshot.reader = Key(reader);
  snapshot.id = id;
  snapshot.read_at = now;
  return snapshot;
}

DumpSnapshots::Snapshot* DumpSnapshots::resume(BytesView prefix, KeyView reader, Instant now) {
  const auto found = std::ranges::find_if(open_, [&](const Snapshot& one) {
    return one.rows.prefix() == prefix && KeyView(one.reader) == reader;
  });
  if (found == open_.end()) return nullptr;
  found->read_at = now;
  open_.splice(open_.end(), open_, found);
  return &open_.back();
}

void DumpSnapshots::close(BytesView prefix, KeyView reader) {
  open_.remove_if(
      [&](const Snapshot& one) { return one.rows.prefix() == prefix && KeyView(one.reader) == reader; });
}

void DumpSnapshots::close_all_of(PartitionId partition) {
  open_.remove_if([&](const Snapshot& one) { return one.rows.data().partition() == partition; });
}

void DumpSnapshots::expire(Instant now) {
  while (!open_.empty() && now - open_.front().read_at > kKeptFor) open_.pop_front();
}

void DumpSnapshots::preserve(BytesView row_key) {
  size_t bytes = 0;
  for (Snapshot& one : open_) {
    if (one.rows.covers(row_key)) one.rows.preserve(row_key);
    bytes += one.rows.preserved_bytes();
  }
  if (bytes > kPreservedBytesMax)
    open_.erase(
        std::ranges::max_element(open_, {}, [](const Snapshot& one) { return one.rows.preserved_bytes(); }));
}

}  // namespace atolldb::region
