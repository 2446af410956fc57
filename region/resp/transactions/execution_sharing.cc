// The part of Execution that commits several groups together with the transactions of other connections
// (shared_commits.h).

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

namespace {

using Member = SharedCommits::Member;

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

}  // namespace

Task<> Execution::run_groups(Conversation& c) {
  const std::shared_ptr<SharedCommits> commits = node_.shared_commits;
  std::optional<SharedCommits::Ticket> ticket;
  if (commits && may_share_ && node_.cluster_has(Ability::two_phase_commit))
    if (auto member = SharedCommits::try_make_member(plan_, running_, transaction_, *c.session, node_))
      ticket.emplace(*commits, std::move(*member), *node_.statistics);
  if (ticket && ticket->waits()) co_await c.await_other_connection();
  if (ticket && !ticket->member().riders.empty()) {
    co_await lead_commit(c, ticket->member());
    if (std::ranges::any_of(ticket->member().members, lacks_answer)) ticket->dismiss();
    if (ticket->member().state != Member::State::answered) ticket.reset();
  }
  if (ticket && ticket->member().state == Member::State::answered)
    co_return take_shared_replies(ticket->member(), *c.session);
  std::optional<LockedGroups> locked;
  co_await commit_groups(c, locked, !plan_.is_lone());
  if (ticket && locked->failure) ticket->dismiss();
  end_groups(*locked);
}

// Answers nobody if the commit has failed without an effect, because one member may be the cause. A member
// that only reads is not answered by an unknown outcome either.
Task<> Execution::lead_commit(Conversation& c, const Member& leader) {
  std::shared_ptr<const Transaction> joined = join_commands(leader.members, *node_.room);
  if (!joined) co_return;
  Execution shared(std::move(joined), {}, false, true, {*c.session}, node_);
  if (shared.steps_.size() != 1 || shared.steps_.front().kind != Step::Kind::groups) co_return;
  shared.begin_step();
  std::optional<LockedGroups> locked;
  co_await shared.commit_groups(c, locked, !plan_.is_lone(), has_small_replies);
  if (locked->failure &&
      (locked->failure->outcome == region::Outcome::rejected || canary("riders_repeat_unknown_commit")))
    co_return;
  shared.end_groups(*locked);
  while (!shared.incomplete_.empty()) co_await shared.fetch_replies(c);
  for (Member* member : leader.members) {
    member->replies.resize(member->commands.size());
    for (Output& reply : member->replies) shared.replies_.write_next(reply);
    member->failure = shared.stopped_by_;
    member->seen = c.session->seen;
    if (member->state == Member::State::gone || (shared.is_stopped() && !has_writes(*member))) continue;
    member->state = Member::State::answered;
    if (locked->failure) member->cause = *locked->failure;
  }
}

// The session notes what it would have noted from its own requests, so that WAIT and its token cover the
// commit.
void Execution::take_shared_replies(Member& member, Session& session) {
  region::join(session.seen, member.seen);
  if (has_writes(member))
    for (const GroupCommands& group : running_.groups)
      session.written.add(node_.placement.partition_of_key(group.key), node_.placement.partitions);
  for (size_t i = 0; i < member.commands.size(); ++i)
    replies_.set({member.commands[i]}, std::move(member.replies[i]));
  stop(member.failure);
  note_done(true);
}

}  // namespace atolldb::resp
