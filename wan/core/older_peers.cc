// Sends to a cluster that still has programs before format 16. Those programs read no parcels, so each
// partition sends within a window of its own. They also measure their lag by watermarks.

#include <utility>

#include "crdt/base/canary.h"
#include "wan/core/streams.h"

namespace atolldb::wan {

// Returns false, and sends nothing, if all nodes read parcels.
bool Streams::try_send_unpaced(PartitionId partition, Sending& sending) {
  if (port_.paces_links() && !canary("partitions_have_own_windows")) return false;
  for (;;) {
    take_updates(partition, sending, kBatchBytes, std::nullopt);
    if (sequences_.empty()) return true;
    Bytes batch;
    append_batch(partition, sequences_, false, batch);
    if (!batch.empty()) send_large(sending.target, std::move(batch));
  }
}

// Sends a watermark for this region's own updates, since other regions send watermarks for their updates.
// Returns false if an uncommitted sync prevents that, so that the caller tries again.
bool Streams::mark(PartitionId partition) {
  if (!port_.coordinates(partition)) return true;
  const auto stamp = port_.committed_stamp(partition);
  if (!stamp) return false;
  const crdt::DotSet clock = of_region(port_.committed(partition), port_.region());
  for (const RegionId region : port_.regions()) {
    const auto at = sending_.find({partition, region});
    if (at == sending_.end() || !at->second.open || !std::exchange(at->second.mark_due, false)) continue;
    if (clock.empty()) continue;
    send(at->second.target, Marker{partition, *stamp, crdt::minus(clock, at->second.stream.acked())});
  }
  return true;
}

}  // namespace atolldb::wan
