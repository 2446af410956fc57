#include "region/core/routing/settler.h"

#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/transaction_records.h"
#include "region/request/quorums.h"

namespace atolldb::region {

namespace {
// Inquiries get only a part of the node's requests, so that they never keep a decision from its groups.
constexpr size_t kSettlingMax = 16'384, kInquiringMax = 4'096, kAppliesOfTaskMax = 1'024;
}  // namespace

void Settler::advance() {
  while (has_news()) {
    for (const Response& response : work_.out.take_for_settler()) on_response(response.correlation, response);
    for (auto& record : std::exchange(work_.settlements, {})) begin(std::move(record));
  }
}

void Settler::begin(std::shared_ptr<const Settlement> record) {
  if (in_flight_ >= (record->is_decision ? kSettlingMax : kInquiringMax)) return;
  if (!records_.insert(record->key).second) return;
  const uint64_t id = ++last_id_;
  Task& task = tasks_.emplace(id, Task{std::move(record), Stage::applying}).first->second;
  if (task.record->is_decision)
    send_applies(id, task);
  else
    send(id, task, Stage::inquiring, SettleAction::inquire, task.record->peers.front());
}

void Settler::send_applies(uint64_t id, Task& task) {
  const std::vector<Key>& groups = task.record->peers;
  while (task.applies_sent < groups.size() && task.awaited < kAppliesOfTaskMax)
    send(id, task, Stage::applying, SettleAction::apply, groups[task.applies_sent++]);
  if ((task.awaited == 0 || canary("decision_forgotten_early")) && !task.has_failed)
    send(id, task, Stage::ending, SettleAction::forget, task.record->home);
}

// A missing decision may have been forgotten after a later coordinator of the prepared group had applied its
// update. Only a record that a quorum confirms after the inquiry proves that the transaction has aborted.
void Settler::on_response(uint64_t id, const Response& response) {
  using enum SettleAction;
  Task& task = tasks_.at(id);
  const Key& home = task.record->home;
  --task.awaited;
  --in_flight_;
  task.has_failed = task.has_failed || response.outcome != Outcome::done;
  const bool has_inquired = task.stage == Stage::inquiring && !task.has_failed;
  if (task.stage == Stage::applying)
    send_applies(id, task);
  else if ((task.stage == Stage::confirming && response.found) ||
           (has_inquired && !response.found && canary("abort_unconfirmed")))
    send(id, task, Stage::ending, abort, home);
  else if (has_inquired)
    response.found || canary("missing_decision_commits") ? send(id, task, Stage::ending, apply, home)
                                                         : send(id, task, Stage::confirming, inquire, home);
  if (task.awaited > 0) return;
  records_.erase(task.record->key);
  tasks_.erase(id);
}

void Settler::send(uint64_t id, Task& task, Stage stage, SettleAction action, const Key& key) {
  Request request = request_to_settle(action, key, transaction_id_in(task.record->key));
  // With loose quorums, a deposed coordinator could answer an ordinary read.
  if (const topology::Region& home = node_.home(); has_loose_quorums(home))
    request.r = static_cast<uint8_t>(home.n - home.w + 1);
  task.stage = stage;
  ++task.awaited;
  ++in_flight_;
  router_.handle({.correlation = id, .is_of_settler = true}, std::move(request));
}

}  // namespace atolldb::region
