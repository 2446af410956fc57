// A connection's part in the order of its commands (docs/internals/replication.md, rule 50): which commands
// wait for all earlier ones, which are refused after a failure, and which reads are repeated.

#include <algorithm>
#include <utility>

#include "region/request/refusals.h"
#include "region/resp/connection/connection.h"
#include "region/resp/connection/lone_command.h"
#include "region/resp/connection/pipelined_exec.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

namespace {
// Returns whether the command replies even after CLIENT REPLY OFF or SKIP.
bool is_always_answered(const Command* command, const std::vector<BytesView>& words, const Session& session) {
  if (command == nullptr || !takes(command->arity, words.size())) return false;
  if (command->has(Command::kResets)) return true;
  const bool turns_on = command->has(Command::kMutes, words) && words.size() == 3 && equals(words[2], "on");
  return !session.queued && (turns_on || (command->flags & Command::kSubscribes) != 0);
}
}  // namespace

// Requires: the command begins next. It is nullptr if it is unknown.
void Connection::apply_reply_mode(const Command* command, const std::vector<BytesView>& words) {
  if (!is_muted_) return;
  is_muted_ = !is_always_answered(command, words, session_);
  if (session_.replies == Replies::skip_next) session_.replies = Replies::on;
}

void Connection::run_alone(const region::Request& options, const std::vector<BytesView>& words,
                           region::Who who, std::vector<Asked>& asked) {
  session_.protocol = Protocol::resp3;
  session_.who = who;
  session_.database = options.key.database();
  session_.r = options.local ? 1 : options.r;
  session_.w = options.w;
  session_.regions = options.regions;
  session_.timeout_ms = options.deadline_ms;
  session_.seen = options.seen;
  session_.continued = !options.seen.empty();
  session_.on_behind = options.on_behind;
  ended_ = is_last_input_ = true;
  const Command* command = find_command(words.front());
  if (options.by_user && command != nullptr &&
      (command->flags & (Command::kWrite | Command::kPublishes)) != 0)
    session_.write_checks = options.value;
  begin_command(command, words, asked);
  go_on(asked);
}

// All answers are delivered before further commands begin, so that these commands can share a bundle.
void Connection::answer(uint32_t slot, uint32_t number, region::Response&& response,
                        std::vector<Asked>& asked) {
  if (number == ReadAhead::kNumber) {
    if (!read_ahead_.is_waiting()) return;
    if (!session_.has_lost_history) region::join(session_.seen, {node_.region_id, response.seen});
    read_ahead_.begin_delivery(response);
    go_on(asked);
    return read_ahead_.end_delivery();
  }
  if (HeldReplies::is_wait(number)) {
    if (!held_.answer(number, response, !ended_ && !session_.closing, node_, output_)) stop();
    output_bytes_ = output_.size();
    return go_on(asked);
  }
  std::vector<RequestOrder::Answer> others;
  if (const std::optional<uint32_t> part = order_.finish(number, response, others))
    deliver(slot, *part, std::move(response), asked);
  for (RequestOrder::Answer& other : others)
    deliver(other.slot, other.number, std::move(other.response), asked);
  go_on(asked);
}

// The request is the node's own, because it may name any keys. ReadAhead has checked the user's rights.
bool Connection::try_read_ahead(const Command* command, BytesView input, std::vector<Asked>& asked) {
  if (command == nullptr || !read_ahead_.may_begin_with(*command)) return false;
  auto request = read_ahead_.try_begin({input, received_ - input.size(), parser_}, pipeline_max(), session_);
  if (!request) return false;
  request->key.move_to(session_.database);
  prepare(*request);
  asked.emplace_back(first_slot_, ReadAhead::kNumber, std::move(*request), region::kNodeItself);
  return true;
}

void Connection::reply_from_read_ahead(const Command& command, const std::vector<BytesView>& words) {
  Slot slot;
  Output& output = output_for_new_slot(slot);
  const size_t before = output.size();
  node_.statistics->begin(command.number);
  read_ahead_.write_reply(command, words.size() - 1, writer(output, session_.protocol));
  node_.statistics->end(command.number, read_ahead_.start_time());
  timer_.end(timer_.begin(command, words, session_, read_ahead_.start_time()), session_);
  session_.behind.reset();
  note_reply(output.size() - before);
  push_done(std::move(slot));
}

// Passes on the finished replies in the order of their commands.
void Connection::finish_slots() {
  while (!slots_.empty() && (slots_.front().done || slots_.front().later != nullptr)) {
    Slot& slot = slots_.front();
    ahead_bytes_ -= slot.reply_bytes;
    items_in_work_ -= slot.items;
    if (slot.later != nullptr) {
      Writer reply = writer(slot.reply, slot.protocol);
      slot.later(reply, session_, node_);
    } else {
      session_.behind = slot.behind;
      session_.has_run_despite_error = slot.of_script && !execution_;
    }
    if (execution_)
      execution_->end_step(std::move(slot.reply), slot.of_script, slot.check);
    else
      replies().append(std::move(slot.reply));
    if (held_.is_active()) {
      held_.end_slot(first_slot_);
      if (!execution_) held_.end_reply(slot.of_script, output_);
    }
    slots_.pop_front();
    if (first_slot_ == exec_slot_) exec_group_.reset();
    postponed_.forget(first_slot_++);
  }
  failed_.note_written(first_slot_, received_);
  if (is_muted_) dropped_ = {};
  output_bytes_ = output_.size();
}

// Returns whether the command, which is nullptr if it is unknown, must wait for all earlier commands:
// - EXEC and commands on all keys must see their effects.
// - After a change of quorum, requests take other paths and could overtake earlier requests.
// - A blocking pop must not leave after its client has gone.
// - An entry of several requests, such as SMOVE, must not wait halfway.
bool Connection::follows_all(const Command* command, const std::vector<BytesView>& words) const {
  if (is_muted_ && is_always_answered(command, words, session_)) return true;
  if (session_.queued)
    return command != nullptr && command->has(Command::kExecutes) &&
           (!exec_group_ || group_of_pipelined_exec(session_, node_) != KeyView(*exec_group_));
  if (command == nullptr || !takes(command->arity, words.size())) return false;
  if ((command->flags & Command::kSetsQuorum) != 0 || follows_for_messages(*command)) return true;
  if (exec_group_ && follows_pipelined_exec(*command, words)) return true;
  if (order_.may_hold_any() && command->has(Command::kBlocks | Command::kResets)) return true;
  if (command->routine == nullptr) return false;
  return looks_at_all_keys(*command) || escapes_order(*command, words) ||
         (command->entry != EntryKind::none && (command->flags & Command::kOneStep) == 0);
}

// Commands on other groups take effect after an earlier EXEC, whichever way that EXEC runs.
bool Connection::follows_pipelined_exec(const Command& command, const std::vector<BytesView>& words) const {
  const std::optional<KeyView> key = key_of_sole_group(command, words, session_.database, node_.placement);
  return key ? node_.placement.group_of(*key) != exec_group_ : !command.has(Command::kBegins);
}

// A session that writes weakly has an order only on each key. A request that uses several keys therefore runs
// beside no other command.
bool Connection::escapes_order(const Command& command, const std::vector<BytesView>& words) const {
  if (!node_.placement.by_slots || !writes_weakly(session_.w, node_)) return false;
  return (command.flags & Command::kScript) != 0 ||
         isolation_of(command, words, session_, node_) != Isolation::none;
}

bool Connection::refuse_after_failure(const Command& command) {
  const auto is_refused = [this](const QueuedCommand& queued) { return failed_.refuses(*queued.command); };
  const bool executes = session_.queued && command.has(Command::kExecutes);
  if (executes ? std::ranges::none_of(session_.queued->commands(), is_refused)
               : session_.is_bulk || !failed_.refuses(command))
    return false;
  if (executes) {
    session_.queued.reset();
    session_.watched = {};
  }
  node_.statistics->reject(command.number);
  reply_error((executes ? "EXECABORT nothing was done: " : "") + failed_.refusal());
  return true;
}

void Connection::refuse_for_memory(const Command& command) {
  if (!execution_ && (command.flags & Command::kWrite) != 0)
    failed_.note(next_slot() - 1, command.entry, Errc::busy);
  const Failure error(ErrorCode::busy, kNoRoomForCommands);
  reply_error(redirects_ && !execution_ ? redirects_->make_retryable(error, session_).text : error.text);
}

// Returns whether a read's reply fits into the node's memory for unread replies. For the oldest command, the
// replies queued behind it are not counted, because they cannot be sent before its own reply.
bool Connection::fits(const Slot& slot, const region::Response& response) const {
  const size_t own = &slot == &slots_.front() && !is_backed_up() ? 0 : output_bytes() + unwritten_;
  return !slot.read || node_.room->fits_unread(response.value.size(), own);
}

// Returns whether the reply is dropped so that the read is repeated later. The oldest command of a client
// that keeps reading never waits for memory, because other clients are the ones that occupy it.
bool Connection::postpones(uint32_t number, const region::Response& response) {
  using Reply = PostponedReads::Reply;
  const bool can_wait = number != first_slot_ || is_backed_up();
  Reply reply = region::is_refused_for_large_replies(response) ? Reply::refused : Reply::fits;
  if (can_wait && !fits(slots_[number - first_slot_], response)) reply = Reply::too_large;
  return postponed_.postpones(number, reply);
}

}  // namespace atolldb::resp
