// Positions a group, and moves its cursors over the entries that it delivers.
#include <algorithm>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/base/causes.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/placed_items.h"
#include "crdt/types/streams/stream_update.h"

namespace atolldb::crdt::streams {

namespace {

constexpr size_t kBorrowedRangesMax = 8;
// Each hole costs every read of its group one seek.
constexpr size_t kHolesMax = 16;

// Returns about how many milliseconds lie between two ids. Requires: `low` is below `high`.
double time_between(const Id& low, const Id& high) {
  return low.ms < high.ms ? static_cast<double>(high.ms - low.ms)
                          : static_cast<double>(high.seq - low.seq) / 1e6;
}

// Closes the gaps that are shortest for their age, because other regions mostly lack recent deliveries.
void limit_borrowed(IdRanges& ranges) {
  while (ranges.size() > kBorrowedRangesMax) {
    std::vector<std::tuple<double, Id, Id>> gaps;
    for (auto low = ranges.begin(), high = std::next(low); high != ranges.end(); low = high++)
      gaps.emplace_back(
          time_between(low->second, high->first) / time_between(high->first, ranges.rbegin()->second),
          low->second, high->first);
    const auto [share, from, to] = std::ranges::min(gaps);
    add_range(ranges, from, to);
  }
}

}  // namespace

// -- The group's row

// An id is borrowed if the group had delivered it before this update, but not in this region.
void StreamUpdate::note_borrowed(Group& group, const Row& row) {
  const std::vector<Group> siblings = checked_siblings(row);
  for (auto& [lane, cursor] : group.cursors) {
    IdRanges own;
    for (const Group& one : siblings) {
      if (one.generation != group.generation) continue;
      Cursor before = one.cursor(lane);
      for (const auto& [from, to] : before.delivered()) add_range(cursor.borrowed, from, to);
      if ((one.writer && one.writer != group.writer) || canary("stream_doubts_all")) continue;
      for (const auto& [from, to] : before.borrowed) before.reopen(from, to);
      for (const auto& [from, to] : before.delivered()) add_range(own, from, to);
    }
    for (const auto& [from, to] : own) remove_range(cursor.borrowed, from, to);
    limit_borrowed(cursor.borrowed);
  }
}

// An XDEL writes its region's top. Returns whether another region may have deleted an entry behind `id`.
bool StreamUpdate::has_deleted_behind(const HeldTop& held, const Id& id) const {
  const Origin& origin = replica_.origin();
  return held.top.max_deleted > id && held.top.owner.value_or(origin.region) != origin.region &&
         key_.clock().contains(held.dot) && !canary("stream_deletion_trusted");
}

// Returns updates that follow all XDELs of borrowed ids in other regions.
std::vector<Dot> StreamUpdate::deletions_behind(const Group& group) {
  Id lowest = kLastId;
  for (const auto& [lane, cursor] : group.cursors)
    if (!cursor.borrowed.empty()) lowest = std::min(lowest, cursor.borrowed.begin()->first);
  std::vector<Dot> dots;
  for (const HeldTop& held : tops())
    if (has_deleted_behind(held, lowest)) dots.push_back(held.dot);
  return dots;
}

// If a cursor overtook this region's earlier deliveries, their pending entries could be lost with the region.
// The deliveries of other regions are not followed. Their siblings stay instead, so that a replica that lacks
// those deliveries repeats only the borrowed ids that its own siblings do not cover.
void StreamUpdate::put_group(Group&& group, bool is_delivery) {
  const Origin& origin = replica_.origin();
  const RowName name = row_named(row_id_of(Group{group.name}));
  const Row row = key_.get(name).value_or(Row());
  std::vector<Dot> kept;
  bool has_relied = false;
  for (const Live& l : row.live) {
    const Group before = std::get<Group>(decode_item(row.subject, l.value).value_or(Group()));
    if (before.writer == origin.region) follow(l.dot);
    if (!is_delivery) continue;
    has_relied |= before.relies_on && !before.relies_on->empty();
    if (before.writer && before.writer != origin.region && key_.clock().contains(l.dot))
      kept.push_back(l.dot);
  }
  group.writer = origin.region;
  if (has_relied || !kept.empty()) note_borrowed(group, row);
  note_runs(group);
  group.relies_on = deletions_behind(group);
  group.relies_on->insert(group.relies_on->end(), kept.begin(), kept.end());
  put(std::move(group));
  keep_siblings(name, kept);
}

Status StreamUpdate::start_group(BytesView name, std::optional<Id> id, std::optional<uint64_t> entries_read) {
  Group started{Bytes(name), id.value_or(Id{}), id ? *id : totals().last, entries_read, {}, hlc_.value};
  if (const std::optional<Item> before = item_like(started)) {
    if (std::get<Group>(*before).name != name)
      return {
          cause::kNotOffered,
          "NOTOFFERED the name of another group of this stream has the same hash; choose a different name"};
    started.generation = std::max(started.generation, std::get<Group>(*before).generation + 1);
  }
  const auto start_behind = [&started](const FoundEntry& last) {
    started.cursors[last.lane()] = {last.id, last.id};
    return false;
  };
  if (!id)
    for (const auto& [lane, first] : lanes()) walk_lane(lane, {}, true, start_behind);
  put_group(std::move(started), false);
  return ok();
}

// -- Cursors

// Another region's XDEL may have emptied the gap, and can still be lost with that region.
void StreamUpdate::close_gap(Cursor& cursor, const Id& from, const Id& to) {
  if (std::ranges::none_of(tops(), [&](const HeldTop& held) { return has_deleted_behind(held, from); }))
    return;
  add_range(cursor.borrowed, from, to);
  limit_borrowed(cursor.borrowed);
}

// Only empty holes are closed, because a run reopens them when an entry arrives. The holes at the head of the
// lane and of each run stay. Surplus holes with expired entries last until those entries are removed.
void StreamUpdate::limit_holes(Lane lane, Cursor& cursor) {
  auto hole = cursor.holes.upper_bound(cursor.from);
  while (cursor.holes.size() > kHolesMax + 1 && hole != cursor.holes.end()) {
    const auto is_above = [&](const HeldRun& run) { return run.lane == lane && run.from == hole->second; };
    const bool has_rows = canary("stream_hole_closed") ? has_entry(lane, hole->first, hole->second)
                                                       : is_stored(lane, hole->first, hole->second);
    if (has_rows || std::ranges::any_of(runs(), is_above)) {
      ++hole;
    } else {
      close_gap(cursor, hole->first, hole->second);
      hole = cursor.holes.erase(hole);
    }
  }
}

// The gap below a delivered entry remains a hole if entries can appear there although their run has arrived.
// Expired entries can, and so can trimmed entries below a lane's first entry, if the trim is lost.
void StreamUpdate::pass_entry(Cursor& cursor, const FoundEntry& entry) {
  const Id id = entry.id, below = predecessor(id).value_or(Id{});
  Id gap_from = cursor.to;
  if (auto hole = cursor.holes.lower_bound(id); hole != cursor.holes.begin() && id <= (--hole)->second) {
    gap_from = hole->first;
    remove_range(cursor.holes, gap_from, id);
  }
  cursor.to = std::max(cursor.to, id);
  if (canary("stream_holes_forgotten")) return;
  if (id == lanes().at(entry.lane())) return cursor.reopen(cursor.from, below);
  if (gap_from >= below) return;
  if (replica_.passed() != 0 && is_stored(entry.lane(), gap_from, below))
    cursor.reopen(gap_from, below);
  else
    close_gap(cursor, gap_from, below);
}

// Counts the entries that a put-back adds as delivered if the backup's group has passed them (rule 70). All
// other entries keep their state, so a put-back neither undoes a rewind nor hides an entry that the backup
// lacks.
void StreamUpdate::pass_restored(Group&& group, const Group& saved, const Delta& put_back) {
  if (canary("stream_put_back_repeats")) return;
  for (auto& [lane, cursor] : group.cursors) cursor.borrowed.clear();
  // Holes are limited first, because those for the entries of this update would still look empty.
  for (auto& [lane, cursor] : group.cursors) limit_holes(lane, cursor);
  std::map<Lane, Id> previous;
  for (const Part& part : put_back.parts) {
    if (part.name.tag != RowTag::entry || part.live.empty()) continue;
    const Lane lane = lane_or_group_in(part.name.id);
    const Id id = id_in(part.name.id);
    Cursor& cursor = group.cursors.try_emplace(lane, Cursor{group.start, group.start}).first->second;
    // Neighbouring entries form one range.
    Id from = predecessor(id).value_or(Id{});
    if (previous.contains(lane) && !is_stored(lane, previous[lane], from)) from = previous[lane];
    previous[lane] = id;
    if (id > saved.cursor(lane).to) {
      cursor.reopen(from, id);
      continue;
    }
    if (id > cursor.to) {
      cursor.reopen(std::exchange(cursor.to, id), from);
      group.last = std::max(group.last, id);
      if (group.entries_read) ++*group.entries_read;
    }
    remove_range(cursor.holes, from, id);
  }
  if (previous.empty()) return;
  follow_own_tops();
  put_group(std::move(group), true);
}

void StreamUpdate::deliver(Group group, BytesView consumer, bool stays_pending, const EntryVisitor& visit) {
  std::vector<FoundEntry> delivered;
  walk_unread(group, [&](const FoundEntry& entry) {
    delivered.push_back({.name = entry.name, .id = entry.id, .dot = entry.dot});
    return visit(entry);
  });
  if (delivered.empty()) return;
  const GroupNumber number = group_number(group.name);
  const Top sum = sum_of_tops();
  // A trim may have removed entries that the group has not read, and so has not counted.
  if (!has_several_lanes() && group.last < lanes().begin()->second) group.entries_read.reset();
  const bool may_have_gaps = sum.max_deleted >= std::min(group.last, delivered.front().id);
  const Progress before = may_have_gaps || !group.entries_read ? progress() : Progress{};
  for (auto& [lane, cursor] : group.cursors) cursor.borrowed.clear();
  for (const FoundEntry& entry : delivered) {
    Cursor& cursor = group.cursors.try_emplace(entry.lane(), Cursor{group.start, group.start}).first->second;
    pass_entry(cursor, entry);
    const bool is_counted =
        entry.id > group.last || has_several_lanes();  // A returned entry has counted before.
    const bool has_gaps = before.has_gaps_from(std::min(group.last, entry.id));
    group.last = std::max(group.last, entry.id);
    if (is_counted)
      group.entries_read =
          group.entries_read && !has_gaps ? *group.entries_read + 1 : before.entries_up_to(entry.id);
    if (stays_pending) add_pending({number, entry.id, Bytes(consumer), now_ms(), 1}, entry);
  }
  for (auto& [lane, cursor] : group.cursors) limit_holes(lane, cursor);
  // Concurrent reads in several regions make the count drift, so it is corrected whenever the group catches
  // up.
  if (has_several_lanes() ? count_unread(group, 1) == 0 : delivered.back().id == sum.last)
    group.entries_read = sum.added;
  follow_own_tops();
  put(Consumer{number, Bytes(consumer), now_ms()});
  put_group(std::move(group), true);
}

}  // namespace atolldb::crdt::streams
