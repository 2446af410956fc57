#pragma once
// One destination's way through an outbox: a replica of the region, or another region. Acknowledgements are
// clocks, so anything may be sent again, and a stream that stalls simply goes back to what its destination
// has confirmed.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/time.h"
#include "crdt/causality/dot_set.h"
#include "storage/interface/outbox.h"

namespace atolldb::storage {

class DeltaStream {
 public:
  static constexpr uint64_t kWindowBytesLeast = 64u << 10;  // after a rewind: whoever is slow is not buried
  static constexpr uint64_t kWindowBytes = 4u << 20;        // sent and not acknowledged
  static constexpr uint64_t kWindowEntries = 4096;
  static constexpr int64_t kPatienceFactorMax = 8;

  struct Amount {
    uint64_t entries = 0, bytes = 0;
    void add(const Outbox::Entry& entry) {
      ++entries;
      bytes += entry.bytes;
    }
  };

  // `concerns`: whether a dot is for this destination at all; empty = every dot is.
  explicit DeltaStream(std::function<bool(const Dot&)> concerns = {}) : concerns_(std::move(concerns)) {}

  const crdt::DotSet& acked() const { return acked_; }
  bool caught_up(const Outbox& outbox) const { return next_ >= outbox.end(); }
  // Returns where the next entry to be sent stands in the log. Requires: the outbox is not empty.
  LogPosition next_position(const Outbox& outbox) const {
    return outbox.at(std::clamp(next_, outbox.begin(), outbox.end() - 1)).at;
  }
  uint64_t behind(const Outbox& outbox) const {
    return outbox.end() - std::max(first_unacked_, outbox.begin());
  }

  // Sequence numbers of what leaves now, at most about `bytes_max`; they count as sent. An entry that may not
  // leave yet stops what is behind it, so that an actor's deltas leave in counter order.
  template <typename MayLeave>
  void take(Instant now, const Outbox& outbox, size_t bytes_max, MayLeave&& may_leave,
            std::vector<uint64_t>& out) {
    start_at(outbox);
    if (next_ + kWindowEntries < outbox.end()) skip_spans(outbox);
    size_t bytes = 0;
    uint64_t in_memory_until = 0;
    Amount in_flight = this->in_flight(outbox);
    if (!room(in_flight) && std::exchange(has_news_, false)) in_flight = count_in_flight(outbox);
    for (; next_ < outbox.end() && bytes < bytes_max && room(in_flight); ++next_) {
      const Outbox::Entry entry = outbox.at(next_);
      if (needs_nothing(outbox, entry)) {
        if (first_unacked_ == next_)
          ++first_unacked_;
        else
          pass(entry);
        continue;
      }
      if (was_received(entry)) {
        pass(entry);
        continue;
      }
      if (!may_leave(entry)) break;
      if (next_ >= in_memory_until && next_ + 1 < outbox.end()) {
        if (outbox.awaits_disk(next_)) break;
        in_memory_until = (next_ / Outbox::kReadAheadEntries + 1) * Outbox::kReadAheadEntries;
      }
      if (out.empty() && sent_ <= first_unacked_) progress_ = now;  // nothing was under way
      out.push_back(next_);
      bytes += entry.bytes;
      in_flight.add(entry);
    }
    sent_ = std::max(sent_, next_);
    advance(outbox);
  }
  // Returns how much the window has left for the entries from `first` on, if all earlier entries were sent.
  Amount spare_window(const Outbox& outbox, uint64_t first);
  // Records that the caller has sent the entries before `end` itself, beginning at `since`.
  void note_sent(Instant since, const Outbox& outbox, uint64_t end);
  // The destination has these too.
  void acknowledge(Instant now, const Outbox& outbox, const crdt::DotSet& dots);
  // The destination has logged these, and can acknowledge them only after others behind them. They take no
  // room in the window and are not sent again, until forget_received().
  void note_received(Instant now, const crdt::DotSet& dots);
  void forget_received() { received_.clear(); }
  // What the destination said it had no longer counts (it lost its memory, or another epoch began).
  void forget();
  // The destination says that what was sent waits there: that is news of it, too.
  void wait(Instant now) {
    progress_ = now;
    patience_factor_ = 1;
  }
  // Replaces the stream's own window by the window that the destination has granted. A stream that has gone
  // back or was limited still keeps the smallest window until its oldest entry is acknowledged.
  void use_window(std::optional<uint64_t> bytes) { granted_bytes_ = bytes.value_or(0); }
  bool is_half_full(const Outbox& outbox) const {
    const Amount used = in_flight(outbox);
    return !room({used.entries * 2, used.bytes * 2});
  }
  // Shrinks the window to at most `bytes`. Acknowledgements let it grow again.
  void limit_window(uint64_t bytes) { window_bytes_ = std::min(window_bytes_, bytes); }
  // The destination refuses the oldest entries, but may take others behind them.
  void open_window() { window_bytes_ = kWindowBytes; }
  // Sends again from what is confirmed: the destination says that it has dropped what came.
  void go_back() {
    next_ = sent_ = first_unacked_;
    passed_ = {};
    window_bytes_ = kWindowBytesLeast;
  }
  // Goes on at this entry. Earlier entries are not sent until the stream is moved back to them.
  void move_to(uint64_t sequence) {
    first_unacked_ = sequence;
    go_back();
  }
  // Works like go_back(), because the destination was away.
  void begin_again() {
    go_back();
    patience_factor_ = 1;
  }
  // The same because nothing is heard of it.
  void rewind() {
    go_back();
    patience_factor_ = std::min<int64_t>(patience_factor_ * 2, kPatienceFactorMax);
  }
  // Something was sent, and nothing was heard of it for this long; longer after every rewind that brought no
  // answer.
  bool stalled(Instant now, const Outbox& outbox, Duration patience) const;

 private:
  // The entries that were sent and are not confirmed, or a few more.
  Amount in_flight(const Outbox& outbox) const;
  Amount count_in_flight(const Outbox& outbox);
  // Between those that are in flight lies one that is confirmed.
  void pass(const Outbox::Entry& entry);
  void start_at(const Outbox& outbox);
  void skip_spans(const Outbox& outbox);
  void advance(const Outbox& outbox);
  // A delta that was logged again leaves at its last place, behind the updates that it has to follow.
  bool needs_nothing(const Outbox& outbox, const Outbox::Entry& entry) const {
    return (concerns_ && !concerns_(entry.dot)) || acked_.contains(entry.dot) || !outbox.is_newest(entry);
  }
  bool was_received(const Outbox::Entry& entry) const {
    return !received_.empty() && received_.contains(entry.dot);
  }
  bool room(const Amount& in_flight) const {
    if (granted_bytes_ > 0 && window_bytes_ > kWindowBytesLeast) return in_flight.bytes < granted_bytes_;
    return in_flight.entries < kWindowEntries && in_flight.bytes < window_bytes_;
  }

  std::function<bool(const Dot&)> concerns_;
  crdt::DotSet acked_, received_;
  uint64_t first_unacked_ = 0;  // everything before it is confirmed, skipped or gone
  uint64_t next_ = 0;           // to be sent next
  uint64_t sent_ = 0;           // end of what was sent since the last rewind
  Amount passed_;               // confirmed entries behind `passed_from_`, the first that is not
  uint64_t passed_from_ = 0;
  bool has_news_ = false;  // something was confirmed since they were counted
  Instant progress_;
  uint64_t window_bytes_ = kWindowBytesLeast, granted_bytes_ = 0;
  int64_t patience_factor_ = 1;
};

}  // namespace atolldb::storage
