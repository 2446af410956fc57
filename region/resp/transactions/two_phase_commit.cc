// Commits the drafts of several participants atomically (rule 108, "One commit across groups", in
// docs/internals/replication/commit.md; tests/model/commit_model.py).
//
// 1. The participants without writes confirm that they still have their locks. All others but one prepare.
// 2. The remaining participant commits its writes together with the decision. Its coordinator then has the
//    prepared participants apply their updates, so the transaction no longer depends on this node.

#include <algorithm>
#include <tuple>
#include <utility>

#include "crdt/base/canary.h"
#include "region/request/refusals.h"
#include "region/resp/transactions/locked_groups.h"

namespace atolldb::resp {

using Participant = LockedGroups::Participant;

namespace {

bool has_draft_writes(const Participant& participant) { return participant.lock.update_bytes > 0; }

// A transaction moves data if one participant removes some, and another participant adds some (rule 117).
bool moves_data(const LockedGroups& locked) {
  size_t adding = 0, removing = 0, changing = 0;
  for (const Participant& participant : locked.participants) {
    const auto [adds, removes] = participant.lock.kinds;
    adding += adds ? 1 : 0;
    removing += removes ? 1 : 0;
    changing += adds || removes ? 1 : 0;
  }
  return adding > 0 && removing > 0 && changing > 1;
}

// Other regions apply the decision first, so a move is decided where data arrives. Apart from that, the
// largest update decides, because a prepared update is logged twice. Among small updates, the participant at
// which rivals wait decides, because the decider is unlocked one commit earlier than the others.
Participant* choose_decider(LockedGroups& locked, bool is_move) {
  constexpr uint64_t kSmallUpdateBytesMax = 256U << 10;
  const auto rank = [goes_by_kinds = is_move && !canary("source_decides_move")](const Participant& one) {
    const region::WriteKinds kinds = goes_by_kinds ? one.lock.kinds : region::WriteKinds();
    return std::tuple(has_draft_writes(one), kinds.only_adds(), kinds.adds);
  };
  Participant& best = *std::ranges::max_element(locked.participants, {}, [&](const Participant& one) {
    return std::pair(rank(one), one.lock.update_bytes);
  });
  if (!has_draft_writes(best)) return nullptr;
  Participant* const awaited = locked.first_awaited;
  const bool is_small = best.lock.update_bytes <= kSmallUpdateBytesMax;
  return awaited != nullptr && is_small && rank(*awaited) == rank(best) ? awaited : &best;
}

// Removes the state from the response of a prepared participant, and adds it to the step of the decision.
Status take_prepared_state(Participant& prepared, bool is_move, region::CommitStep& deciding) {
  std::vector<Bytes>& values = prepared.response->values;
  const auto state = region::decode_versioned<region::PreparedState>(
      region::kCommitVersion, values.empty() ? BytesView() : values.front(), "a prepared update");
  if (!state) return state.error();
  values.erase(values.begin());
  deciding.stamp = std::max(deciding.stamp, state->stamp);
  if (is_move) deciding.parts.push_back({state->record, prepared.lock.kinds});
  return ok();
}

// Only the outcome of the decision can be unknown, because nothing takes effect without it.
Task<> decide(Conversation& c, LockedGroups& locked, Participant& decider, bool is_stamped, bool is_move) {
  region::CommitStep step{.is_stamped = is_stamped,
                          .busy_key = std::move(locked.busy_key),
                          .receipts = std::move(locked.receipts)};
  for (Participant& participant : locked.participants) {
    if (!participant.may_be_prepared) continue;
    step.peers.emplace_back(participant.commands->key);
    if (const Status taken = is_stamped ? take_prepared_state(participant, is_move, step) : ok(); !taken) {
      locked.failure = region::rejected(taken.error());
      co_return;
    }
  }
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
  const bool is_stamped =
      std::ranges::all_of(locked.participants, [](const Participant& one) { return one.lock.takes_stamps; });
  const bool is_move = is_stamped && moves_data(locked);
  Participant* const decider = choose_decider(locked, is_move);
  if (!locked.receipts.empty() && decider != nullptr && decider != locked.first_awaited) {
    locked.failure = region::rejected(Errc::refused, "the partition of the busy key cannot decide");
    co_return;
  }
  region::CommitStep preparing{.role = region::CommitRole::prepare, .is_stamped = is_stamped};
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
  if (decider != nullptr && !locked.has_failed()) co_await decide(c, locked, *decider, is_stamped, is_move);
  if (!locked.has_failed()) co_return;
  for (Participant& participant : locked.participants) participant.response.reset();
}

}  // namespace atolldb::resp
