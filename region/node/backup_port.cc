#include "region/node/backup_port.h"

#include <nlohmann/json.hpp>
#include <set>

#include "region/request/refusals.h"

namespace atolldb::node {
namespace {

constexpr Duration kBackupLookEvery = Duration::millis(250);

// Scheduled backups may write to a new folder each time, so only the latest of them counts.
std::vector<backups::Report> current_reports(const backups::State& known) {
  const backups::Setting& setting = known.setting;
  std::vector<backups::Report> reports;
  if (setting.is_on()) {
    const backups::Report* found = known.find(setting.location);
    const backups::Report latest = found != nullptr ? *found : backups::Report();
    reports.push_back(latest.setting == setting.version
                          ? latest
                          : backups::Report{.location = setting.location,
                                            .time_ms = setting.version,
                                            .setting = setting.version,
                                            .is_continuous = true,
                                            .is_encrypted = !setting.recipients.empty(),
                                            .first_ms = latest.first_ms,
                                            .restorable_ms = latest.restorable_ms,
                                            .overdue_after_ms = backups::kBehindAfterMs,
                                            .torn_because = latest.torn_because});
  }
  bool has_scheduled = false;
  for (const backups::Report& report : known.reports)
    if (report.setting == 0 && report.location != setting.location &&
        (report.is_continuous || !std::exchange(has_scheduled, true)))
      reports.push_back(report);
  return reports;
}

// These words are part of the status, so programs depend on them.
const char* state_of(const backups::Report& report, uint64_t now_ms) {
  if (report.is_continuous && now_ms > report.time_ms + backups::kSilentAfterMs) return "silent";
  if (report.restorable_ms != 0 && now_ms > report.restorable_ms + report.overdue_after_ms) return "behind";
  const bool has_lasted = !report.is_continuous || now_ms > report.failing_since_ms + backups::kSilentAfterMs;
  return !report.error.empty() && has_lasted ? "failing" : "ok";
}

}  // namespace

BackupPort::BackupPort(const region::NodeState& state, services::PeerPort& peers, const backups::Host& host)
    : state_(state), replica_(peers, state.self, host) {
  if (host.writer != nullptr) standby_.emplace(peers, state.self, state.region, replica_, *host.writer);
}

region::Response BackupPort::handle_request(const region::Request& request) {
  if (state_.own.joining || state_.revision.has_left(state_.self))
    return region::rejected(Errc::unavailable,
                            "this node is not a member of its cluster now; use another node");
  if (!state_.compatibility.has_agreed_on(region::Feature::cluster_backups))
    return region::rejected(Errc::version,
                            state_.why_not_agreed("the cluster can watch and take its backups"));
  const uint64_t time_ms = state_.agreed_time_ms();
  if (request.op == region::Op::forget_backups) {
    replica_.forget_reports(time_ms);
  } else if (request.op == region::Op::report_backup) {
    auto report = backups::decode_report(request.value);
    if (!report) return region::rejected(report.error());
    replica_.report(*std::move(report), time_ms);
  } else if (!request.value.empty()) {
    auto setting = backups::decode_setting(request.value);
    const Status taken = setting ? replica_.set(*std::move(setting), time_ms) : setting.error();
    if (!taken) return region::rejected(taken.error());
  }
  return {.number = static_cast<int64_t>(replica_.state().setting.version)};
}

void BackupPort::handle_tick() {
  const Instant now = state_.now.monotonic;
  if (now < next_look_ || state_.own.joining) return;
  next_look_ = now + kBackupLookEvery;
  replica_.handle_tick(now);
  if (!standby_) return;
  standby_->handle_tick({.now = now,
                         .time_ms = state_.agreed_time_ms(),
                         .is_fit = !state_.host.health.is_out() && state_.region_serves(),
                         .is_stopping = state_.host.stopping || state_.leaving || state_.unneeded,
                         .is_cut_off = is_cut_off()});
}

bool BackupPort::is_cut_off() const {
  if (!replica_.state().setting.is_on()) return false;
  std::set<RegionId> heard{state_.region};
  for (const auto& [number, peer] : state_.peers.all())
    if (peer.up) heard.insert(state_.region_of(number));
  return 2 * heard.size() < state_.present.size();
}

uint64_t BackupPort::restorable_ms() const {
  uint64_t latest = 0;
  for (const backups::Report& report : replica_.state().reports)
    latest = std::max(latest, report.restorable_ms);
  return latest;
}

nlohmann::ordered_json BackupPort::status() const {
  using Json = nlohmann::ordered_json;
  const uint64_t now_ms = state_.agreed_time_ms();
  const auto age_of = [now_ms](uint64_t time_ms) { return now_ms - std::min(now_ms, time_ms); };
  Json folders = Json::array();
  for (const backups::Report& report : current_reports(replica_.state())) {
    folders.push_back(
        {{"location", report.location},
         {"by_cluster", report.setting != 0},
         {"writer", report.writer == NodeNumber{} ? Json() : Json(state_.name_of(report.writer))},
         {"encrypted", report.is_encrypted},
         {"state", state_of(report, now_ms)},
         {"first_restorable_ms", report.first_ms == 0 ? Json() : Json(report.first_ms)},
         {"restorable_age_ms", report.restorable_ms == 0 ? Json() : Json(age_of(report.restorable_ms))},
         {"report_age_ms", age_of(report.time_ms)},
         {"error", report.error},
         {"torn", !report.torn_because.empty()},
         {"torn_because", report.torn_because}});
  }
  return {{"stored_setting", replica_.stored_version()}, {"folders", std::move(folders)}};
}

}  // namespace atolldb::node
