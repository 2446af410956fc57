// A partition merges a large update in steps (rule 31 of docs/internals/replication.md). The update is logged
// and acknowledged like any other, but its items are merged later. No request sees its keys until then.

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/deltas/packed_items.h"
#include "crdt/types/plain_items.h"
#include "region/core/replica/change_entries.h"
#include "region/core/replica/partition.h"
#include "region/core/state/key_observer.h"

namespace atolldb::region {

namespace {
// Each merge in steps keeps its encoded update in memory. Beyond this limit, updates are merged at once.
constexpr size_t kHalfMergedMax = 16;

bool reads_other_keys(const Request& request) { return info_of(request.op).site == OpSite::partition; }

Bytes unfinished_merge_key(PartitionId id) {
  Bytes key = "m";
  append_big_endian(key, raw(id), 2);
  return key;
}

void note_dropped_items(const NodeState& node, PartitionId id) {
  node.note(LogLevel::error,
            "an update had items that cannot be read, and was merged without them partition=" +
                std::to_string(raw(id)));
}
}  // namespace

bool checkpoints_respect_merges() { return !canary("half_merged_is_kept"); }

Result<crdt::Delta> Partition::decode(BytesView update) const {
  auto delta = crdt::decode_outline(update, node_.clears.merged_at_once_max);
  const auto is_outside = [&](KeyView key) {
    const Placement& placement = node_.topology.placement;
    return placement.stored_group_of(key) != placement.stored_group_of(delta->key) &&
           !placement.contains({delta->key, true}, key);
  };
  if (delta && !delta->more.empty() && delta->any_key(is_outside))
    delta = Error{Errc::corrupt, "an update has keys that no transaction can change together"};
  return delta;
}

void Partition::merge_rows(const crdt::Delta& delta, BytesView encoded, bool fresh, storage::Batch& batch,
                           const SharedBytes& shared, BytesView found_items) {
  const auto index = [&](const crdt::SectionView& merged, bool goes_on) {
    index_merged(merged, fresh, batch, goes_on);
  };
  const bool in_steps = delta.rows() > node_.clears.merged_at_once_max && !encoded.empty() &&
                        held_.half_merged.size() < kHalfMergedMax && data_.may_merge_in_steps(delta);
  if (!in_steps && delta.omitted > 0 && !crdt::has_packed_items(encoded))
    return merge_rows(crdt::decode_update(encoded).value(), {}, fresh, batch);
  if (changes.is_on()) {
    // A replica that a sync has filled can merge updates before it has any timestamp. A block without a time
    // would be trimmed at once.
    const crdt::Hlc stamp = stamp_.wall_ms() == 0 ? crdt::Hlc::from_wall(node_.data_time_ms()) : stamp_;
    // All replicas name the same rows, whether or not they hold the update as an outline.
    if (delta.omitted > 0 && delta.rows() <= kNamedRowsMax)
      changes.add_before_merge(crdt::decode_update(encoded).value(), stamp);
    else
      changes.add_before_merge(delta, stamp);
  }
  KeyObserver* observer = work_.key_observer;
  if (observer != nullptr) observer->before_merge(*this, delta, in_steps);
  if (in_steps) {
    if (std::ranges::count(held_.half_merged, id) == 0) held_.half_merged.push_back(id);
    half_merged_is_fresh_ = fresh;
    if (!canary("checkpoint_keeps_earlier_merge")) saved_merge_ = std::min(saved_merge_, SavedMerge::earlier);
    data_.begin_steps(delta, shared.empty() ? SharedBytes::copy_of(encoded) : shared, index);
  } else if (delta.omitted > 0) {
    merge_in_portions(delta, encoded, fresh);
    if (observer != nullptr) observer->after_merge(*this, false);
  } else {
    crdt::PlainItems::apply(data_, delta, encoded, {found_items, delta.dot().actor == node_.actor()});
    for (const auto& section : delta.sections())
      if (!section.parts.empty()) index(section, false);
    if (observer != nullptr) observer->after_merge(*this, false);
  }
  if (changes.is_on()) changes.store_if_full(batch);
}

// The rows of each portion go to the memtable at once, where they need the least memory. No checkpoint can
// begin before the caller has logged the update.
void Partition::merge_in_portions(const crdt::Delta& delta, BytesView encoded, bool fresh) {
  const auto store_portion = [&](const crdt::SectionView& merged, bool goes_on) {
    storage::Batch rows;
    rows.continues = true;
    index_merged(merged, fresh, rows, goes_on);
    held_.rows.drain(rows);
    if (!journal_.store.commit(std::move(rows))) held_.damaged.insert(id);
  };
  if (!data_.apply_in_portions(delta, encoded, node_.clears.merged_a_step, store_portion))
    note_dropped_items(node_, id);
}

storage::Batch Partition::take_merge_step() {
  storage::Batch batch;
  batch.continues = true;
  const auto index = [&](const crdt::SectionView& merged, bool goes_on) {
    index_merged(merged, half_merged_is_fresh_, batch, goes_on);
  };
  if (!data_.take_step(node_.clears.merged_a_step, index)) note_dropped_items(node_, id);
  dirty_ = true;
  return batch;
}

size_t Partition::merge_on() {
  if (!data_.is_half_merged()) return 0;
  storage::Batch batch = take_merge_step();
  if (work_.key_observer != nullptr && !data_.is_half_merged()) work_.key_observer->after_merge(*this, true);
  held_.rows.drain(batch);
  end_watches();
  has_abandoned_merge_ = held_.damaged.contains(id);
  if (has_abandoned_merge_) {
    data_.abandon_steps();  // The partition is fetched again.
    return 0;
  }
  size_t bytes = 0;
  for (const storage::Batch::Change& row : batch.rows) bytes += row.value ? row.value->size() : 0;
  if (!batch.empty()) journal_.commit(std::move(batch));
  return bytes;
}

// Later records of the log may change the update's keys, so a start takes all steps at once.
Status Partition::commit_replayed_merge(storage::Batch&& batch) {
  Status stored = journal_.commit_replayed(std::move(batch));
  while (stored && data_.is_half_merged()) {
    storage::Batch step = take_merge_step();
    held_.rows.drain(step);
    stored = journal_.commit_replayed(std::move(step));
  }
  std::erase(held_.half_merged, id);
  end_watches();
  return stored;
}

void Partition::save_merge(std::vector<storage::Batch::Change>& meta,
                           std::vector<storage::DeferredMeta>& deferred) {
  if (!data_.is_half_merged()) {
    if (std::exchange(saved_merge_, SavedMerge::none) != SavedMerge::none)
      meta.push_back({unfinished_merge_key(id), std::nullopt});
  } else if (std::exchange(saved_merge_, SavedMerge::present) != SavedMerge::present) {
    deferred.push_back(
        {unfinished_merge_key(id), [update = data_.unfinished_merge().update] { return update; }});
  }
}

Status Partition::resume_merge(uint64_t section, uint64_t left) {
  Bytes update;
  if (journal_.store.get_meta(unfinished_merge_key(id), update) != storage::Found::yes)
    return {Errc::corrupt, "the state of partition " + std::to_string(raw(id)) + " in LMDB is damaged"};
  saved_merge_ = SavedMerge::earlier;
  if (Status resumed = data_.resume_steps(std::move(update), section, left); !resumed) return resumed;
  return commit_replayed_merge({});
}

void Partition::finish_merge() {
  while (data_.is_half_merged()) merge_on();
}

bool Partition::needs_steps(BytesView update) {
  return crdt::has_packed_items(update) && update.size() >= LargeUpdates::kBytesMin;
}

bool Partition::needs_half_merged(const Request& request) const {
  return (data_.is_half_merged(request.key) || reads_other_keys(request)) && !canary("half_merged_is_read");
}

}  // namespace atolldb::region
