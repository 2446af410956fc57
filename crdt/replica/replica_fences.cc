// Merges and forgets fences (rule 107 of docs/internals/replication/caches.md). Each merge of a key has two
// sides: the stored rows, and an update or a sync's chunk. A side that lacks a fence of the other side loses
// all its rows of that key, except its journal records. The merge reads neither types nor settings.
//
// A side *has* a fence if its version vector contains the fence's dot, or if it holds a fence that outranks
// that fence. A replica that is still being filled can also merge a write whose writer has forgotten a fence,
// before the replica learns of that fence. The fence row therefore retains the part of such a write's version
// vector that the replica lacks, and the key has the fences with those dots, too.
#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/replica/key_fencing.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

namespace {
uint64_t hash_in_prefix(BytesView prefix) { return read_big_endian(prefix.substr(2, sizeof(uint64_t))); }
}  // namespace

bool Replica::may_have_fences(uint8_t database) const {
  return fences_.latest_stamp(database) != 0 ||
         (fenced_databases_ && ((fenced_databases_() >> database) & 1) != 0);
}

bool Replica::is_fenced(KeyView key) const {
  if (fences_.latest_stamp(key.database()) == 0) return false;
  Bytes unused;
  return (fences_.has_ranges(key.database()) && !canary("short_path_passes_range")) ||
         rows_.get(row_key(locate(key).prefix, fence_row()), unused);
}

// A sync knows only the fingerprint of a long key that its sender lacks.
bool Replica::lies_in_ranges(const At& at) const {
  if (!is_of_long_key(at.prefix) || is_long(at.key)) return is_in_ranges(at.key);
  const std::optional<Key> name = find_key(rows_, at.prefix);
  return !name || is_in_ranges(*name);
}

// Returns the fences of the key's row and range.
KeyFences Replica::fences_of(const At& at, const Row& stored) const {
  KeyFences all = stored.key_fences;
  const KeyFence* range = fences_.find_range(at.key.database(), hash_in_prefix(at.prefix));
  if (range != nullptr && lies_in_ranges(at)) add_fence(all, *range);
  return all;
}

// Requires: the version vector lacks the fence's dot.
bool Replica::has_fence(const At& at, const Row& stored, const KeyFence& fence) const {
  return any_outranks(fences_of(at, stored), fence) ||
         (stored.context.contains(fence.dot) && !canary("early_write_not_noted")) ||
         (pull_ && pull_->clock.contains(fence.dot) && at.prefix <= pull_->cursor);
}

// `carried` is the other side's part for the fence row, or null. Returns false if that side lacks a fence.
bool Replica::merge_fences(const At& at, const std::vector<DotSet>& contexts, const Part* carried,
                           bool is_sync) {
  static const Part kNothingCarried;
  const Part& theirs = carried != nullptr ? *carried : kNothingCarried;
  const uint8_t database = at.key.database();
  for (const KeyFence& fence : theirs.key_fences) {
    fences_.note_stamp(database, fence.stamp);
    if (fence.is_range())
      merge_range_fence(HashRange::around(hash_in_prefix(at.prefix), fence.shift, database), fence);
  }
  HeldRow held = hold(at, fence_row());
  bool erases = false;
  for (const KeyFence& fence : theirs.key_fences) {
    if (fence.is_range() || clock_.contains(fence.dot) || any_outranks(fences_of(at, held.row), fence))
      continue;
    erases = erases || !has_fence(at, held.row, fence);
    add_fence(held.row.key_fences, fence);
    held.changed = true;
    if (is_sync) ahead_.expect(fence.dot, at.leaf);
  }
  if (erases && !canary("fence_erases_nothing")) {
    erase_key(at);
    synced_changes_ += is_sync ? 1 : 0;
  }
  const auto they_have = [&](const KeyFence& fence) {
    const auto contains_it = [&fence](const DotSet& seen) { return seen.contains(fence.dot); };
    return any_outranks(theirs.key_fences, fence) || contains_it(theirs.extra) ||
           (std::ranges::any_of(contexts, contains_it) && !canary("only_carried_fences_count"));
  };
  const bool counts = std::ranges::all_of(fences_of(at, held.row), they_have);
  if (counts) {
    DotSet heard = theirs.extra;
    for (const DotSet& seen : contexts)
      if (!in_staged_chunk_ && !clock_.covers(seen)) heard.join(seen);
    if (!heard.empty()) held.row.context.join(minus(std::move(heard), clock_));
  }
  store(at, held);
  return counts || canary("fence_drops_nothing");
}

void Replica::merge_range_fence(const HashRange& range, const KeyFence& fence) {
  if (clock_.contains(fence.dot)) return;
  if (const auto held = fences_.ranges().find(range);
      held != fences_.ranges().end() && !held->second.is_before(fence))
    return;
  for (const Bytes& prefix : prefixes_in_range(*this, range)) {
    const At at{key_in(prefix), prefix, digests_.leaf_at(prefix)};
    if (!lies_in_ranges(at)) continue;
    HeldRow held = hold(at, fence_row());
    if (!has_fence(at, held.row, fence) && !canary("range_fence_erases_nothing")) erase_key(at);
    held.changed =
        std::erase_if(held.row.key_fences, [&](const KeyFence& f) { return fence.outranks(f); }) > 0;
    store(at, held);
    keep_name(prefix);
  }
  fences_.add_range(range, fence);
  ++ranges_merged_;
}

// Erases all rows of the key except its fences and its journal. The items of a large key are left to a sweep.
// A half-merged key is erased at once, because the version vector already has the dot of its coming items.
void Replica::erase_key(const At& at) {
  remembered_.reset();
  const auto is_at = [&](KeyView key) { return locate(key).prefix == at.prefix; };
  const size_t items_max = steps_ && steps_->delta.any_key(is_at) ? SIZE_MAX : cleared_at_once_max_;
  std::vector<HeldRow> erased;
  size_t items = 0;
  const auto take = [&](BytesView key, BytesView bytes) {
    const std::optional<RowKeyParts> row = parse_row_key(key);
    ensure(row.has_value(), "the store holds row keys");
    if (is_item(row->name.tag)) {
      items += held_weight(bytes);
      if (items > items_max) return false;
    }
    if (row->name != fence_row()) erased.push_back(held_row(*row, key, bytes, true));
    return true;
  };
  const auto walk_around_journal = [&](BytesView from, const Rows::Visitor& visit) {
    rows_.walk(from, tag_begin(at.prefix, RowTag::journal), visit);
    rows_.walk(tag_end(at.prefix, RowTag::journal), key_end(at.prefix), visit);
  };
  walk_around_journal(at.prefix, std::cref(take));
  if (items > items_max) {
    std::erase_if(erased, [](const HeldRow& held) { return is_item(held.name.tag); });
    DotSet dots = clock_;
    const auto note_dots = [&dots](BytesView key, BytesView bytes) {
      for (const Row row = decode_stored(name_in(key), bytes); const Live& l : row.live) dots.insert(l.dot);
      return true;
    };
    if (pull_ || ahead_.any(clock_)) walk_around_journal(items_begin(at.prefix), std::cref(note_dots));
    sweeps_.begin_erasure(at.prefix, dots);
    counts_.note_clear(at.prefix);
    time_.forget_key();
  }
  for (HeldRow& held : erased) {
    held.row = {};
    held.changed = true;
  }
  store(at, erased, items <= items_max);
}

// The sender has these ranges' fences even if its version vector lacks them, so their dots are returned.
DotSet Replica::merge_partition_fences(const PartitionFences& theirs) {
  for (uint8_t database = 0; database < kDatabases; ++database)
    fences_.note_stamp(database, theirs.latest_stamp(database));
  DotSet dots;
  for (const auto& [range, fence] : theirs.ranges()) {
    merge_range_fence(range, fence);
    dots.insert(fence.dot);
  }
  return dots;
}

// The version vector has the dot of a half-merged update, whose further steps still need the fences.
void Replica::note_passed_fences(const DotSet& passed) {
  passed_fences_.join(passed);
  if (!steps_) fences_.forget_ranges(passed);
}

// Fences that no horizon has passed yet are noted again.
void Replica::forget_fences(const At& at, HeldRow& held) {
  const auto has_passed = [this](const KeyFence& fence) {
    return passed_fences_.contains(fence.dot) && !canary("fences_stay");
  };
  held.changed = std::erase_if(held.row.key_fences, has_passed) > 0;
  if (!held.changed && !held.row.key_fences.empty())
    rows_.note_old_baselines(held.row_key, held.old_baselines);
  store(at, held);
  keep_name(at.prefix);
}

}  // namespace atolldb::crdt
