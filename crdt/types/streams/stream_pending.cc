// Writes and removes pending entries. An XACK names only an id, so a pending entry counts the XACKs that the
// entries with its id still need.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/prng.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/placed_items.h"
#include "crdt/types/streams/stream_update.h"

namespace atolldb::crdt::streams {

namespace {

template <typename Value>
void add_distinct(SmallVector<Value, 1>& all, const SmallVector<Value, 1>& more) {
  for (const Value& one : more)
    if (std::find(all.begin(), all.end(), one) == all.end()) all.push_back(one);
}

// Concurrent deliveries of an id may be those of different entries, so they add up.
Pending sum_of_deliveries(const RowName& name, const std::vector<Live>& siblings) {
  Pending sum{.group = lane_or_group_in(name.id), .id = id_in(name.id), .acks_owed = 0};
  for (const Live& l : siblings)
    if (const std::optional<Item> item = decode_item(subject_of(name), l.value)) {
      const auto& one = std::get<Pending>(*item);
      sum.acks_owed += one.acks_owed;
      add_distinct(sum.awaited, one.awaited);
      add_distinct(sum.lanes, one.lanes);
      if (siblings.size() == 1) sum.claimed = one.claimed;
    }
  return sum;
}

}  // namespace

// Only a cursor still names a lane whose rows are all deleted or expired.
const std::set<Lane>& StreamUpdate::known_lanes() {
  if (!known_lanes_.empty()) return known_lanes_;
  for (const HeldTop& held : tops()) known_lanes_.insert(held.top.lane);
  for (const Group& one : groups())
    for (const auto& [lane, cursor] : one.cursors) known_lanes_.insert(lane);
  return known_lanes_;
}

// Returns the local members of a pending entry, with the changes of this update. A write replaces expired
// deliveries too, so they count. Their lanes do not, because they mostly belong to an earlier life of the
// key.
Pending StreamUpdate::deliveries_of(GroupNumber group, const Id& id) const {
  const RowName name = row_named(positioned(group, id));
  if (const auto changed = parts_.find(name); changed != parts_.end())
    return sum_of_deliveries(name, changed->second.live);
  Pending unexpired = sum_of_deliveries(name, key_.get(name).value_or(Row()).live);
  if (replica_.passed() == 0) return unexpired;
  const ReadTime::Rewound any_time(replica_.read_time());
  Pending all = sum_of_deliveries(name, key_.get(name).value_or(Row()).live);
  all.lanes = std::move(unexpired.lanes);
  return all;
}

StreamUpdate::Twins StreamUpdate::find_twins(const Pending& deliveries) {
  Twins twins;
  for (const Dot& dot : deliveries.awaited)
    if (!key_.clock().contains(dot) && !canary("pending_dropped_early")) twins.dots.push_back(dot);
  const auto note = [&twins](const FoundEntry& entry) {
    if (std::count(twins.lanes.begin(), twins.lanes.end(), entry.lane()) > 0) return true;
    twins.lanes.push_back(entry.lane());
    twins.dots.push_back(entry.dot);
    return true;
  };
  walk({deliveries.id, deliveries.id}, false, note);
  twins.shown = twins.lanes.size();
  for (const Lane lane : twins.lanes) twins.hash_of_shown += Prng(lane).next();
  if (replica_.origin().regions > 1 && replica_.dated()) {  // Another region may extend a TTL.
    const std::set<Lane>& known = known_lanes();
    const ReadTime::Rewound any_time(replica_.read_time());
    for (const Lane lane : known) walk_lane(lane, {deliveries.id, deliveries.id}, false, note);
  }
  if (twins.shown == 0 || !canary("stream_hidden_twin_acked")) twins.hidden = twins.dots.size() - twins.shown;
  return twins;
}

// An id needs at most one XACK for each of its entries. The lanes also stand for entries that have been
// deleted since their delivery, because their consumers still acknowledge them.
void StreamUpdate::limit_to_entries(Pending& deliveries) {
  Twins twins = find_twins(deliveries);
  const auto entries = std::max<uint64_t>({1, twins.shown + twins.hidden, deliveries.lanes.size()});
  const bool counts = !canary("stream_twins_share_ack");
  deliveries.acks_owed = std::min<uint64_t>(deliveries.acks_owed, counts ? entries : 1);
  deliveries.awaited = std::move(twins.dots);
}

// An entry of this actor may still have a provisional dot, which a value must not name.
void StreamUpdate::put_pending(Pending&& pending, const RowName& name, const std::optional<Row>& row) {
  const auto is_own = [this](const Dot& dot) { return dot.actor == dot_.actor; };
  for (const Dot& dot : pending.awaited)
    if (is_own(dot)) follow(dot);
  pending.awaited.erase_if(is_own);
  follow_own_tops();
  if (replica_.origin().regions == 1) pending.lanes.clear();
  put(std::move(pending), name, row);
}

void StreamUpdate::put_pending(Pending pending) {
  const RowName name = row_named(positioned(pending.group, pending.id));
  put_pending(std::move(pending), name, key_.get(name));
}

void StreamUpdate::add_pending(Pending&& pending, const FoundEntry& entry) {
  const RowName name = row_named(positioned(pending.group, pending.id));
  const std::optional<Row> row = key_.get(name);
  pending.awaited.push_back(entry.dot);
  pending.lanes.push_back(entry.lane());
  if (row || parts_.contains(name)) {
    Pending earlier = deliveries_of(pending.group, pending.id);
    pending.acks_owed += earlier.acks_owed;
    pending.awaited = std::move(earlier.awaited);
    add_distinct(pending.lanes, earlier.lanes);
    limit_to_entries(pending);
  }
  put_pending(std::move(pending), name, row);
}

// A hidden entry keeps the id pending. Once a claim's entries are acknowledged, further claims skip the id
// until the hidden entry appears.
StreamUpdate::Found StreamUpdate::prepare_claim(Pending& pending) {
  const Pending deliveries = deliveries_of(pending.group, pending.id);
  Twins twins = find_twins({.id = pending.id, .awaited = deliveries.awaited});
  if (twins.shown == 0) return twins.hidden > 0 ? Found::on_its_way : Found::deleted;
  if (twins.hidden > 0) {
    const bool are_acknowledged =
        deliveries.claimed == twins.hash_of_shown && deliveries.acks_owed <= twins.hidden;
    if (are_acknowledged) return Found::on_its_way;
    add_distinct(twins.lanes, deliveries.lanes);
  }
  pending.awaited = std::move(twins.dots);
  pending.lanes = std::move(twins.lanes);
  pending.acks_owed = twins.shown + twins.hidden;
  pending.claimed = twins.hidden > 0 ? twins.hash_of_shown : 0;
  return Found::entry;
}

bool StreamUpdate::acknowledge(GroupNumber group, const Id& id) {
  if (!check_id(id)) return false;
  Pending rest = deliveries_of(group, id);
  if (rest.acks_owed == 0 || (replica_.passed() != 0 && !pending(group, id))) return false;
  if (rest.acks_owed > 1) limit_to_entries(rest);
  if (const std::optional<Pending> latest = --rest.acks_owed > 0 ? pending(group, id) : std::nullopt) {
    rest.consumer = latest->consumer;
    rest.delivered_ms = latest->delivered_ms;
    rest.deliveries = latest->deliveries;
    put_pending(std::move(rest));
  } else {
    remove_pending(rest);
  }
  return true;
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

}  // namespace atolldb::crdt::streams
