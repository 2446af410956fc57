#include "crdt/types/streams/stream_update.h"

#include <algorithm>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/base/prng.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/placed_items.h"

namespace atolldb::crdt::streams {

namespace {

// An approximate trim removes whole blocks, which have about the size of the nodes of a stream in Redis.
constexpr uint64_t kBlockEntriesMax = 100, kBlockBytes = 4'096;

constexpr size_t kBorrowedRangesMax = 8;
// Each hole costs every read of its group one seek.
constexpr size_t kHolesMax = 16;
// Once a lane has this many returns, a series of put-backs also continues across entries that the lane has.
constexpr size_t kExactReturnsMax = 16;

// With several regions, the last decimal digits of a generated sequence are the region's number, so generated
// ids never collide. Returns the first such id from `least` on, unless its millisecond has none.
std::optional<Id> first_id_of(const Origin& origin, const Id& least) {
  uint64_t step = origin.regions > 1 ? 100 : 1;
  while (step < origin.regions) step *= 10;
  const Id id{least.ms, least.seq + (raw(origin.region) + step - least.seq % step) % step};
  return id >= least && check_id(id) ? std::optional(id) : std::nullopt;
}

// Closes the oldest hole below `id`, except for those at the head of the lane and below a return.
void close_oldest_hole(Cursor& cursor, const Id& id, const std::map<Dot, Return>& returns) {
  const auto oldest = std::ranges::find_if(cursor.holes, [&](const auto& hole) {
    return hole.first > cursor.from && hole.second < id &&
           std::ranges::none_of(returns, [&](const auto& one) { return one.second.from == hole.second; });
  });
  if (oldest != cursor.holes.end()) cursor.holes.erase(oldest);
}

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

// -- Rows

void StreamUpdate::put(const Item& item) {
  const RowName name = row_named(row_id_of(item));
  const std::optional<Row> row = name.tag == RowTag::entry ? std::nullopt : key_.get(name);
  Part& part = parts_[name] = row ? key_.seen_item(name, *row) : Part{.name = name};
  part.live.push_back({.dot = dot_, .hlc = hlc_, .value = value_of(item)});
  part.subject = subject_of(name);
}

void StreamUpdate::keep_siblings(const RowName& name, const std::vector<Dot>& kept) {
  if (kept.empty()) return;
  const Row row = key_.get(name).value_or(Row());
  Part& part = parts_[name];
  part.context = Part::kNoContext;
  DotSet staying;
  for (const Dot& dot : kept) staying.insert(dot);
  for (const Live& l : row.live) part.extra.insert(l.dot);
  part.extra.subtract(staying);
}

bool StreamUpdate::remove_row(const RowName& name, const Row& row) {
  return parts_.insert_or_assign(name, key_.seen_item(name, row)).second;
}

bool StreamUpdate::remove(const Item& item) {
  const RowName name = row_named(row_id_of(item));
  return remove_row(name, key_.get(name).value_or(Row()));
}

// Only updates of this region are followed, so that no region waits for a third one.
void StreamUpdate::follow(const Dot& earlier) {
  if (earlier.counter != 0 && key_.clock().contains(earlier) && !canary(Canary::stream_in_any_order))
    after_.insert(earlier);
}

Mutation StreamUpdate::finish(Mutation&& result) {
  if (added_) put(std::move(*added_));
  if (tops_)
    for (const HeldTop& held : *tops_)
      if (held.is_changed) put_top(held);
  if (parts_.empty()) return std::move(result);
  Delta& delta = result.delta.emplace(key_.begin_delta(dot_));
  delta.contexts.push_back(key_.clock());
  delta.after = std::move(after_);
  delta.parts.reserve(parts_.size());
  for (auto& [name, part] : parts_) delta.parts.push_back(std::move(part));
  replica_.remember(std::move(key_));
  return std::move(result);
}

// -- Lanes

// A return stays for as long as its range has an entry.
void StreamUpdate::put_top(const HeldTop& held) {
  put(held.top);
  std::vector<Dot> kept;
  for (const auto& [dot, one] : held.returns)
    if (has_entry(held.top.lane, one.from, one.to)) kept.push_back(dot);
  keep_siblings(row_named(row_id_of(held.top)), kept);
}

// A lane that is put back from its beginning needs no return, because its pieces follow each other.
std::optional<Part> StreamUpdate::announce(Lane lane, const IdRange& added, DotSet& after) {
  const auto can_follow = [this](const Dot& dot) {
    return dot.actor == dot_.actor && key_.clock().contains(dot);
  };
  const auto has_passed = [&](const Group& one) {
    return one.cursors.contains(lane) && one.cursor(lane).to >= added.first;
  };
  if (find_top(lane) == nullptr && !has_entry(lane, added.first, kLastId) &&
      std::ranges::none_of(groups(), has_passed)) {
    walk_lane(lane, {}, true, [&](const FoundEntry& last) {
      if (can_follow(last.dot)) after.insert(last.dot);
      return false;
    });
    return std::nullopt;
  }
  const RowName name = row_named(row_id_of(Top{lane}));
  Part part{.name = name, .subject = Bytes(subject_of(name))};
  Return next{Prng(Prng(Prng(hlc_.value).next() + raw(dot_.actor.node)).next() + lane).next(),
              predecessor(added.first).value_or(Id{}), added.last};
  const std::map<Dot, Return> returns = returns_of(lane);
  const auto before = std::ranges::find_if(returns.rbegin(), returns.rend(), [&](const auto& one) {
    return can_follow(one.first) && one.second.to < added.first &&
           (returns.size() >= kExactReturnsMax || !has_entry(lane, one.second.to, added.first));
  });
  if (before != returns.rend()) {
    next = {before->second.series, before->second.from, added.last};
    after.insert(before->first);
    part.extra.insert(before->first);
  }
  for (const auto& [dot, one] : returns)
    if (!has_entry(lane, one.from, one.to)) part.extra.insert(dot);
  // The lowest timestamp keeps the return from being the row's winning value.
  part.live.push_back({.dot = dot_, .hlc = Hlc{1}, .value = value_of(Top{.lane = lane, .returned = next})});
  return part;
}

// Returns the top of this region's lane, in order to change it. A top that a repair has brought ahead of its
// update cannot be followed, so its lane is not continued. Neither is a forked lane, whose top must keep its
// siblings.
Top& StreamUpdate::own_top() {
  const auto own = std::ranges::find_if(tops(), [this](const HeldTop& one) {
    return one.top.owner == replica_.origin().region && one.fork == 0 &&
           (one.dot.counter == 0 || key_.clock().contains(one.dot));
  });
  HeldTop& held = own != tops().end() ? *own : begin_lane();
  follow(held.dot);
  held.is_changed = true;
  return held.top;
}

// The new top takes over the tops of empty lanes that nobody owns, so that tops do not pile up.
Stream::HeldTop& StreamUpdate::begin_lane() {
  Top top{.last = end_id(true), .owner = replica_.origin().region};
  Prng random(Prng(hlc_.value).next() + raw(dot_.actor.node));
  if (canary(Canary::stream_reuses_lane)) random = Prng(raw(replica_.origin().region));
  const auto has_its_lane = [&top](const HeldTop& one) { return one.top.lane == top.lane; };
  while (top.lane == kImportedLane || lanes().contains(top.lane) || std::ranges::any_of(tops(), has_its_lane))
    top.lane = static_cast<Lane>(random.next()) & kLastLane;
  std::erase_if(tops(), [&](const HeldTop& one) {
    if (one.top.owner || lanes().contains(one.top.lane)) return false;
    top.include(one.top);
    remove(one.top);
    return true;
  });
  return tops().emplace_back(HeldTop{top});
}

// A cursor may lie above a lowered top, so such a lane loses its owner.
void StreamUpdate::set_totals(const Id& last, std::optional<uint64_t> added, std::optional<Id> max_deleted) {
  for (HeldTop& held : tops()) {
    const Id deleted = std::min(held.top.max_deleted, max_deleted.value_or(kLastId));
    if (held.top.last <= last && held.top.max_deleted == deleted) continue;
    held.top = {held.top.lane, std::min(held.top.last, last), deleted, held.top.added};
    held.is_changed = true;
  }
  Top& own = own_top();
  own.last = last;
  own.max_deleted = max_deleted.value_or(own.max_deleted);
  if (added) own.added += *added - sum_of_tops().added;  // The sum is taken modulo 2^64.
}

// -- Entries

Result<Id> StreamUpdate::choose_id(const WantedId& wanted, const Id& last) const {
  constexpr const char* kExhausted =
      "The stream has exhausted the last possible ID, unable to add more items";
  const std::optional<Id> next = successor(last);
  if (!next) return {Errc::invalid, kExhausted};
  const Id asked{wanted.ms.value_or(now_ms()), wanted.seq.value_or(0)}, least = std::max(*next, asked);
  std::optional<Id> id = wanted.seq ? asked : first_id_of(replica_.origin(), least);
  if (!wanted.ms) {
    if (!id && least.ms < UINT64_MAX) id = first_id_of(replica_.origin(), {least.ms + 1, 0});
    return id ? Result<Id>(*id) : Error{Errc::invalid, kExhausted};
  }
  if (!id || *id <= last || id->ms != asked.ms)
    return {Errc::invalid, "The ID specified in XADD is equal or smaller than the target stream top item"};
  if (Status fits = check_id(*id); !fits) return fits.error();
  return *id;
}

Result<Id> StreamUpdate::add(const WantedId& wanted, Bytes fields) {
  if (Status checked = check_value(fields); !checked) return checked.error();
  Top& own = own_top();
  Result<Id> id = choose_id(wanted, sum_of_tops().last);
  if (!id) return id;
  own.last = *id;
  ++own.added;
  added_ = Entry{own.lane, *id, std::move(fields)};
  return id;
}

uint64_t StreamUpdate::round_to_blocks(uint64_t excess, uint64_t entries, uint64_t limit) {
  if (excess == entries && excess <= limit) return excess;
  uint64_t block = kBlockEntriesMax;
  const auto measure = [&block](BytesView, BytesView row) {
    const std::optional<Winner> first = winner_in(row);
    if (first) block = std::clamp<uint64_t>(kBlockBytes / (first->value.size() + 1), 1, block);
    return !first;
  };
  key_.walk_items(RowTag::entry, {}, std::cref(measure));
  const uint64_t allowed = std::min(excess, limit), gone = sum_of_tops().added - entries;
  return allowed - std::min(allowed, (gone + allowed) % block);
}

uint64_t StreamUpdate::trim(const Trim& trim) {
  if (!trim.max_length && !trim.min_id) return 0;
  const uint64_t entries = length() + (added_ ? 1 : 0);
  uint64_t excess = entries - std::min(entries, trim.max_length.value_or(entries));
  if (const auto last = predecessor(trim.min_id.value_or(Id{}))) {
    walk({{}, *last}, false, [&](const FoundEntry&) { return ++excess <= trim.limit; });
    if (added_ && added_->id <= *last) ++excess;
  }
  const uint64_t count = trim.is_approximate && excess > 0 ? round_to_blocks(excess, entries, trim.limit)
                                                           : std::min(excess, trim.limit);
  if (count == 0) return 0;
  uint64_t left = count;
  walk({}, false, [&](const FoundEntry& entry) {
    remove_row(entry.name, decode_stored(entry.name, entry.row));
    return --left > 0;
  });
  if (left > 0) added_.reset();
  return count;
}

uint64_t StreamUpdate::remove_entries(const Id& id) {
  uint64_t count = 0;
  walk({id, id}, false, [&](const FoundEntry& entry) {
    count += remove_row(entry.name, decode_stored(entry.name, entry.row)) ? 1 : 0;
    return true;
  });
  if (count > 0) own_top().include({.max_deleted = id});
  return count;
}

// -- Groups

// An id is borrowed if the group had delivered it before this update, but not in this region.
void StreamUpdate::note_borrowed(Group& group, const Row& row) {
  const std::vector<Group> siblings = checked_siblings(row);
  for (auto& [lane, cursor] : group.cursors) {
    IdRanges own;
    for (const Group& one : siblings) {
      if (one.generation != group.generation) continue;
      Cursor before = one.cursor(lane);
      for (const auto& [from, to] : before.delivered()) add_range(cursor.borrowed, from, to);
      if ((one.writer && one.writer != group.writer) || canary(Canary::stream_doubts_all)) continue;
      for (const auto& [from, to] : before.borrowed) before.reopen(from, to);
      for (const auto& [from, to] : before.delivered()) add_range(own, from, to);
    }
    for (const auto& [from, to] : own) remove_range(cursor.borrowed, from, to);
    limit_borrowed(cursor.borrowed);
  }
}

// If a cursor overtook this region's earlier deliveries, their pending entries could be lost with the region.
// The deliveries of other regions are not followed. Their siblings stay instead, so that a replica that lacks
// those deliveries repeats only the borrowed ids that its own siblings do not cover.
void StreamUpdate::put_group(Group&& group, bool is_delivery) {
  const Origin& origin = replica_.origin();
  const RowName name = row_named(row_id_of(Group{group.name}));
  const Row row = key_.get(name).value_or(Row());
  std::vector<Dot> kept;
  for (const Live& l : row.live) {
    const auto writer = std::get<Group>(decode_item(row.subject, l.value).value_or(Group())).writer;
    if (writer == origin.region) follow(l.dot);
    if (is_delivery && origin.checks_deliveries && writer && writer != origin.region &&
        key_.clock().contains(l.dot))
      kept.push_back(l.dot);
  }
  group.writer = origin.region;
  for (auto& [lane, cursor] : group.cursors) {
    cursor.fork = fork_of(lane);
    cursor.borrowed.clear();
  }
  if (!kept.empty()) note_borrowed(group, row);
  group.returns.clear();
  for (const HeldTop& held : tops())
    for (const auto& [dot, one] : held.returns) {
      group.returns[one.series] = one.to;
      if (held.appended < one.to) group.returns[additions_key(one)] = held.appended;
    }
  // A return proves that all nodes read format 12, even if this node has not heard so yet.
  group.relies_on = origin.checks_deliveries || !group.returns.empty() ? std::optional(kept) : std::nullopt;
  put(std::move(group));
  keep_siblings(name, kept);
}

Status StreamUpdate::start_group(BytesView name, std::optional<Id> id, std::optional<uint64_t> entries_read) {
  Group started{Bytes(name), id.value_or(Id{}), id ? *id : totals().last, entries_read, {}, hlc_.value};
  if (const std::optional<Item> before = item_like(started)) {
    if (std::get<Group>(*before).name != name)
      return {Errc::invalid,
              "the name of another group of this stream has the same hash; choose a different name"};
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

// A delivery must not overtake this region's additions and XDELs, which could be lost with the region. A
// pending entry would then wait for ever, or a cursor would hide an entry that is no longer deleted.
void StreamUpdate::follow_own_tops() {
  for (const HeldTop& held : tops())
    if (held.top.owner == replica_.origin().region && !canary(Canary::pending_overtakes_top))
      follow(held.dot);
}

// An entry of this actor may still have a provisional dot, which a value must not name.
void StreamUpdate::put_pending(Pending pending, const Dot& entry) {
  const bool is_own = entry.actor == dot_.actor;
  if (is_own) follow(entry);
  follow_own_tops();
  pending.awaited = is_own ? std::nullopt : std::optional(entry);
  pending.acks_owed = limit_to_entries(pending.acks_owed, pending.id);
  put(std::move(pending));
}

// Concurrent deliveries of an id may be those of different entries, so they add up. The result includes the
// changes of this update.
uint64_t StreamUpdate::acks_owed(GroupNumber group, const Id& id) const {
  const RowName name = row_named(positioned(group, id));
  const auto changed = parts_.find(name);
  const std::vector<Live> siblings =
      changed != parts_.end() ? changed->second.live : key_.get(name).value_or(Row()).live;
  uint64_t sum = 0;
  for (const Live& l : siblings)
    if (const auto item = decode_item(subject_of(name), l.value)) sum += std::get<Pending>(*item).acks_owed;
  return sum;
}

// An id needs at most one XACK for each of its entries, and at least one.
uint64_t StreamUpdate::limit_to_entries(uint64_t acks, const Id& id) {
  if (acks <= 1 || !replica_.origin().checks_deliveries || canary(Canary::stream_twins_share_ack)) return 1;
  uint64_t entries = 0;
  walk({id, id}, false, [&](const FoundEntry&) { return ++entries < acks; });
  return std::max<uint64_t>(entries, 1);
}

bool StreamUpdate::acknowledge(GroupNumber group, const Id& id) {
  const uint64_t owed = check_id(id) ? acks_owed(group, id) : 0;
  if (owed == 0) return false;
  const uint64_t left = limit_to_entries(owed, id) - 1;
  if (std::optional<Pending> rest = left > 0 ? pending(group, id) : std::nullopt) {
    rest->acks_owed = left;
    put(std::move(*rest));
  } else {
    remove_pending({group, id});
  }
  return true;
}

// Only a cursor still names a lane whose rows are all deleted or expired.
const std::set<Lane>& StreamUpdate::known_lanes() {
  if (!known_lanes_.empty()) return known_lanes_;
  for (const HeldTop& held : tops()) known_lanes_.insert(held.top.lane);
  for (const Group& one : groups())
    for (const auto& [lane, cursor] : one.cursors) known_lanes_.insert(lane);
  return known_lanes_;
}

// Works like has_entry(), but counts expired entries too.
bool StreamUpdate::is_stored(Lane lane, const Id& behind, const Id& up_to) const {
  const ReadTime::Rewound any_time(replica_.read_time());
  return has_entry(lane, behind, up_to);
}

bool StreamUpdate::may_return(const Id& id) {
  return replica_.origin().regions > 1 && replica_.dated() &&
         std::ranges::any_of(known_lanes(),
                             [&](Lane lane) { return is_stored(lane, predecessor(id).value_or(Id{}), id); });
}

// If the entry is deleted, the update repeats that deletion. The entry could otherwise outlive its pending
// entry, because the deletion can be lost with its region.
void StreamUpdate::remove_pending(const Pending& pending) {
  remove(pending);
  if (replica_.origin().regions == 1) return;
  const auto is_in = [&](Lane lane) {
    return !key_.stored(row_named(positioned(lane, pending.id))).live.empty();
  };
  if (std::ranges::any_of(tops(), is_in, [](const HeldTop& held) { return held.top.lane; })) return;
  for (const Lane lane : known_lanes())
    if (!is_in(lane)) remove(Entry{lane, pending.id, {}});
}

// Returns whether an entry can still appear between `gap_from` and `entry`. An actor's entries arrive in
// order, but its successor may have lacked the last ones. If the entry at `gap_from` is gone, the lane's
// first entry stands in, because a search could pass many deleted rows. `previous` only saves a look-up.
bool StreamUpdate::may_fill(const Id& gap_from, const FoundEntry& entry, const FoundEntry* previous) {
  const Id below = predecessor(entry.id).value_or(Id{});
  if (replica_.origin().regions == 1 || gap_from >= below) return false;
  std::optional<Actor> actor;
  if (previous != nullptr && previous->id == gap_from) actor = previous->dot.actor;
  const auto note_actor = [&actor](const FoundEntry& found) {
    actor = found.dot.actor;
    return false;
  };
  for (const Id& id : {gap_from, lanes().at(entry.lane())})
    if (!actor) walk_lane(entry.lane(), {id, id}, false, note_actor);
  return actor != entry.dot.actor || (replica_.passed() != 0 && is_stored(entry.lane(), gap_from, below));
}

// The gap below a delivered entry remains a hole if entries can still appear there. That always holds below a
// lane's first entry, whose hole replaces all lower ones. It also holds below a return, because a put-back
// can overtake the lane's additions.
void StreamUpdate::pass_entry(Cursor& cursor, const FoundEntry& entry, const FoundEntry* previous) {
  const Id id = entry.id, below = predecessor(id).value_or(Id{});
  Id gap_from = cursor.to;
  if (auto hole = cursor.holes.lower_bound(id); hole != cursor.holes.begin() && id <= (--hole)->second) {
    gap_from = hole->first;
    remove_range(cursor.holes, gap_from, id);
  }
  cursor.to = std::max(cursor.to, id);
  const std::map<Dot, Return> returns = returns_of(entry.lane());
  for (const auto& [dot, one] : returns)
    if (one.from < id && !canary(Canary::stream_return_hides_gap)) cursor.reopen(gap_from, one.from);
  if (canary(Canary::stream_holes_forgotten)) return;
  if (id == lanes().at(entry.lane())) {
    cursor.reopen(cursor.from, below);
  } else if (may_fill(gap_from, entry, previous)) {
    if (cursor.holes.size() > kHolesMax) close_oldest_hole(cursor, gap_from, returns);
    cursor.reopen(gap_from, below);
  }
}

void StreamUpdate::deliver(Group group, BytesView consumer, bool stays_pending, const EntryVisitor& visit) {
  std::vector<FoundEntry> delivered;
  walk_unread(group, [&](const FoundEntry& entry) {
    delivered.push_back({.name = entry.name, .id = entry.id, .dot = entry.dot});
    return visit(entry);
  });
  if (delivered.empty()) return;
  const GroupNumber number = group_number(group.name);
  const bool may_have_gaps = sum_of_tops().max_deleted >= delivered.front().id;
  const Progress before = may_have_gaps || !group.entries_read ? progress() : Progress{};
  std::map<Lane, const FoundEntry*> previous;
  for (const FoundEntry& entry : delivered) {
    Cursor& cursor = group.cursors.try_emplace(entry.lane(), Cursor{group.start, group.start}).first->second;
    pass_entry(cursor, entry, std::exchange(previous[entry.lane()], &entry));
    const bool is_counted =
        entry.id > group.last || has_several_lanes();  // A returned entry has counted before.
    group.last = std::max(group.last, entry.id);
    if (is_counted)
      group.entries_read = group.entries_read && !before.has_gaps_from(entry.id)
                               ? *group.entries_read + 1
                               : before.entries_up_to(entry.id);
    if (!stays_pending) continue;
    const uint64_t acks = 1 + (lanes().size() > 1 ? acks_owed(number, entry.id) : 0);
    put_pending({number, entry.id, Bytes(consumer), now_ms(), 1, {}, acks}, entry.dot);
  }
  // Concurrent reads in several regions make the count drift, so it is corrected whenever the group catches
  // up.
  if (has_several_lanes() && count_unread(group, 1) == 0) group.entries_read = sum_of_tops().added;
  follow_own_tops();
  put(Consumer{number, Bytes(consumer), now_ms()});
  put_group(std::move(group), true);
}

}  // namespace atolldb::crdt::streams
