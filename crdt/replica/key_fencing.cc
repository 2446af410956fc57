#include "crdt/replica/key_fencing.h"

#include <algorithm>
#include <set>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/decimal.h"
#include "crdt/replica/key_state.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/long_keys.h"
#include "crdt/rows/outline.h"

namespace atolldb::crdt {

namespace {
using FenceKind = KeyFence::Kind;

std::vector<HashRange> erased_ranges(const Replica& replica, const Delta& update) {
  std::vector<HashRange> ranges;
  for (const auto& [key, parts] : update.sections()) {
    const Part* part = find_fence_part(parts);
    if (part == nullptr) continue;
    for (const KeyFence& fence : part->key_fences) {
      if (!fence.is_range() || replica.clock().contains(fence.dot)) continue;
      const HashRange range = HashRange::around(replica.place_of(key).hash, fence.shift, key.database());
      const auto held = replica.fences().ranges().find(range);
      if (held == replica.fences().ranges().end() || held->second.is_before(fence)) ranges.push_back(range);
    }
  }
  return ranges;
}

KeyFence new_key_fence(const Replica& replica, uint8_t database, const Dot& dot, FenceKind kind) {
  const uint64_t now = Hlc::from_wall(std::clamp<uint64_t>(replica.time(), 1, kDeadlineMax / 4)).value;
  if (canary("fence_stamp_from_clock")) return {now, dot, kind};
  return {std::max(now, replica.fences().latest_stamp(database) + 1), dot, kind};
}

// The fence erases everything older, so the section needs only what it adds. An older dot that the section
// carried would return on those replicas that have not received that dot yet.
void keep_only_own_writes(const Dot& dot, std::vector<Part>& parts) {
  const auto is_older = [&dot](const auto& one) { return one.dot != dot; };
  bool adds_head = false;
  for (Part& part : parts) {
    if (part.name.tag == RowTag::journal) continue;
    std::erase_if(part.live, is_older);
    std::erase_if(part.timers, is_older);
    adds_head = adds_head || std::ranges::any_of(part.live, &Live::is_head);
  }
  std::erase_if(parts, [adds_head](const Part& part) {
    const RowTag tag = part.name.tag;
    if (tag == RowTag::extent && !adds_head) return true;
    return (tag == RowTag::total || is_item(tag)) && part.live.empty();
  });
}

void carry_fences_in_section(const Replica& replica, bool is_cache, const Dot& dot, KeyView name,
                             std::vector<Part>& parts) {
  if (find_fence_part(parts) != nullptr) return;
  const KeyRows key(replica, name);
  Part carried{.name = fence_row()};
  if (replica.fences().latest_stamp(name.database()) != 0 && !canary("write_carries_no_fence")) {
    Row row = key.stored(fence_row());
    carried.key_fences = std::move(row.key_fences);
    carried.extra = minus(std::move(row.context), replica.clock());
    if (const KeyFence* range = replica.fences().find_range(name.database(), replica.place_of(name).hash);
        range != nullptr && is_in_ranges(name))
      add_fence(carried.key_fences, *range);
  }
  const auto string = std::ranges::lower_bound(parts, string_row(), {}, &Part::name);
  if (string != parts.end() && string->leaves_fence != FenceCause::none) {
    const bool deletes = std::exchange(string->leaves_fence, FenceCause::none) == FenceCause::deletion;
    const FenceKind of_delete = is_cache ? FenceKind::deletion : FenceKind::node_deletion;
    add_fence(carried.key_fences,
              new_key_fence(replica, name.database(), dot, deletes ? of_delete : FenceKind::replacement));
    keep_only_own_writes(dot, parts);
  }
  if (carried.key_fences.empty() && carried.extra.empty()) return;
  const auto place = std::ranges::lower_bound(parts, fence_row(), {}, &Part::name);
  parts.insert(place, std::move(carried));
}
}  // namespace

bool is_divisible(const KeyRows& key) {
  const auto can_change_in_part = [](const Live& l) {
    return l.is_total() || l.is_head() || (Decimal::parse(l.value) && !canary("number_counts_as_text"));
  };
  bool found = false, at_journal = false;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowName name = name_in(row_key);
    at_journal = name.tag == RowTag::journal;
    if (at_journal || is_summary(bytes)) return !at_journal;
    found = is_item(name.tag) || std::ranges::any_of(decode_stored(name, bytes).live, can_change_in_part);
    return !found;
  };
  Rows& rows = key.replica().rows();
  rows.walk_summaries(key.prefix(), key_end(key.prefix()), std::cref(visit));
  if (at_journal) rows.walk(tag_end(key.prefix(), RowTag::journal), key_end(key.prefix()), std::cref(visit));
  return found;
}

void ask_for_fence(const Replica& replica, KeyView key, const Dot& dot, Mutation& deletion) {
  if (!deletion.delta) {
    if (canary("absent_key_not_fenced")) return;
    // A clear would have to pass on the idle rows of removed items, of which there can be very many.
    deletion.delta = KeyState(replica, key, KeyState::to_read).remove_value(dot);
    deletion.update().parts.push_back({.name = header_row()});
    sort_parts(deletion.update().parts);
    deletion.is_change = false;
  }
  find_part(deletion.update(), string_row())->leaves_fence = FenceCause::deletion;
}

void fence_replacement(const Replica& replica, Delta& replacement) {
  const Part* header = find_part(replacement, header_row());
  if (header == nullptr || header->context == Part::kNoContext || canary("replacement_not_fenced")) return;
  if (is_divisible({replica, replacement.key}))
    find_part(replacement, string_row())->leaves_fence = FenceCause::replacement;
}

void fence_change_into_text(const Replica& replica, KeyView key, const Dot& dot, std::vector<Part>& parts) {
  const auto string = std::ranges::lower_bound(parts, string_row(), {}, &Part::name);
  if (string == parts.end() || string->name != string_row() || string->leaves_fence != FenceCause::none)
    return;
  const Live* value = find(string->live, dot);
  if (value == nullptr || value->is_head() || value->value.empty() || Decimal::parse(value->value)) return;
  if (is_divisible({replica, key}) && KeyState(replica, key, KeyState::to_describe).type() == Type::string &&
      !canary("appended_number_not_fenced"))
    string->leaves_fence = FenceCause::replacement;
}

// The parts remove nothing. They tell observers that the update deletes the key.
Delta evict_by_fence(const Replica& replica, KeyView key, const Dot& dot) {
  Delta update = KeyRows(replica, key).begin_delta(dot);
  update.parts.push_back({.name = header_row()});
  update.parts.push_back({.name = string_row(), .leaves_fence = FenceCause::replacement});
  return update;
}

Delta fence_range(const Replica& replica, KeyView key, uint8_t shift, const Dot& dot) {
  Delta update = KeyRows(replica, key).begin_delta(dot);
  KeyFence fence = new_key_fence(replica, key.database(), dot, FenceKind::range);
  fence.shift = shift;
  update.parts.push_back({.name = fence_row(), .key_fences = {fence}});
  return update;
}

// The version vector tells the receivers that the writer has had the fences which it has forgotten since.
void carry_key_fences(const Replica& replica, bool is_cache, Delta& update) {
  for (size_t i = 0; i <= update.more.size(); ++i) {
    std::vector<Part>& parts = i == 0 ? update.parts : update.more[i - 1].parts;
    if (!parts.empty() || std::ranges::count(update.packed, i, &PackedItems::section) > 0)
      carry_fences_in_section(replica, is_cache, update.dot(), update.section(i).key, parts);
  }
  if (std::ranges::find(update.contexts, replica.clock()) == update.contexts.end())
    update.contexts.push_back(replica.clock());
}

const Part* find_fence_part(const std::vector<Part>& parts) {
  const auto is_before = [](const Part& part) { return part.name.tag <= RowTag::total; };
  const auto behind = std::ranges::find_if_not(parts, is_before);
  return behind != parts.begin() && std::prev(behind)->name == fence_row() ? &*std::prev(behind) : nullptr;
}

bool leaves_key_fence(const std::vector<Part>& parts, const Dot& dot) {
  const Part* part = find_fence_part(parts);
  return part != nullptr && std::ranges::count(part->key_fences, dot, &KeyFence::dot) > 0;
}

bool erases_range(const Replica& replica, const Delta& update,
                  const std::function<bool(const KeyTest&)>& test) {
  return std::ranges::any_of(erased_ranges(replica, update), [&](const HashRange& range) {
    const auto contains = [&](KeyView other) {
      const KeyPlace place = replica.placement().place(other);
      return place.partition == replica.partition() &&
             HashRange::around(place.hash, range.shift, other.database()) == range;
    };
    return test(std::cref(contains));
  });
}

std::optional<std::vector<Key>> keys_in_erased_ranges(const Replica& replica, const Delta& update) {
  const std::vector<HashRange> ranges = erased_ranges(replica, update);
  if (ranges.empty()) return std::nullopt;
  std::vector<Key> keys;
  std::set<Bytes> listed;
  for (const auto& section : update.sections()) listed.emplace(KeyRows(replica, section.key).prefix());
  for (const HashRange& range : ranges)
    for (const Bytes& prefix : prefixes_in_range(replica, range)) {
      std::optional<Key> key = find_key(replica.rows(), prefix);
      if (key && is_in_ranges(*key) && listed.insert(prefix).second) keys.push_back(std::move(*key));
    }
  return keys;
}

std::vector<Bytes> prefixes_in_range(const Replica& replica, const HashRange& range) {
  const auto first_place_of = [&replica](uint64_t hash) {
    const auto head = key_head({replica.partition(), hash});
    return Bytes(head.data(), head.size());
  };
  const Bytes end =
      range.last() == UINT64_MAX ? partition_end(replica.partition()) : first_place_of(range.last() + 1);
  std::vector<Bytes> prefixes;
  for (Bytes from = first_place_of(range.first); !from.empty();) {
    replica.rows().skim(std::exchange(from, {}), end, [&](BytesView key, BytesView) {
      const std::optional<RowKeyParts> parts = parse_row_key(key);
      ensure(parts.has_value(), "the store holds row keys");
      if (parts->key.database() == range.database) prefixes.emplace_back(parts->prefix);
      from = key_end(parts->prefix);
      return false;
    });
  }
  return prefixes;
}

}  // namespace atolldb::crdt
