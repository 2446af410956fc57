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

}  // namespace

// -- Rows

void StreamUpdate::put(const Item& item) {
  const RowName name = row_named(row_id_of(item));
  put(item, name, name.tag == RowTag::entry ? std::nullopt : key_.get(name));
}

void StreamUpdate::put(const Item& item, const RowName& name, const std::optional<Row>& row) {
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
  std::vector<Part> journal;
  Part removal = data_type(name.tag).remove_row(key_, name, row, dot_, journal);
  for (const Part& record : journal) parts_[record.name] = record;
  return parts_.insert_or_assign(name, std::move(removal)).second;
}

bool StreamUpdate::remove(const Item& item) {
  const RowName name = row_named(row_id_of(item));
  return remove_row(name, key_.get(name).value_or(Row()));
}

// Only updates of this region are followed, so that no region waits for a third one.
void StreamUpdate::follow(const Dot& earlier) {
  if (earlier.counter != 0 && key_.clock().contains(earlier) && !canary("stream_in_any_order"))
    after_.insert(earlier);
}

Mutation StreamUpdate::finish(Mutation&& result) {
  if (added_) put(std::move(*added_));
  if (tops_)
    for (HeldTop& held : *tops_)
      if (held.is_changed) put_top(std::move(held));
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

bool StreamUpdate::is_stored(Lane lane, const Id& behind, const Id& up_to) const {
  const ReadTime::Rewound any_time(replica_.read_time());
  return has_entry(lane, behind, up_to);
}

// A delivery must not overtake this region's additions, put-backs and XDELs, which could be lost with the
// region. A pending entry would then wait for ever, or a cursor would hide an entry that is no longer
// deleted.
void StreamUpdate::follow_own_tops() {
  for (const HeldTop& held : tops())
    if (held.top.owner == replica_.origin().region && !canary("pending_overtakes_top")) follow(held.dot);
  for (const HeldRun& run : runs())
    if (run.restorer == replica_.origin().region) follow(run.dot);
}

// Returns the top of this region's lane, in order to change it. A top that a repair has brought ahead of its
// update cannot be followed, so its lane is not continued. Neither is a forked lane, whose top must keep its
// siblings.
Top& StreamUpdate::own_top() {
  const auto own = std::ranges::find_if(tops(), [this](const HeldTop& one) {
    return one.top.owner == replica_.origin().region && !one.is_forked &&
           (one.dot.counter == 0 || key_.clock().contains(one.dot));
  });
  HeldTop& held = own != tops().end() ? *own : begin_lane();
  follow(held.dot);
  if (!held.is_changed && (!held.top.run || held.dot.actor != dot_.actor)) begin_run(held);
  held.is_changed = true;
  return held.top;
}

// The new top takes over the tops of empty lanes that nobody owns, so that tops do not pile up.
Stream::HeldTop& StreamUpdate::begin_lane() {
  Top top{.last = end_id(true), .owner = replica_.origin().region};
  Prng random(Prng(hlc_.value).next() + raw(dot_.actor.node));
  if (canary("stream_reuses_lane")) random = Prng(raw(replica_.origin().region));
  const auto has_its_lane = [&top](const HeldTop& one) { return one.top.lane == top.lane; };
  while (top.lane == kImportedLane || lanes().contains(top.lane) || std::ranges::any_of(tops(), has_its_lane))
    top.lane = static_cast<Lane>(random.next()) & kLastLane;
  std::erase_if(tops(), [&](const HeldTop& one) {
    if (one.top.owner || is_stored(one.top.lane, {}, kLastId)) return false;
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
    held.top = {held.top.lane, std::min(held.top.last, last), deleted, held.top.added, std::nullopt,
                held.top.run};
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
  if (own.run) own.run->to = *id;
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

}  // namespace atolldb::crdt::streams
