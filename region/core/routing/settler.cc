#include "region/core/routing/settler.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/transaction_records.h"
#include "region/request/quorums.h"

namespace atolldb::region {

namespace {
// Inquiries get only a part of the node's requests, so that they never keep a decision from its groups.
constexpr size_t kSettlingMax = 16'384, kInquiringMax = 4'096, kAppliesOfTaskMax = 1'024;
// Each removing group names each adding group. Beyond this many pairs, it names only the decision.
constexpr size_t kOrderedPairsMax = 1'024;

bool should_add_first(const Settlement& decision) {
  const auto adding = static_cast<size_t>(
      std::ranges::count_if(decision.parts, [](const MovingPart& part) { return part.kinds.only_adds(); }));
  const size_t pairs = adding * (decision.parts.size() - adding);
  return pairs > 0 && pairs <= kOrderedPairsMax && !canary("removal_passes_additions");
}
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
  if (!task.record->is_decision)
    return send(id, task, Stage::inquiring, SettleAction::inquire, task.record->peers.front());
  task.adds_first = should_add_first(*task.record);
  if (task.adds_first) task.stage = Stage::adding;
  send_applies(id, task);
}

crdt::Prerequisites Settler::updates_of(const Settlement& decision, bool (*selects)(WriteKinds)) const {
  crdt::Prerequisites updates;
  for (size_t i = 0; i < decision.parts.size(); ++i)
    if (const auto& [record, kinds] = decision.parts[i]; record.counter != 0 && selects(kinds))
      updates.push_back(
          {node_.topology.placement.partition_of_key(decision.peers[i]), reserved_dot_of(record)});
  return updates;
}

// Only committed updates become prerequisites. The decision outlasts the additions in every region, because
// the other regions need it to complete them if this region is destroyed.
void Settler::send_applies(uint64_t id, Task& task) {
  const Settlement& decision = *task.record;
  const bool is_adding = task.stage == Stage::adding;
  for (; task.applies_sent < decision.peers.size() && task.awaited < kAppliesOfTaskMax; ++task.applies_sent) {
    const WriteKinds kinds = decision.parts.empty() ? WriteKinds() : decision.parts[task.applies_sent].kinds;
    if (task.adds_first && kinds.only_adds() != is_adding) continue;
    Ending ending{decision.stamp};
    if (kinds.removes && task.adds_first && !task.has_failed)
      ending.prerequisites = updates_of(decision, [](WriteKinds other) { return other.only_adds(); });
    if (kinds.removes) ending.prerequisites.insert(ending.prerequisites.begin(), decision.decision);
    send(id, task, task.stage, SettleAction::apply, decision.peers[task.applies_sent], encode(ending));
  }
  if (is_adding && task.awaited == 0) {
    task.stage = Stage::applying;
    task.applies_sent = 0;
    return send_applies(id, task);
  }
  if (is_adding || (task.awaited > 0 && !canary("decision_forgotten_early")) || task.has_failed) return;
  Ending ending{decision.stamp};
  if (!canary("forgetting_passes_additions"))
    ending.prerequisites = updates_of(decision, [](WriteKinds kinds) { return kinds.adds; });
  send(id, task, Stage::ending, SettleAction::forget, decision.home, encode(ending));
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
  if (task.stage == Stage::adding || task.stage == Stage::applying)
    send_applies(id, task);
  else if ((task.stage == Stage::confirming && response.found) ||
           (has_inquired && !response.found && canary("abort_unconfirmed")))
    send(id, task, Stage::ending, abort, home);
  else if (has_inquired)
    response.found || canary("missing_decision_commits")
        ? send(id, task, Stage::ending, apply, home, response.value)
        : send(id, task, Stage::confirming, inquire, home);
  if (task.awaited > 0) return;
  records_.erase(task.record->key);
  tasks_.erase(id);
}

void Settler::send(uint64_t id, Task& task, Stage stage, SettleAction action, const Key& key,
                   BytesView ending) {
  Request request = request_to_settle(action, key, transaction_id_in(task.record->key));
  request.value += ending;
  // With loose quorums, a deposed coordinator could answer an ordinary read.
  if (const topology::Region& home = node_.home(); has_loose_quorums(home))
    request.r = static_cast<uint8_t>(home.n - home.w + 1);
  task.stage = stage;
  ++task.awaited;
  ++in_flight_;
  router_.handle({.correlation = id, .is_of_settler = true}, std::move(request));
}

}  // namespace atolldb::region
