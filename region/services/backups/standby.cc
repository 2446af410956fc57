#include "region/services/backups/standby.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::backups {
namespace {

constexpr Duration kWriterMissedAfter = Duration::millis(3 * kReportEveryMs),
                   kTurnLasts = Duration::seconds(5);
constexpr Duration kFirstRetryPause = Duration::seconds(1), kRetryPauseMax = Duration::seconds(16);
// The latest writer retries far more often than the other nodes, so it usually stays after a store's outage.
constexpr Duration kStandbyRetryPause = Duration::seconds(60);
constexpr Duration kWriterYieldsAfter = Duration::seconds(15), kWriterYieldsFor = Duration::seconds(75);
constexpr Duration kYieldsAgainAfter = Duration::seconds(120),
                   kYieldsAgainAfterMax = Duration::seconds(3'600);
// The nodes of the earlier regions may have to wait until a dead writer's lock has expired.
constexpr Duration kTurnOfRegionLasts = Duration::seconds(40);
constexpr uint32_t kFailuresInLockMax = 2;

}  // namespace

void Standby::handle_tick(const Situation& situation) {
  const Instant now = situation.now;
  observe(now);
  if (situation.is_fit) fit_at_ = now;
  if (!situation.is_cut_off) {
    yielded_at_ = now;
    yields_after_ = kWriterYieldsAfter;
  }
  if (running_) return watch_writer(situation);
  const Setting& setting = replica_.state().setting;
  if (!setting.is_on() || !situation.is_fit || situation.is_stopping ||
      now < std::max(retry_at_, first_turn_))
    return;
  if (now < first_turn_ + wait_for_turn() + (situation.is_cut_off ? kWriterYieldsFor : Duration{})) return;
  yielded_at_ = started_ = now;
  yields_after_ = std::max(yields_after_, kYieldsAgainAfter);
  running_ = setting.version;
  has_locked_ = is_yielding_ = false;
  writer_.start(setting);
}

// A node that has just started waits for the reports of a writer that may be running elsewhere.
void Standby::observe(Instant now) {
  const State& state = replica_.state();
  if (const auto before = std::exchange(setting_, state.setting.id()); before != setting_) {
    if (!before) fit_at_ = yielded_at_ = now;
    if (std::exchange(location_, state.setting.location) != location_)
      latest_writer_ = state.setting.taken_by;
    first_turn_ = before ? now : now + kTurnLasts;
    retry_at_ = now;
    pause_ = kFirstRetryPause;
    failures_in_lock_ = 0;
  }
  const Report* report = state.find(state.setting.location);
  if (report == nullptr || report->setting != state.setting.version || !report->is_continuous ||
      std::exchange(report_, report->number) == report->number)
    return;
  latest_writer_ = report->writer;
  has_locked_ |= report->writer == self_;
  if (report->error.empty() && report->restorable_ms != 0) failures_in_lock_ = 0;
  if (report->writer != self_ || running_) first_turn_ = now + kWriterMissedAfter;
}

void Standby::watch_writer(const Situation& situation) {
  const std::optional<std::string> error = writer_.take_end();
  if (!error) return has_to_stop(situation) ? writer_.stop() : void();
  const Setting& setting = replica_.state().setting;
  if (std::exchange(running_, std::nullopt) != setting.version) return;
  schedule_retry(situation.now, !error->empty());
  // The failure of a standby says nothing about a writer that is still reporting.
  if (error->empty() || (latest_writer_ != self_ && situation.now < first_turn_)) return;
  if (latest_writer_ == self_) first_turn_ = situation.now;
  replica_.report({.location = setting.location,
                   .setting = setting.version,
                   .writer = self_,
                   .is_encrypted = !setting.recipients.empty(),
                   .overdue_after_ms = kBehindAfterMs,
                   .error = *error},
                  situation.time_ms);
}

// Writers that keep failing with the lock may suffer from a fault of this machine, so the node steps aside.
void Standby::schedule_retry(Instant now, bool has_failed) {
  if (now - started_ > kStandbyRetryPause) pause_ = kFirstRetryPause;
  if (has_failed && has_locked_) ++failures_in_lock_;
  const bool has_successor = std::ranges::any_of(port_.peers(), &services::PeerPort::Peer::up);
  const bool steps_aside =
      is_yielding_ || (has_locked_ && failures_in_lock_ >= kFailuresInLockMax && has_successor);
  retry_at_ = now + (steps_aside                     ? kWriterYieldsFor
                     : wait_for_turn() == Duration{} ? pause_
                                                     : kStandbyRetryPause);
  pause_ = std::min(pause_ * 2, kRetryPauseMax);
  if (!has_failed && !has_locked_) yields_after_ = kYieldsAgainAfter;  // Another writer is alive.
}

// A writer that is cut off lacks the writes of most regions, so it lets those regions try to take the lock.
// They may be dead, so it does that more and more rarely.
bool Standby::has_to_stop(const Situation& situation) {
  if (!is_yielding_ && situation.now - yielded_at_ >= yields_after_ && !canary("cut_off_writer_stays")) {
    is_yielding_ = true;
    yields_after_ = std::min(yields_after_ * 2, kYieldsAgainAfterMax);
  }
  return is_yielding_ || situation.is_stopping || running_ != replica_.state().setting.version ||
         situation.now - fit_at_ >= kWriterYieldsAfter;
}

Duration Standby::wait_for_turn() const {
  const auto writer = port_.peer(latest_writer_);
  const RegionId home = writer ? writer->region : region_;
  const auto rank = [&](NodeNumber node, RegionId region) {
    return std::tuple(node != latest_writer_, region != home, node);
  };
  Duration wait;
  bool follows_home = false;
  for (const services::PeerPort::Peer& peer : port_.peers()) {
    if (!peer.up || !peer.keeps_backups || rank(peer.node, peer.region) > rank(self_, region_)) continue;
    wait = wait + kTurnLasts;
    follows_home |= peer.region == home && region_ != home;
  }
  return follows_home ? wait + kTurnOfRegionLasts : wait;
}

}  // namespace atolldb::backups
