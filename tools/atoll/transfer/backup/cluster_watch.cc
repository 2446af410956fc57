#include "tools/atoll/transfer/backup/cluster_watch.h"

#include <algorithm>
#include <utility>

#include "region/request/request_revision.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/lagging_regions.h"
#include "topology/format.h"
#include "topology/places.h"

namespace atolldb::tools::backup {
namespace {

constexpr Duration kWatchEvery = Duration::millis(750);
// The audit trail records each refusal, and each copy of the users that a node sends.
constexpr Duration kAuditedQuestionEvery = Duration::seconds(60);
constexpr uint32_t kWatchTimeoutMs = 2'000;
constexpr const char* kUsersQuestion = "users";

}  // namespace

void ClusterWatch::ask_if_due(const std::string& question, region::Op op, RegionId where, Take take) {
  Instant& due = due_[question];
  if (monotonic_now() < due) return;
  due = Instant::never();
  region::Request request{.op = op, .deadline_ms = kWatchTimeoutMs};
  if (op == region::Op::export_users) {
    request.value = users_digest_;
    request.deadline_ms = cluster_.retry_limit_ms();
  }
  calls_.start(std::move(request), where, [&due, take = std::move(take)](region::Response&& response) {
    const bool is_forbidden = response.outcome != region::Outcome::done && response.code == Errc::forbidden;
    due = monotonic_now() + (is_forbidden ? kAuditedQuestionEvery : kWatchEvery);
    take(response);
    return ok();
  });
}

void ClusterWatch::ask_regions() {
  for (const topology::Region& one : cluster_.topology().regions)
    ask_if_due("notifications of " + one.name, region::Op::event_flags, one.id,
               [this, name = one.name](const region::Response& response) {
                 if (response.outcome == region::Outcome::done)
                   notifications_[name] = static_cast<uint64_t>(response.number);
               });
  if (regions_ > 1 || !lacks_.empty())
    ask_if_due("status", region::Op::status, cluster_.region().id,
               [this](const region::Response& response) { take_status(response); });
}

Status ClusterWatch::look_once() {
  ask_regions();
  return calls_.run_until_at_most(0);
}

Status ClusterWatch::poll() {
  follows_ = true;
  ask_regions();
  ask_if_due("topology", region::Op::file, cluster_.region().id,
             [this](const region::Response& response) { take_revision(response); });
  if (arguments_.with_users)
    ask_if_due(kUsersQuestion, region::Op::export_users, cluster_.region().id,
               [this](const region::Response& response) { take_users(response); });
  return calls_.run_arrived({});
}

void ClusterWatch::take_status(const region::Response& response) {
  if (response.outcome != region::Outcome::done) {
    if (follows_ && response.code == Errc::forbidden && !std::exchange(is_refused_status_, true))
      arguments_.warn(
          "without the permission status, the backup cannot record the times that lack the writes of other "
          "regions");
    return;
  }
  const ByRegion before = std::exchange(lacks_, {});
  const uint64_t now_ms = wall_now_ms();
  for (const LaggingRegion& other : lagging_regions(response.value)) {
    const auto known = before.find(other.name);
    lacks_[other.name] = known != before.end() ? known->second : now_ms - std::min(now_ms, other.behind_ms);
    if (follows_ && known == before.end())
      arguments_.warn("the writes of region " + other.name + " are not reaching region " +
                      cluster_.region().name + " in time, so the times from " + time_of(lacks_[other.name]) +
                      " on may lack them");
  }
}

void ClusterWatch::take_revision(const region::Response& response) {
  if (response.outcome != region::Outcome::done || response.value == revision_) return;
  revision_ = response.value;
  const auto revision = region::decode_revision(revision_);
  if (!revision) return;
  const topology::Topology file = topology::without_empty_places(revision->file);
  topology_ = topology::format(file);
  regions_ = file.regions.size();
}

void ClusterWatch::take_users(const region::Response& response) {
  const auto refused = [this](const std::string& reason) {
    if (!std::exchange(is_refused_users_, true))
      arguments_.warn("changes of users are not being saved: " + reason);
  };
  if (response.outcome != region::Outcome::done) return refused(response.message);
  if (!response.value.empty()) {
    const auto copy = region::UserSet::decode(response.value);
    if (!copy) return refused(copy.error().message);
    users_.merge(*copy);
    if (std::exchange(users_digest_, copy->digest()) == copy->digest()) {
      due_[kUsersQuestion] = monotonic_now() + kAuditedQuestionEvery;
      if (!std::exchange(has_old_nodes_, true))
        arguments_.warn("changes of users are saved only once a minute, until the nodes run version 0.6");
    }
  }
  is_refused_users_ = false;
  users_ms_ = wall_now_ms();
}

void ClusterWatch::add_news(Mark& mark) {
  const Saved before = std::exchange(saved_, {users_.digest(), notifications_, topology_});
  mark.users_ms = users_ms_;
  if (users_.is_founded() && before.users_digest != saved_.users_digest) mark.users = users_.encode();
  if (before.notifications != notifications_) mark.notifications = notifications_;
  if (before.topology != topology_) mark.topology = topology_;
}

}  // namespace atolldb::tools::backup
