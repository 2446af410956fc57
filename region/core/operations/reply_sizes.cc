#include "region/core/operations/reply_sizes.h"

#include "crdt/base/canary.h"
#include "crdt/rows/extent_ids.h"
#include "crdt/rows/outline.h"
#include "region/core/state/prefetch.h"

namespace atolldb::region {

namespace {
// The rows of a string in extents omit its zeros, so a row that records the length counts as that length.
size_t reply_bytes_of_row(BytesView row_key, BytesView row) {
  const crdt::RowName name = crdt::name_in(row_key);
  size_t bytes = row.size();
  if (crdt::is_patch_row(name)) return bytes + crdt::bit_of_patch(crdt::slot_in(name.id)) / 8;
  if (name.tag == crdt::RowTag::extent && crdt::slot_in(name.id) < crdt::kFirstExtentSlot)
    for (const crdt::Row ends = crdt::decode_stored(name, row); const crdt::Live& one : ends.live)
      bytes = std::max<size_t>(bytes, crdt::Extent::decode(one.value).end);
  return bytes;
}
}  // namespace

std::optional<size_t> measure_key(const NodeState& node, const Partition& partition, KeyView key) {
  constexpr size_t kMeasuredRowsMax = 64;
  const KeyPlace place = node.topology.placement.place_in(partition.id, key);
  if (key.size() > kKeyBytesMax || prefetch_rows(node, place, storage::Detail::summaries))
    return std::nullopt;
  const crdt::KeyBounds bounds(place, key);
  size_t bytes = 0, rows = 0;
  bool is_exact = true;
  partition.data().rows().walk_summaries(bounds.prefix(), bounds.end(), [&](BytesView at, BytesView row) {
    is_exact = ++rows <= kMeasuredRowsMax && bytes < LargeAnswers::kLargeBytes && !crdt::is_summary(row);
    if (is_exact) bytes += reply_bytes_of_row(at, row);
    return is_exact;
  });
  return is_exact ? std::optional(bytes) : std::nullopt;
}

bool has_small_reply(const NodeState& node, const Partition& partition, const Request& read) {
  constexpr size_t kSmallKeyBytesMax = 4U << 10;
  // Polls, frontiers and watches return no values.
  if (info_of(read.op).site == OpSite::coordinator) return !runs_on_draft(read.op);
  return info_of(read.op).site == OpSite::value && !canary("small_read_waits_for_large") &&
         measure_key(node, partition, read.key).value_or(SIZE_MAX) < kSmallKeyBytesMax;
}

}  // namespace atolldb::region
