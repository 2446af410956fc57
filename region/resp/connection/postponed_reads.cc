#include "region/resp/connection/postponed_reads.h"

#include <algorithm>
#include <span>

#include "crdt/base/ensure.h"

namespace atolldb::resp {
namespace {
constexpr size_t kRepeatableBytesMax = 2u << 10;  // of a request, which has to be copied
constexpr size_t kSpareEntriesMax = 64;           // of an idle connection
// A coordinator lets a read wait for 0.7 s, so the attempts together take about as long as a request's
// timeout.
constexpr uint8_t kRefusalsOfReadMax = 6;
}  // namespace

PostponedReads::Entry& PostponedReads::add(uint32_t slot, State state) {
  if (end_ == entries_.size() && begin_ > end_ / 2) {
    std::rotate(entries_.begin(), entries_.begin() + static_cast<ptrdiff_t>(begin_), entries_.end());
    end_ -= std::exchange(begin_, 0);
  }
  if (end_ == entries_.size()) entries_.emplace_back();
  Entry& entry = entries_[end_++];
  entry.slot = slot;
  entry.state = state;
  entry.refusals = 0;
  return entry;
}

void PostponedReads::note_request(uint32_t slot, const region::Request& request, region::Who who,
                                  const Placement& placement) {
  const bool repeatable = region::reads_key(request.op) && region::bytes_of(request) <= kRepeatableBytesMax;
  if (!repeatable && begin_ == end_) return;  // No read is ahead of it, as in a pipeline of writes.
  Entry& entry = add(slot, repeatable ? State::sent : State::final);
  entry.key_hash = KeyHash{}(placement.group_of(request.key));
  if (!repeatable) return;
  entry.read.request = request;
  entry.read.who = who;
}

void PostponedReads::note_coroutine(uint32_t slot) {
  if (begin_ < end_) add(slot, State::any_key);
}

void PostponedReads::note_coroutine(uint32_t slot, KeyView group) {
  if (begin_ < end_) add(slot, State::final).key_hash = KeyHash{}(group);
}

void PostponedReads::forget(uint32_t slot) {
  if (begin_ == end_ || entries_[begin_].slot != slot) return;
  if (++begin_ < end_) return;
  begin_ = end_ = 0;
  if (entries_.size() > kSpareEntriesMax) entries_ = std::vector<Entry>();
}

// Returns end_ if the slot has no entry. Slot numbers wrap around, so they are compared by their distance
// from the oldest.
size_t PostponedReads::index_of(uint32_t slot) const {
  if (begin_ == end_) return end_;
  const std::span<const Entry> used(entries_.data() + begin_, end_ - begin_);
  const uint32_t oldest = used.front().slot;
  // In a pipeline of reads, every slot has an entry.
  if (const uint32_t distance = slot - oldest; distance < used.size() && used[distance].slot == slot)
    return begin_ + distance;
  const auto at = std::ranges::lower_bound(used, slot - oldest, {},
                                           [oldest](const Entry& entry) { return entry.slot - oldest; });
  return at != used.end() && at->slot == slot ? begin_ + static_cast<size_t>(at - used.begin()) : end_;
}

// Returns false, and changes nothing, if a later command could show that the read was repeated.
bool PostponedReads::outdate_later_reads(size_t index) {
  const size_t key_hash = entries_[index].key_hash;
  const std::span<Entry> later(entries_.data() + index + 1, end_ - index - 1);
  const auto pins = [key_hash](const Entry& entry) {
    return entry.state == State::any_key || (entry.state == State::final && entry.key_hash == key_hash);
  };
  if (std::ranges::any_of(later, pins)) return false;
  for (Entry& entry : later) {
    if (entry.state != State::sent || entry.key_hash != key_hash) continue;
    entry.state = State::outdated;
    ++unfinished_;
  }
  return true;
}

bool PostponedReads::postpones(uint32_t slot, Reply reply) {
  const size_t index = index_of(slot);
  if (index == end_ || entries_[index].state == State::final) return false;
  Entry& entry = entries_[index];
  const bool unusable =
      reply == Reply::too_large || (reply == Reply::refused && ++entry.refusals <= kRefusalsOfReadMax);
  const bool is_new = entry.state == State::sent;
  const bool again = entry.state == State::outdated || entry.state == State::waiting ||
                     (unusable && (!is_new || outdate_later_reads(index)));
  if (again && is_new) ++unfinished_;
  if (!again && !is_new) --unfinished_;
  entry.state = again ? State::waiting : State::final;
  return again;
}

const PostponedReads::Read* PostponedReads::take_due(uint32_t oldest_slot) {
  ensure(any(), "reads are repeated after they were postponed");
  Entry& entry = entries_[begin_];
  if (entry.slot != oldest_slot || entry.state != State::waiting) return nullptr;
  entry.state = State::repeated;
  return &entry.read;
}

}  // namespace atolldb::resp
