#include "region/services/backups/backup_replica.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/request/versioned.h"

namespace atolldb::backups {
namespace {

constexpr Duration kBackupGossipEvery = Duration::seconds(1);
// A stored report matters only after all nodes have restarted, so it may be this much out of date.
constexpr uint64_t kStoredReportLagMsMin = 600'000;

// Carries all that its sender knows about backups.
struct BackupsMessage {
  State state;
  void fields(auto& io) { io(state); }
};

// An operator with temporary credentials can thus change the options without breaking a working backup.
void keep_stored_key(const Setting& before, Setting& next) {
  const auto value_in = [](const Setting& setting, std::string_view name) {
    const auto at = std::ranges::find(setting.variables, name, &Variable::name);
    return at == setting.variables.end() ? std::string() : at->value;
  };
  if (!next.is_on() || !value_in(next, "AWS_ACCESS_KEY_ID").empty() ||
      value_in(next, "AWS_ENDPOINT_URL_S3") != value_in(before, "AWS_ENDPOINT_URL_S3"))
    return;
  for (const char* name : {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"})
    if (std::string value = value_in(before, name); !value.empty())
      next.variables.push_back({name, std::move(value)});
}

bool listens(const services::PeerPort::Peer& peer) { return peer.up && peer.keeps_backups; }

}  // namespace

Replica::Replica(services::PeerPort& port, NodeNumber self, Host host)
    : port_(port), self_(self), host_(std::move(host)), state_(std::move(host_.kept)), stored_(state_) {
  host_.adopt(state_.setting);
}

Status Replica::set(Setting setting, uint64_t time_ms) {
  setting.version = std::max(state_.setting.version + 1, time_ms);
  setting.taken_by = self_;
  keep_stored_key(state_.setting, setting);
  const State next{std::move(setting), state_.forgotten, state_.reports};
  if (const Status kept = host_.keep(next); kept)
    stored_ = next;
  else if (next.setting.is_on())
    return kept.error();
  merge(next);
  send_to_all();
  return ok();
}

// The sender's clock may be wrong, so only the ages of its times count.
void Replica::report(Report report, uint64_t time_ms) {
  if (report.setting != 0 && report.setting != state_.setting.version) return;
  const Report* earlier = state_.find(report.location);
  // An operator's own backup into the cluster's folder must not hide the state of the cluster's writer.
  if (report.setting == 0 && report.location == state_.setting.location) return;
  // A writer that has started again has not overcome its predecessor's error until it has saved something.
  const bool has_failed = earlier != nullptr && earlier->setting == report.setting && !earlier->error.empty();
  if (has_failed && report.restorable_ms == 0 && report.error.empty()) report.error = earlier->error;
  report.failing_since_ms = has_failed ? earlier->failing_since_ms : time_ms;
  // A report without a restorable time leaves the earlier backup as the latest one.
  if (earlier != nullptr && report.restorable_ms == 0 && report.torn_because.empty())
    report.torn_because = earlier->torn_because;
  for (const auto member : {&Report::first_ms, &Report::restorable_ms}) {
    const uint64_t age_ms = report.time_ms - std::min(report.time_ms, report.*member);
    if (report.*member != 0)
      report.*member = time_ms - std::min(time_ms - 1, age_ms);
    else if (earlier != nullptr)
      report.*member = earlier->*member;
  }
  report.time_ms = time_ms;
  report.number = state_.next_number(time_ms);
  merge({.reports = {std::move(report)}});
  send_to_all();
}

void Replica::forget_reports(uint64_t time_ms) {
  merge({.forgotten = state_.next_number(time_ms), .reports = {}});
  send_to_all();
}

void Replica::merge(const State& other) {
  const auto before = state_.setting.id();
  state_.merge(other);
  if (state_.setting.id() != before) host_.adopt(state_.setting);
}

Status Replica::handle_message(BytesView message) {
  const auto other = region::decode_versioned<BackupsMessage>(services::message_type::backups, message,
                                                              "a message about backups");
  if (!other) return other.error();
  merge(other->state);
  return ok();
}

bool Replica::needs_storing() const {
  const auto is_outdated_on_disk = [this](const Report& report) {
    const Report* stored = stored_.find(report.location);
    return stored == nullptr ||
           report.number - stored->number > std::max(kStoredReportLagMsMin, report.overdue_after_ms / 4);
  };
  return stored_.setting.id() != state_.setting.id() || stored_.forgotten != state_.forgotten ||
         std::ranges::any_of(state_.reports, is_outdated_on_disk);
}

void Replica::handle_tick(Instant now) {
  if (now < next_round_ || state_.empty()) return;
  next_round_ = now + kBackupGossipEvery;
  if (needs_storing() && host_.keep(state_)) stored_ = state_;
  std::vector<services::PeerPort::Peer> peers = port_.peers();
  std::erase_if(peers, std::not_fn(listens));
  std::map<NodeNumber, uint64_t> greeted;
  ++turn_;
  for (size_t i = 0; i < peers.size(); ++i) {
    const bool is_new = greeted_[peers[i].node] != peers[i].process;
    if ((is_new || i == turn_ % peers.size()) && !canary("backup_setting_sent_once")) send_to(peers[i].node);
    greeted[peers[i].node] = peers[i].process;
  }
  greeted_ = std::move(greeted);
}

void Replica::send_to_all() {
  for (const services::PeerPort::Peer& peer : port_.peers())
    if (listens(peer)) send_to(peer.node);
}

void Replica::send_to(NodeNumber peer) {
  port_.send(peer, region::encode_versioned(services::message_type::backups, BackupsMessage{state_}));
}

}  // namespace atolldb::backups
