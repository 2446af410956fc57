#include "region/core/cluster/agreed_time.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/causality/hlc.h"

namespace atolldb::region {

namespace {
// The data time may stand still this long, so that a small correction leaves no lead behind.
constexpr int64_t kStallMaxMs = crdt::HybridClock::kDriftMaxMs;
// The delays of frames explain differences up to this size.
constexpr int64_t kClockNoiseMs = 2'000;
// While there is a lead or a wrong clock, the log gets the time this often, for the guess after a reboot.
constexpr uint64_t kClockRecordEveryMs = 10'000;
// No outage lasts this long. A longer lead comes from clocks that had lost the date.
constexpr uint64_t kOutageMaxMs = uint64_t{365} * 86'400'000;

bool is_within(int64_t a, int64_t b, int64_t distance) { return std::abs(a - b) <= distance; }

// Half of all clocks include a right one. Fewer than three clocks have no minority that could be wrong.
bool is_backed(int64_t time, const std::vector<int64_t>& clocks, size_t nodes) {
  const auto shows_it = [time](int64_t clock) { return is_within(clock, time, AgreedTime::kAgreeMs); };
  return nodes < 3 || 2 * static_cast<size_t>(std::ranges::count_if(clocks, shows_it)) >= nodes;
}

uint64_t time_at(int64_t offset, Now now) {
  return static_cast<uint64_t>(std::max<int64_t>(0, now.monotonic.ns / 1'000'000 + offset));
}

int64_t agreed_offset_in(const ClockRecord& r) { return static_cast<int64_t>(r.agreed_ms - r.monotonic_ms); }
int64_t clock_ahead_in(const ClockRecord& r) { return static_cast<int64_t>(r.wall_ms - r.agreed_ms); }
}  // namespace

// -- The agreed time

uint64_t AgreedTime::agreed_ms(Now now) const {
  if (!agreed_ || canary("wall_clock_unbounded")) return now.wall_ms;
  const int64_t own = offset_of(now.wall_ms, now);
  if (is_within(own, *agreed_, kOwnClockMs)) return now.wall_ms;
  // Delayed frames make other clocks look slow, so a clock that has not jumped may be further ahead.
  if (own > *agreed_ && lead_ms_ == 0 && steady_ && is_within(own, *steady_, kClockNoiseMs))
    return time_at(std::min(own, *agreed_ + kStallMaxMs - kOwnClockMs), now);
  return time_at(*agreed_, now);
}

bool AgreedTime::note_suspended(Duration total) {
  const int64_t missed_ms = total.as_millis() - suspended_ms_;
  if (missed_ms < kClockNoiseMs) return false;
  suspended_ms_ += missed_ms;
  if (agreed_) *agreed_ += missed_ms;
  if (data_) *data_ += missed_ms;
  return true;
}

void AgreedTime::refresh(Now now, const Survey& survey) {
  const int64_t own = offset_of(now.wall_ms, now);
  std::vector<int64_t> clocks{own};
  clocks.reserve(survey.peers.size() + 1);
  for (const Reading& peer : survey.peers) clocks.push_back(peer.clock);
  std::ranges::sort(clocks);
  is_joining_ = survey.is_joining;
  const bool resumes = is_joining_ && !is_confirmed_;
  if (resumes) data_.reset();
  if (!is_confirmed_) agreed_ = guess(now, survey, clocks);
  inherit(own, survey);
  int64_t agreed = agreed_.value_or(own);
  const size_t majority = (canary("clocks_up_are_majority") ? clocks.size() : survey.nodes) / 2 + 1;
  has_majority_ = false;
  if (clocks.size() >= majority) {
    // Every majority includes a right clock, so the real time lies between these two.
    const int64_t low = clocks[clocks.size() - majority], high = clocks[majority - 1];
    agreed_ = agreed = std::clamp(agreed, low, high);
    has_majority_ = high - low <= kAgreeMs;
  }
  if (resumes) resume_lead(now, survey, is_confirmed_);
  is_backed_ = is_confirmed_ || has_majority_ || is_backed(agreed, clocks, survey.nodes);
  // Until the node joins, the other half of the clocks can still object.
  is_confirmed_ = is_confirmed_ || has_majority_ || (is_backed_ && !is_joining_ && survey.nodes >= 3);
  is_unanimous_ = clocks.back() - clocks.front() <= kAgreeMs;
  is_disputed_ = !has_majority_ && std::max(agreed - clocks.front(), clocks.back() - agreed) > kOwnClockMs;
  may_lead_ = survey.may_lead && !canary("data_time_stands_still");
  if (!is_confirmed_) return;
  if (is_within(own, agreed, kAgreeMs)) steady_ = own;
  const uint64_t earlier_lead_ms = lead_ms_;
  keep_data_time(survey.peers);
  follow_leads(now, survey);
  if (lead_ms_ != earlier_lead_ms && !is_joining_) lead_changed_ms_ = data_ms(now);
}

// Chooses the earliest clock that the disk does not refute, because a time that is too late would destroy
// keys. Clocks that half of all clocks back come first. A node that has begun to serve keeps its guess.
int64_t AgreedTime::guess(Now now, const Survey& survey, const std::vector<int64_t>& clocks) {
  const uint64_t logged_ms = before_boot_.agreed_ms + before_boot_.lead_ms;
  const uint64_t reached_ms = std::max(logged_ms, survey.stamp_ms);
  if (survey.is_joining) earliest_ms_ = reached_ms - before_boot_.lead_ms;
  const int64_t earliest = offset_of(earliest_ms_, now) - kStallMaxMs;
  if (agreed_ && !survey.is_joining && *agreed_ >= earliest) return *agreed_;
  std::vector<int64_t> times = clocks;
  // This machine's clock may be as wrong as it was before the reboot.
  times.push_back(offset_of(now.wall_ms, now) - clock_ahead_in(before_boot_));
  const auto lacks_backing = [&](int64_t time) { return !is_backed(time, clocks, survey.nodes); };
  if (!std::ranges::all_of(times, lacks_backing)) std::erase_if(times, lacks_backing);
  std::ranges::sort(times);
  const auto plausible = std::ranges::lower_bound(times, earliest);
  return plausible == times.end() || canary("latest_clock_guessed") ? times.back() : *plausible;
}

// Takes over a peer's confirmed time. A node whose time is confirmed does so only if its own clock sides with
// the peer, which happens after the machine was suspended. Of several times, the latest is the least delayed.
void AgreedTime::inherit(int64_t own, const Survey& survey) {
  if (is_confirmed_ && is_within(own, agreed_.value_or(own), kOwnClockMs)) return;
  std::optional<int64_t> latest;
  for (const Reading& peer : survey.peers)
    if (peer.agreed && (!is_confirmed_ || is_within(own, *peer.agreed, kClockNoiseMs)))
      latest = std::max(latest, peer.agreed);
  if (!latest) return;
  agreed_ = latest;
  if (!data_) data_ = latest;
  is_confirmed_ = true;
}

bool AgreedTime::is_doubtful(Now now) const {
  return !is_confirmed_ && earliest_ms_ > 0 &&
         std::abs(static_cast<int64_t>(agreed_ms(now) - earliest_ms_)) > kAgreeMs + kOwnClockMs;
}

// A node that has never known the time founds a cluster, whose only clocks are those that have started.
bool AgreedTime::is_awaited(bool has_lost_disk) const {
  if (is_confirmed_ || is_backed_ || !is_joining_ || canary("guessed_time_serves")) return false;
  return before_boot_.agreed_ms > 0 || has_lost_disk || !is_unanimous_;
}

// -- The lead

// An outage leaves the lead as it was. This node may have missed a change, so the latest record of any
// rebooted node counts. A peer whose time is confirmed supplies the lead instead, in follow_leads().
void AgreedTime::resume_lead(Now now, const Survey& survey, bool has_inherited) {
  const uint64_t logged_ms = before_boot_.agreed_ms + before_boot_.lead_ms;
  std::pair latest(logged_ms, before_boot_.lead_ms);
  for (const Reading& peer : survey.peers)
    if (peer.logged_ms > latest.first) latest = {peer.logged_ms, peer.lead_ms};
  lead_ms_ = has_inherited ? 0 : latest.second;
  if (canary("outdated_lead_resumed")) lead_ms_ = before_boot_.lead_ms;
  if (lead_ms_ == 0 && before_boot_.lead_ms == 0) return;
  const int64_t agreed = agreed_.value_or(0);
  const int64_t reached =
      offset_of(std::clamp(survey.stamp_ms, logged_ms, logged_ms + 2 * kClockRecordEveryMs), now);
  const bool has_regained_date =
      lead_ms_ > kOutageMaxMs && agreed + kStallMaxMs >= offset_of(latest.first, now);
  if (has_regained_date || canary("outage_uses_lead")) lead_ms_ = 0;
  const int64_t data = agreed + static_cast<int64_t>(lead_ms_);
  data_ = reached > data + kClockNoiseMs ? reached : data;
  lead_ms_ = static_cast<uint64_t>(*data_ - agreed);
}

void AgreedTime::lead_to(int64_t data) {
  const int64_t agreed = agreed_.value_or(data);
  const int64_t lead = may_lead_ && data - agreed > 2 * kClockNoiseMs ? data - agreed : 0;
  lead_ms_ = static_cast<uint64_t>(lead);
  data_ = agreed + lead;
}

// A step back adds to the lead, and a step forward uses the lead up before it moves the data time.
void AgreedTime::keep_data_time(const std::vector<Reading>& peers) {
  const int64_t agreed = agreed_.value_or(0), data = data_.value_or(agreed);
  const int64_t step = agreed + static_cast<int64_t>(lead_ms_) - data;
  // If a peer is at the new time already, this machine's monotonic clock may have been the wrong one. The
  // node then makes no lead of its own, and follows the peer's.
  const auto is_there = [agreed](const Reading& peer) {
    return peer.agreed && is_within(*peer.agreed, agreed, kAgreeMs);
  };
  if (step < -kClockNoiseMs && std::ranges::any_of(peers, is_there))
    lead_to(agreed);
  else if (lead_ms_ == 0)
    lead_to(step < -kStallMaxMs ? data : agreed);
  else if (std::abs(step) > kClockNoiseMs)
    lead_to(step > 0 && canary("lead_never_shrinks") ? data + step : data);
}

// Nodes whose agreed times match get exactly the same lead, so that they translate expiry times alike.
void AgreedTime::follow_leads(Now now, const Survey& survey) {
  const int64_t agreed = agreed_.value_or(0);
  for (const Reading& peer : survey.peers) {
    if (!peer.agreed || peer.lead_ms == 0 || !is_within(*peer.agreed, agreed, kAgreeMs)) continue;
    const bool matches = is_within(*peer.agreed, agreed, kClockNoiseMs);
    const int64_t data = (matches ? agreed : *peer.agreed) + static_cast<int64_t>(peer.lead_ms);
    if (data > agreed + static_cast<int64_t>(lead_ms_) + (matches ? 0 : kClockNoiseMs)) lead_to(data);
  }
  // If all nodes have timestamps in the future, no further key expires when the time goes on from there.
  uint64_t everywhere_ms = survey.peers.size() + 1 == survey.nodes ? survey.stamp_ms : 0;
  for (const Reading& peer : survey.peers) everywhere_ms = std::min(everywhere_ms, peer.stalled_at_ms);
  if (canary("future_stamp_spreads")) everywhere_ms = survey.stamp_ms;
  if (stall_ms(now, everywhere_ms) > 0) lead_to(offset_of(everywhere_ms, now));
}

uint64_t AgreedTime::stall_ms(Now now, uint64_t stamp_ms) const {
  const uint64_t time_ms = data_ms(now);
  return stamp_ms > time_ms + kStallMaxMs ? stamp_ms - time_ms : 0;
}

void AgreedTime::repair(Now now, uint64_t stamp_ms) {
  if (!has_majority_) agreed_ = offset_of(now.wall_ms, now);
  if (is_joining_) data_ = agreed_.value_or(0) + static_cast<int64_t>(lead_ms_);
  is_confirmed_ = true;
  is_disputed_ = false;
  keep_data_time({});
  if (stall_ms(now, stamp_ms) > 0) lead_to(offset_of(stamp_ms, now));
}

// -- Peers and restarts

ClockReport AgreedTime::report(Now now, uint64_t stamp_ms) const {
  if (is_joining_ && !is_confirmed_)
    return {true, 0, before_boot_.lead_ms, 0, before_boot_.agreed_ms + before_boot_.lead_ms};
  const bool is_stalled = stall_ms(now, stamp_ms) > 0;
  if (is_confirmed_ && lead_ms_ == 0 && !is_stalled && std::abs(clock_ahead_ms(now)) <= kClockNoiseMs)
    return {};
  return {true, is_confirmed_ ? time_at(agreed_.value_or(0), now) : 0, lead_ms_, is_stalled ? stamp_ms : 0};
}

std::optional<ClockRecord> AgreedTime::next_record(Now now, uint64_t boot, const ClockRecord& last) const {
  if (!is_confirmed_ || !agreed_) return std::nullopt;
  const ClockRecord next{boot, time_at(suspended_ms_, now), now.wall_ms, time_at(*agreed_, now), lead_ms_};
  const bool is_unusual = lead_ms_ > 0 || std::abs(clock_ahead_ms(now)) > kOwnClockMs;
  const bool is_same =
      boot == last.boot && lead_ms_ == last.lead_ms &&
      (boot == 0 || is_within(agreed_offset_in(next), agreed_offset_in(last), kClockNoiseMs)) &&
      is_within(clock_ahead_in(next), clock_ahead_in(last), kAgreeMs);
  if (is_same && (!is_unusual || next.monotonic_ms - last.monotonic_ms < kClockRecordEveryMs))
    return std::nullopt;
  return next;
}

// The monotonic clock runs on while a process restarts, but not while its machine reboots.
void AgreedTime::restore(uint64_t boot, const ClockRecord& record) {
  if (canary("restart_forgets_time")) return;
  if (boot == 0 || boot != record.boot) {
    before_boot_ = record;
    return;
  }
  is_confirmed_ = true;
  agreed_ = agreed_offset_in(record);
  lead_to(*agreed_ + static_cast<int64_t>(record.lead_ms));
}

}  // namespace atolldb::region
