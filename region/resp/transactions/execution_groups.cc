// The part of Execution that commits several groups: by itself, together with the transactions of other
// connections (shared_commits.h), or at another node (forwarded_commits.h).

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/request/refusals.h"
#include "region/resp/older/commit_in_turn.h"
#include "region/resp/transactions/execution.h"
#include "region/resp/transactions/forwarded_commits.h"

namespace atolldb::resp {

namespace {

using Member = SharedCommits::Member;

// A failover or a sync costs a commit across groups one of these attempts.
constexpr int kCommitAttemptsMax = 8;
// The requests of a commit across groups are small, and each further batch of them would wait for a commit.
constexpr size_t kCommitRequestsAtOnce = 2'048;

bool may_pass_next_time(const LockedGroups& locked) {
  const auto has_ended = [](const LockedGroups::Participant& group) { return group.response.has_value(); };
  return locked.failure && locked.failure->outcome == region::Outcome::rejected &&
         locked.failure->code == Errc::busy && !locked.has_failed_watch &&
         std::ranges::none_of(locked.participants, has_ended);
}

bool has_writes(const Member& member) {
  return std::ranges::any_of(member.commands, [&member](uint32_t index) {
    return member.transaction->commands()[index].command->has(Command::kWrite);
  });
}

// Returns nullptr if the node has no room for a copy of the members' commands.
std::shared_ptr<Transaction> join_commands(const std::vector<Member*>& members, Room& room) {
  auto joined = std::make_shared<Transaction>(room);
  for (const Member* member : members)
    for (const uint32_t index : member->commands)
      if (const QueuedCommand& queued = member->transaction->commands()[index];
          joined->queue(*queued.command, queued.views()))
        return nullptr;
  return joined;
}

bool lacks_answer(const Member* member) {
  return member->state != Member::State::answered && member->state != Member::State::gone;
}

bool has_small_replies(const LockedGroups& locked) {
  size_t bytes = 0;
  for (const LockedGroups::Participant& group : locked.participants) bytes += group.lock.reply_bytes;
  for (const auto& [command, reply] : locked.combined_replies) bytes += reply.size();
  return bytes <= SharedCommits::kReplyBytesMax;
}

std::function<bool(LockedGroups&)> check_of_shared_commit(const TransactionPlan& plan, const Member& leader,
                                                          const Node& node) {
  return [&](LockedGroups& locked) {
    return has_small_replies(locked) &&
           (!leader.settings.busy_key || try_add_receipts(locked, plan, leader, node));
  };
}

}  // namespace

// A transaction that meets others on a busy key is forwarded to that key's coordinator, or shares the commit
// of another connection. Every other transaction passes both branches, and commits in commit_groups().
Task<> Execution::run_groups(Conversation& c) {
  const std::shared_ptr<SharedCommits> commits = node_.shared_commits;
  std::optional<Member> member;
  if (commits && kind_ != Kind::blocked_move && node_.cluster_has(Ability::two_phase_commit))
    member = SharedCommits::try_make_member(plan_, running_, transaction_, session_, node_);
  if (const auto key = member ? busy_key_of(*member, running_, node_) : std::nullopt) {
    co_await forward_commit(c, node_, plan_, *member, *key);
    if (member->state == Member::State::answered) co_return take_shared_replies(*member);
  }
  std::optional<SharedCommits::Ticket> ticket;
  if (member) {
    co_await share_commit(c, ticket.emplace(*commits, std::move(*member), *node_.statistics));
    if (ticket->member().state == Member::State::answered) co_return take_shared_replies(ticket->member());
    if (!ticket->member().riders.empty()) ticket.reset();
  }
  std::optional<LockedGroups> locked;
  co_await commit_groups(c, locked, !plan_.is_lone());
  if (ticket && locked->failure) ticket->dismiss();
  end_groups(*locked);
}

// Leaves the last attempt in `locked`. An attempt for which `may_commit` returns false fails without an
// effect.
Task<> Execution::commit_groups(Conversation& c, std::optional<LockedGroups>& locked, bool counts_commands,
                                CommitCheck may_commit) {
  const LockedGroups::Context context{
      plan_, node_, grant_, rights_, present_protocol(), woken_for_, session_.forwarded};
  c.asked_at_once = kCommitRequestsAtOnce;
  c.renewals = [&locked] { return locked->renewals(); };
  bool keeps_groups_apart = false, has_met_expiry = false;
  for (int attempt = 1;; ++attempt) {
    locked.emplace(context, running_, c.random, keeps_groups_apart).locks_whole_scopes = has_met_expiry;
    co_await locked->run(c, attempt == 1 && counts_commands);
    if (!locked->has_failed() && may_commit != nullptr && !may_commit(*locked))
      locked->failure = region::rejected(Errc::too_large, kNoRoomForReplies);
    if (!locked->has_failed() && running_.kind != Step::Kind::trial) {
      if (locked->has_two_phases())
        co_await commit_in_two_phases(c, *locked);
      else
        co_await commit_in_turn(c, plan_, running_, *locked);
    }
    co_await locked->release(c);
    has_met_expiry |= locked->failure && locked->failure->cause == cause::kExpiryInOpenDraft;
    if (may_commit == nullptr && locked->has_joined_too_much())
      keeps_groups_apart = true;
    else if (!may_pass_next_time(*locked) || kind_ == Kind::lone || session_.forwarded ||
             attempt >= kCommitAttemptsMax)
      break;
  }
  c.renewals = nullptr;
}

Task<> Execution::run_trial(Conversation& c) {
  std::optional<LockedGroups> locked;
  co_await commit_groups(c, locked, false);
  watch_failed_ = locked->has_failed_watch;
  if (locked->failure) stop(failure_of_commit(*locked->failure));
}

void Execution::end_groups(LockedGroups& locked) {
  watch_failed_ = locked.has_failed_watch && !has_changed_;
  if (watch_failed_) return;
  if (locked.has_failed_watch) locked.failure = region::rejected(Errc::busy, kChangedDuringFlush);
  std::optional<Failure> error;
  if (locked.failure) error = failure_of_commit(*locked.failure);
  for (auto& [command, reply] : locked.combined_replies) replies_.set_combined(command, std::move(reply));
  if (error) stop(*error);
  for (LockedGroups::Participant& group : locked.participants) {
    if (group.commands->pieces.empty()) continue;
    GroupReplies replies({group.commands->key, false}, *group.commands, plan_, *node_.statistics, replies_,
                         messages_);
    if (group.response) {
      take_replies(std::move(replies), *std::move(group.response));
    } else {
      const bool is_skipped =
          !error || (locked.failed_participant != nullptr && locked.failed_participant != &group);
      fail_group(replies, is_skipped ? error_of_skipped() : *error);
    }
  }
}

// -- Shared commits

Task<Response> Execution::run_forwarded(Conversation& c, const Request& forwarded) {
  std::optional<Member> member;
  if (steps_.size() == 1 && steps_.front().kind == Step::Kind::groups)
    member = SharedCommits::try_make_member(plan_, steps_.front(), transaction_, session_, node_);
  if (!member || !forwarded.id) co_return Response();
  member->settings.busy_key = forwarded.key;
  member->id = *forwarded.id;
  const SharedCommits::Ticket ticket(*node_.shared_commits, std::move(*member), *node_.statistics);
  co_await share_commit(c, ticket);
  co_return response_to_forwarded(ticket.member(), node_);
}

// Waits for the member's turn, and leads the commit if that is its part. A leader without riders commits by
// itself afterwards, unless it needs a receipt.
Task<> Execution::share_commit(Conversation& c, const SharedCommits::Ticket& ticket) {
  if (ticket.waits()) co_await c.pause(Conversation::Pause::other_connection);
  const Member& member = ticket.member();
  if (member.members.size() <= (session_.forwarded ? 0 : 1)) co_return;
  co_await lead_commit(c, member);
  if (std::ranges::any_of(member.members, lacks_answer)) ticket.dismiss();
}

// Answers nobody if the commit has failed without an effect, because one member may be the cause. A member
// that only reads is not answered by an unknown outcome either.
Task<> Execution::lead_commit(Conversation& c, const Member& leader) {
  std::shared_ptr<const Transaction> joined = join_commands(leader.members, *node_.room);
  if (!joined) co_return;
  Execution shared(Kind::shared, std::move(joined), c, node_);
  if (shared.steps_.size() != 1 || shared.steps_.front().kind != Step::Kind::groups) co_return;
  shared.running_ = std::move(shared.steps_.front());
  shared.steps_.clear();
  std::optional<LockedGroups> locked;
  co_await shared.commit_groups(c, locked, !plan_.is_lone() && !session_.forwarded,
                                check_of_shared_commit(shared.plan_, leader, node_));
  if (locked->failure &&
      (locked->failure->outcome == region::Outcome::rejected || canary("riders_repeat_unknown_commit")))
    co_return;
  if (!session_.forwarded)
    shared.end_groups(*locked);
  else if (locked->failure)
    shared.stop(Failure(*locked->failure));
  while (!shared.incomplete_.empty()) co_await shared.fetch_replies(c);
  for (Member* member : leader.members) {
    if (!session_.forwarded) member->replies.resize(member->commands.size());
    for (Output& reply : member->replies) shared.replies_.write_next(reply);
    member->failure = shared.stopped_by_;
    member->seen = session_.seen;
    if (member->state == Member::State::gone || (shared.is_stopped() && !has_writes(*member))) continue;
    member->state = Member::State::answered;
    if (locked->failure) member->cause = *locked->failure;
  }
}

// The session notes what it would have noted from its own requests, so that WAIT and its token cover the
// commit.
void Execution::take_shared_replies(Member& member) {
  region::join(session_.seen, member.seen);
  if (has_writes(member))
    for (const GroupCommands& group : running_.groups)
      session_.written.add(node_.placement.partition_of_key(group.key), node_.placement.partitions);
  for (size_t i = 0; i < member.commands.size(); ++i)
    replies_.set({member.commands[i]}, std::move(member.replies[i]));
  stop(member.failure);
  note_done(true);
}

}  // namespace atolldb::resp
