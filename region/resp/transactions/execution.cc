#include "region/resp/transactions/execution.h"

#include <algorithm>
#include <utility>

#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/request/request_own_keys.h"
#include "region/resp/dispatch/channels.h"
#include "region/resp/transactions/failed_writes.h"

namespace atolldb::resp {

namespace {

constexpr const char* kWrongReplies = "the key's coordinator has not sent one reply for each command";
constexpr const char* kNoRoomForReplies =
    "replies that wait for earlier ones fill this node's memory for them; read less in one transaction";
constexpr const char* kWatchNeedsOneUpdate =
    "a command on siblings cannot share one update with the key's other writes, which WATCH "
    "requires; send it outside the transaction";
// Once this many bytes of replies wait for earlier ones, further replies stay at their coordinators.
constexpr size_t kHeldReplyBytesMax = 32U << 20;
constexpr int kCombiningsRepeatedMax = 3;
// The second attempt follows the first at once. Each further attempt waits for the connection's next tick.
constexpr int kLoneAttemptsMax = 12;

// Returns false for commands that are safe to repeat. EXEC may still reply with null after such commands.
bool may_change_something(const Command& command) {
  return command.has(Command::kWrite) || !command.has(Command::kReadOnly | Command::kRepeatable);
}

bool awaits_commit(const Step& step) {
  return step.kind == Step::Kind::group && step.passes_holds && !step.continues;
}

bool needs_name(const std::deque<Step>& steps, const WatchedKeys& watched) {
  return !watched.tokens.empty() || std::ranges::find(steps, Step::Kind::combine, &Step::kind) != steps.end();
}

Grouping grouping_of_exec(const Node& node) {
  if (!node.takes_transactions()) return Grouping::none;
  return node.placement.by_slots || node.keeps_drafts_open() ? Grouping::hiding : Grouping::whole;
}

// The first step detects a coordinator of an older version before anything has taken effect. A later step
// would detect that too late, so a transaction that combines keys later is refused in advance.
Result<std::deque<Step>> first_steps(const TransactionPlan& plan, Grouping grouping, const Node& node) {
  Result<std::deque<Step>> steps = plan.steps(grouping);
  const auto combines_later = [](const Step& step) {
    return step.kind == Step::Kind::combine && step.position > 0;
  };
  if (steps && std::ranges::any_of(*steps, combines_later) && !node.keeps_drafts_open())
    return Failure(ErrorCode::not_offered, kOlderCoordinator).error();
  return steps;
}

// Returns the error with which a dry run stops its transaction, if there is one.
Failure error_of_dry_run(const region::Response& response, bool may_split) {
  if (has_passed_dry_run(response)) return {};
  if (response.outcome == region::Outcome::unknown)
    return Failure(region::rejected(code_after(response), "the coordinator of a key has not replied"));
  if (response.code != Errc::refused) return Failure(response);
  return may_split ? Failure() : Failure(ErrorCode::not_offered, kWatchNeedsOneUpdate);
}

}  // namespace

Execution::Execution(Session& session, const Node& node, Prng& random)
    : Execution(std::move(session.queued), std::exchange(session.watched, {}), false, grouping_of_exec(node),
                session, node, random) {}

Execution::Execution(std::shared_ptr<const Transaction> lone, const Session& session, const Node& node,
                     Prng& random, Grouping grouping)
    : Execution(std::move(lone), {}, true, grouping, session, node, random) {}

Execution::Execution(std::shared_ptr<const Transaction> transaction, WatchedKeys&& watched, bool is_lone,
                     Grouping grouping, const Session& session, const Node& node, Prng& random)
    : node_(node),
      protocol_(session.protocol),
      grouping_(grouping),
      transaction_(std::move(transaction)),
      watched_(std::move(watched)),
      plan_(transaction_->commands(), session.database, watched_, node.placement, is_lone),
      replies_(transaction_->commands(), *node.room),
      messages_(transaction_->commands()),
      grant_(grant_of(node, session.who, session)),
      rights_(node.access->key_rights(session.who)),
      held_keys_(plan_, node, name_, grant_, rights_) {
  if (plan_.scripts_to_probe(node).empty())
    plan_steps(random);
  else
    steps_.push_back({.kind = Step::Kind::probe});
}

void Execution::plan_steps(Prng& random) {
  if (!adopt(first_steps(plan_, grouping_, node_))) messages_.take();
  if (needs_name(steps_, watched_)) name_ = random_place(random);
}

// A command that is too large for a transaction is retried in batches. So is a removal that fails with FULL,
// because a full disk may still have room for small removals.
std::unique_ptr<Execution> Execution::next_attempt(const Session& session, Prng& random) const {
  const Command& command = *plan_.commands().front().command;
  const ErrorCode code = stopped_by_.code;
  const bool is_too_large = code == ErrorCode::too_large || code == ErrorCode::not_offered ||
                            (code == ErrorCode::full && key_use(command) == KeySpec::kRemoves);
  const bool splits = is_too_large && !command.has(Command::kIsolated) && grouping_ != Grouping::none;
  if (!splits && (code != ErrorCode::busy || attempt_ >= kLoneAttemptsMax)) return nullptr;
  auto next =
      std::make_unique<Execution>(transaction_, session, node_, random, splits ? Grouping::none : grouping_);
  next->attempt_ = attempt_ + 1;
  next->awaits_tick_ = !splits && attempt_ > 1;
  return next;
}

// -- Steps

// Replaces the steps that have not begun. If planning has failed, this stops the execution and returns false.
bool Execution::adopt(Result<std::deque<Step>>&& steps) {
  if (!steps) {
    stopped_by_ = Failure(steps.error());
    return false;
  }
  steps_ = std::move(*steps);
  uint8_t selected = kDatabases;  // No step has selected a database yet.
  for (Step& step : steps_) {
    if (step.kind != Step::Kind::command) continue;
    if (step.has_key) {
      // A step can be delayed past a SELECT. Unlike a plain command, a group names its own database.
      if (selected != kDatabases && selected != step.key.database()) step.kind = Step::Kind::group;
      continue;
    }
    const uint32_t index = step.pieces.front().command;
    if (plan_.commands()[index].command->has(Command::kSelects)) selected = plan_.database_of(index);
    replies_.expect_left_out(index, step.left_out);
    std::ranges::sort(step.left_out, KeyLess());
  }
  return true;
}

// Until the transaction has changed something, the commands on a watched group recheck its watches
// atomically.
bool Execution::is_guarded(const Step& step) const {
  return step.kind == Step::Kind::group && !has_changed_ && plan_.watches_group_of(step.key);
}

// Further replies are fetched only when they are next to be sent, so a slow reader costs this node no memory.
bool Execution::is_fetch_due() const {
  return (has_head_ || plan_.is_lone()) && !incomplete_.empty() && !held_keys_.hides_any() &&
         incomplete_.begin()->first == replies_.written();
}

bool Execution::replies_must_wait(const Step& step) const {
  return replies_.held_bytes() > kHeldReplyBytesMax &&
         (!has_head_ || step.pieces.front().command != replies_.written());
}

bool Execution::can_begin() const {
  if (is_fetch_due()) return running_.empty();
  if (steps_.empty()) return running_.empty() && !messages_.empty();
  if (running_.empty()) return true;
  const bool runs_alone = runs_guarded_ || running_.back().kind == Step::Kind::combine ||
                          running_.back().kind == Step::Kind::dry_run;
  return steps_.front().joins && !runs_alone && !is_guarded(steps_.front());
}

const QueuedCommand* Execution::begin_step(bool needs_coroutine) {
  if (is_fetch_due()) steps_.push_front({.kind = Step::Kind::fetch});
  if (steps_.empty()) steps_.push_back({.kind = Step::Kind::publish});
  Step& step = running_.emplace_back(std::move(steps_.front()));
  steps_.pop_front();
  if (step.has_key && (needs_coroutine || replies_must_wait(step))) step.kind = Step::Kind::group;
  if (step.split_by != nullptr) node_.note_split(step.split_by->name);
  runs_guarded_ = is_guarded(step);
  return step.kind == Step::Kind::command ? &transaction_->commands()[step.pieces.front().command] : nullptr;
}

Routine Execution::routine(Conversation& conversation) {
  const Step& step = running_.back();
  conversation.names_databases = true;
  if (step.kind == Step::Kind::group) return run_group(conversation, step, runs_guarded_);
  if (step.kind == Step::Kind::combine)
    return held_keys_.run(conversation, step, steps_, watched_.tokens.empty());
  if (step.kind == Step::Kind::dry_run) return run_dry(conversation, step.position);
  if (step.kind == Step::Kind::probe) return probe_scripts(conversation);
  if (step.kind == Step::Kind::unhold) return held_keys_.release(conversation);
  if (step.kind == Step::Kind::fetch) return fetch_replies(conversation);
  if (step.kind == Step::Kind::publish) return publish_messages(conversation);
  return step.kind == Step::Kind::check ? check_watches(conversation, step.writes)
                                        : release_watches(conversation);
}

void Execution::end_step(Output&& reply, bool of_script, const RefusalCheck& check) {
  const Step& step = running_.front();
  if (step.kind == Step::Kind::command) {
    const Piece& piece = step.pieces.front();
    const QueuedCommand& queued = transaction_->commands()[piece.command];
    if (is_config_set(queued) && reply.outcome().code != ErrorCode::none)
      stop(Failure(reply));
    else
      note_reply(reply, may_change_something(*queued.command), check, of_script);
    if (of_script) messages_.take_from_script(piece.command, reply);
    replies_.set(piece, std::move(reply));
  } else if (step.kind == Step::Kind::combine) {
    end_combining(step);
  }
  running_.pop_front();
  if (replies_.is_overfull()) stop({ErrorCode::busy, kNoRoomForReplies});
  if (watch_failed_ || is_stopped()) skip_steps();
}

bool Execution::has_lost_writes() const {
  const auto writes = [](const QueuedCommand& queued) { return queued.command->has(Command::kWrite); };
  return is_stopped() && std::ranges::any_of(transaction_->commands(), writes);
}

bool Execution::holds_keys() const {
  return held_keys_.hides_any() || (held_keys_.holds_all() && std::ranges::any_of(steps_, awaits_commit));
}

std::vector<region::Request> Execution::renewals() const {
  std::vector<region::Request> requests = held_keys_.renewals_of_hidden();
  if (!held_keys_.holds_all()) return requests;
  for (const Step& step : steps_)
    if (awaits_commit(step)) requests.push_back(held_keys_.renewal_of(step.key));
  return requests;
}

void Execution::end_combining(const Step& step) {
  HeldKeys::Outcome outcome = held_keys_.take_outcome();
  // Nothing is committed yet, so the step can be repeated if the lock on a key was lost. A single command
  // outside MULTI is not repeated here, because next_attempt() retries it.
  if (outcome.failure && outcome.failure->code == Errc::busy && !plan_.is_lone() &&
      ++combinings_repeated_ <= kCombiningsRepeatedMax) {
    steps_.push_front(step);
    if (held_keys_.has_holds()) steps_.push_front({.kind = Step::Kind::unhold});
    return;
  }
  if (outcome.failure) return stop(Failure(*outcome.failure));
  if (!outcome.gave_up && step.needs_dry_run) {
    steps_.emplace_front(step).needs_dry_run = false;
    return steps_.push_front({.kind = Step::Kind::unhold});
  }
  if (!outcome.gave_up) {
    for (auto& [command, reply] : outcome.replies) replies_.set_combined(command, std::move(reply));
    return;
  }
  const bool releases = steps_.back().kind == Step::Kind::release;
  if (!adopt(plan_.steps_without_holds(step.position))) {
    stopped_by_.text += ": " + *outcome.gave_up;
    return;
  }
  if (held_keys_.has_holds()) steps_.push_front({.kind = Step::Kind::unhold});
  if (releases) steps_.push_back({.kind = Step::Kind::release});
}

// Repeats a transaction whose first commit has found its draft lost. Returns false if any other step may have
// had an effect or a reply, or if the transaction has claimed watched keys.
bool Execution::begin_again() {
  if (any_done_ || running_.size() > 1 || is_stopped() || !watched_.tokens.empty() || plan_.is_lone() ||
      ++combinings_repeated_ > kCombiningsRepeatedMax || !adopt(plan_.steps(grouping_of_exec(node_))))
    return false;
  steps_.push_front({.kind = Step::Kind::unhold});
  return true;
}

// A lone command stops only for a reason that may pass.
void Execution::note_reply(const Output& reply, bool changes, const RefusalCheck& check, bool of_script) {
  const std::optional<Error> refusal = check.refusal_in(reply);
  if (refusal && (!plan_.is_lone() || is_temporary(general_code(refusal->code)))) return stop(Failure(reply));
  if (!of_script && reply.outcome().code == ErrorCode::unknown) stop(Failure(reply));
  note_done(changes);
}

void Execution::note_done(bool changes) {
  any_done_ = true;
  has_changed_ = has_changed_ || changes;
}

void Execution::stop(const Failure& why) {
  if (!is_stopped()) stopped_by_ = why;
}

// Gives an error to each command that has not begun. The steps that release locked and claimed keys remain.
void Execution::skip_steps() {
  const Failure skipped("EXECABORT not begun, because one before it was not carried out: " +
                        stopped_by_.text);
  const auto reply = std::make_shared<const Bytes>(skipped.reply().joined());
  for (; !steps_.empty() && steps_.front().kind != Step::Kind::release; steps_.pop_front())
    if (steps_.front().kind != Step::Kind::combine)
      for (const Piece& piece : steps_.front().pieces) replies_.set(piece, reply);
  if (held_keys_.has_holds()) steps_.push_front({.kind = Step::Kind::unhold});
  for (const uint32_t command : messages_.drop_commands()) replies_.set({command}, reply);
  if (watch_failed_) messages_.take();
}

// Publishes the queued messages. Only PUBLISH reports a failure, because a script already has its reply.
Routine Execution::publish_messages(Conversation& c) {
  TransactionMessages::Batch batch = messages_.take(c.session);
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

bool Execution::write_next(Output& output) {
  if (is_written_) return false;
  if (plan_.is_lone()) return write_lone_reply(output);
  if (!has_head_) return has_head_ = write_head(output);
  const size_t left = transaction_->commands().size() - replies_.written();
  // The last reply waits until the watched keys are released, because the client may then notify others.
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

// -- Groups: the commands on one group of keys, which run as one update

Routine Execution::run_group(Conversation& c, const Step& step, bool guarded) {
  if (region::Request lookup = lookup_of_texts(plan_, step, node_); !lookup.args.empty())
    co_await c.ask(std::move(lookup));
  GroupReplies replies(held_keys_.commit_of(step), step, plan_, *node_.statistics, replies_, messages_);
  region::Request request = replies.next_request();
  prepare(request, step, c.reply.protocol());
  if (guarded)
    for (const KeyView key : plan_.watched_in_group_of(step.key))
      region::add_watch(request, key, watched_.tokens.find(key)->second);
  Hold held(*node_.room);
  if (!held.grow(region::bytes_of(request)))
    co_return fail_group(replies, Failure(ErrorCode::busy, kNoRoomForCommands));
  region::Response response = co_await c.ask(std::move(request));
  const bool wrote = response.number != 0;
  const bool is_refused = response.outcome == region::Outcome::rejected && response.code == Errc::refused;
  const bool is_busy = response.outcome == region::Outcome::rejected && response.code == Errc::busy;
  if (is_busy && awaits_commit(step) && begin_again()) co_return;
  // Another transaction has taken a lost lock. A group without buffered writes can wait for its turn.
  if (is_busy && awaits_commit(step) && !held_keys_.has_draft(step) && !step.is_continued &&
      (step.hides || held_keys_.hides_any())) {
    steps_.emplace_front(step).passes_holds = false;
    co_return;
  }
  if (is_refused && step.pieces.size() > 1 && !region::is_own(step.key)) {
    if (name_.empty()) name_ = random_place(c.random);
    split_group(step, replies);
  } else if (response.outcome != region::Outcome::done) {
    fail_group(replies, Failure(response));
  } else if (!response.found && guarded) {
    watch_failed_ = true;
  } else if (!replies.take(std::move(response))) {
    fail_group(replies, Failure(ErrorCode::unknown, kWrongReplies));
  } else {
    note_done(wrote);
    held_keys_.note_committed(step);
    end_portion(std::move(replies));
  }
}

// Makes the dry runs of the groups that begin before the command with the index `before`.
Routine Execution::run_dry(Conversation& c, uint32_t before) {
  for (size_t next = 0; next < steps_.size() && !is_stopped();) {
    std::vector<region::Request> requests;
    Hold held(*node_.room);
    for (; next < steps_.size() && requests.size() < Conversation::kAskedAtOnce; ++next) {
      Step& step = steps_[next];
      if (!step.needs_dry_run || !step.has_key || step.pieces.front().command >= before) continue;
      step.needs_dry_run = false;
      if (region::Request lookup = lookup_of_texts(plan_, step, node_); !lookup.args.empty())
        co_await c.ask(std::move(lookup));
      region::Request& request = requests.emplace_back(call_of_step(plan_, step, {}).next_request());
      make_dry(request);
      open_to_group(request, plan_, step, rights_);
      add_scripts(request, plan_, step.pieces, node_, grant_);
      if (!held.grow(region::bytes_of(request))) co_return stop(Failure(ErrorCode::busy, kNoRoomForCommands));
    }
    const std::vector<region::Response> responses = co_await c.ask_all(std::move(requests));
    for (const region::Response& response : responses)
      stop(error_of_dry_run(response, watched_.tokens.empty()));
  }
}

// Splits a key's commands into several updates, which lock the key against all other clients. The parts can
// fail separately, so a transaction that watches keys is refused instead.
void Execution::split_group(const Step& step, GroupReplies& replies) {
  if (!watched_.tokens.empty()) return fail_group(replies, {ErrorCode::not_offered, kWatchNeedsOneUpdate});
  const std::vector<Step> parts = plan_.parts_of(step);
  steps_.insert(steps_.begin(), parts.begin(), parts.end());
}

// A coordinator of version 0.5 commits its group despite a refusal. The later groups still do not run.
void Execution::end_portion(GroupReplies&& replies) {
  if (!plan_.is_lone()) stop(replies.refusal());
  if (replies.is_complete()) return;
  const uint32_t command = replies.next_command();
  incomplete_.emplace(command, std::move(replies));
}

// If replies are lost, no later step begins, because that step may delete what the replies have held.
Routine Execution::fetch_replies(Conversation& c) {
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

void Execution::prepare(region::Request& request, const Step& step, Protocol protocol) const {
  using region::TransactionFlag;
  region::arg::Resp3::set(request, protocol == Protocol::resp3);
  set_flag(request, TransactionFlag::replies_later, replies_must_wait(step));
  set_flag(request, TransactionFlag::goes_on, step.is_continued || step.hides);
  set_flag(request, TransactionFlag::continues, step.continues);
  request.passes_holds = step.passes_holds;
  open_to_group(request, plan_, step, rights_);
  if (!request.value.empty()) add_scripts(request, plan_, step.pieces, node_, grant_);
}

// Gives the error to each command of the group, and stops the execution.
void Execution::fail_group(GroupReplies& replies, const Failure& error) {
  stop(error);
  if (error.code == ErrorCode::unknown || error.code == ErrorCode::unreplicated) note_done(true);
  replies.fail(error, !plan_.is_lone() || !has_failed_without_effect());
}

// -- Watches

region::Request Execution::watch_request(const Key& key, region::WatchAction action) const {
  region::Request request;
  request.op = region::Op::watch;
  request.key = key;
  region::WatchActionArg::set(request, action);
  request.args = {watched_.tokens.at(key), name_};
  return request;
}

// The lowest key is claimed first, so that two transactions with the same watched keys cannot both fail.
Routine Execution::check_watches(Conversation& c, bool claims) {
  const auto action = claims ? region::WatchAction::claim : region::WatchAction::check;
  auto key = watched_.tokens.begin();
  while (key != watched_.tokens.end() && !watch_failed_ && !is_stopped()) {
    const auto end = claims && key == watched_.tokens.begin() ? std::next(key) : watched_.tokens.end();
    std::vector<region::Request> requests;
    for (auto at = key; at != end; ++at) requests.push_back(watch_request(at->first, action));
    const std::vector<region::Response> responses = co_await c.ask_all(std::move(requests));
    for (const region::Response& response : responses) {
      if (response.outcome != region::Outcome::done)
        stop(Failure(response));
      else if (!response.found)
        watch_failed_ = true;
      else if (claims)
        claimed_.push_back(key->first);
      ++key;
    }
  }
}

// A failed release is ignored, because a claim on a watched key expires by itself.
Routine Execution::release_watches(Conversation& c) {
  std::vector<region::Request> requests;
  requests.reserve(claimed_.size());
  for (const Key& key : claimed_) requests.push_back(watch_request(key, region::WatchAction::release));
  co_await c.ask_all(std::move(requests));
}

}  // namespace atolldb::resp
