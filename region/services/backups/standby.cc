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

}  // namespace

void Standby::handle_tick(const Situation& situation) {
  observe(situation.now);
  if (situation.is_fit) fit_at_ = situation.now;
  if (!situation.is_cut_off) {
    connected_at_ = situation.now;
    has_yielded_ = false;
  }
  if (running_) return watch_writer(situation);
  const Setting& setting = replica_.state().setting;
  if (!setting.is_on() || !situation.is_fit || situation.now < std::max(retry_at_, first_turn_)) return;
  const Duration wait = kTurnLasts * static_cast<int64_t>(place_in_line()) +
                        (situation.is_cut_off && !has_yielded_ ? kWriterYieldsFor : Duration{});
  if (situation.now < first_turn_ + wait) return;
  has_yielded_ = situation.is_cut_off;
  running_ = setting.version;
  started_ = situation.now;
  writer_.start(setting);
}

// A node that has just started waits for the reports of a writer that may be running elsewhere.
void Standby::observe(Instant now) {
  const State& state = replica_.state();
  if (const auto before = std::exchange(setting_, state.setting.id()); before != setting_) {
    if (!before) fit_at_ = connected_at_ = now;
    if (std::exchange(location_, state.setting.location) != location_)
      latest_writer_ = state.setting.taken_by;
    first_turn_ = before ? now : now + kTurnLasts;
    retry_at_ = now;
    pause_ = kFirstRetryPause;
  }
  const Report* report = state.find(state.setting.location);
  if (report == nullptr || report->setting != state.setting.version || !report->is_continuous ||
      std::exchange(report_, report->number) == report->number)
    return;
  latest_writer_ = report->writer;
  if (report->writer != self_ || running_) first_turn_ = now + kWriterMissedAfter;
}

void Standby::watch_writer(const Situation& situation) {
  const std::optional<std::string> error = writer_.take_end();
  if (!error) return has_to_stop(situation) ? writer_.stop() : void();
  const Setting& setting = replica_.state().setting;
  if (std::exchange(running_, std::nullopt) != setting.version) return;
  if (situation.now - started_ > kStandbyRetryPause) pause_ = kFirstRetryPause;
  const bool is_first = place_in_line() == 0;
  retry_at_ = std::max(retry_at_, situation.now + (is_first ? pause_ : kStandbyRetryPause));
  pause_ = std::min(pause_ * 2, kRetryPauseMax);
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

// A writer that is cut off lacks the writes of most regions, so it gives them one chance to take the lock.
bool Standby::has_to_stop(const Situation& situation) {
  if (situation.now - connected_at_ >= kWriterYieldsAfter && !has_yielded_ &&
      !canary("cut_off_writer_stays")) {
    has_yielded_ = true;
    retry_at_ = situation.now + kWriterYieldsFor;
    return true;
  }
  return running_ != replica_.state().setting.version || situation.now - fit_at_ >= kWriterYieldsAfter;
}

size_t Standby::place_in_line() const {
  const auto writer = port_.peer(latest_writer_);
  const RegionId home = writer ? writer->region : region_;
  const auto rank = [&](NodeNumber node, RegionId region) {
    return std::tuple(node != latest_writer_, region != home, node);
  };
  return static_cast<size_t>(std::ranges::count_if(port_.peers(), [&](const services::PeerPort::Peer& peer) {
    return peer.up && peer.keeps_backups && rank(peer.node, peer.region) < rank(self_, region_);
  }));
}

}  // namespace atolldb::backups
