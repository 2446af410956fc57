// Writes the runs through which a group finds the entries that appear below its cursors.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/prng.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/placed_items.h"
#include "crdt/types/streams/stream_update.h"

namespace atolldb::crdt::streams {

namespace {

// A run names its latest ancestors, because groups in other regions may have read since their last update
// here. It names older ancestors for idle groups. A group that knows no ancestor reads the whole lane again.
constexpr size_t kRecentAncestors = 8, kAncestorsMax = 64;
// Once a lane has this many runs, a run of put-backs also continues across entries that the lane has.
constexpr ptrdiff_t kExactRunsMax = 16;

// Returns the top or group that a part of a put-back writes.
template <typename Kind>
std::optional<Kind> written_by(const Part& part) {
  if (part.name.tag != RowTag::stream_state || part.live.empty()) return std::nullopt;
  const std::optional<Item> item = decode_item(subject_of(part.name), part.live.front().value);
  return item && std::holds_alternative<Kind>(*item) ? std::optional(std::get<Kind>(*item)) : std::nullopt;
}

bool includes_run(const Run& run, const Run& other) {
  SeenRuns seen;
  run.add_to(seen);
  return other.seen_up_to(seen) >= other.to;
}

}  // namespace

uint64_t StreamUpdate::new_series(Lane lane) const {
  uint64_t hash = 0;
  for (const uint64_t number :
       {hlc_.value, uint64_t{raw(dot_.actor.node)}, rank_of(dot_.actor), uint64_t{lane}})
    hash = Prng(hash + number).next();
  return hash;
}

// The caller has checked the cursors against the same runs, so all their unread entries lie in holes.
void StreamUpdate::note_runs(Group& group) {
  group.seen.clear();
  for (auto& [lane, cursor] : group.cursors) {
    imply_missing_top(lane);
    cursor.fork = 0;
    for (const HeldRun& run : runs()) {
      if (run.lane != lane) continue;
      run.add_to(group.seen);
      if (run.is_implied) cursor.fork = Cursor::kKnowsImpliedRuns;
    }
  }
}

// -- Additions

// A coordinator cannot know whether its region has lost the end of the lane, so it always begins its own run.
void StreamUpdate::begin_run(HeldTop& held) {
  Top& top = held.top;
  if (!top.run) {
    const Id from = held.dot.counter == 0 ? Id{} : top.last;
    top.run = Run{new_series(top.lane), from, from};
    if (const HeldRun* implied = find_implied_run(held))
      top.run->ancestors.emplace_back(implied->series, from);
  } else if (!canary("stream_run_continued")) {
    top.run->ancestors.emplace_back(std::exchange(top.run->series, new_series(top.lane)), top.run->to);
    limit_ancestors(top.lane, *top.run);
  }
}

// An ancestor without entries is never needed, because a group that reads it again finds nothing.
void StreamUpdate::limit_ancestors(Lane lane, Run& run) const {
  auto& all = run.ancestors;
  std::erase_if(all, [&](const auto& one) { return !is_stored(lane, {}, one.second); });
  if (all.size() <= kRecentAncestors) return;
  std::set<uint64_t> needed;
  for (const auto& [series, id] : std::span(all).last(kRecentAncestors)) needed.insert(series);
  walk_named(Group{}, kKindBytes, [&](const Row& row) {
    for (const Live& l : row.live) {
      const SeenRuns seen = std::get<Group>(decode_item(row.subject, l.value).value_or(Group())).seen;
      const auto latest = std::find_if(all.rbegin(), all.rend(),
                                       [&seen](const auto& one) { return seen.contains(one.first); });
      if (latest != all.rend() && !canary("stream_ancestor_dropped")) needed.insert(latest->first);
    }
    return true;
  });
  std::erase_if(all, [&needed](const auto& one) { return !needed.contains(one.first); });
  if (all.size() > kAncestorsMax) all.erase(all.begin());
}

// Every other run stays for as long as its range has an entry. A top that XSETID has lowered must replace the
// siblings with a last id, so it gets a run that spans theirs, and that no group has seen.
void StreamUpdate::put_top(HeldTop&& held) {
  Top& top = held.top;
  if (const HeldRun* implied = top.run ? nullptr : find_implied_run(held))
    top.run = Run{implied->series, implied->from, implied->to};
  std::vector<Dot> kept;
  for (const HeldRun& other : runs()) {
    if (other.lane != top.lane || other.dot.counter == 0 || other.dot == held.dot) continue;
    if ((top.run && includes_run(*top.run, other)) || !is_stored(top.lane, other.from, other.to)) continue;
    if (top.owner || other.is_bare) {
      kept.push_back(other.dot);
    } else {
      const Run own = top.run.value_or(other);
      top.run = Run{new_series(top.lane), std::min(own.from, other.from), std::max(own.to, other.to)};
    }
  }
  if (top.run) top.run->restorer.reset();
  const Item item = std::move(top);
  put(item);
  keep_siblings(row_named(row_id_of(item)), kept);
}

// -- Put-backs

// Returns this coordinator's latest run of put-backs that can go on with the id `first`, if given, or
// nullptr.
const Stream::HeldRun* StreamUpdate::find_run_below(Lane lane, const std::optional<Id>& first) {
  const bool is_exact = std::ranges::count(runs(), lane, &HeldRun::lane) < kExactRunsMax;
  const auto found = std::find_if(runs().rbegin(), runs().rend(), [&](const HeldRun& run) {
    return run.lane == lane && run.is_bare && can_follow(run.dot) && (!first || run.to < *first) &&
           !(is_exact && first && has_entry(lane, run.to, *first));
  });
  return found != runs().rend() ? &*found : nullptr;
}

// A row takes one value from each update or draft, so the piece's own top takes the run over.
void StreamUpdate::announce_lane(Delta& put_back, Lane lane, const std::optional<IdRange>& added) {
  const HeldRun* before = find_run_below(lane, added ? std::optional(added->first) : std::nullopt);
  if (added ? canary("stream_put_back_silent") && find_top(lane) == nullptr : before == nullptr) return;
  const RowName name = row_named(row_id_of(Top{lane}));
  auto part = std::ranges::lower_bound(put_back.parts, name, {}, &Part::name);
  if (part == put_back.parts.end() || part->name != name) part = put_back.parts.insert(part, {.name = name});
  Run run;
  if (added) {
    run.series = new_series(lane);
    run.from = predecessor(added->first).value_or(Id{});
    run.to = added->last;
  }
  if (before != nullptr) {
    run.series = before->series;
    run.from = before->from;
    run.to = std::max(before->to, run.to);
    put_back.after.insert(before->dot);
    part->extra.insert(before->dot);
  }
  for (const HeldRun& other : runs())
    if (other.lane == lane && other.is_bare && !is_stored(lane, other.from, other.to))
      part->extra.insert(other.dot);
  if (replica_.origin().regions > 1) run.restorer = replica_.origin().region;
  runs().push_back({run, lane});
  if (std::optional<Top> top = written_by<Top>(*part)) {
    top->run = run;
    part->live.front().value = value_of(*top);
    return;
  }
  // The lowest timestamp keeps a bare top from being the row's winning value.
  part->live = {{.dot = dot_, .hlc = Hlc{1}, .value = value_of(Top{.lane = lane, .run = run})}};
  part->subject = subject_of(name);
}

// The groups of a backup follow its entries, and their cursors count for those entries.
void StreamUpdate::announce(Delta& put_back, bool replaces, const std::vector<PieceItem>& saved) {
  if (replaces) tops_.emplace();  // The present tops and their runs are about to go.
  std::map<Lane, std::optional<IdRange>> added;
  for (const Part& part : put_back.parts) {
    if (const std::optional<Top> top = written_by<Top>(part)) added.try_emplace(top->lane);
    if (part.name.tag != RowTag::entry || part.live.empty()) continue;
    std::optional<IdRange>& range = added[lane_or_group_in(part.name.id)];
    const Id id = id_in(part.name.id);
    range = IdRange{range ? range->first : id, id};
  }
  // The present cursors are read first, because the new runs would reopen the entries between the added ones.
  std::vector<std::pair<Group, Group>> known;
  for (const PieceItem& item : saved) {
    if (replaces || item.values.empty()) continue;
    const std::optional<Item> decoded = decode_item(item.name, item.values.front().value);
    if (const Group* then = decoded ? std::get_if<Group>(&*decoded) : nullptr)
      if (std::optional<Group> now = group(then->name)) known.emplace_back(std::move(*now), *then);
  }
  for (const auto& [lane, range] : added) announce_lane(put_back, lane, range);
  for (Part& part : put_back.parts)
    if (std::optional<Group> restored = written_by<Group>(part)) {
      note_runs(*restored);
      if (!restored->seen.empty()) restored->relies_on.emplace();
      part.live.front().value = value_of(*restored);
    }
  for (auto& [now, then] : known) pass_restored(std::move(now), then, put_back);
  if (parts_.empty()) return;
  for (auto& [name, part] : parts_) put_back.parts.push_back(std::move(part));
  sort_parts(put_back.parts);
  put_back.after.join(after_);
}

}  // namespace atolldb::crdt::streams
