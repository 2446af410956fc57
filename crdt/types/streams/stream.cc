#include "crdt/types/streams/stream.h"

#include <algorithm>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/base/prng.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/placed_items.h"

namespace atolldb::crdt::streams {

namespace {

template <typename Kind>
std::vector<std::pair<Kind, const Live*>> decoded_siblings(const Row& row) {
  std::vector<std::pair<Kind, const Live*>> out;
  for (const Live& l : row.live)
    if (auto item = decode_item(row.subject, l.value)) out.emplace_back(std::get<Kind>(std::move(*item)), &l);
  return out;
}

using TopSiblings = std::vector<std::pair<Top, const Live*>>;

// A top has siblings only after a fork, a put-back, or an XSETID in a region that does not own the lane.
// Requires: there is a sibling.
TopSiblings::value_type& highest_top(TopSiblings& all) {
  return *std::ranges::max_element(all, {}, [](const auto& one) {
    return std::tuple(one.first.last, one.first.owner.has_value(), one.second->hlc);
  });
}

// A region that has lost the end of its lane goes on from an older top. When another region returns the lost
// writes, the top has two siblings with an owner.
bool has_branches(const TopSiblings& all) {
  return std::ranges::count_if(all, [](const auto& one) { return one.first.owner.has_value(); }) > 1;
}

// The additions of one actor to a lane arrive in order, like those of a run.
uint64_t implied_series(Lane lane, const Dot& dot) {
  return Prng(Prng(Prng(lane).next() + raw(dot.actor.node)).next() + rank_of(dot.actor)).next();
}

// The merged cursor begins where the earliest one does, and ends before the first id that no sibling has
// passed. The deliveries of an older generation do not count, because a rewind asks for them again.
Cursor merge_cursors(const std::vector<Group>& siblings, uint64_t generation, Lane lane) {
  std::vector<Cursor> cursors;
  for (const Group& one : siblings) {
    Cursor& cursor = cursors.emplace_back(one.cursor(lane));
    if (one.generation != generation && !canary("stream_rewind_undone")) cursor = {cursor.to, cursor.to};
  }
  std::ranges::sort(cursors, {}, &Cursor::from);
  if (canary("stream_cursors_span_gaps"))
    return {cursors.front().from, std::ranges::max(cursors, {}, &Cursor::to).to};
  Cursor merged{cursors.front().from, cursors.front().to};
  for (const Cursor& next : cursors)
    if (next.from <= merged.to) merged.to = std::max(merged.to, next.to);
  merged.reopen(merged.from, merged.to);
  for (const Cursor& cursor : cursors)
    for (const auto& [from, to] : cursor.delivered()) remove_range(merged.holes, from, to);
  return merged;
}

// Returns the siblings that have the name of the winning one. Each passes through `check` with its dot.
template <typename Check>
std::vector<Group> groups_in(const Row& row, const Check& check) {
  auto all = decoded_siblings<Group>(row);
  if (all.empty()) return {};
  const Bytes name = std::ranges::max_element(all, {}, [](const auto& one) {
                       return std::pair(one.second->hlc, one.second->dot);
                     })->first.name;
  std::vector<Group> siblings;
  for (auto& [group, l] : all) {
    if (group.generation == 0) group.generation = l->hlc.value;  // A put-back has written this sibling.
    if (group.name == name) check(siblings.emplace_back(std::move(group)), l->dot);
  }
  return siblings;
}

// Requires: there is a sibling.
Group merge_groups(std::vector<Group>&& siblings) {
  if (siblings.size() == 1) return std::move(siblings.front());
  Group merged = *std::ranges::max_element(
      siblings, {}, [](const Group& one) { return std::tuple(one.generation, one.last, one.entries_read); });
  for (const Group& one : siblings) {
    merged.start = std::min(merged.start, one.start);
    for (const auto& [lane, cursor] : one.cursors)
      merged.cursors[lane] = merge_cursors(siblings, merged.generation, lane);
  }
  return merged;
}

}  // namespace

std::optional<Item> item_in(const Row& row) {
  if (row.live.empty()) return std::nullopt;
  std::optional<Item> item = decode_item(row.subject, register_of(row).winner->value);
  if (!item) return item;
  if (std::holds_alternative<Group>(*item))
    return merge_groups(groups_in(row, [](const Group&, const Dot&) {}));
  if (!std::holds_alternative<Top>(*item)) return item;
  TopSiblings all = decoded_siblings<Top>(row);
  return std::move(highest_top(all).first);
}

std::optional<Item> Stream::item_like(const Item& item) const {
  const std::optional<Row> row = key_.get(row_named(row_id_of(item)));
  return row ? item_in(*row) : std::nullopt;
}

// An older version has written the cursor, and recorded no implied runs. The cursor may belong to another
// branch, which a DEL has removed together with the lane's beginning. That cannot be the case if the stream
// still has all its entries, or if the cursor's writer has added the entries itself.
bool Stream::has_read_same_branch(const HeldRun& implied, const Cursor& cursor, const Dot& written) {
  if (canary("stream_branch_trusted")) return true;
  const HeldTop* held = find_top(implied.lane);
  if (cursor.fork != 0 || held == nullptr || !held->top.owner || cursor.to > implied.to) return false;
  const auto is_other = [&](const HeldRun& run) { return run.lane == implied.lane && run.dot != held->dot; };
  if (std::ranges::any_of(runs(), is_other)) return false;
  const auto has_added = [&](bool of_last) {
    const auto entry = end_of_lane(implied.lane, implied.to, of_last);
    return entry && entry->second.actor == written.actor;
  };
  return (has_added(false) && has_added(true)) || length() == sum_of_tops().added;
}

void Stream::check_cursors(Group& sibling, const Dot& written) {
  const auto is_here = [this](const Dot& dot) { return key_.clock().contains(dot); };
  const bool is_backed = !sibling.relies_on || std::ranges::all_of(*sibling.relies_on, is_here) ||
                         canary("stream_cursor_trusted");
  for (auto& [lane, cursor] : sibling.cursors) {
    if (!is_backed)
      for (const auto& [from, to] : cursor.borrowed) cursor.reopen(from, to);
    imply_missing_top(lane);
    if (canary("stream_return_ignored")) continue;
    for (const HeldRun& run : runs()) {
      if (run.lane != lane) continue;
      const Id seen = run.seen_up_to(sibling.seen);
      if (seen < run.to && !(run.is_implied && has_read_same_branch(run, cursor, written)))
        cursor.reopen(seen, run.to);
    }
  }
}

std::vector<Group> Stream::checked_siblings(const Row& row) {
  return groups_in(row, [this](Group& one, const Dot& dot) { check_cursors(one, dot); });
}

std::optional<Group> Stream::group(BytesView name) {
  std::vector<Group> siblings =
      checked_siblings(key_.get(row_named(row_id_of(Group{Bytes(name)}))).value_or(Row()));
  if (siblings.empty() || siblings.front().name != name) return std::nullopt;
  return merge_groups(std::move(siblings));
}

void Stream::walk_named(const Item& like, size_t bytes, const std::function<bool(const Row&)>& visit) const {
  RowId first = row_id_of(like), last = first;
  std::fill(first.begin() + bytes, first.end(), '\0');
  std::fill(last.begin() + bytes, last.end(), '\xff');
  const auto decode = [&](BytesView row_key, BytesView row) {
    return visit(decode_stored(name_in(row_key), row));
  };
  if (exists() || (key_.type() == Type::none && key_.has_item_rows()))
    key_.walk_items_between(RowTag::stream_state, first, last, false, std::cref(decode));
}

// -- Lanes

std::vector<Stream::HeldTop>& Stream::tops() {
  if (tops_) return *tops_;
  std::vector<HeldTop>& all = tops_.emplace();
  std::vector<std::pair<Top, Dot>> incomplete;  // These siblings have no run that begins with the lane.
  const auto note_runs = [&](const TopSiblings& siblings) {
    for (const auto& [top, l] : siblings) {
      if (top.run) runs_.push_back({*top.run, top.lane, l->dot, top.is_bare()});
      if (!top.run || top.run->from != Id{}) incomplete.emplace_back(top, l->dot);
    }
    return true;
  };
  walk_named(Top{}, kKindBytes, [&](const Row& row) {
    TopSiblings siblings = decoded_siblings<Top>(row);
    if (siblings.empty()) return true;
    note_runs(siblings);
    const bool is_forked = has_branches(siblings);
    auto& [top, l] = highest_top(siblings);
    all.push_back({std::move(top), l->dot, is_forked});
    return true;
  });
  if (key_.replica().passed() != 0) {
    // An entry can outlive its top, because each value has the TTL under which it was written.
    runs_.clear();
    incomplete.clear();
    const ReadTime::Rewound any_time(key_.replica().read_time());
    walk_named(Top{}, kKindBytes, [&](const Row& row) { return note_runs(decoded_siblings<Top>(row)); });
  }
  for (const auto& [top, dot] : incomplete) imply_run(top, dot);
  return all;
}

// A top without an owner comes from a put-back, whose entries have runs, or from an XSETID. An XSETID may
// have joined branches or lowered the top below an expired entry, so its dot names a run that spans all ids.
void Stream::imply_run(const Top& top, const Dot& dot) {
  if (top.lane == kImportedLane || top.is_bare() || (top.run && top.run->restorer)) return;
  Run run{implied_series(top.lane, dot), {}, top.last};
  if (top.run)
    run = {top.run->series, {}, top.run->from, top.run->ancestors};
  else if (!top.owner)
    run = {Prng(run.series + dot.counter).next(), {}, kLastId};
  if (top.owner || (has_unrestored_entry(top.lane, run.to) && !canary("stream_fork_ignored")))
    runs_.push_back({std::move(run), top.lane, dot, false, true});
}

void Stream::imply_missing_top(Lane lane) {
  const auto is_of_top = [lane](const HeldRun& run) { return run.lane == lane && !run.is_bare; };
  if (lane == kImportedLane || std::ranges::any_of(runs(), is_of_top) || !has_unrestored_entry(lane, kLastId))
    return;
  if (const auto last = end_of_lane(lane, kLastId, true))
    runs_.push_back({{implied_series(lane, last->second), {}, last->first}, lane, {}, false, true});
}

// Returns whether a stored entry lies outside the runs of put-backs.
bool Stream::has_unrestored_entry(Lane lane, const Id& up_to) const {
  IdRanges gaps{{Id{}, up_to}};
  for (const HeldRun& run : runs_)
    if (run.lane == lane && (run.is_bare || run.restorer)) remove_range(gaps, run.from, run.to);
  const ReadTime::Rewound any_time(key_.replica().read_time());
  return std::ranges::any_of(gaps, [&](const auto& gap) { return has_entry(lane, gap.first, gap.second); });
}

std::optional<std::pair<Id, Dot>> Stream::end_of_lane(Lane lane, const Id& up_to, bool of_last) const {
  std::optional<std::pair<Id, Dot>> found;
  walk_lane(lane, {{}, up_to}, of_last, [&found](const FoundEntry& entry) {
    found.emplace(entry.id, entry.dot);
    return false;
  });
  return found;
}

std::vector<Stream::HeldRun>& Stream::runs() {
  tops();
  return runs_;
}

Top Stream::sum_of_tops() {
  Top sum;
  for (const HeldTop& held : tops()) sum.include(held.top);
  return sum;
}

const Stream::HeldTop* Stream::find_top(Lane lane) {
  const auto held = std::ranges::find(tops(), lane, [](const HeldTop& one) { return one.top.lane; });
  return held != tops().end() ? &*held : nullptr;
}

const Stream::HeldRun* Stream::find_implied_run(const HeldTop& held) {
  const auto found = std::ranges::find_if(runs(), [&held](const HeldRun& run) {
    return run.is_implied && run.lane == held.top.lane && run.dot == held.dot;
  });
  return found != runs().end() ? &*found : nullptr;
}

Top Stream::totals() {
  Top sum = sum_of_tops();
  sum.last = std::max(sum.last, end_id(true));
  return sum;
}

// A lane may have lost its top, so the entries themselves are searched, with one seek for each lane.
const std::map<Lane, Id>& Stream::lanes() {
  if (lanes_) return *lanes_;
  std::map<Lane, Id>& all = lanes_.emplace();
  Lane next = 0;
  const auto note_first = [&](BytesView row_key, BytesView row) {
    if (!holds_live(row)) return true;
    const RowId id = name_in(row_key).id;
    all.emplace(lane_or_group_in(id), id_in(id));
    next = lane_or_group_in(id) + 1;
    return false;
  };
  while (exists() && next <= kLastLane)
    key_.walk_items_between(RowTag::entry, positioned(std::exchange(next, kLastLane + 1), {}),
                            positioned(kLastLane, kLastId), false, std::cref(note_first));
  return all;
}

void Stream::walk_lane(Lane lane, const IdRange& range, bool descending, const EntryVisitor& visit) const {
  const auto visit_row = [&](BytesView row_key, BytesView row) {
    const RowName name = name_in(row_key);
    const Id id = id_in(name.id);
    const std::optional<Winner> winner = winner_in(row);
    return !winner || id > range.last || visit({name, row, id, winner->value, winner->dot});
  };
  if (range.first <= range.last)
    key_.walk_items_between(RowTag::entry, positioned(lane, range.first), positioned(lane, range.last),
                            descending, std::cref(visit_row));
}

bool Stream::has_entry(Lane lane, const Id& behind, const Id& up_to) const {
  bool found = false;
  walk_lane(lane, {behind, up_to}, false, [&](const FoundEntry& entry) {
    found = entry.id > behind;
    return !found;
  });
  return found;
}

// The leading head is read until it passes another.
void Stream::merge_lanes(Heads heads, bool descending, const EntryVisitor& visit) const {
  const auto is_behind = [descending](const auto& a, const auto& b) { return descending ? a < b : b < a; };
  bool goes_on = true;
  Id end;
  const auto visit_leading = [&](const FoundEntry& entry) {
    const std::pair place(entry.id, entry.lane());
    if (heads.empty() || !is_behind(place, heads.back().next)) return goes_on = visit(entry);
    heads.push_back({place, end});
    return false;
  };
  while (goes_on && !heads.empty()) {
    std::ranges::sort(heads, is_behind, &Head::next);
    const auto [head, lane] = heads.back().next;
    end = heads.back().end;
    heads.pop_back();
    walk_lane(lane, descending ? IdRange{end, head} : IdRange{head, end}, descending,
              std::cref(visit_leading));
  }
}

void Stream::walk(const IdRange& range, bool descending, const EntryVisitor& visit) {
  Heads heads;
  for (const auto& [lane, first] : lanes())
    heads.push_back(descending ? Head{{range.last, lane}, range.first}
                               : Head{{std::max(first, range.first), lane}, range.last});
  merge_lanes(std::move(heads), descending, visit);
}

void Stream::walk_unread(const Group& group, const EntryVisitor& visit) {
  Heads heads;
  for (const auto& [lane, first] : lanes()) {
    Cursor cursor = canary("stream_has_one_cursor") ? Cursor{{}, group.last} : group.cursor(lane);
    cursor.holes.emplace(cursor.to, kLastId);
    for (const auto& [from, to] : cursor.holes)
      if (const auto next = successor(from); next && first <= to)
        heads.push_back({{std::max(first, *next), lane}, to});
  }
  merge_lanes(std::move(heads), false, visit);
}

uint64_t Stream::count_unread(const Group& group, uint64_t at_most) {
  if (canary("stream_wakes_by_last_id") && end_id(true) <= group.last) return 0;
  uint64_t count = 0;
  walk_unread(group, [&](const FoundEntry&) { return ++count < at_most; });
  return count;
}

Id Stream::end_id(bool of_last) {
  Id id;
  walk({}, of_last, [&id](const FoundEntry& entry) {
    id = entry.id;
    return false;
  });
  return id;
}

}  // namespace atolldb::crdt::streams
