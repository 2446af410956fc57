#include "region/resp/transactions/forwarded_commits.h"

#include <algorithm>
#include <map>
#include <utility>

#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/resp/protocol/parser.h"
#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

namespace {

using Member = SharedCommits::Member;

// The requests of a forwarded commit give up early, so that the senders can wait for their locks by
// themselves.
constexpr uint32_t kForwardedTimeoutMs = 2'000;
// Every replica logs the receipts, and keeps them in memory for a minute.
constexpr size_t kReceiptBytesMax = 4U << 10;
// After a transaction has come back, its node forwards none for this long.
constexpr Duration kForwardingPause = Duration::seconds(1);

// Maps each group of the commit and of its followers to the only node that uses it, or else to nothing.
std::map<KeyView, std::optional<NodeNumber>, KeyLess> senders_by_group(const Member& leader) {
  std::map<KeyView, std::optional<NodeNumber>, KeyLess> senders;
  const auto add = [&senders](const Member& member) {
    for (const Member::Use& use : member.uses)
      if (auto& sender = senders.try_emplace(use.group, member.id.epoch.node).first->second;
          sender != member.id.epoch.node)
        sender.reset();
  };
  for (const Member* member : leader.members) add(*member);
  for (const auto& follower : leader.followers) add(*follower);
  return senders;
}

// Returns nullptr if a command is malformed or finds no room.
std::shared_ptr<Transaction> parse_commands(BytesView commands, Room& room) {
  auto transaction = std::make_shared<Transaction>(room);
  for (CommandParser parser; !commands.empty(); parser.next()) {
    if (parser.parse(commands) != Parsed::command || parser.words().empty()) return nullptr;
    const Command* command = find_command(parser.words().front());
    if (command == nullptr || !takes(command->arity, parser.words().size()) ||
        transaction->queue(*command, parser.words()))
      return nullptr;
    commands.remove_prefix(parser.size());
  }
  return transaction;
}

Bytes encode_response(const Response& response) {
  const Response* const one[] = {&response};
  return region::encode_responses(one);
}

}  // namespace

// -- The client's node

// The busy key's partition has to decide, and a move is decided where data arrives (rule 117). The groups are
// sorted, so all nodes choose alike. The other node has not the user's rights, which limit computed keys.
std::optional<KeyView> busy_key_of(const Member& member, const Step& step, const Node& node) {
  const SharedCommits& commits = *node.shared_commits;
  const Instant now = node.statistics->now();
  const bool feeds = std::ranges::any_of(member.uses, &Member::Use::feeds);
  const auto computes_keys = [&member](uint32_t index) {
    return member.transaction->commands()[index].command->has(Command::kComputesKeys);
  };
  for (size_t i = 0; i < member.uses.size(); ++i) {
    if (!step.groups[i].writes || member.uses[i].feeds != feeds ||
        !commits.meeting_groups.contains(member.uses[i].group, now))
      continue;
    const bool may_forward = now >= commits.forwards_from && node.n != 1 && node.placement.by_slots &&
                             node.cluster_has(Ability::forwarded_transactions) &&
                             std::ranges::none_of(member.commands, computes_keys);
    return may_forward ? std::optional(step.groups[i].key) : std::nullopt;
  }
  return std::nullopt;
}

Task<> forward_commit(Conversation& c, const Node& node, const TransactionPlan& plan, Member& member,
                      KeyView busy_key) {
  Request request{.op = Op::forwarded_transaction, .key = Key(busy_key)};
  request.deadline_ms += kForwardedTimeoutMs;
  for (const uint32_t index : member.commands) append_command(request.value, plan.commands()[index].views());
  region::ForwardsResp3::set(request, member.settings.protocol == Protocol::resp3);
  Response response = co_await c.ask(std::move(request));
  SharedCommits& commits = *node.shared_commits;
  const Instant now = node.statistics->now();
  const bool is_done = response.outcome == region::Outcome::done;
  if (is_done ? !response.found : response.outcome == region::Outcome::rejected) {
    commits.forwards_from = now + kForwardingPause;
    co_return;
  }
  member.state = Member::State::answered;
  if (!is_done)
    member.failure = Failure(response);
  else if (response.values.size() != member.commands.size())
    member.failure = {ErrorCode::unknown, kReplyLost + Bytes("the other node has sent too few replies")};
  if (member.failure.code != ErrorCode::none)
    response.values.assign(member.commands.size(), member.failure.reply().joined());
  for (size_t i = 0; i < member.commands.size(); ++i) {
    count_reply(*node.statistics, plan, member.commands[i], response.values[i]);
    member.replies.push_back(decode_reply(std::move(response.values[i])));
  }
  for (size_t i = 0; i < member.uses.size(); ++i)
    if ((static_cast<uint64_t>(response.number) >> i & 1) != 0)
      commits.meeting_groups.add(member.uses[i].group, now);
}

// -- The busy key's coordinator

// The client's node has checked the rights to all keys.
Task<> commit_forwarded(Conversation& c, const Node& node, Request forwarded) {
  Session& session = *c.session;
  session.forwarded = true;
  session.who = c.who = region::kNodeItself;
  session.protocol = region::ForwardsResp3::of(forwarded) ? Protocol::resp3 : Protocol::resp2;
  session.database = forwarded.key.database();
  session.r = forwarded.r;
  session.w = forwarded.w;
  session.timeout_ms = kForwardedTimeoutMs;
  c.names_databases = true;
  Response response;
  if (auto transaction = parse_commands(forwarded.value, *node.room)) {
    Execution execution(Execution::Kind::shared, std::move(transaction), c, node);
    response = co_await execution.run_forwarded(c, forwarded);
  }
  c.output.append(encode_response(response));
}

Response decode_forwarded_reply(BytesView output) {
  auto responses = region::decode_responses(output);
  if (responses && responses->size() == 1) return std::move(responses->front());
  return region::uncertain(Errc::unavailable, "the node that commits the transaction has lost its reply");
}

// The clients' nodes count the commands, so this node's statistics are not used.
bool try_add_receipts(LockedGroups& locked, const TransactionPlan& plan, const Member& leader,
                      const Node& node) {
  locked.busy_key = leader.settings.busy_key.value_or(Key());
  locked.first_awaited = locked.participant_of(locked.busy_key);
  if (locked.first_awaited == nullptr) return false;
  Statistics uncounted;
  TransactionReplies replies(plan.commands(), *node.room);
  TransactionMessages messages(plan.commands());
  for (auto& [command, reply] : locked.combined_replies) replies.set_combined(command, std::move(reply));
  for (LockedGroups::Participant& one : locked.participants)
    if (!GroupReplies({one.commands->key, false}, *one.commands, plan, uncounted, replies, messages)
             .take({.values = std::move(one.lock.replies)}))
      return false;
  // Nodes that have chosen different busy keys learn of each other's groups by the conflicts of their
  // drivers.
  const auto is_contended = [&, senders = senders_by_group(leader)](KeyView group) {
    return !senders.at(group) || node.shared_commits->busy_groups.contains(group, node.statistics->now());
  };
  for (Member* member : leader.members) {
    Response& response = member->response = {.found = true};
    while (response.values.size() < member->commands.size()) {
      Output reply;
      replies.write_next(reply);
      response.values.push_back(std::move(reply).joined());
    }
    if (region::bytes_of_values(response) > kReceiptBytesMax) return false;
    for (size_t i = 0; i < member->uses.size(); ++i)
      if (is_contended(member->uses[i].group)) response.number |= static_cast<int64_t>(uint64_t{1} << i);
    locked.receipts.push_back(
        {member->id.epoch.node, member->id.made_ms, member->id.nonce, encode_response(response)});
  }
  return true;
}

// An unknown outcome makes the sender inquire.
Response response_to_forwarded(Member& member, const Node& node) {
  if (member.state != Member::State::answered) return {};
  if (member.failure.code != ErrorCode::none)
    return region::uncertain(Errc::unavailable, Bytes(member.failure.sentence()));
  for (const region::SeenIn& seen : member.seen)
    if (seen.region == node.region_id) member.response.seen = seen.stamp;
  return std::move(member.response);
}

}  // namespace atolldb::resp
