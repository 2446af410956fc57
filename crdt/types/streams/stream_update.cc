#include "crdt/types/streams/stream_update.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/prng.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/placed_items.h"

namespace atolldb::crdt::streams {

namespace {

// An approximate trim removes whole blocks, which have about the size of the nodes of a stream in Redis.
constexpr uint64_t kBlockEntriesMax = 100, kBlockBytes = 4'096;

// With several regions, the last decimal digits of a generated sequence are the region's number, so generated
// ids never collide. Returns the first such id from `least` on, unless its millisecond has none.
std::optional<Id> first_id_of(const Origin& origin, const Id& least) {
  uint64_t step = origin.regions > 1 ? 100 : 1;
  while (step < origin.regions) step *= 10;
  const Id id{least.ms, least.seq + (raw(origin.region) + step - least.seq % step) % step};
  return id >= least && check_id(id) ? std::optional(id) : std::nullopt;
}

// Entries that were trimmed or have expired can return, so the delivery of a lane's first entry leaves a hole
// below that entry. That hole replaces all lower ones, which bounds their number.
void pass_entry(Cursor& cursor, const Id& id, bool is_first) {
  if (auto hole = cursor.holes.lower_bound(id); hole != cursor.holes.begin() && id <= (--hole)->second) {
    if (id < hole->second) cursor.holes.emplace(id, hole->second);
    cursor.holes.erase(hole);
  }
  cursor.to = std::max(cursor.to, id);
  if (!is_first || canary(Canary::stream_holes_forgotten)) return;
  cursor.holes.erase(cursor.holes.begin(), cursor.holes.lower_bound(id));
  if (const Id below = predecessor(id).value_or(Id{}); cursor.from < below) cursor.holes[cursor.from] = below;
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
      if (held.is_changed) put(held.top);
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

// If a cursor overtook this region's earlier deliveries, their pending entries could be lost with the region.
// The deliveries of other regions are not followed. Their siblings stay instead, so that a replica that lacks
// those deliveries can read from the cursors that it has.
void StreamUpdate::put_group(Group&& group, bool is_delivery) {
  const Origin& origin = replica_.origin();
  const RowName name = row_named(row_id_of(Group{group.name}));
  const Row row = key_.get(name).value_or(Row());
  std::vector<Dot> kept;
  DotSet replaced;
  for (const Live& l : row.live) {
    const auto writer = std::get<Group>(decode_item(row.subject, l.value).value_or(Group())).writer;
    if (writer == origin.region) follow(l.dot);
    if (is_delivery && origin.checks_deliveries && writer && writer != origin.region &&
        key_.clock().contains(l.dot))
      kept.push_back(l.dot);
    else
      replaced.insert(l.dot);
  }
  group.writer = origin.region;
  group.relies_on = origin.checks_deliveries ? std::optional(kept) : std::nullopt;
  for (auto& [lane, cursor] : group.cursors) cursor.fork = fork_of(lane);
  put(std::move(group));
  if (kept.empty()) return;
  Part& part = parts_[name];
  part.context = Part::kNoContext;
  part.extra.join(replaced);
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

// An entry of this actor may still have a provisional dot, which a value must not name.
void StreamUpdate::put_pending(Pending pending, const Dot& entry) {
  const bool is_own = entry.actor == dot_.actor;
  if (is_own) follow(entry);
  // If the row overtook an entry of this region's former coordinator, it could wait for a lost entry for
  // ever.
  for (const HeldTop& held : tops())
    if (held.top.owner == replica_.origin().region && !canary(Canary::pending_overtakes_top))
      follow(held.dot);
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
    remove(Pending{group, id});
  }
  return true;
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
  for (const FoundEntry& entry : delivered) {
    Cursor& cursor = group.cursors.try_emplace(entry.lane(), Cursor{group.start, group.start}).first->second;
    pass_entry(cursor, entry.id, entry.id == lanes().at(entry.lane()));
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
  put(Consumer{number, Bytes(consumer), now_ms()});
  put_group(std::move(group), true);
}

}  // namespace atolldb::crdt::streams
