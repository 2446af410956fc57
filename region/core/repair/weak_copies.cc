#include "region/core/repair/weak_copies.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr const char *kCopiesBegin = "l", *kCopiesEnd = "m";

Bytes key_of_copy(PartitionId partition, storage::LogPosition at) {
  Bytes key = kCopiesBegin;
  append_big_endian(key, raw(partition), sizeof partition);
  append_big_endian(key, at.value);
  return key;
}

bool awaits_commit(const Partition& partition, const Dot& dot) {
  return !partition.commits.committed().contains(dot) &&
         (partition.data().clock().contains(dot) || partition.conditional.waits(dot));
}
}  // namespace

void WeakCopies::load() {
  const bool intact = store_.walk_meta(kCopiesBegin, kCopiesEnd, [this](BytesView key, BytesView value) {
    const auto record = decode_record(value);
    const auto* update = record ? std::get_if<DeltaRecord>(&*record) : nullptr;
    if (update == nullptr) return true;
    const storage::LogPosition at{read_big_endian(key.substr(1 + sizeof(PartitionId)))};
    if (const auto head = crdt::decode_head(update->delta)) copies_[update->partition][at] = head->dot;
    return true;
  });
  if (!intact) node_.note(LogLevel::error, "damaged copies of weak writes were skipped; check the disk");
}

storage::LogPosition WeakCopies::oldest() const {
  storage::LogPosition at = store_.log_end();
  for (const auto& [id, updates] : copies_)
    if (!updates.empty()) at = std::min(at, updates.begin()->first);
  return at;
}

WeakCopies::Updates WeakCopies::list_logged(const Partition& partition, storage::LogRange range) const {
  const Backlog& backlog = partition.backlog;
  const uint64_t first = backlog.first_from(range.begin), end = backlog.first_from(range.end);
  if (first >= end) return {};
  crdt::DotSet followed;  // Weak writes may depend on these updates of other nodes (journalled.h).
  for (const auto& [key, dots] : backlog.journalled.all()) followed.join(dots);
  Updates out;
  for (uint64_t sequence = first; sequence < end; ++sequence) {
    const storage::Outbox::Entry entry = backlog.at(sequence);
    if (entry.dot.actor.node != node_.self && !followed.contains(entry.dot)) continue;
    if (awaits_commit(partition, entry.dot)) out.emplace(entry.at, entry.dot);
  }
  return out;
}

WeakCopies::Updates WeakCopies::list(const Partition& partition) const {
  Updates out = list_logged(partition, {{}, store_.log_end()});
  if (const auto kept = copies_.find(partition.id); kept != copies_.end())
    for (const auto& update : kept->second)
      if (awaits_commit(partition, update.second)) out.insert(update);
  return out;
}

std::optional<Bytes> WeakCopies::read(const Partition& partition, const Updates::value_type& update) const {
  if (auto logged = store_.read_log(update.first)) return std::move(*logged);
  Bytes record;
  if (store_.get_meta(key_of_copy(partition.id, update.first), record) == storage::Found::yes) return record;
  return std::nullopt;
}

void WeakCopies::copy(const Partition& partition, storage::LogPosition before, size_t& bytes_left,
                      Changes& meta) {
  storage::LogPosition& next = copied_before_[partition.id];
  if (next >= before || bytes_left == 0 || canary("weak_writes_not_copied")) return;
  for (const auto& [at, dot] : list_logged(partition, {std::exchange(next, before), before})) {
    if (copies_[partition.id].contains(at)) continue;
    auto record = bytes_left > 0 ? read(partition, {at, dot}) : std::nullopt;
    if (!record) {
      next = std::min(next, at);
      continue;
    }
    bytes_left -= std::min(bytes_left, record->size());
    copies_[partition.id].emplace(at, dot);
    meta.push_back({key_of_copy(partition.id, at), std::move(*record)});
  }
}

void WeakCopies::drop_unneeded(const Partitions& partitions, Changes& meta) {
  for (auto& kept : copies_) {
    const auto held = partitions.find(kept.first);
    std::erase_if(kept.second, [&](const auto& update) {
      if (held != partitions.end() && awaits_commit(*held->second, update.second)) return false;
      meta.push_back({key_of_copy(kept.first, update.first), std::nullopt});
      return true;
    });
  }
  std::erase_if(copies_, [](const auto& kept) { return kept.second.empty(); });
}

}  // namespace atolldb::region
