#include "storage/interface/delta_stream.h"

namespace atolldb::storage {

void DeltaStream::start_at(const Outbox& outbox) {
  first_unacked_ = std::max(first_unacked_, outbox.begin());
  next_ = std::max(next_, first_unacked_);
  sent_ = std::max(sent_, first_unacked_);
}

// A new stream begins at the oldest entry, although its destination may lack only the newest of millions.
void DeltaStream::skip_spans(const Outbox& outbox) {
  if (first_unacked_ != next_) return;
  const auto is_needed = [this](const crdt::DotSet::Entry& of_actor) {
    return !concerns_ || concerns_({of_actor.actor, of_actor.last()});
  };
  first_unacked_ = next_ = outbox.skip_spans(next_, [&](const crdt::DotSet& span) {
    const crdt::DotSet unacked = crdt::minus(span, acked_);
    return std::ranges::none_of(unacked.entries(), is_needed);
  });
}

DeltaStream::Amount DeltaStream::spare_window(const Outbox& outbox, uint64_t first) {
  start_at(outbox);
  const Amount used = in_flight(outbox);
  if (next_ != first || !room(used)) return {};
  return {kWindowEntries - used.entries, window_bytes_ - used.bytes};
}

void DeltaStream::note_sent(Instant since, const Outbox& outbox, uint64_t end) {
  start_at(outbox);
  if (sent_ <= first_unacked_) progress_ = since;
  next_ = std::max(next_, end);
  sent_ = std::max(sent_, next_);
  advance(outbox);
}

// Progress is that the oldest entry in flight is confirmed: acknowledgements of younger ones say nothing of a
// frame that was lost before them.
void DeltaStream::acknowledge(Instant now, const Outbox& outbox, const crdt::DotSet& dots) {
  if (acked_.covers(dots)) return;
  acked_.join(dots);
  has_news_ = true;
  start_at(outbox);
  const uint64_t before = first_unacked_;
  advance(outbox);
  if (first_unacked_ == before) return;
  progress_ = now;
  patience_factor_ = 1;
  window_bytes_ = std::min(kWindowBytes, window_bytes_ * 2);
}

void DeltaStream::note_received(Instant now, const crdt::DotSet& dots) {
  if (received_.covers(dots)) return;
  received_.join(dots);
  has_news_ = true;
  wait(now);
}

DeltaStream::Amount DeltaStream::in_flight(const Outbox& outbox) const {
  const Amount passed = passed_from_ == first_unacked_ ? passed_ : Amount{};
  return {next_ - first_unacked_ - passed.entries,
          outbox.bytes_between(first_unacked_, next_) - passed.bytes};
}

void DeltaStream::pass(const Outbox::Entry& entry) {
  if (std::exchange(passed_from_, first_unacked_) != first_unacked_) passed_ = {};
  passed_.add(entry);
}

// One that is not confirmed may have much behind it that is: that leaves room for what it waits for.
DeltaStream::Amount DeltaStream::count_in_flight(const Outbox& outbox) {
  passed_ = {};
  for (uint64_t at = first_unacked_; at < next_; ++at)
    if (const Outbox::Entry entry = outbox.at(at); needs_nothing(outbox, entry) || was_received(entry))
      pass(entry);
  return in_flight(outbox);
}

void DeltaStream::advance(const Outbox& outbox) {
  while (first_unacked_ < next_ && needs_nothing(outbox, outbox.at(first_unacked_))) ++first_unacked_;
}

void DeltaStream::forget() {
  acked_.clear();
  received_.clear();
  first_unacked_ = next_ = sent_ = 0;
  passed_ = {};
  patience_factor_ = 1;  // that of its earlier start says nothing of this one
}

bool DeltaStream::stalled(Instant now, const Outbox& outbox, Duration patience) const {
  return std::max(first_unacked_, outbox.begin()) < sent_ && now - progress_ > patience * patience_factor_;
}

}  // namespace atolldb::storage
