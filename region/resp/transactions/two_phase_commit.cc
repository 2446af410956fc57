// Commits the drafts of several groups atomically (rule 108, "One commit across groups", in
// docs/internals/replication/commit.md; tests/model/commit_model.py).
//
// 1. The groups without writes confirm that they still have their locks. All other groups but one prepare.
// 2. The remaining group commits its writes together with the decision. Its coordinator then has the prepared
//    groups apply their updates, so the transaction no longer depends on this node.

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/resp/transactions/locked_groups.h"

namespace atolldb::resp {

using Group = LockedGroups::Group;

namespace {

bool has_draft_writes(const Group& group) { return group.lock.update_bytes > 0; }

// The largest update decides, because a prepared update is logged twice. Among small updates, the group at
// which rivals wait decides, because the decider is unlocked one commit earlier than the other groups.
Group* choose_decider(LockedGroups& locked) {
  constexpr uint64_t kSmallUpdateBytesMax = 256U << 10;
  Group& largest = *std::ranges::max_element(locked.groups, {},
                                             [](const Group& group) { return group.lock.update_bytes; });
  if (Group* awaited = locked.first_awaited;
      awaited != nullptr && has_draft_writes(*awaited) && largest.lock.update_bytes <= kSmallUpdateBytesMax)
    return awaited;
  return has_draft_writes(largest) ? &largest : nullptr;
}

// Only the outcome of the decision can be unknown, because nothing takes effect without it.
Routine decide(Conversation& c, LockedGroups& locked, Group& decider) {
  region::CommitStep step;
  for (const Group& group : locked.groups)
    if (group.may_be_prepared) step.peers.emplace_back(group.commands->key);
  if (!step.peers.empty()) step.role = region::CommitRole::decide;
  Request request = locked.last_request(decider, step);
  Response decided = co_await c.ask(std::move(request));
  if (decided.outcome == region::Outcome::unknown && !canary("unknown_decision_aborts"))
    locked.failure = std::move(decided);
  else
    locked.accept_last(decider, std::move(decided));
}

}  // namespace

Routine commit_in_two_phases(Conversation& c, LockedGroups& locked) {
  Group* const decider = choose_decider(locked);
  region::CommitStep preparing{region::CommitRole::prepare};
  if (decider != nullptr) preparing.peers.emplace_back(decider->commands->key);
  for (auto next = locked.groups.begin(); next != locked.groups.end() && !locked.has_failed();) {
    std::vector<Group*> asked;
    std::vector<Request> requests;
    for (; next != locked.groups.end() && asked.size() < LockedGroups::kGroupsOfRoundMax; ++next) {
      if (&*next == decider) continue;
      asked.push_back(&*next);
      const bool prepares = has_draft_writes(*next) && !canary("groups_commit_alone");
      requests.push_back(locked.last_request(*next, prepares ? preparing : region::CommitStep()));
    }
    std::vector<Response> responses = co_await c.ask_all(std::move(requests));
    for (size_t i = 0; i < asked.size(); ++i) locked.accept_last(*asked[i], std::move(responses[i]));
  }
  if (decider != nullptr && !locked.has_failed())
    for (Routine deciding = decide(c, locked, *decider); deciding.proceed();) co_await std::suspend_always();
  if (!locked.has_failed()) co_return;
  for (Group& group : locked.groups) group.response.reset();
}

}  // namespace atolldb::resp
