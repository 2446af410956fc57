#include "region/services/slow/timeline.h"

#include <iterator>

namespace atolldb::slow {
namespace {

template <typename Span>
void keep_latest(std::deque<Span>& spans, const Span& span) {
  if (spans.size() == Timeline::kKept) spans.pop_front();
  spans.push_back(span);
}

// Returns the last span that had begun at `time`, or nullptr. That is usually one of the latest two.
template <typename Span>
const Span* last_begun(const std::deque<Span>& spans, Instant time) {
  auto after = spans.end();
  for (int i = 0; i < 2 && after != spans.begin(); ++i)
    if ((--after)->begin <= time) return &*after;
  after = std::ranges::upper_bound(spans.begin(), after, time, {}, &Span::begin);
  return after == spans.begin() ? nullptr : &*std::prev(after);
}

}  // namespace

void Timeline::end_turn(Instant now) {
  if (now - turn_began_ >= kResolution) keep_latest(turns_, {turn_began_, now});
}

void Timeline::note_blocked(Instant begin, Instant end, Cause cause, Duration time) {
  if (time.ns > 0 && end > begin) keep_latest(blocked_, {begin, end, cause, time});
}

void Timeline::note_log(uint64_t end, uint64_t synced) {
  if (unsynced_ == kKept) {  // The disk hangs, and the oldest entries matter most.
    logged_.back().position = end;
  } else if (logged_.empty() || logged_.back().position < end) {
    keep_latest(logged_, {turn_began_, end});
    ++unsynced_;
  }
  for (; unsynced_ > 0 && logged_[logged_.size() - unsynced_].position <= synced; --unsynced_)
    logged_[logged_.size() - unsynced_].synced = turn_began_;
}

Instant Timeline::busy_since(Instant handled) const {
  Instant began = turn_began_;
  if (handled < began) {
    const Turn* own = last_begun(turns_, handled);
    began = own != nullptr && handled < own->end ? own->begin : handled;
  }
  const Turn* before = last_begun(turns_, began - Duration::nanos(1));
  return before != nullptr && began - before->end < kResolution ? before->begin : began;
}

Instant Timeline::busy_until(Instant time) const {
  if (time >= turn_began_) return Instant::never();
  const Turn* own = last_begun(turns_, time);
  return own != nullptr ? std::max(time, own->end) : time;
}

Instant Timeline::synced_at(Instant time) const {
  const Logged* logged = last_begun(logged_, time);
  return logged != nullptr ? logged->synced : time;
}

Waits Timeline::wait_for_loop(Instant from, Instant to) const {
  Waits waits;
  if (to <= from) return waits;
  for (auto at = blocked_.rbegin(); at != blocked_.rend() && at->end > from; ++at) {
    const Duration overlap = std::min(at->end, to) - std::max(at->begin, from);
    const double share = std::max(0.0, overlap.as_seconds() / (at->end - at->begin).as_seconds());
    waits[at->cause].ns += static_cast<int64_t>(static_cast<double>(at->time.ns) * share);
  }
  waits.fill(Cause::queue, to - from);
  return waits;
}

}  // namespace atolldb::slow
