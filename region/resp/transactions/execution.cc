#include "region/resp/transactions/execution.h"

#include <algorithm>
#include <utility>

#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/resp/dispatch/channels.h"
#include "region/resp/dispatch/nested_command.h"
#include "region/resp/older/commit_in_turn.h"
#include "region/resp/protocol/script_digest.h"
#include "region/resp/transactions/left_out.h"

namespace atolldb::resp {

namespace {

constexpr const char* kWrongReplies = "the key's coordinator has not sent one reply for each command";
constexpr const char* kNeedsOneUpdate =
    "a command on siblings cannot share one update with the key's other writes; send ATOLL.SET, "
    "ATOLL.SIBLINGS or ATOLL.CONTEXT outside the transaction";
// Once this many bytes of replies wait for earlier ones, further replies stay at their coordinators.
constexpr size_t kHeldReplyBytesMax = 32U << 20;
// A larger part of a reply waits until the client has read the earlier parts.
constexpr size_t kReplyBytesOfTurn = 64U << 10;

// Returns false for commands that are safe to repeat. EXEC may still reply with null after such commands.
bool may_change_something(const Command& command) {
  return command.has(Command::kWrite) || !command.has(Command::kReadOnly | Command::kRepeatable);
}

bool needs_several_updates(const region::Response& response) {
  return response.cause == cause::kSeveralUpdates;
}

}  // namespace

Execution::Execution(Kind kind, std::shared_ptr<const Transaction> transaction, const Conversation& c,
                     const Node& node)
    : node_(node),
      kind_(kind),
      session_(*c.session),
      protocol_(kind == Kind::shared ? session_.protocol : c.reply.protocol()),
      is_atomic_(!is_exec() || node.cluster_has(Ability::transactions)),
      transaction_(std::move(transaction)),
      watched_(is_exec() ? std::exchange(session_.watched, {}) : WatchedKeys()),
      plan_(transaction_->commands(), kind == Kind::shared ? session_.database : c.database, watched_,
            node.placement, kind == Kind::lone || kind == Kind::blocked_move),
      replies_(transaction_->commands(), *node.room),
      messages_(transaction_->commands()),
      grant_(grant_of(node, kind == Kind::shared ? session_.who : c.who, session_)),
      rights_(node.access->key_rights(kind == Kind::shared ? session_.who : c.who)),
      needs_probes_(!plan_.scripts_to_probe(node).empty()) {
  if (!needs_probes_) plan_steps();
}

// The rights to the keys have been checked, and the user may not send the requests of a commit.
Task<> Execution::run(Conversation& c, Output& reply) {
  const region::Who user = std::exchange(c.who, region::kNodeItself);
  c.names_databases = true;
  if (needs_probes_) {
    co_await probe_scripts(c);
    end_step();
  }
  while (!steps_.empty()) {
    co_await begin_step(c);
    end_step();
    co_await write_replies(c, reply);
  }
  if (!messages_.empty()) co_await publish_messages(c);
  if (!is_written_) co_await write_replies(c, reply);
  c.who = user;
  c.names_databases = false;
}

// Coordinators of version 0.4 keep no drafts open, so the groups run one after the other there.
void Execution::plan_steps() {
  Result<std::deque<Step>> planned = is_atomic_ ? plan_.steps() : plan_.steps_of_single_commands();
  if (!planned) stop(Failure(planned.error()));
  for (; planned && !planned->empty(); planned->pop_front()) {
    Step& step = planned->front();
    if ((step.kind == Step::Kind::groups || step.kind == Step::Kind::trial) && !plan_.placement().by_slots &&
        !node_.cluster_has(Ability::open_drafts)) {
      if (!step.combining.empty() || step.checks_watches) stop({ErrorCode::not_offered, kOlderCoordinator});
      if (step.kind == Step::Kind::groups)
        std::ranges::move(steps_in_turn(plan_, step), std::back_inserter(steps_));
      continue;
    }
    if (!step.left_out.empty()) replies_.expect_left_out(step.command, step.left_out);
    std::ranges::sort(step.left_out, KeyLess());
    steps_.push_back(std::move(step));
  }
  if (!is_stopped()) return;
  steps_.clear();
  messages_.take();
}

// -- Steps

// Further replies are fetched only when they are next to be sent, so a slow reader costs this node no memory.
bool Execution::is_fetch_due() const {
  return (has_head_ || plan_.is_lone()) && !incomplete_.empty() &&
         incomplete_.begin()->first == replies_.written();
}

bool Execution::replies_must_wait(const GroupCommands& group) const {
  return replies_.held_bytes() > kHeldReplyBytesMax &&
         (!has_head_ || group.pieces.empty() || group.pieces.front().command != replies_.written());
}

// Returns the task of the next step. The only command on keys of an ordinary EXEC needs no transaction, so
// its step may have the kind `command`.
Task<> Execution::begin_step(Conversation& c) {
  running_ = std::move(steps_.front());
  steps_.pop_front();
  if (running_.is_early && !before_early_steps_) before_early_steps_.emplace(session_);
  if (running_.kind == Step::Kind::command) {
    if (is_exec() && !settings_at_exec_ && changes_settings(plan_.commands()[running_.command]))
      settings_at_exec_.emplace(session_);
    if (running_.groups.empty() || (kind_ == Kind::exec && !replies_must_wait(running_.groups.front())))
      return run_command(c);
    running_.kind = Step::Kind::group;
  }
  Task<> commit = running_.kind == Step::Kind::trial   ? run_trial(c)
                  : running_.kind == Step::Kind::group ? run_group(c)
                                                       : run_groups(c);
  if (running_.settings.empty()) return commit;
  const Consistency initial = before_early_steps_.value_or(Consistency(session_));
  return with_strictest_settings(c, node_, plan_, running_, initial, std::move(commit));
}

// EXEC has checked the rights to all named keys. These rights last until EXEC ends, even if the user is
// removed. Commands that list keys by themselves still show only the keys that the user may currently read.
//
// ATOLL.CONFLICTS may precede the check of the watched keys, so it must not rule out the null reply.
Task<> Execution::run_command(Conversation& c) {
  const QueuedCommand& queued = transaction_->commands()[running_.command];
  const Command& command = *queued.command;
  const Instant began = node_.statistics->now();
  const bool is_checked = !looks_at_all_keys(command) || command.has(Command::kAllKeys);
  node_.statistics->begin(command.number);
  NestedReply ran;
  if (command.has(Command::kIsolated))
    Writer(ran.reply, protocol_, *node_.statistics).error(needs_transaction(command));
  else
    ran = co_await run_nested(c, node_, queued,
                              {session_.protocol, session_.database,
                               is_checked ? region::kNodeItself : session_.who, running_.left_out, &grant_});
  node_.statistics->end(command.number, began);
  const bool changes = may_change_something(command) &&
                       (watched_.tokens.empty() || has_checked_watches_ || flushes_keys(queued));
  if (is_config_set(queued) && ran.reply.outcome().code != ErrorCode::none)
    stop(Failure(ran.reply));
  else
    note_reply(ran.reply, changes, ran.check, ran.is_of_script);
  if (ran.is_of_script) messages_.take_from_script(running_.command, ran.reply);
  if (running_.spares_later_scripts) cache_scripts_behind(running_.command);
  replies_.set({running_.command}, std::move(ran.reply));
}

void Execution::end_step() {
  if (running_.checks_watches) has_checked_watches_ = std::ranges::none_of(steps_, &Step::checks_watches);
  if (watch_failed_ && settings_at_exec_) std::exchange(settings_at_exec_, {})->apply_to(session_);
  if (replies_.is_overfull()) stop({ErrorCode::busy, kNoRoomForReplies});
  if (!watch_failed_ && !is_stopped()) return;
  if (!std::exchange(has_skipped_, true)) skip_steps();
  if (watch_failed_) messages_.take();
}

// A SCRIPT FLUSH that has waited for the commit must not remove the sources of the EVAL commands behind it.
void Execution::cache_scripts_behind(uint32_t flush) const {
  for (const QueuedCommand& later : std::span(plan_.commands()).subspan(flush + 1)) {
    if (flushes_scripts(later)) return;
    if (later.command->has(Command::kScript) && !later.command->has(Command::kByDigest))
      node_.scripts->add(script_digest(later.words[1]), later.words[1]);
  }
}

bool Execution::has_lost_writes() const {
  const auto writes = [](const QueuedCommand& queued) { return queued.command->has(Command::kWrite); };
  return is_stopped() && std::ranges::any_of(transaction_->commands(), writes);
}

void Execution::note_reply(const Output& reply, bool changes, const RefusalCheck& check, bool of_script) {
  if (check.refusal_in(reply)) return stop(Failure(reply));
  if (!of_script && reply.outcome().code == ErrorCode::unknown) stop(Failure(reply));
  note_done(changes);
}

void Execution::note_done(bool changes) {
  any_done_ = true;
  has_changed_ = has_changed_ || changes;
}

Failure Execution::failure_of_commit(const region::Response& response) {
  return needs_several_updates(response) ? Failure(ErrorCode::not_offered, kNeedsOneUpdate)
                                         : Failure(response);
}

void Execution::stop(const Failure& why) {
  if (!is_stopped()) stopped_by_ = why;
}

Failure Execution::error_of_skipped() const {
  return Failure("EXECABORT not begun, because one before it was not carried out: " + stopped_by_.text);
}

// Gives an error to each command that has not begun. If one change of the settings has run, all do, because
// the connection would otherwise keep a database or a quorum that its client does not expect.
void Execution::skip_steps() {
  const auto reply = std::make_shared<const Bytes>(error_of_skipped().reply().joined());
  for (const Step& step : std::exchange(steps_, {})) {
    if (step.kind == Step::Kind::trial) continue;
    if (settings_at_exec_ && step.kind == Step::Kind::command &&
        changes_settings(plan_.commands()[step.command])) {
      steps_.push_back(step);
      continue;
    }
    if (step.groups.empty()) replies_.set({step.command}, reply);
    for (const GroupCommands& group : step.groups)
      for (const Piece& piece : group.pieces) replies_.set(piece, reply);
  }
  for (const uint32_t command : messages_.drop_commands()) replies_.set({command}, reply);
}

// Publishes the queued messages. Only PUBLISH reports a failure, because a script already has its reply.
Task<> Execution::publish_messages(Conversation& c) {
  TransactionMessages::Batch batch = messages_.take(&session_);
  std::vector<region::Response> responses = co_await c.ask_all(std::move(batch.requests));
  for (const auto& [command, request] : batch.commands) {
    node_.statistics->begin(transaction_->commands()[command].command->number);
    Output output;
    Writer reply(output, protocol_, *node_.statistics);
    render_outcome(reply, std::move(responses[request]), render_number);
    note_reply(output, true, {});
    replies_.set({command}, std::move(output));
  }
}

// -- The reply

// Writes the known part of the reply. A client that does not read stalls its EXEC here, where it has no
// locks.
Task<> Execution::write_replies(Conversation& c, Output& output) {
  while (true) {
    const bool has_written = write_next(output);
    if (is_written_) co_return;
    if (has_written && output.size() < kReplyBytesOfTurn) continue;
    if (is_exec()) co_await c.pause(Conversation::Pause::turn);
    if (has_written) continue;
    if (!is_fetch_due()) co_return;
    co_await fetch_replies(c);
    end_step();
  }
}

// Returns false if the next part of the reply is not known yet.
bool Execution::write_next(Output& output) {
  if (plan_.is_lone()) return write_lone_reply(output);
  if (!has_head_) return has_head_ = write_head(output);
  const size_t left = transaction_->commands().size() - replies_.written();
  // The last reply waits until the messages are published, because the client may then notify others.
  if (left <= 1 && !has_ended()) return false;
  if (left > 0 && !replies_.has_next()) return false;
  if (left > 0) replies_.write_next(output);
  is_written_ = left <= 1;
  return true;
}

bool Execution::write_head(Output& output) {
  const bool is_open = !any_done_ || (!watched_.tokens.empty() && !has_changed_);
  if (is_open && !has_ended()) return false;
  Writer reply(output, protocol_, *node_.statistics);
  node_.statistics->leave();
  is_written_ = watch_failed_ || (!any_done_ && is_stopped());
  if (watch_failed_)
    reply.null_array();
  else if (is_written_)
    reply.error("EXECABORT nothing was done: " + stopped_by_.text);
  else
    reply.array(transaction_->commands().size());
  return true;
}

bool Execution::write_lone_reply(Output& output) {
  is_written_ = has_ended() && incomplete_.empty();
  if (is_written_ && !has_failed_without_effect()) replies_.write_next(output);
  return is_written_;
}

// -- One group

Task<> Execution::run_group(Conversation& c) {
  using region::TransactionFlag;
  const GroupCommands& group = running_.groups.front();
  if (region::Request lookup = lookup_of_texts(plan_, group, node_); !lookup.args.empty())
    co_await c.ask(std::move(lookup));
  GroupReplies replies(call_of_group(plan_, group, name_), group, plan_, *node_.statistics, replies_,
                       messages_);
  region::Request request = replies.next_request();
  region::arg::Resp3::set(request, running_.protocol.value_or(present_protocol()) == Protocol::resp3);
  set_flag(request, TransactionFlag::replies_later, replies_must_wait(group));
  const bool goes_on = running_.part == Step::Part::update;
  request.passes_holds = running_.part == Step::Part::sibling_reads;
  set_flag(request, TransactionFlag::goes_on, goes_on);
  set_flag(request, TransactionFlag::continues, request.passes_holds);
  open_to_group(request, plan_, goes_on ? locked_group_ : group, rights_);
  add_scripts(request, plan_, group.pieces, node_, grant_);
  if (running_.checks_watches) plan_.add_watches(request, group.key);
  Hold held(*node_.room);
  if (!held.grow(region::bytes_of(request)))
    co_return fail_group(replies, Failure(ErrorCode::busy, kNoRoomForCommands));
  region::Response response = co_await c.ask(std::move(request));
  if (response.outcome != region::Outcome::done) {
    if (!needs_several_updates(response) || !postpone_sibling_reads(c.random))
      fail_group(replies, failure_of_commit(response));
  } else if (!response.found && running_.checks_watches) {
    watch_failed_ = !has_changed_;
    if (has_changed_) fail_group(replies, {ErrorCode::busy, kChangedDuringFlush});
  } else if (!group.pieces.empty()) {
    take_replies(std::move(replies), std::move(response));
  }
}

// Replaces the running step by its update and its reads of siblings. Returns false if that is impossible. An
// update whose watch fails would leave the keys locked, so a step that checks watches is not replaced.
bool Execution::postpone_sibling_reads(Prng& random) {
  if (running_.part != Step::Part::whole || running_.checks_watches) return false;
  const std::vector<Step> parts = plan_.postpone_sibling_reads(running_);
  steps_.insert(steps_.begin(), parts.begin(), parts.end());
  locked_group_ = running_.groups.front();
  name_ = random_place(random);
  return !parts.empty();
}

void Execution::take_replies(GroupReplies&& replies, Response&& response) {
  const bool wrote = response.number != 0;
  if (!replies.take(std::move(response)))
    return fail_group(replies, Failure(ErrorCode::unknown, kWrongReplies));
  note_done(wrote);
  end_portion(std::move(replies));
}

// Gives the error to each command of the group, and stops the execution. Postponed reads follow the update,
// so their error must not invite the client to repeat the transaction.
void Execution::fail_group(GroupReplies& replies, const Failure& why) {
  const Failure error =
      running_.part == Step::Part::sibling_reads ? Failure(ErrorCode::unknown, kReplyLost + why.text) : why;
  stop(error);
  if (error.code == ErrorCode::unknown || error.code == ErrorCode::unreplicated) note_done(true);
  replies.fail(error, !plan_.is_lone() || !has_failed_without_effect());
}

// A coordinator of version 0.5 commits its group despite a refusal. The later groups still do not run.
void Execution::end_portion(GroupReplies&& replies) {
  if (!plan_.is_lone()) stop(replies.refusal());
  if (replies.is_complete()) return;
  const uint32_t command = replies.next_command();
  incomplete_.emplace(command, std::move(replies));
}

// If replies are lost, no later step begins, because that step may delete what the replies have held.
Task<> Execution::fetch_replies(Conversation& c) {
  GroupReplies replies = std::move(incomplete_.extract(incomplete_.begin()).mapped());
  region::Response response = co_await c.ask(replies.next_request());
  const bool has_come = response.outcome == region::Outcome::done;
  const std::string why = has_come ? kWrongReplies : response.message;
  if (!has_come || !replies.take(std::move(response))) {
    if (plan_.is_lone() && !has_changed_) stop(Failure(ErrorCode::busy, "the reply was lost: " + why));
    const Failure lost(ErrorCode::unknown, kReplyLost + why);
    if (!plan_.is_lone()) stop(lost);
    replies.fail(lost, !plan_.is_lone());
  }
  end_portion(std::move(replies));
}

}  // namespace atolldb::resp
