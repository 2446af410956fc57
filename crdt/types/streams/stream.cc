#include "crdt/types/streams/stream.h"

#include <algorithm>
#include <set>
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

// Returns 0 if runs tell all branches apart, which they cannot for additions from before format 14. Any other
// result changes whenever a branch grows.
uint64_t fork_in(const TopSiblings& all) {
  if (!has_branches(all) || canary("stream_fork_ignored")) return 0;
  uint64_t hash = 0, branches = 0;
  std::map<Id, std::set<uint64_t>> series_from;
  for (const auto& [top, l] : all) {
    if (!top.owner) continue;
    hash += Prng(Prng(top.last.ms).next() + top.last.seq).next();
    ++branches;
    if (top.run) series_from[top.run->from].insert(top.run->series);
  }
  return !series_from.empty() && series_from.begin()->second.size() == branches ? 0 : hash | 1U;
}

bool is_known(const Run& run, const SeenRuns& seen) {
  return seen.contains(run.series) ||
         std::ranges::any_of(run.ancestors, [&seen](const auto& one) { return seen.contains(one.first); });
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

// Returns the siblings that have the name of the winning one.
std::vector<Group> groups_in(const Row& row) {
  auto all = decoded_siblings<Group>(row);
  if (all.empty()) return {};
  const Bytes name = std::ranges::max_element(all, {}, [](const auto& one) {
                       return std::pair(one.second->hlc, one.second->dot);
                     })->first.name;
  std::vector<Group> siblings;
  for (auto& [group, l] : all) {
    if (group.generation == 0) group.generation = l->hlc.value;  // A put-back has written this sibling.
    if (group.name == name) siblings.push_back(std::move(group));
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
  if (std::holds_alternative<Group>(*item)) return merge_groups(groups_in(row));
  if (!std::holds_alternative<Top>(*item)) return item;
  TopSiblings all = decoded_siblings<Top>(row);
  return std::move(highest_top(all).first);
}

std::optional<Item> Stream::item_like(const Item& item) const {
  const std::optional<Row> row = key_.get(row_named(row_id_of(item)));
  return row ? item_in(*row) : std::nullopt;
}

void Stream::check_cursors(Group& sibling) {
  const auto is_here = [this](const Dot& dot) { return key_.clock().contains(dot); };
  const bool is_backed = !sibling.relies_on || std::ranges::all_of(*sibling.relies_on, is_here) ||
                         canary("stream_cursor_trusted");
  // A DEL can remove the branch that a cursor has read, so that a lost branch returns without a fork. If that
  // branch has additions without a run, the cursor counts only with evidence that it belongs to the branch.
  const auto fits_branch = [&](const HeldTop& held, const Cursor& cursor) {
    if (held.fork != 0) return !sibling.relies_on || held.fork == cursor.fork;
    const Top& top = held.top;
    const Id end_without_run = top.run ? top.run->from : top.last;
    if (!top.owner || end_without_run == Id{} || canary("stream_branch_trusted")) return true;
    if (!top.run && cursor.fork == fork_of(top.lane)) return true;
    bool may_be_restored = false;
    for (const HeldRun& run : runs()) {
      if (run.lane != top.lane) continue;
      if (!run.is_bare && !run.restorer && is_known(run, sibling.seen)) return true;
      may_be_restored |= run.from < cursor.to && cursor.to <= run.to;
    }
    if (cursor.to > end_without_run || may_be_restored) return false;
    return cursor.to == top.max_deleted ||
           has_entry(top.lane, predecessor(cursor.to).value_or(Id{}), cursor.to);
  };
  for (auto& [lane, cursor] : sibling.cursors) {
    if (!is_backed)
      for (const auto& [from, to] : cursor.borrowed) cursor.reopen(from, to);
    if (const HeldTop* held = find_top(lane); held != nullptr && !fits_branch(*held, cursor))
      cursor = {cursor.from, cursor.from};
    if (canary("stream_return_ignored")) continue;
    for (const HeldRun& run : runs())
      if (run.lane == lane) cursor.reopen(run.seen_up_to(sibling.seen), run.to);
  }
}

std::vector<Group> Stream::checked_siblings(const Row& row) {
  std::vector<Group> siblings = groups_in(row);
  for (Group& one : siblings) check_cursors(one);
  return siblings;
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
  const auto note_runs = [this](const TopSiblings& siblings) {
    for (const auto& [top, l] : siblings)
      if (top.run) runs_.push_back({*top.run, top.lane, l->dot, top.is_bare()});
    return true;
  };
  walk_named(Top{}, kKindBytes, [&](const Row& row) {
    TopSiblings siblings = decoded_siblings<Top>(row);
    if (siblings.empty()) return true;
    note_runs(siblings);
    const bool is_forked = has_branches(siblings);
    const uint64_t fork = fork_in(siblings);
    auto& [top, l] = highest_top(siblings);
    all.push_back({std::move(top), l->dot, is_forked, fork});
    return true;
  });
  if (key_.replica().passed() == 0) return all;
  // An entry can outlive its top, because each value has the TTL under which it was written.
  runs_.clear();
  const ReadTime::Rewound any_time(key_.replica().read_time());
  walk_named(Top{}, kKindBytes, [&](const Row& row) { return note_runs(decoded_siblings<Top>(row)); });
  return all;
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

// A single branch without a run is named by the actor that has written its top.
uint64_t Stream::fork_of(Lane lane) {
  const HeldTop* held = find_top(lane);
  if (held == nullptr) return 0;
  if (held->fork != 0 || held->top.run || !held->top.owner) return held->fork;
  return Prng(Prng(raw(held->dot.actor.node)).next() + rank_of(held->dot.actor)).next() | 1U;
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
