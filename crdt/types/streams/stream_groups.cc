// Reads a stream's groups, consumers and pending entries.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/replica.h"
#include "crdt/types/streams/stream.h"

namespace atolldb::crdt::streams {

namespace {

constexpr size_t kConsumerHashBytes = 8;
constexpr uint64_t kCountedLagMax = 1'000;

template <typename Kind>
std::optional<Kind> item_as(std::optional<Item>&& item) {
  return item ? std::optional(std::get<Kind>(std::move(*item))) : std::nullopt;
}

RowId row_of_sort_key(BytesView sort_key) {
  RowId row{};
  Bytes(sort_key).erase(sizeof(GroupNumber), kConsumerHashBytes).copy(row.data(), row.size());
  return row;
}

}  // namespace

Bytes sort_key_of(const Pending& pending) {
  const RowId row = positioned(pending.group, pending.id);
  return Bytes(row.data(), row.size())
      .insert(sizeof(GroupNumber), hashed_id(pending.consumer).data(), kConsumerHashBytes);
}

// -- Groups

std::vector<Group> Stream::groups() {
  std::vector<Group> all;
  walk_named(Group{}, kKindBytes, [&all](const Row& row) {
    if (auto one = item_as<Group>(item_in(row))) all.push_back(std::move(*one));
    return true;
  });
  for (Group& one : all) one = group(one.name).value_or(one);
  std::ranges::sort(all, {}, &Group::name);
  return all;
}

void Stream::rewind_to_unread(Group& group) const {
  for (auto& [lane, cursor] : group.cursors)
    for (const auto& [from, to] : std::exchange(cursor.holes, {}))
      if (from < cursor.to && has_entry(lane, from, to) && !canary("stream_copy_skips_holes"))
        cursor.to = from;
}

bool Stream::Progress::has_gaps_from(const Id& id) const {
  return length > 0 && std::max(first, id) <= totals.max_deleted;
}

// The counters tell how many entries were ever added up to an id only at the two ends of the stream.
std::optional<uint64_t> Stream::Progress::entries_up_to(const Id& id) const {
  if (totals.added == 0 || id == totals.last || (length == 0 && id < totals.last)) return totals.added;
  if (id > first || has_gaps_from(first)) return std::nullopt;
  return totals.added - std::min(length, totals.added) + (id == first ? 1 : 0);
}

// Late entries, and those that have returned, lie below the last delivered id. The counters then give only an
// estimate.
std::optional<int64_t> Stream::lag(const Group& group) {
  std::optional<Id> next;
  walk_unread(group, [&next](const FoundEntry& first) {
    next = first.id;
    return false;
  });
  const bool is_counted = has_several_lanes() || (next && *next <= group.last);
  const uint64_t counted = is_counted ? count_unread(group, kCountedLagMax) : 0;
  if (is_counted && counted < kCountedLagMax) return static_cast<int64_t>(counted);
  const Progress now = progress();
  const uint64_t added = now.totals.added;
  if (!next && group.last == now.totals.last && group.entries_read > added)
    return static_cast<int64_t>(added - *group.entries_read);
  if (!next) return 0;
  if (group.last < now.first) return static_cast<int64_t>(now.length);  // Trimmed entries do not count.
  const std::optional<uint64_t> read = group.entries_read && !now.has_gaps_from(group.last)
                                           ? group.entries_read
                                           : now.entries_up_to(group.last);
  if (!read) return std::nullopt;
  return static_cast<int64_t>(std::max(counted, std::min(now.length, added - std::min(*read, added))));
}

// -- Consumers

std::optional<Consumer> Stream::consumer(GroupNumber group, BytesView name) const {
  return item_as<Consumer>(item_like(Consumer{group, Bytes(name)}));
}

std::vector<Consumer> Stream::consumers(GroupNumber group, size_t at_most) const {
  std::vector<Consumer> all;
  walk_named(Consumer{group, {}}, kKindBytes + sizeof group, [&](const Row& row) {
    if (auto one = item_as<Consumer>(item_in(row))) all.push_back(std::move(*one));
    return all.size() < at_most;
  });
  std::ranges::sort(all, {}, &Consumer::name);
  return all;
}

// -- Pending entries

std::optional<Pending> Stream::pending(GroupNumber group, const Id& id) const {
  return check_id(id) ? item_as<Pending>(item_like(Pending{group, id})) : std::nullopt;
}

void Stream::walk_pending(GroupNumber group, const IdRange& range, bool descending,
                          const PendingVisitor& visit) const {
  const auto visit_row = [&](BytesView row_key, BytesView row) {
    std::optional<Pending> one = item_as<Pending>(item_in(decode_stored(name_in(row_key), row)));
    return !one || one->id > range.last || visit(std::move(*one));
  };
  if (range.first <= range.last)
    key_.walk_items_between(RowTag::stream_state, positioned(group, range.first),
                            positioned(group, range.last), descending, std::cref(visit_row));
}

// If the index cannot be used, or breaks on the way, the remaining rows of the whole group are searched.
void Stream::walk_pending_of(GroupNumber group, BytesView consumer, const IdRange& range,
                             const PendingVisitor& visit) const {
  std::optional<Id> next = range.first;
  const auto visit_own = [&](Pending&& one) {
    next = successor(one.id);
    return one.id <= range.last && (one.consumer != consumer || visit(std::move(one)));
  };
  if (const auto index = key_.sort_index(RowTag::stream_state)) {
    const Bytes last = sort_key_of({group, range.last, Bytes(consumer)});
    const auto visit_indexed = [&](BytesView sort_key) {
      if (sort_key > last) return false;
      std::optional<Pending> one = pending(group, id_in(row_of_sort_key(sort_key)));
      return !one || visit_own(std::move(*one));
    };
    const std::optional<uint64_t> rank = index->tree.rank(sort_key_of({group, range.first, Bytes(consumer)}));
    if (rank && index->tree.walk(*rank, false, std::cref(visit_indexed))) return;
    key_.note_broken_index();
  }
  if (next) walk_pending(group, {*next, range.last}, false, std::cref(visit_own));
}

// The index is searched twice for each consumer. Without an index, all rows of the group are counted.
std::map<Bytes, uint64_t> Stream::count_pending(GroupNumber group) const {
  std::map<Bytes, uint64_t> counts;
  if (const auto index = key_.sort_index(RowTag::stream_state)) {
    RowId row{};
    const auto take_one = [&row](BytesView sort_key) {
      row = row_of_sort_key(sort_key);
      return false;
    };
    std::optional<uint64_t> rank = index->tree.rank({positioned(group, {}).data(), sizeof group});
    while (rank && index->tree.walk(*rank, false, std::cref(take_one))) {
      if (*rank >= index->size || lane_or_group_in(row) != group) return counts;
      const std::optional<Pending> first = pending(group, id_in(row));
      if (!first) break;
      const std::optional<uint64_t> end =
          index->tree.rank(sort_key_of({group, kLastId, first->consumer}) + '\0');
      if (!end || *end <= *rank) break;
      counts[first->consumer] = *end - *rank;
      rank = end;
    }
    key_.note_broken_index();
    counts.clear();
  }
  walk_pending(group, {}, false, [&counts](Pending&& one) { return ++counts[one.consumer] > 0; });
  return counts;
}

}  // namespace atolldb::crdt::streams
