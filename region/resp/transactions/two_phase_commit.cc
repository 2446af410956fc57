// Commits the drafts of several participants atomically (rule 108, "One commit across groups", in
// docs/internals/replication/commit.md; tests/model/commit_model.py).
//
// 1. The participants without writes confirm that they still have their locks. All others but one prepare.
// 2. The remaining participant commits its writes together with the decision. Its coordinator then has the
//    prepared participants apply their updates, so the transaction no longer depends on this node.

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/resp/transactions/locked_groups.h"

namespace atolldb::resp {

using Participant = LockedGroups::Participant;

namespace {

bool has_draft_writes(const Participant& participant) { return participant.lock.update_bytes > 0; }

// The largest update decides, because a prepared update is logged twice. Among small updates, the participant
// at which rivals wait decides, because the decider is unlocked one commit earlier than the others.
Participant* choose_decider(LockedGroups& locked) {
  constexpr uint64_t kSmallUpdateBytesMax = 256U << 10;
  Participant& largest = *std::ranges::max_element(
      locked.participants, {}, [](const Participant& participant) { return participant.lock.update_bytes; });
  if (Participant* awaited = locked.first_awaited;
      awaited != nullptr && has_draft_writes(*awaited) && largest.lock.update_bytes <= kSmallUpdateBytesMax)
    return awaited;
  return has_draft_writes(largest) ? &largest : nullptr;
}

// Only the outcome of the decision can be unknown, because nothing takes effect without it.
Task<> decide(Conversation& c, LockedGroups& locked, Participant& decider) {
  region::CommitStep step;
  for (const Participant& participant : locked.participants)
    if (participant.may_be_prepared) step.peers.emplace_back(participant.commands->key);
  if (!step.peers.empty()) step.role = region::CommitRole::decide;
  Request request = locked.last_request(decider, step);
  Response decided = co_await c.ask(std::move(request));
  if (decided.outcome == region::Outcome::unknown && !canary("unknown_decision_aborts"))
    locked.failure = std::move(decided);
  else
    locked.accept_last(decider, std::move(decided));
}

}  // namespace

Task<> commit_in_two_phases(Conversation& c, LockedGroups& locked) {
  Participant* const decider = choose_decider(locked);
  region::CommitStep preparing{region::CommitRole::prepare};
  if (decider != nullptr) preparing.peers.emplace_back(decider->commands->key);
  std::vector<Participant*> asked;
  std::vector<Request> requests;
  for (Participant& one : locked.participants) {
    if (&one == decider) continue;
    asked.push_back(&one);
    const bool prepares = has_draft_writes(one) && !canary("groups_commit_alone");
    requests.push_back(locked.last_request(one, prepares ? preparing : region::CommitStep()));
  }
  std::vector<Response> responses = co_await c.ask_all(std::move(requests));
  for (size_t i = 0; i < asked.size(); ++i) locked.accept_last(*asked[i], std::move(responses[i]));
  if (decider != nullptr && !locked.has_failed()) co_await decide(c, locked, *decider);
  if (!locked.has_failed()) co_return;
  for (Participant& participant : locked.participants) participant.response.reset();
}

}  // namespace atolldb::resp
