#include "region/core/repair/hint_store.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/deltas/delta.h"

namespace atolldb::region {

namespace {
constexpr const char *kHintsBegin = "h", *kHintsEnd = "i";

Bytes key_of_hint(PartitionId partition, const Dot& dot) {
  Bytes key = kHintsBegin;
  append_big_endian(key, uint64_t{raw(partition)} << 16 | raw(dot.actor.node));
  append_big_endian(key, uint64_t{dot.actor.start} << 32 | dot.actor.random);
  append_big_endian(key, dot.counter);
  return key;
}
}  // namespace

Status HintStore::replay(Journal& journal, const HintRecord& record) {
  const auto head = crdt::decode_head(record.entry.delta);
  if (!head) return head.error();
  storage::Batch batch;
  batch.meta.push_back({key_of_hint(record.of, head->dot), to_bytes(record)});
  return journal.commit_replayed(std::move(batch));
}

void HintStore::load() {
  const bool intact = journal_.store.walk_meta(kHintsBegin, kHintsEnd, [this](BytesView, BytesView value) {
    const auto record = decode_record(value);
    const auto* hint = record ? std::get_if<HintRecord>(&*record) : nullptr;
    if (hint == nullptr) return true;
    if (const auto head = crdt::decode_head(hint->entry.delta)) index(*hint, head->dot);
    return true;
  });
  if (!intact) node_.note(LogLevel::error, "damaged hints were skipped; their writes have fewer copies");
}

void HintStore::index(const HintRecord& record, const Dot& dot) {
  OfPartition& there = partitions_[record.of];
  const Held held{record.entry.delta.size() + kBytesOfIndex, record.entry.stamp.wall_ms()};
  there.hints.emplace(dot, held);
  there.dots.insert(dot);
  there.copies = std::max(there.copies, record.copies);
  bytes_ += held.bytes;
}

bool HintStore::contains(PartitionId partition, const Dot& dot) const {
  const auto at = partitions_.find(partition);
  return at != partitions_.end() && at->second.dots.contains(dot);
}

std::optional<Bytes> HintStore::read_or_drop(PartitionId partition, const Dot& dot) {
  if (!contains(partition, dot)) return std::nullopt;
  Bytes record;
  if (journal_.store.get_meta(key_of_hint(partition, dot), record) == storage::Found::yes) return record;
  node_.note(LogLevel::error, "a damaged hint was dropped; its write has fewer copies partition=" +
                                  std::to_string(raw(partition)));
  crdt::DotSet damaged;
  damaged.insert(dot);
  drop(partition, damaged);
  return std::nullopt;
}

bool HintStore::keep(const HintRecord& record, const Dot& dot) {
  if (contains(record.of, dot)) return true;
  Bytes bytes = to_bytes(record);
  if (!node_.store.has_room() || !journal_.store.secure_space(bytes.size(), storage::IfNoSpace::refuse))
    return false;
  storage::Batch batch;
  batch.meta.push_back({key_of_hint(record.of, dot), bytes});
  batch.records.push_back(std::move(bytes));
  journal_.commit(std::move(batch));
  index(record, dot);
  return true;
}

void HintStore::drop(PartitionId partition, const crdt::DotSet& dots) {
  const auto at = partitions_.find(partition);
  if (at == partitions_.end() || !at->second.dots.intersects(dots) || !node_.store.has_reserve()) return;
  storage::Batch batch;
  std::erase_if(at->second.hints, [&](const auto& hint) {
    if (!dots.contains(hint.first)) return false;
    batch.meta.push_back({key_of_hint(partition, hint.first), std::nullopt});
    bytes_ -= hint.second.bytes;
    return true;
  });
  at->second.dots.subtract(dots);
  if (at->second.hints.empty()) partitions_.erase(at);
  journal_.commit_from_reserve(std::move(batch));
}

}  // namespace atolldb::region
