#include "region/node/events/due_keys.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/rows/field_index.h"

namespace atolldb::node {

namespace {
constexpr size_t kDueEntriesAtOnce = 16, kClaimedExpiriesMax = 16'384;

bool has_field_expiring_at(const crdt::KeyState& key, uint64_t at_ms) {
  if (key.type() != crdt::Type::map) return false;
  const auto absent = crdt::FieldIndex(key.replica().rows(), key.prefix()).absent(at_ms);
  return absent && absent->latest_ms == at_ms;
}

pubsub::KeyEvents expiry_events(const crdt::Replica& data, KeyView key, uint64_t at_ms, bool stays) {
  pubsub::KeyEvents events;
  const KeyAt before(data, key, at_ms - 1);
  const bool by_field = has_field_expiring_at(before.state, at_ms);
  if (by_field) events.add(pubsub::KeyEvent::hexpired);
  if (before.is_present() && !stays)
    events.add(by_field && before.state.lifetimes().of_items() != at_ms ? pubsub::KeyEvent::del
                                                                        : pubsub::KeyEvent::expired);
  return events;
}
}  // namespace

KeyAt::Time::Time(crdt::ReadTime& of_replica, uint64_t at_ms)
    : time(of_replica), now_ms(time.now_ms()), passed_ms(time.passed()) {
  time.set(at_ms);
}

KeyAt::Time::~Time() {
  time.set(now_ms);
  time.note_passed(passed_ms);
}

uint64_t KeyAt::next_expiry_ms() const {
  const crdt::Replica& data = state.replica();
  uint64_t next_ms = state.deadline();
  if (data.dated() && state.type() == crdt::Type::map)
    next_ms = std::min(
        next_ms, crdt::FieldIndex(data.rows(), state.prefix()).next_after(data.time()).value_or(next_ms));
  return next_ms > data.time() ? next_ms : crdt::kNever;
}

void DueKeys::await(const crdt::KeyRows& key, uint64_t at_ms) {
  if (at_ms == crdt::kNever) return;
  key.replica().rows().note_deadline(key.prefix(), at_ms);
  next_ms_ = std::min(next_ms_, at_ms);
}

// A visit may add an entry among those that were read, so the loop ends at the earliest such entry.
size_t DueKeys::advance(region::Coordinator& coordinator, uint64_t until_ms, const Report& report) {
  region::Partition& partition = coordinator.term().partition;
  auto entries = coordinator.term().node.held.deadlines.behind(partition.id, cursor_, kDueEntriesAtOnce + 1);
  next_ms_ = crdt::kNever;
  size_t handled = 0;
  for (region::DeadlineIndex::Due& entry : entries) {
    if (handled == kDueEntriesAtOnce || entry.at_ms >= next_ms_ ||
        entry.at_ms > std::max(from_ms_, until_ms) || !visit(coordinator, entry, report)) {
      next_ms_ = std::min(next_ms_, entry.at_ms);
      break;
    }
    cursor_ms_ = entry.at_ms;
    cursor_ = std::move(entry.name);
    ++handled;
  }
  claimed_.erase(claimed_.begin(), claimed_.upper_bound(cursor_));
  if (handled > 0) partition.store_rows();
  return handled;
}

// Returns false if the entry has to wait. A transaction that has begun in time may still extend the TTL.
bool DueKeys::visit(region::Coordinator& coordinator, const region::DeadlineIndex::Due& entry,
                    const Report& report) {
  const crdt::Replica& data = coordinator.term().partition.data();
  const std::optional<Key> key = crdt::find_key(data.rows(), entry.prefix);
  if (!key) return true;
  const KeyAt after(data, *key, std::max(entry.at_ms, from_ms_));
  if (!canary("extended_ttl_not_awaited")) await(after.state, after.next_expiry_ms());
  if (entry.at_ms <= from_ms_ || is_reported(entry.name)) return true;
  const pubsub::KeyEvents events = expiry_events(data, *key, entry.at_ms, after.is_present());
  const bool is_in_use = coordinator.scheduler().waits().locks().is_in_transaction(*key) ||
                         coordinator.term().partition.conditional.waits_for(*key);
  if (coordinator.term().is_damaged() || (is_in_use && events.has(pubsub::KeyEvent::expired))) return false;
  report(*key, events);
  return true;
}

std::optional<uint64_t> DueKeys::unreported(const crdt::Replica& data, KeyView key, uint64_t now_ms) const {
  const KeyAt at_cursor(data, key, passed_ms());
  const uint64_t until_ms = at_cursor.state.deadline();
  if (until_ms > now_ms || until_ms <= from_ms_) return std::nullopt;
  const Bytes name = region::DeadlineIndex::name_of(at_cursor.state.prefix(), until_ms);
  return is_reported(name) ? std::nullopt : std::optional(until_ms);
}

bool DueKeys::claim(const crdt::KeyRows& key, uint64_t at_ms) {
  if (claimed_.size() >= kClaimedExpiriesMax) return false;
  claimed_.insert(region::DeadlineIndex::name_of(key.prefix(), at_ms));
  await(key, at_ms);  // The claim ends when the cursor passes this entry.
  return true;
}

bool DueKeys::claim_inherited(BytesView prefix, uint64_t at_ms) {
  const Bytes name = region::DeadlineIndex::name_of(prefix, at_ms);
  return at_ms > from_ms_ && !is_reported(name) && claimed_.insert(name).second;
}

void DueKeys::restart() {
  from_ms_ = passed_ms();
  reported_ = std::max(reported_, cursor_);
  cursor_.clear();
  cursor_ms_ = next_ms_ = 0;
}

DueKeys::Position DueKeys::position() const {
  return {passed_ms(), std::max(reported_, cursor_), {claimed_.begin(), claimed_.end()}};
}

void DueKeys::resume(const Position& position) {
  from_ms_ = position.from_ms;
  reported_ = position.reported;
  claimed_.insert(position.claimed.begin(), position.claimed.end());
}

}  // namespace atolldb::node
