#include "region/core/replica/conditional_writes.h"

#include <algorithm>
#include <compare>
#include <iterator>

#include "crdt/base/ensure.h"

namespace atolldb::region {

namespace {
ConditionalWrites::SetLayout layout_of(const crdt::strings::PlainDelta& set, BytesView delta) {
  return {static_cast<uint32_t>(set.context.data() - delta.data()), static_cast<uint32_t>(set.context.size()),
          static_cast<uint32_t>(set.live.data() - delta.data()), static_cast<uint32_t>(set.live.size()),
          set.until_ms};
}

// Assigning to a string that is too small could double its memory.
void overwrite_bytes(Bytes& to, BytesView from) {
  if (from.size() > to.capacity())
    to = Bytes(from);
  else
    to.assign(from);
}
}  // namespace

std::optional<crdt::strings::PlainDelta> ConditionalWrites::Pending::as_plain_set(const Dot& dot) const {
  const BytesView encoded = delta;
  if (layout.live_bytes == 0) return crdt::strings::read_plain(encoded);
  return crdt::strings::PlainDelta{key, dot, encoded.substr(layout.context_at, layout.context_bytes),
                                   encoded.substr(layout.live_at, layout.live_bytes), layout.until_ms};
}

// Writes arrive and leave in the order of their dots, so most searches end at one end of the map. The writes
// in between have usually left the processor's cache.
ConditionalWrites::Place ConditionalWrites::find(const Dot& dot) const {
  if (pending_.empty()) return end();
  if (dot == pending_.begin()->first) return pending_.begin();
  const auto last = std::prev(end());
  if (const auto order = dot <=> last->first; std::is_gteq(order)) return std::is_eq(order) ? last : end();
  return pending_.find(dot);
}

uint64_t ConditionalWrites::last_of(const Actor& actor) const {
  const auto behind = pending_.upper_bound({actor, UINT64_MAX});
  if (behind == pending_.begin()) return 0;
  const Dot& dot = std::prev(behind)->first;
  return dot.actor == actor ? dot.counter : 0;
}

crdt::DotSet ConditionalWrites::judged_by(const Epoch& epoch, crdt::DotSet among) const {
  crdt::DotSet out;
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

void ConditionalWrites::count_key(KeyView key) const {
  Counts::node_type spare = spares_->keys.take();
  overwrite_key(spare.key(), key);
  spare.mapped() = 0;
  const size_t key_bytes = spare.key().bytes().capacity();
  auto result = of_key_.insert(std::move(spare));
  ++result.position->second;
  if (!result.inserted) spares_->keys.keep(std::move(result.node), key_bytes);
}

void ConditionalWrites::count_keys(const Pending& write) const {
  count_key(write.key);
  for (const Key& key : write.more_keys) count_key(key);
}

void ConditionalWrites::count(const Pending& write) {
  pending_bytes_ += write.bytes();
  if (!of_key_.empty()) count_keys(write);
  if (write.is_inherited()) ++inherited_[Key(placement_.stored_group_of(write.key))];
}

void ConditionalWrites::uncount(const Pending& write) {
  const auto take_one = [this](Counts& counts, KeyView key) {
    const auto at = counts.find(key);
    const size_t key_bytes = at->first.bytes().capacity();
    if (--at->second == 0) spares_->keys.keep(counts.extract(at), key_bytes);
  };
  pending_bytes_ -= write.bytes();
  if (!of_key_.empty()) {
    take_one(of_key_, write.key);
    for (const Key& key : write.more_keys) take_one(of_key_, key);
  }
  if (!write.is_inherited()) return;
  take_one(inherited_, placement_.stored_group_of(write.key));
}

void ConditionalWrites::add(const Dot& dot, Pending&& pending) {
  count(pending);
  const auto at = find(dot);
  if (at != end()) {
    uncount(at->second);
    pending_.insert_or_assign(at, dot, std::move(pending));
    return;
  }
  AllPending::node_type spare = spares_->writes.take();
  spare.key() = dot;
  spare.mapped() = std::move(pending);
  pending_.insert(end(), std::move(spare));
}

[[gnu::flatten]] void ConditionalWrites::add_plain(const Plain& plain, const Entry& entry,
                                                   storage::LogPosition at) {
  AllPending::node_type spare = spares_->writes.take();
  spare.key() = plain.head.dot;
  Pending& write = spare.mapped();
  overwrite_key(write.key, plain.head.key);
  write.stamp = entry.stamp;
  overwrite_bytes(write.delta, entry.delta);
  write.epoch = write.judged = entry.judged;
  write.verdict = entry.verdict;
  write.at = at;
  write.logged_early = plain.logged_early;
  overwrite_bytes(write.receipts, entry.request_id);
  overwrite_bytes(write.found_items, entry.found_items);
  write.found = plain.found;
  write.layout = plain.set != nullptr ? layout_of(*plain.set, entry.delta) : SetLayout();
  count(write);
  const size_t before = pending_.size();
  pending_.insert(end(), std::move(spare));
  ensure(pending_.size() > before, "the fast path takes only writes that are not pending yet");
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
  AllPending::node_type erased = pending_.extract(place);
  Pending& write = erased.mapped();
  write.more_keys = std::vector<Key>();
  write.decoded.reset();
  const size_t bytes = write.key.bytes().capacity() + write.delta.capacity() + write.receipts.capacity() +
                       write.found_items.capacity();
  spares_->writes.keep(std::move(erased), bytes);
}

void ConditionalWrites::clear() {
  ConditionalWrites empty(placement_);
  empty.share_spares(spares_);
  *this = std::move(empty);
}

void ConditionalWrites::remove_known(const crdt::DotSet& clock) {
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
