#include "region/core/clocks/time_keeper.h"

#include <utility>

#include "crdt/base/canary.h"
#include "region/core/clocks/first_time.h"

namespace atolldb::region {

namespace {
// Within this time, the running nodes learn of a decision, and the locks that were taken before it expire.
constexpr Duration kDecisionNotice = Duration::seconds(60);
// A rebooted node listens this long for other clocks. It listens longer if its own time is doubtful.
constexpr Duration kListenForClocks = Duration::seconds(2), kListenInDoubt = Duration::seconds(10);
// While there is a lead or a wrong clock, the log gets the time this often, for the guess after a reboot.
constexpr uint64_t kClockRecordEveryMs = 10'000;

bool times_agree(int64_t a, int64_t b, int64_t within = AgreedTime::kAgreeMs) {
  return std::abs(a - b) <= within;
}
int64_t agreed_offset_in(const ClockRecord& r) { return static_cast<int64_t>(r.agreed_ms - r.monotonic_ms); }
int64_t clock_ahead_in(const ClockRecord& r) { return static_cast<int64_t>(r.wall_ms - r.agreed_ms); }

TimeDecision decision_in(const ClockRecord& record) {
  const bool exists = record.agreed_ms > 0;
  return record.has_decision ? record.decision : TimeDecision{0, {record.lead_ms}, exists, exists};
}

bool do_clocks_roughly_show(const ClockSurvey& survey, int64_t time, bool only_local = false) {
  return std::ranges::all_of(survey.readings, [&](const ClockReading& one) {
    return (only_local && !one.is_local) || one.clock.shows(time, kRoughlyAgreeMs);
  });
}

// Returns the time with which clocks are compared: the confirmed time if there is exactly one, or else the
// median.
TimeBounds reference_time(const ClockSurvey& survey) {
  const auto is_confirmed = [](const ClockReading& one) { return one.has_time && one.decision.is_confirmed; };
  const auto first = std::ranges::find_if(survey.readings, is_confirmed);
  if (first != survey.readings.end() && std::ranges::all_of(survey.readings, [&](const ClockReading& one) {
        return !is_confirmed(one) || one.agreed.shows(first->agreed.middle());
      }))
    return first->agreed;
  std::vector<TimeBounds> clocks;
  clocks.reserve(survey.readings.size());
  for (const ClockReading& one : survey.readings) clocks.push_back(one.clock);
  return median_of(std::move(clocks));
}
}  // namespace

void TimeKeeper::refresh(Now now, const ClockSurvey& survey, const Situation& situation) {
  now_ = now;
  situation_ = situation;
  if (!has_time_ && (situation.is_joining || !has_chosen_)) choose(survey);
  if (!situation.is_joining) has_time_ = true;
  if (has_time_) {
    follow_region(survey);
    correct_drift(survey);
    follow_clocks(survey);
    follow_stamps(survey);
    meet_other_regions(survey);
  }
  publish(survey);
}

// A joining node chooses again and again, as it hears more clocks.
void TimeKeeper::choose(const ClockSurvey& survey) {
  const FirstTime first = choose_first_time(survey, now_);
  has_chosen_ = true;
  needed_local_clocks_ = survey.local_readings();
  agreed_ = first.agreed;
  decision_ = first.decision;
  if (!situation_.may_lead && !first.is_inherited) decision_.lead = {};
  const TimeBounds& own = survey.own().clock;
  distrusted_ = own.shows(agreed_) ? std::nullopt : std::optional(own.middle());
  const bool needs_cluster = situation_.waits_for_clocks.value_or(canary("region_waits_for_far_clocks"));
  const bool is_backed = first.is_backed_by_cluster || (first.is_backed_by_region && !needs_cluster);
  published_.lacks_clocks =
      !is_backed && situation_.waits_for_clocks.value_or(true) && !canary("guessed_time_serves");
  published_.may_be_founder =
      before_boot_.agreed_ms == 0 && do_clocks_roughly_show(survey, agreed_, !needs_cluster);
  const bool has_heard_enough =
      first.is_inherited ||
      survey.readings.size() == (decision_.is_confirmed ? survey.running.size() : survey.nodes);
  published_.join_delay = has_heard_enough    ? Duration{}
                          : first.is_doubtful ? kListenInDoubt
                                              : kListenForClocks;
}

// -- Within the region

// Equal versions differ after concurrent decisions, or if a monotonic clock has stopped or jumped.
bool TimeKeeper::is_better(const ClockReading& peer, const ClockSurvey& survey) const {
  if (peer.decision.version != decision_.version) return peer.decision.version > decision_.version;
  if (peer.agreed.shows(agreed_)) return peer.decision.lead < decision_.lead;
  const auto rank_of = [&survey](int64_t time) {
    const auto holders = std::ranges::count_if(survey.readings, [time](const ClockReading& one) {
      return one.is_local && one.has_time && one.agreed.shows(time);
    });
    return std::pair(survey.votes_for(time).all + static_cast<size_t>(holders), time);
  };
  return rank_of(peer.agreed.middle()) > rank_of(agreed_);
}

void TimeKeeper::follow_region(const ClockSurvey& survey) {
  if (canary("region_has_several_times")) return;
  for (const ClockReading& peer : survey.readings) {
    if (&peer == &survey.own() || !peer.is_local || !peer.has_time) continue;
    if (is_better(peer, survey)) {
      // The data time stays exactly as it is, if the peer's bounds allow that.
      const auto lead_ms = static_cast<int64_t>(peer.decision.lead.at(time_at(peer.agreed.low, now_)));
      agreed_ =
          peer.agreed.shows(data() - lead_ms) ? peer.agreed.nearest(data() - lead_ms) : peer.agreed.middle();
      decision_ = peer.decision;
    } else if (peer.decision.version == decision_.version && peer.agreed.shows(agreed_)) {
      decision_.is_confirmed = decision_.is_confirmed || peer.decision.is_confirmed;
    }
  }
}

// The nodes follow the clocks that agree with their time. If no clock does, they follow the fastest node.
void TimeKeeper::correct_drift(const ClockSurvey& survey) {
  const int64_t before = agreed_;
  for (const ClockReading& peer : survey.readings)
    if (peer.has_time && peer.agreed.shows(before)) agreed_ = std::max(agreed_, peer.agreed.low);
  agreed_ = survey.refine(agreed_);
}

// -- Steps

void TimeKeeper::follow_clocks(const ClockSurvey& survey) {
  const ClockSurvey::Votes loyal = survey.votes_for(agreed_);
  const size_t heard = survey.readings.size();
  needed_clocks_ = loyal.of_cluster && loyal.all == heard
                       ? heard
                       : std::min(std::max(needed_clocks_, heard), survey.nodes);
  needed_local_clocks_ =
      std::min(std::max(needed_local_clocks_, survey.local_readings()), survey.local_nodes);
  if (loyal.of_cluster) {
    decision_.is_confirmed = true;
    return;
  }
  // The jump of a single clock can complete a new majority, so every clock must have left the old time.
  const bool hears_all = heard >= needed_clocks_ || canary("stopped_clock_consents");
  const auto is_abandoned_for = [&](int64_t time) {
    if (decision_.is_confirmed) return (loyal.all == 0 && hears_all) || canary("one_jump_tips_majority");
    // A single clock may have shown an unconfirmed time, so its departure from that time proves nothing.
    return loyal.local == 0 &&
           (survey.votes_for(time).local >= needed_local_clocks_ || canary("median_clock_moves_time"));
  };
  std::optional<int64_t> without_majority;
  for (const ClockReading& one : survey.readings) {
    if (one.clock.shows(agreed_)) continue;
    const int64_t time = one.clock.middle();
    const ClockSurvey::Votes votes = survey.votes_for(time, agreed_);
    if (votes.of_cluster)
      return step_to(survey.refine(time), is_abandoned_for(time) && votes.of_region &&
                                              (!decision_.is_confirmed || survey.is_unopposed(time)));
    const bool is_unanimous_half = votes.all == survey.running.size() && 2 * votes.all >= survey.nodes;
    const bool is_corrected_guess = votes.of_region && !(distrusted_ && times_agree(time, *distrusted_)) &&
                                    !canary("guess_ignores_correction");
    if (decision_.is_confirmed ? is_unanimous_half : is_corrected_guess) without_majority = time;
  }
  if (!without_majority) return;
  const int64_t before = agreed_;
  step_to(survey.refine(*without_majority), is_abandoned_for(*without_majority) && !decision_.is_confirmed &&
                                                survey.is_unopposed(*without_majority));
  if (agreed_ < before) decision_.is_confirmed = false;  // No other region may take over this lead.
}

// A step back adds to the lead, and a step forward uses the lead up before the data time skips ahead.
void TimeKeeper::step_to(int64_t target, bool may_skip) {
  int64_t kept = data();
  if (!may_skip) target = std::min(target, kept);
  if (target == agreed_) return;
  if (target > agreed_ && canary("lead_never_shrinks")) kept += target - agreed_;
  if (target > kept + AgreedTime::kAgreeMs) decision_.is_shared = false;
  agreed_ = target;
  distrusted_.reset();
  set_data(kept);
}

void TimeKeeper::set_lead(crdt::Lead lead) {
  decision_.lead = situation_.may_lead && !canary("data_time_stands_still") ? lead : crdt::Lead{};
  ++decision_.version;
}

void TimeKeeper::set_data(int64_t to) {
  set_lead({to - agreed_ > AgreedTime::kAgreeMs ? static_cast<uint64_t>(to - agreed_) : 0});
}

// If all running nodes of the region have timestamps far in the future, the next write of each partition
// would stop its time there. The data time therefore goes on from there.
void TimeKeeper::follow_stamps(const ClockSurvey& survey) {
  uint64_t lowest_ms = UINT64_MAX;
  for (const ClockReading& one : survey.readings)
    if (one.is_local) lowest_ms = std::min(lowest_ms, one.stamp_ms);
  const int64_t lowest = offset_of(lowest_ms, now_);
  if (lowest <= data() + int64_t{crdt::HybridClock::kDriftMaxMs} || !situation_.may_lead ||
      2 * survey.local_readings() <= survey.local_nodes)
    return;
  decision_.is_shared = false;
  set_data(lowest);
}

// -- Between regions

void TimeKeeper::meet_other_regions(const ClockSurvey& survey) {
  const uint64_t now_ms = time_at(agreed_, now_);
  const crdt::Lead& lead = decision_.lead;
  if (lead.surplus_ms > 0 && now_ms > lead.shrunk_at_ms + AgreedTime::kAgreeMs) decision_.lead = {lead.ms};
  if (survey.nodes == survey.local_nodes) decision_.is_shared = true;
  const bool may_shrink = situation_.may_shrink && !canary("regions_stay_apart") &&
                          std::ranges::none_of(survey.readings, &ClockReading::is_imposed);
  for (const ClockReading& peer : survey.readings) {
    if (peer.is_local || !peer.has_time) continue;
    const crdt::Lead& theirs = peer.decision.lead;
    const bool is_comparable = peer.agreed.shows(agreed_) && theirs.surplus_ms == 0;
    if ((peer.is_imposed || canary("future_stamp_spreads")) && peer.data.low > data() + AgreedTime::kAgreeMs)
      is_comparable ? set_lead(theirs) : set_data(peer.data.middle());
    if (peer.data.shows(data())) decision_.is_shared = true;
    if (!is_comparable || lead.surplus_ms > 0 || theirs.ms >= lead.ms) continue;
    const uint64_t surplus_ms = lead.ms - theirs.ms;
    if (surplus_ms <= AgreedTime::kAgreeMs)
      set_lead(theirs);  // Regions then translate expiry times alike.
    else if (may_shrink && data() > peer.data.high + AgreedTime::kAgreeMs)
      set_lead({theirs.ms, surplus_ms,
                now_ms + static_cast<uint64_t>(kDecisionNotice.as_millis()) + 2 * surplus_ms});
  }
}

bool TimeKeeper::repair(Now now, const ClockSurvey& survey, uint64_t from_ms) {
  now_ = now;
  const int64_t own = survey.own().clock.middle(), from = offset_of(from_ms, now);
  const bool is_ahead = has_time_ && (published_.apart_ms > 0 || from > data() + AgreedTime::kAgreeMs);
  if (!survey.votes_for(agreed_).of_cluster) {
    const bool is_best_guess = !has_time_ && times_agree(agreed_, own);
    if (!is_best_guess && !do_clocks_roughly_show(survey, own) && !survey.votes_for(own).of_cluster)
      return false;
    if (!has_time_) agreed_ = own;
    if (!times_agree(agreed_, own)) step_to(own, true);
  }
  if (is_ahead) {
    set_data(std::max(from, data()));
    imposed_until_ = now.monotonic + kDecisionNotice;
  }
  if (std::exchange(has_time_, true)) decision_.is_confirmed = true;
  publish(survey);
  return true;
}

// -- Results

void TimeKeeper::publish(const ClockSurvey& survey) {
  AgreedTime& out = published_;
  const int64_t own = survey.own().clock.middle();
  const crdt::Lead before = std::exchange(out.lead, decision_.lead);
  out.offset = canary("wall_clock_unbounded") ? own : agreed_;
  const bool has_shrunk = out.lead == crdt::Lead{before.ms} && out.agreed_ms(now_) >= before.shrunk_at_ms;
  if (out.lead != before && !has_shrunk && !situation_.is_joining) out.lead_changed_ms = out.data_ms(now_);
  if (has_time_) {
    out.lacks_clocks = false;
    out.join_delay = {};
  }
  out.is_confirmed = decision_.is_confirmed;
  const TimeBounds reference = has_time_ ? reference_time(survey) : TimeBounds{agreed_, agreed_};
  out.clock_ahead_ms = own - reference.nearest(own);
  out.has_majority = survey.votes_for(reference.middle()).of_cluster;
  const bool is_skip_withheld = has_time_ && !decision_.is_confirmed && survey.votes_for(own).of_region &&
                                own > agreed_ + 2 * AgreedTime::kAgreeMs &&
                                (out.has_majority || !distrusted_ || !times_agree(own, *distrusted_));
  out.is_disputed = is_skip_withheld || (!out.has_majority && !do_clocks_roughly_show(survey, agreed_));
  out.apart_ms = 0;
  for (const ClockReading& peer : survey.readings) {
    if (!has_time_ || peer.is_local || !peer.has_time) continue;
    const int64_t theirs =
        peer.agreed.high + static_cast<int64_t>(peer.decision.lead.at(time_at(peer.agreed.high, now_)));
    if (data() > theirs + 2 * AgreedTime::kAgreeMs)
      out.apart_ms = std::max(out.apart_ms, static_cast<uint64_t>(data() - theirs));
  }
}

ClockAnswer TimeKeeper::answer(Now now, uint64_t stamp_ms) const {
  ClockAnswer out;
  out.has_time = has_time_;
  out.is_imposed = now.monotonic < imposed_until_;
  out.wall_ms = now.wall_ms;
  out.stamp_ms = stamp_ms;
  out.decision = has_time_ ? decision_ : decision_in(before_boot_);
  out.agreed_ms =
      time_at(has_time_ ? agreed_ : offset_of(now.wall_ms, now) - clock_ahead_in(before_boot_), now);
  out.data_ms = out.decision.lead.to_data(has_time_ ? out.agreed_ms : before_boot_.agreed_ms);
  return out;
}

// -- Restarts

bool TimeKeeper::note_suspended(Duration total) {
  const int64_t missed_ms = total.as_millis() - suspended_ms_;
  if (missed_ms < AgreedTime::kAgreeMs) return false;
  suspended_ms_ += missed_ms;
  agreed_ += missed_ms;
  if (distrusted_) *distrusted_ += missed_ms;
  return true;
}

std::optional<ClockRecord> TimeKeeper::next_record(Now now, uint64_t boot, const ClockRecord& last) const {
  if (!has_time_ || (!situation_.may_shrink && !decision_.is_confirmed)) return std::nullopt;
  const uint64_t agreed_ms = time_at(agreed_, now);
  const ClockRecord next{boot,      time_at(suspended_ms_, now),  now.wall_ms,
                         agreed_ms, decision_.lead.at(agreed_ms), situation_.may_shrink,
                         decision_};
  const bool is_unusual = next.lead_ms > 0 || !times_agree(clock_ahead_in(next), 0);
  const bool is_same =
      boot == last.boot && decision_in(next) == decision_in(last) &&
      (boot == 0 || times_agree(agreed_offset_in(next), agreed_offset_in(last), AgreedTime::kOwnClockMs)) &&
      times_agree(clock_ahead_in(next), clock_ahead_in(last), AgreedTime::kOwnClockMs);
  if (is_same && (!is_unusual || next.monotonic_ms - last.monotonic_ms < kClockRecordEveryMs))
    return std::nullopt;
  return next;
}

// The monotonic clock runs on while a process restarts, but not while its machine reboots.
void TimeKeeper::restore(uint64_t boot, const ClockRecord& record) {
  if (canary("restart_forgets_time")) return;
  if (boot == 0 || boot != record.boot) {
    before_boot_ = record;
    return;
  }
  has_time_ = true;
  agreed_ = agreed_offset_in(record);
  decision_ = decision_in(record);
  if (!times_agree(clock_ahead_in(record), 0)) distrusted_ = agreed_ + clock_ahead_in(record);
}

}  // namespace atolldb::region
