#include "region/core/state/dump_snapshots.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
// The key of a spilled row begins with this byte and the snapshot's slot. Its value is the earlier row and
// kWasStored, or only kWasAbsent.
constexpr char kSpilledMark = '\x80', kWasStored = 1, kWasAbsent = 0;
static_assert(kSlots <= 0x8000, "no partition's rows begin with kSpilledMark");
constexpr size_t kEarlierRowBytes = 128;  // the memory that a row takes beside its key and value
constexpr size_t kSpilledPortionBytes = 16U << 10;

crdt::RowChange decode_spilled(BytesView value) {
  if (!value.ends_with(kWasStored)) return {};
  return {Bytes(value.substr(0, value.size() - 1))};
}

size_t memory_of(const crdt::ChangedRows::value_type& row) {
  const std::optional<Bytes>& value = row.second.value;
  return kEarlierRowBytes + row.first.size() + (value ? value->size() : 0);
}
}  // namespace

PartitionSnapshot::PartitionSnapshot(const crdt::Replica& replica, storage::Store& store, uint8_t slot)
    : current_(replica.rows()),
      store_(store),
      slot_(slot),
      from_(crdt::partition_begin(replica.partition())),
      end_(crdt::indexes_end(replica.partition())),
      data_(replica.partition(), replica.placement(), *this) {
  data_.copy_for_reading(replica);
}

bool PartitionSnapshot::advance_to(uint64_t hash) {
  const auto head = crdt::key_head({data_.partition(), hash});
  Bytes from(head.data(), head.size());
  if (from < from_) return false;
  from_ = std::move(from);
  for (auto at = earlier_.begin(); at != earlier_.end() && at->first < from_; at = earlier_.erase(at))
    bytes_ -= memory_of(*at);
  return true;
}

void PartitionSnapshot::preserve(BytesView row_key) {
  if (row_key < BytesView(from_) || row_key >= BytesView(end_) || earlier_.contains(row_key)) return;
  if (!canary("spilled_row_preserved_again") && read_spilled(row_key)) return;
  crdt::RowChange earlier;
  if (Bytes row; current_.get(row_key, row)) earlier.value = std::move(row);
  bytes_ += memory_of(*earlier_.emplace(row_key, std::move(earlier)).first);
}

void PartitionSnapshot::spill(storage::Batch& batch) {
  if (!std::exchange(has_spilled_, true))  // An earlier snapshot may have left rows in this slot.
    batch.erased.push_back({spilled_key(crdt::partition_begin(data_.partition())), spilled_key(end_)});
  for (auto& [key, row] : earlier_) {
    std::optional<Bytes>& value = row.value;
    batch.rows.push_back({spilled_key(key), value ? std::move(*value) + kWasStored : Bytes(1, kWasAbsent)});
  }
  earlier_.clear();
  bytes_ = 0;
}

Bytes PartitionSnapshot::spilled_key(BytesView row_key) const {
  return Bytes{kSpilledMark, static_cast<char>(slot_)}.append(row_key.substr(sizeof(PartitionId)));
}

std::optional<crdt::RowChange> PartitionSnapshot::read_spilled(BytesView row_key) {
  if (!has_spilled_) return std::nullopt;
  Bytes value;
  const storage::Found found = store_.get(spilled_key(row_key), value);
  is_damaged_ = is_damaged_ || found == storage::Found::damaged;
  return found == storage::Found::yes ? std::optional(decode_spilled(value)) : std::nullopt;
}

// Reads about `bytes_max` of the range's first spilled rows. Returns the row key up to which `out` has them
// all.
Bytes PartitionSnapshot::read_spilled(BytesView from, BytesView to, size_t bytes_max,
                                      crdt::ChangedRows& out) {
  Bytes end(to);
  size_t bytes = 0;
  const auto take = [&](BytesView key, BytesView value) {
    Bytes row_key = crdt::partition_begin(data_.partition()).append(key.substr(sizeof(PartitionId)));
    if (bytes >= bytes_max) {
      end = std::move(row_key);
      return false;
    }
    bytes += memory_of(*out.emplace(std::move(row_key), decode_spilled(value)).first);
    return true;
  };
  if (has_spilled_ && !store_.walk(spilled_key(from), spilled_key(to), std::cref(take))) is_damaged_ = true;
  return end;
}

bool PartitionSnapshot::get(BytesView row_key, Bytes& row) {
  const auto at = earlier_.find(row_key);
  std::optional<crdt::RowChange> earlier = at != earlier_.end() ? at->second : read_spilled(row_key);
  if (!earlier) return current_.get(row_key, row);
  std::optional<Bytes>& value = earlier->value;
  if (!value) return false;
  row = std::move(*value);
  return true;
}

void PartitionSnapshot::walk_over(const Walk& current, BytesView from, BytesView to, const Visitor& visit,
                                  storage::Steps& steps) {
  bool going = true;
  // If the walk over the current rows runs out of steps, the earlier rows behind that place must wait, too.
  const auto visit_reached = [&](BytesView key, BytesView row) {
    if (!steps.stopped_at.empty() && key >= BytesView(steps.stopped_at)) return false;
    return going = visit(key, row);
  };
  for (Bytes begin(from); going && steps.stopped_at.empty() && BytesView(begin) < to;) {
    crdt::ChangedRows spilled;
    const Bytes end = read_spilled(begin, to, kSpilledPortionBytes, spilled);
    crdt::walk_changed(earlier_, begin, end, visit_reached, [&](const auto& beneath) {
      crdt::walk_changed(spilled, begin, end, beneath, [&](const auto& each) { current(begin, end, each); });
    });
    steps.left -= std::min(steps.left, spilled.size());
    if (steps.left == 0 && steps.stopped_at.empty() && BytesView(end) < to) steps.stopped_at = end;
    begin = end;
  }
  if (!going) steps.stopped_at.clear();
}

void PartitionSnapshot::walk(BytesView from, BytesView to, const Visitor& visit) {
  storage::Steps unbounded{SIZE_MAX, {}};
  walk_over(std::bind_front(&Rows::walk, &current_), from, to, visit, unbounded);
}

void PartitionSnapshot::walk_live(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) {
  storage::Steps unbounded{SIZE_MAX, {}};
  walk_over(std::bind_front(&Rows::walk_live, &current_, prefix), from, to, visit, unbounded);
}

// Dumps read forwards, so this walk need not be economical.
void PartitionSnapshot::walk_back(BytesView from, BytesView to, const Visitor& visit) {
  crdt::ChangedRows all = earlier_;
  read_spilled(from, to, SIZE_MAX, all);
  crdt::walk_changed_back(all, from, to, visit,
                          [&](const auto& each) { current_.walk_back(from, to, each); });
}

DumpSnapshots::OfPartition& DumpSnapshots::open_partition(const crdt::Replica& replica, KeyView reader,
                                                          uint64_t id, Instant now) {
  close_partition(reader);
  if (partitions_.size() == kSnapshotsMax) partitions_.pop_front();
  uint8_t slot = 0;
  while (std::ranges::any_of(partitions_, [&](const OfPartition& one) { return one.rows.slot() == slot; }))
    ++slot;
  OfPartition& snapshot = partitions_.emplace_back(replica, store_, slot);
  snapshot.reader = Key(reader);
  snapshot.id = id;
  snapshot.read_at = now;
  return snapshot;
}

DumpSnapshots::OfPartition* DumpSnapshots::resume_partition(KeyView reader, Instant now) {
  const auto found = std::ranges::find_if(
      partitions_, [&](const OfPartition& one) { return KeyView(one.reader) == reader; });
  if (found == partitions_.end()) return nullptr;
  found->read_at = now;
  partitions_.splice(partitions_.end(), partitions_, found);
  return &partitions_.back();
}

void DumpSnapshots::close_partition(KeyView reader) {
  partitions_.remove_if([&](const OfPartition& one) { return KeyView(one.reader) == reader; });
}

storage::Batch DumpSnapshots::spill(size_t bytes_min) {
  storage::Batch batch;
  bool is_in_use = false;
  for (OfPartition& one : partitions_) {
    if (one.rows.preserved_bytes() >= bytes_min && store_.has_room()) one.rows.spill(batch);
    is_in_use = is_in_use || one.rows.has_spilled();
  }
  if (!std::exchange(may_have_spilled_, is_in_use) || is_in_use) return batch;
  storage::Batch::Range all{Bytes{kSpilledMark, '\0'}, Bytes{kSpilledMark, '\xff'}};
  bool is_empty = true;
  if (!store_.walk(all.from, all.to, [&](BytesView, BytesView) { return is_empty = false; }) || !is_empty)
    batch.erased.push_back(std::move(all));
  return batch;
}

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
  partitions_.remove_if([&](const OfPartition& one) { return one.rows.data().partition() == partition; });
}

void DumpSnapshots::expire(Instant now) {
  while (!open_.empty() && now - open_.front().read_at > kKeptFor) open_.pop_front();
  while (!partitions_.empty() && now - partitions_.front().read_at > kKeptFor) partitions_.pop_front();
}

void DumpSnapshots::preserve(BytesView row_key) {
  for (Snapshot& one : open_)
    if (one.rows.covers(row_key)) one.rows.preserve(row_key);
  if (!canary("dump_shows_later_writes"))
    for (OfPartition& one : partitions_) one.rows.preserve(row_key);
  const auto bound_memory = [](auto& snapshots) {
    const auto bytes_of_one = [](const auto& one) { return one.rows.preserved_bytes(); };
    size_t bytes = 0;
    for (const auto& one : snapshots) bytes += bytes_of_one(one);
    if (bytes > kPreservedBytesMax) snapshots.erase(std::ranges::max_element(snapshots, {}, bytes_of_one));
  };
  bound_memory(open_);
  bound_memory(partitions_);
}

}  // namespace atolldb::region
