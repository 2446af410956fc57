#include "region/core/replica/conditional_writes.h"

#include <algorithm>
#include <compare>
#include <iterator>

#include "crdt/base/ensure.h"

namespace atolldb::region {

ConditionalWrites::Pending ConditionalWrites::Pending::copy_of(const Epoch& epoch, const PlainWrite& write) {
  return {.key = Key(write.key),
          .stamp = write.stamp,
          .delta = SharedBytes::copy_of(write.delta),
          .epoch = epoch,
          .verdict = write.verdict,
          .judged = epoch,
          .at = write.at,
          .logged_early = write.logged_early,
          .receipts = Bytes(write.receipts),
          .found_items = Bytes(write.found_items),
          .found = write.found};
}

// Writes arrive and leave in the order of their dots, so most searches end at one end of the map. The writes
// in between have usually left the processor's cache.
ConditionalWrites::Place ConditionalWrites::find(const Dot& dot) const {
  if (buffered_->contains(dot)) buffered_->unpack();
  if (pending_.empty()) return end();
  if (dot == pending_.begin()->first) return pending_.begin();
  const auto last = std::prev(end());
  if (const auto order = dot <=> last->first; std::is_gteq(order)) return std::is_eq(order) ? last : end();
  return pending_.find(dot);
}

uint64_t ConditionalWrites::last_of(const Actor& actor) const {
  const auto behind = pending_.upper_bound({actor, UINT64_MAX});
  if (behind == pending_.begin()) return buffered_->last_of(actor);
  const Dot& dot = std::prev(behind)->first;
  return std::max(buffered_->last_of(actor), dot.actor == actor ? dot.counter : 0);
}

crdt::DotSet ConditionalWrites::judged_by(const Epoch& epoch, crdt::DotSet among) const {
  crdt::DotSet out;
  buffered_->unpack_if_among(among);
  if (pending_.empty()) return out;
  if (among.is_one_dot()) {  // Most Appends carry one write, whose set is reused.
    const Pending* write = find_pending({among.entries().front().actor, among.entries().front().last()});
    return std::move(write != nullptr && write->judged == epoch ? among : out);
  }
  for (const auto& entry : among.entries()) {
    const uint64_t first = entry.base > 0 ? 1 : entry.above.front().first;
    for (auto at = pending_.lower_bound({entry.actor, first});
         at != pending_.end() && at->first.actor == entry.actor && at->first.counter <= entry.last(); ++at)
      if (at->second.judged == epoch && among.contains(at->first)) out.insert(at->first);
  }
  return out;
}

bool ConditionalWrites::has_key(KeyView key) const {
  constexpr size_t kScannedMax = 6;
  if (of_key_.empty() && pending_.size() <= kScannedMax) {
    bool has_seen_all = true;
    for (const auto& [dot, write] : pending_) {
      if (write.key == key) return true;
      has_seen_all = has_seen_all && write.more_keys.empty();
    }
    if (has_seen_all) return false;
  }
  if (of_key_.empty())
    for (const auto& [dot, write] : pending_) count_keys(write);
  return of_key_.contains(key);
}

void ConditionalWrites::count_keys(const Pending& write) const {
  ++of_key_[write.key];
  for (const Key& key : write.more_keys) ++of_key_[key];
}

void ConditionalWrites::count(const Pending& write) {
  pending_bytes_ += write.bytes();
  if (!of_key_.empty()) count_keys(write);
  if (!write.is_inherited()) return;
  ++inherited_[Key(placement_.stored_group_of(write.key))];
  wide_inherited_ += placement_.is_wide(write.key, write.more_keys) ? 1 : 0;
}

void ConditionalWrites::uncount(const Pending& write) {
  const auto take_one = [](Counts& counts, KeyView key) {
    const auto at = counts.find(key);
    if (--at->second == 0) counts.erase(at);
  };
  pending_bytes_ -= write.bytes();
  if (!of_key_.empty()) {
    take_one(of_key_, write.key);
    for (const Key& key : write.more_keys) take_one(of_key_, key);
  }
  if (!write.is_inherited()) return;
  take_one(inherited_, placement_.stored_group_of(write.key));
  wide_inherited_ -= placement_.is_wide(write.key, write.more_keys) ? 1 : 0;
}

void ConditionalWrites::add(const Dot& dot, Pending&& pending) {
  const auto at = find(dot);
  count(pending);
  if (at != end()) {
    uncount(at->second);
    pending_.insert_or_assign(at, dot, std::move(pending));
    return;
  }
  pending_.emplace_hint(end(), dot, std::move(pending));
}

// A decoded update takes up to twenty times the memory of its bytes.
void ConditionalWrites::keep_decoded(crdt::Delta&& delta) {
  constexpr size_t kPendingBytesMax = 8U << 10;
  if (pending_bytes_ > kPendingBytesMax || delta.omitted > 0) return;
  if (const auto at = pending_.find(delta.dot()); at != pending_.end())
    at->second.decoded = std::make_shared<const crdt::Delta>(std::move(delta));
}

void ConditionalWrites::remove(Place place) {
  ensure(place != end(), "only a write that waits can be removed");
  uncount(place->second);
  pending_.erase(place);
}

void ConditionalWrites::clear() {
  buffered_->unpack();
  *this = ConditionalWrites(*buffered_, placement_);
}

void ConditionalWrites::remove_known(const crdt::DotSet& clock) {
  buffered_->unpack_if_among(clock);
  for (auto at = pending_.cbegin(); at != pending_.cend();) {
    const auto next = std::next(at);
    if (clock.contains(at->first)) remove(at);
    at = next;
  }
}

void ConditionalWrites::note_carried_out(const Dot& dot, storage::LogPosition at) {
  ensure(carried_out_at_.empty() || carried_out_at_.back().first < at,
         "outcomes are noted in the order of the log");
  carried_out_.insert(dot);
  carried_out_at_.emplace_back(at, dot);
}

crdt::DotSet ConditionalWrites::carried_out_in(storage::LogRange range) const {
  crdt::DotSet out;
  for (const auto& [at, dot] : carried_out_at_)
    if (range.contains(at) && carried_out_.contains(dot)) out.insert(dot);
  return out;
}

void ConditionalWrites::forget_places_before(storage::LogPosition end) {
  while (!carried_out_at_.empty() && carried_out_at_.front().first < end) carried_out_at_.pop_front();
}

void ConditionalWrites::confirm(const crdt::DotSet& confirmed) {
  carried_out_.subtract(confirmed);
  while (!carried_out_at_.empty() && !carried_out_.contains(carried_out_at_.front().second))
    carried_out_at_.pop_front();
}

}  // namespace atolldb::region
