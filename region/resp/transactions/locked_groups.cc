#include "region/resp/transactions/locked_groups.h"

#include <algorithm>
#include <set>
#include <span>

#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/resp/dispatch/command_run.h"
#include "region/resp/transactions/commit_settings.h"
#include "region/resp/transactions/key_commands.h"
#include "region/resp/transactions/shared_commits.h"

namespace atolldb::resp {

namespace {

using region::TransactionFlag;

// A transaction renews this many locks in each tick of a second, and the leases of further locks allow for
// that. With the default number of partitions, that happens only if each group is a participant.
constexpr size_t kRenewalsOfTickMax = 1'024, kLeaseMsOfFurtherLock = 2, kExtraLeaseMsMax = 120'000;
// A transaction that takes its locks in another order than other transactions may be in a deadlock by then.
constexpr Duration kUnorderedWaitMax = Duration::seconds(5);
// Beyond this many bytes, the replies of further participants stay at their coordinators until they are due.
constexpr size_t kCollectedReplyBytesMax = 24U << 20;
constexpr size_t kTriedLocksMin = 64;

bool is_combined(const Piece& piece) { return piece.combined_keys > 0; }

bool is_rejected_as_busy(const Response& response) {
  return response.outcome == region::Outcome::rejected && response.code == Errc::busy;
}

uint32_t extra_lease_ms_for(size_t locks) {
  const size_t further = locks - std::min(locks, kRenewalsOfTickMax);
  return static_cast<uint32_t>(std::min(further * kLeaseMsOfFurtherLock, kExtraLeaseMsMax));
}

bool has_wide_updates(const LockedGroups::Context& context) {
  return context.plan.placement().by_slots && context.node.cluster_has(Ability::two_phase_commit) &&
         context.node.cluster_has(Ability::wide_updates);
}

// The inquiry about a lost request waits for the locks on its key. That may be the transaction's own lock, or
// the lock of a rival that waits for the transaction. The renewals therefore end when a request is long
// overdue.
void renew_until_overdue(std::optional<Instant>& until, const Request& request, const Node& node,
                         uint32_t extra_lease_ms) {
  const uint32_t timeout_ms = std::max(request.deadline_ms, region::default_deadline_ms(request));
  const Instant overdue =
      node.statistics->now() + Duration::millis(timeout_ms) * 2 + Duration::millis(extra_lease_ms);
  until = std::max(until.value_or(overdue), overdue);
}

uint32_t first_change_of_protocol(const TransactionPlan& plan, const Step& step) {
  for (const uint32_t index : step.combining)
    if (protocol_chosen_by(plan.commands()[index])) return index;
  return UINT32_MAX;
}

// Returns how many of these combining commands can run side by side. Consecutive SMOVE commands between the
// same two sets commute if their members differ.
size_t count_commuting(const TransactionPlan& plan, std::span<const uint32_t> indexes) {
  constexpr size_t kMovesMax = 256, kMoveBytesMax = 4U << 10;
  const QueuedCommand& first = plan.commands()[indexes.front()];
  if (!first.command->has(Command::kMoves) || !first.command->is_in("set")) return 1;
  std::set<BytesView> members;
  for (const uint32_t index : indexes.first(std::min(indexes.size(), kMovesMax))) {
    const auto& [command, words] = plan.commands()[index];
    if (index != indexes.front() + members.size() || command != first.command || words[1] != first.words[1] ||
        words[2] != first.words[2] || words[1].size() + words[2].size() + words[3].size() > kMoveBytesMax ||
        !members.insert(words[3]).second)
      break;
  }
  return std::max<size_t>(members.size(), 1);
}

Bytes new_transaction_id(Prng& random) { return random_place(random).substr(0, kTransactionIdBytes); }

}  // namespace

LockedGroups::LockedGroups(const Context& context, const Step& step, Prng& random, bool keeps_groups_apart)
    : context_(context),
      step_(step),
      has_two_phases_(context.node.cluster_has(Ability::two_phase_commit)),
      joins_groups_(has_wide_updates(context) && !keeps_groups_apart),
      keeps_groups_apart_(keeps_groups_apart),
      members_(context.plan, step, joins_groups_, context.woken_for),
      id_(new_transaction_id(random)),
      extra_lease_ms_(has_two_phases_ ? extra_lease_ms_for(members_.all().size()) : 0),
      protocol_(context.protocol) {
  participants.reserve(members_.all().size());
  for (const Participants::Members& members : members_.all()) participants.push_back({members});
}

bool LockedGroups::has_joined_too_much() const {
  const auto has_ended = [](const Participant& one) { return one.response.has_value(); };
  return failure && failure->outcome == region::Outcome::rejected &&
         general_code(failure->code) == Errc::too_large && participants.size() < step_.groups.size() &&
         std::ranges::none_of(participants, has_ended);
}

Task<> LockedGroups::run(Conversation& c, bool counts_commands) {
  for (const GroupCommands& commands : step_.groups)
    if (Request lookup = lookup_of_texts(context_.plan, commands, context_.node); !lookup.args.empty())
      co_await c.ask(std::move(lookup));
  co_await lock_all(c);
  for (std::span<const uint32_t> left = step_.combining; !left.empty() && !has_failed();) {
    const std::span<const uint32_t> next = left.first(count_commuting(context_.plan, left));
    left = left.subspan(next.size());
    const std::optional<Protocol> chosen = protocol_chosen_by(context_.plan.commands()[next.front()]);
    if (chosen)
      co_await run_before(c, next.front());
    else
      co_await run_combining(c, next, counts_commands);
    protocol_ = chosen.value_or(protocol_);
  }
  if (has_failed() || step_.combining.empty()) co_return;
  co_await run_before(c, UINT32_MAX);
}

// Runs the unsent commands whose indexes are below `end`.
Task<> LockedGroups::run_before(Conversation& c, uint32_t end) {
  std::vector<Participant*> unfinished;
  std::vector<Request> rest;
  for (Participant& participant : participants) {
    const std::span<const Piece> unsent = std::span(participant.commands->pieces).subspan(participant.sent);
    const auto next = std::ranges::find_if_not(unsent, is_combined);
    if (next == unsent.end() || next->command >= end) continue;
    unfinished.push_back(&participant);
    rest.push_back(next_part(participant, end));
  }
  std::vector<Response> responses = co_await c.ask_all(std::move(rest));
  for (size_t i = 0; i < responses.size(); ++i) accept_part(*unfinished[i], responses[i]);
}

// The first round tries all locks at once. At a conflict, the transaction gives up its locks on the later
// participants, and waits in the queue of the busy participant. Each wait wins a lock, so nobody starves.
// Older coordinators cannot try a lock, so there the transaction waits for one group after the other.
//
// The first round stops at a participant that was busy a moment ago. A later lock would most likely have
// to be given up, and would delay the transaction whose turn it is.
Task<> LockedGroups::lock_all(Conversation& c) {
  std::vector<Request> requests;  // The requests that give up locks come first.
  const uint32_t first_hello = first_change_of_protocol(context_.plan, step_);
  size_t awaited = first_recently_busy();
  for (size_t next = 0, tried = awaited; next < participants.size() && !has_failed();) {
    const bool waits = next == awaited || !has_two_phases_ || next + 1 == participants.size();
    const size_t unlocks = requests.size(), end = std::min(participants.size(), next + (waits ? 1 : tried));
    if (next == awaited && first_awaited == nullptr) first_awaited = &participants[next];
    Hold memory(*context_.node.room);
    for (Participant& participant : std::span(participants).subspan(next, end - next)) {
      const auto combined = std::ranges::find_if(participant.commands->pieces, is_combined);
      const uint32_t before = combined == participant.commands->pieces.end()
                                  ? first_hello
                                  : std::min(first_hello, combined->command);
      region::arg::TriesLock::set(requests.emplace_back(next_part(participant, before)), !waits);
      participant.is_tried = !waits;
      if (!waits) renew_until_overdue(renews_until_, requests.back(), context_.node, extra_lease_ms_);
      if (memory.grow(region::bytes_of(requests.back()))) continue;
      requests.resize(unlocks);
      fail(region::rejected(Errc::busy, kNoRoomForCommands));
      break;
    }
    if (waits) waits_since_ = context_.node.statistics->now();
    std::vector<Response> responses = co_await c.ask_all(std::exchange(requests, {}));
    waits_since_.reset();
    renews_until_.reset();
    for (Participant& participant : std::span(participants).subspan(next, end - next))
      participant.is_tried = false;
    size_t busy = end;
    for (size_t i = unlocks; i < responses.size(); ++i)
      if (const size_t at = next + i - unlocks; !waits && is_rejected_as_busy(responses[i])) {
        if (busy == end || is_small()) note_busy(participants[at]);
        busy = std::min(busy, at);
      } else {
        accept_part(participants[at], responses[i]);
      }
    for (size_t at = busy; at < end && !has_failed(); ++at) {
      if (participants[at].is_locked)
        requests.push_back(request_to_unlock(participants[at], region::SettleAction::unlock));
      participants[at] = {members_.all()[at]};
    }
    // A round tries at most twice as many locks as the previous round has kept, which bounds the wasted work.
    tried = std::max(waits ? tried : 2 * (busy - next), kTriedLocksMin);
    if (busy < end) awaited = busy;
    next = busy;
  }
}

size_t LockedGroups::first_recently_busy() const {
  const SharedCommits* const commits = context_.node.shared_commits.get();
  const auto was_busy = [&](const Participant& participant) {
    return commits != nullptr &&
           commits->busy_groups.contains(context_.plan.group_of(participant.commands->key),
                                         context_.node.statistics->now());
  };
  return static_cast<size_t>(std::ranges::find_if(participants, was_busy) - participants.begin());
}

void LockedGroups::note_busy(const Participant& participant) const {
  SharedCommits* const commits = context_.node.shared_commits.get();
  if (commits == nullptr) return;
  const auto note = [&, now = context_.node.statistics->now()](const GroupCommands* group) {
    commits->busy_groups.add(context_.plan.group_of(group->key), now);
    if (is_small()) commits->meeting_groups.add(context_.plan.group_of(group->key), now);
  };
  note(participant.commands);
  if (is_small()) std::ranges::for_each(participant.groups, note);
}

// The many groups of a large transaction would push all others out of the node's memory of busy groups.
bool LockedGroups::is_small() const { return step_.groups.size() <= SharedCommits::kMemberGroupsMax; }

// -- Commands that combine keys

struct LockedGroups::Combining {
  const Command* command = nullptr;
  CommandRun run;
  RefusalCheck check;
};

// One request to a draft, and the commands' own requests that it carries. A read of a key that no command
// names has no group, and is sent as it is.
struct LockedGroups::Carrier {
  Participant* participant;
  std::vector<Conversation::Asked> asked = {};
  std::vector<Combining*> askers = {};
};

// Commands that run side by side share one request for each group and round. The requests of a single command
// travel separately, because each may have a large response.
Task<> LockedGroups::run_combining(Conversation& c, std::span<const uint32_t> indexes, bool counts_commands) {
  const Node& node = context_.node;
  std::vector<Combining> commands(indexes.size());
  for (size_t i = 0; i < indexes.size(); ++i) {
    const QueuedCommand& queued = context_.plan.commands()[indexes[i]];
    if (counts_commands) node.statistics->begin(queued.command->number);
    commands[i].command = queued.command;
    commands[i].run.open(std::vector<Bytes>(queued.words), protocol_, context_.plan.database_of(indexes[i]),
                         node, c.random, Hold(*node.room));
    commands[i].run.begin(*queued.command, node, RunsOn::locked_keys);
  }
  for (std::vector<Carrier> round = next_round(commands); !round.empty(); round = next_round(commands)) {
    std::vector<Request> requests;
    for (auto& [participant, asked, askers] : round) {
      requests.push_back(participant != nullptr ? next_part(*participant, indexes.front(), asked)
                                                : asked.front().request);
      Bytes().swap(asked.front().request.value);
    }
    // The responses have to pass the limits of both conversations.
    c.stores_result = commands.front().run.conversation()->stores_result;
    std::vector<Response> responses = co_await c.ask_all(std::move(requests));
    node.statistics->go_on(commands.front().command->number);
    for (size_t i = 0; i < round.size(); ++i)
      if (!deliver(round[i], std::move(responses[i]))) co_return;
  }
  for (size_t i = 0; i < indexes.size(); ++i)
    accept_reply(indexes[i], *commands[i].run.conversation(), commands[i].check);
}

std::vector<LockedGroups::Carrier> LockedGroups::next_round(std::span<Combining> commands) {
  std::vector<Carrier> round;
  for (Combining& command : commands)
    for (Conversation::Asked& one : command.run.next_requests()) {
      Participant* const participant = participant_of(one.request.key);
      ensure(participant != nullptr || region::is_read(one.request.op),
             "a combining command writes only its groups");
      const auto shared =
          commands.size() > 1 ? std::ranges::find(round, participant, &Carrier::participant) : round.end();
      Carrier& carrier = shared != round.end() ? *shared : round.emplace_back(Carrier{participant});
      carrier.asked.push_back(std::move(one));
      carrier.askers.push_back(&command);
    }
  return round;
}

// Gives the commands the responses to their requests. Returns false if the attempt has failed.
bool LockedGroups::deliver(const Carrier& carrier, Response&& response) {
  const auto answer = [&carrier](size_t index, Response&& inner) {
    auto& [command, run, check] = *carrier.askers[index];
    check.note(*command, inner);
    run.conversation()->answer(carrier.asked[index].number, std::move(inner));
  };
  if (carrier.participant == nullptr) {
    answer(0, std::move(response));
    return true;
  }
  if (!accept_part(*carrier.participant, response)) return false;
  const bool is_whole = response.values.size() == carrier.asked.size() && response.value.empty();
  for (size_t i = 0; i < carrier.asked.size(); ++i) {
    auto decoded = region::decode_responses(is_whole ? BytesView(response.values[i]) : BytesView());
    if (!decoded || decoded->size() != 1)
      return fail(
          region::rejected(Errc::too_large, "a command on several groups reads too much of one key at once"));
    Bytes().swap(response.values[i]);
    // A lock makes the pages of a key show one state, as a snapshot does.
    if (carrier.asked[i].request.op == Op::pieces) decoded->front().found = true;
    answer(i, std::move(decoded->front()));
  }
  return true;
}

// -- Requests

void LockedGroups::add_watches(Request& request, const Participant& participant) const {
  if (!step_.checks_watches) return;
  if (!participant.is_wide()) context_.plan.add_watches(request, request.key);
  for (const GroupCommands* group : participant.groups) context_.plan.add_watches(request, group->key);
}

// Each request says how many requests have run on the draft, so a delayed request cannot change it unnoticed.
Request LockedGroups::request_for(const Participant& participant, GroupCall&& call,
                                  region::CommitStep step) const {
  Request request = call.next_request();
  // An older coordinator would let a read pass the locks of other transactions.
  request.op = participant.commands->writes || !has_two_phases_ ? Op::transaction : Op::transaction_read;
  set_flag(request, TransactionFlag::continues, participant.is_locked);
  request.passes_holds = participant.is_locked;
  region::arg::LocksWholeScope::set(request, locks_whole_scopes && !participant.is_locked);
  region::arg::PartsBefore::set(request, participant.parts);
  region::arg::Resp3::set(request, protocol_ == Protocol::resp3);
  request.args.back() = id_;
  step.extra_lease_ms = extra_lease_ms_;
  if (has_two_phases_) set_commit_step(request, id_ + participant.lock.grant, step);
  if (participant.is_wide())
    open_to_groups(request, context_.plan, participant.groups, context_.rights);
  else
    open_to_group(request, context_.plan, *participant.commands, context_.rights);
  return request;
}

// Returns a request for the group's draft, with the unsent commands before the index `before`, and `inner`.
// The first such request takes the lock.
Request LockedGroups::next_part(Participant& participant, uint32_t before,
                                std::span<const Conversation::Asked> inner) {
  const TransactionPlan& plan = context_.plan;
  const std::span<const Piece> pieces = participant.commands->pieces;
  const size_t first = participant.sent;
  GroupCall call(participant.commands->key, true);
  for (; participant.sent < pieces.size() && pieces[participant.sent].command < before; ++participant.sent) {
    const Piece& piece = pieces[participant.sent];
    if (is_combined(piece)) continue;
    const QueuedCommand& queued = plan.commands()[piece.command];
    if (participant.is_wide() && queued.command->has(Command::kScript | Command::kComputesKeys))
      add_group_marker(call, *participant.groups_of_pieces[participant.sent]);
    add_piece(call, queued, piece);
  }
  for (const Conversation::Asked& one : inner) {
    const GroupCommands* group = participant.is_wide() ? members_.group_with(one.request.key) : nullptr;
    if (group != nullptr && !group->confined_to.empty()) add_group_marker(call, *group);
    call.add(one.request);
  }
  participant.extra_ms += call.extra_ms;
  Request part = request_for(participant, std::move(call), {.shows_replies = context_.shows_replies});
  set_flag(part, TransactionFlag::uncommitted);
  set_flag(part, TransactionFlag::stays_open);
  participant.parts += part.value.empty() ? 0 : 1;
  if (participant.is_locked) renew_until_overdue(renews_until_, part, context_.node, extra_lease_ms_);
  if (!participant.is_locked) add_watches(part, participant);
  if (!participant.is_locked && context_.woken_for == participant.commands->key)
    region::arg::IsWoken::set(part, true);
  add_scripts(part, plan, pieces.subspan(first, participant.sent - first), context_.node, context_.grant);
  return part;
}

// A draft without commands survives a sync, so the watched keys are checked once more.
Request LockedGroups::last_request(Participant& participant, const region::CommitStep& step) {
  GroupCall call(participant.commands->key, true);
  call.extra_ms = participant.extra_ms;
  Request last = request_for(participant, std::move(call), step);
  // The inquiry about a lost request waits for the lock to expire. The renewals therefore go on only for as
  // long as the transaction's other requests may delay this one.
  constexpr int64_t kTimeoutPerWork = 40;
  participant.is_locked = false;
  participant.is_ending = true;
  ends_by_ = std::max(ends_by_, context_.node.statistics->now()) +
             Duration::micros(static_cast<int64_t>(participant.extra_ms) * 1'000 / kTimeoutPerWork);
  renew_until_overdue(renews_until_, last, context_.node, extra_lease_ms_);
  if (has_two_phases_) add_watches(last, participant);
  set_flag(last, TransactionFlag::replies_later,
           reply_bytes_ > 0 && reply_bytes_ + participant.lock.reply_bytes > kCollectedReplyBytesMax);
  reply_bytes_ += participant.lock.reply_bytes;
  participant.may_be_prepared = step.role == region::CommitRole::prepare;
  return last;
}

Request LockedGroups::request_without_lock(const Participant& participant) const {
  const GroupCommands& group = *participant.commands;
  Request request = call_of_group(context_.plan, group, {}).next_request();
  region::arg::Resp3::set(request, protocol_ == Protocol::resp3);
  open_to_group(request, context_.plan, group, context_.rights);
  add_scripts(request, context_.plan, group.pieces, context_.node, context_.grant);
  return request;
}

// At an older coordinator, an empty request without the flag `continues` ends the lock.
Request LockedGroups::request_to_unlock(const Participant& participant, region::SettleAction action) const {
  if (has_two_phases_)
    return request_to_settle(action, participant.commands->key, id_ + participant.lock.grant);
  Request request = GroupCall(participant.commands->key, false, id_).next_request();
  request.passes_holds = true;
  return request;
}

// If a request fails, the lock expires, and a prepared group learns the outcome from the deciding group.
Task<> LockedGroups::release(Conversation& c) {
  const bool has_aborted = has_failed_watch || (failure && failure->outcome == region::Outcome::rejected);
  std::vector<Request> requests;
  for (Participant& participant : participants)
    if (std::exchange(participant.is_locked, false) || (participant.may_be_prepared && has_aborted))
      requests.push_back(request_to_unlock(participant, region::SettleAction::abort));
  co_await c.ask_all(std::move(requests));
}

// Before format 17, only an empty request on the draft renews a lock.
Request LockedGroups::renewal_of(const Participant& participant) const {
  const KeyView key = participant.commands->key;
  if (context_.node.cluster_has(Ability::wide_updates))
    return request_to_settle(region::SettleAction::renew, key, id_);
  Request renewal = request_for(participant, {key, true});
  region::arg::PartsBefore::set(renewal, 0);
  set_flag(renewal, TransactionFlag::uncommitted);
  set_flag(renewal, TransactionFlag::stays_open);
  return renewal;
}

std::vector<Request> LockedGroups::renewals() {
  const Instant now = context_.node.statistics->now();
  const bool is_unordered = !joins_groups_ && has_wide_updates(context_);
  // A transaction that began before the upgrade ended gives way at once, because it will begin again in
  // order.
  const Duration wait_max = keeps_groups_apart_ ? kUnorderedWaitMax : Duration();
  if ((renews_until_ && now > *renews_until_) ||
      (is_unordered && waits_since_ && now - *waits_since_ > wait_max))
    return {};
  const bool renews_by_id = context_.node.cluster_has(Ability::wide_updates);
  std::vector<Request> requests;
  for (size_t left = std::min(kRenewalsOfTickMax, participants.size()); left > 0; --left) {
    const Participant& one = participants[next_renewed_];
    next_renewed_ = (next_renewed_ + 1) % participants.size();
    if (one.is_locked || (renews_by_id && (one.is_tried || (one.is_ending && now < ends_by_))))
      requests.push_back(renewal_of(one));
  }
  return requests;
}

// -- Responses

// Records that the attempt has failed without an effect. A lasting reason takes precedence over Errc::busy,
// which makes the caller try again.
bool LockedGroups::fail(Response why) {
  if (why.outcome == region::Outcome::unknown && why.code == Errc::unavailable) why.code = Errc::busy;
  why.outcome = region::Outcome::rejected;
  if (!failure || failure->code == Errc::busy) failure = std::move(why);
  return false;
}

bool LockedGroups::accept_part(Participant& participant, Response& response) {
  // A group that has timed out would delay the release for as long again.
  participant.is_locked = response.outcome == region::Outcome::done && response.found;
  if (response.outcome != region::Outcome::done) return fail(response);
  has_failed_watch = has_failed_watch || !response.found;
  if (!response.found) return false;
  if (response.number != region::kDraftIsOpen)
    return fail(region::rejected(Failure(ErrorCode::not_offered, kOlderCoordinator).error()));
  if (!has_two_phases_ || !response.value.empty() || response.values.empty()) return true;
  auto state =
      region::decode_versioned<region::LockState>(region::kCommitVersion, response.values.back(), "a lock");
  if (!state) return fail(region::rejected(state.error()));
  participant.lock = std::move(*state);
  response.values.pop_back();
  return true;
}

bool LockedGroups::accept_last(Participant& participant, Response&& response) {
  participant.is_ending = false;
  if (response.outcome != region::Outcome::done) return fail(std::move(response));
  has_failed_watch = has_failed_watch || !response.found;
  if (!response.found) return false;
  if (!has_two_phases_) reply_bytes_ += bytes_of_values(response);
  participant.response = std::move(response);
  return true;
}

// A lone STORE command that was refused before any write keeps its reply, so that it is not tried again
// without locks. After BUSY, it is tried again with locks.
bool LockedGroups::accept_reply(uint32_t command, Conversation& ended, const RefusalCheck& check) {
  const TransactionPlan& plan = context_.plan;
  std::optional<Error> refusal = check.refusal_in(ended.output);
  const auto destroys = [](const QueuedCommand& later) { return may_destroy_unread(*later.command); };
  if (ended.is_cut_short && std::ranges::any_of(std::span(plan.commands()).subspan(command), destroys))
    refusal = {Errc::too_large, kWriteAfterShortRead};
  const Command& row = *plan.commands()[command].command;
  // A lone store that makes only one write has nothing to undo, so its refusal is simply its reply.
  const bool is_one_write = plan.is_lone() && stores_from_sources(row) && !ended.needs_several_writes;
  if (refusal && (!is_one_write || refusal->code == Errc::busy)) return fail(region::rejected(*refusal));
  combined_replies.emplace_back(command, std::move(ended.output));
  return true;
}

}  // namespace atolldb::resp
