#include "region/resp/connection/pipeline.h"

#include <algorithm>
#include <utility>

#include "region/request/refusals.h"
#include "region/resp/connection/pipelined_exec.h"
#include "region/resp/connection/way.h"
#include "region/resp/dispatch/channels.h"
#include "region/resp/dispatch/flushes.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/transactions/execution.h"
#include "region/services/slow/slow_log.h"

namespace atolldb::resp {

namespace {
constexpr size_t kCoroutineArgumentsMax = 128U << 10;
// An open read counts as so many items in flight, because its first page may have thousands.
constexpr uint32_t kItemsOfOpenRead = 256;
constexpr Duration kGuessEvery = Duration::seconds(1);

bool may_store_much(const Command& command) {
  return stores_from_sources(command) ||
         (command.has(Command::kIsolated) && command.has(Command::kWrite) && !command.has(Command::kOneStep));
}

// Sending the session's timestamp for this region lets the coordinator notice that the region has lost the
// session's history. It also forces a quorum, so a request that may use a smaller quorum omits it.
void add_own_region(Request& request, const Session& session, const Node& node) {
  if (!session.continued || !request.seen.empty()) return;
  const bool has_small_quorum = region::is_read(request.op)
                                    ? (session.r != 0 && session.r < node.r) || reads_weakly(session.r, node)
                                    : writes_weakly(session.w, node);
  if (!has_small_quorum || node.n == 1 || request.needs_quorum ||
      session.on_behind == region::OnBehind::stale)
    request.seen = session.seen;
}
}  // namespace

Pipeline::Pipeline(uint64_t id, Endpoint&& endpoint, const Node& node, Prng& random,
                   const ConnectionLimits& limits)
    : node_(node), random_(random), replies_(limits), order_(node) {
  session_.id = id;
  session_.endpoint = std::move(endpoint);
  session_.since = node.statistics->now();
  if (!session_.endpoint.is_cluster_port) return;
  redirects_ = std::make_unique<Redirects>(node);
  session_.map_version = node.slot_map->version;
}

Pipeline::Pipeline(Pipeline&&) noexcept = default;
Pipeline::~Pipeline() = default;

bool Pipeline::is_blocked() const {
  return wrong_password_ || barrier_ != nullptr || execution_ || paused_groups_ > 0 ||
         slots_.size() >= replies_.pipeline_max() ||
         items_in_flight_ >= replies_.limits().pipeline_items_max || is_unread() || postponed_.any() ||
         read_ahead_.is_waiting() ||
         (!replies_.held.empty() && (replies_.held.is_full() || session_.subscriber)) ||
         (replies_.is_muted == (session_.replies == Replies::on) && !slots_.empty());
}

void Pipeline::note_input(size_t bytes, bool follows_buffered) {
  received_ += bytes;
  if (redirects_) redirects_->note_input(bytes);
  if (!follows_buffered && !has_work() && !session_.queued && !replies_.has_output() &&
      replies_.unwritten == 0)
    hang_up_.note_new_pipeline();
  hang_up_.note_input(bytes);
}

void Pipeline::advance(std::vector<Asked>& asked) {
  if (awaiting_turn_ > 0) take_turn(asked);  // This may end commands for which the other work waits.
  if (postponed_.any() && !replies_.is_backed_up())
    if (const auto* read = postponed_.take_due(first_slot_))
      asked.emplace_back(first_slot_, 0, Request(read->request), read->who);
  if (execution_) run_transaction(asked);
}

void Pipeline::release(std::vector<Asked>& asked) {
  if (order_.gathers_until() && (ended_ || is_blocked())) order_.end_gathering();  // No command can join.
  order_.release(asked);
  if (replies_.held.empty()) return;
  while (auto wait = replies_.held.take_wait(session_, node_))
    asked.emplace_back(first_slot_ - 1, wait->number, std::move(wait->request), region::kNodeItself);
}

void Pipeline::begin(const Command& command, const std::vector<BytesView>& words, std::vector<Asked>& asked) {
  if (session_.queued && !command.has(Command::kAtOnce)) return queue(command, words);
  hang_up_.note_command(command, words, session_);
  if (failed_.any() && refuse_after_failure(command)) return;
  if (is_flush_command(command)) note_flush(node_, session_, words);
  run_command(command, words, session_.who, asked);
  if (execution_) run_transaction(asked);
}

void Pipeline::queue(const Command& command, const std::vector<BytesView>& words) {
  if (const auto fault = unfit_for_transaction(command, words, session_.database, node_))
    return refuse(*fault);
  if (const auto fault = session_.queued->queue(command, words)) return reply_error(*fault);
  Slot slot;
  writer(output_for_new_slot(slot), session_.protocol).simple("QUEUED");
  push_done(std::move(slot));
}

// Runs a command that has passed all checks. Its requests are made with the rights of `who`.
void Pipeline::run_command(const Command& command, const std::vector<BytesView>& words, region::Who who,
                           std::vector<Asked>& asked) {
  if (read_ahead_.has_reply()) return reply_from_read_ahead(command, words);
  if (command.routine != nullptr || comes_in_portions(command, words.size()) ||
      !session_.write_checks.empty())
    return begin_coroutine(command, words, who, asked);
  node_.statistics->begin(command.number);
  Slot slot;
  Call call{Words<BytesView>(words), session_, node_, random_,
            writer(output_for_new_slot(slot), session_.protocol)};
  slot.run.begin(command, call, RunsOn::port);
  if (call.executes) return begin_execution(command, asked);
  slot.protocol = session_.protocol;
  slot.later = call.later;
  if (call.refused) {  // After a wrong password, this connection begins no command for a second.
    wrong_slot_ = next_slot();
    wrong_password_ = node_.statistics->now();
    return slots_.push_back(std::move(slot));
  }
  if (!call.request) return push_done(std::move(slot));
  slot.held = Hold(*node_.room);
  if (!slot.held.grow(region::bytes_of(*call.request))) return refuse_for_memory(command);
  const size_t unit = node_.room->bytes() < kTightRoomBytes ? kBytesOfItem : kBytesOfItemInTightRoom;
  slot.items = static_cast<uint32_t>(std::max(call.request->args.size(), slot.held.bytes() / unit));
  items_in_flight_ += slot.items;
  slot.read = region::reads_key(call.request->op);
  slot.writes = command.has(Command::kWrite);
  slot.command = command.number;
  slot.begun = read_ahead_.start_time();
  slot.ticket = timer_.begin(command, words, session_, slot.begun);
  prepare(*call.request);
  add_own_region(*call.request, session_, node_);
  const uint32_t number = next_slot();
  if (slot.writes) replies_.held.note_request(number, *call.request, session_, node_);
  if (execution_) replies_.held.note_step(number, *call.request, node_);
  postponed_.note_request(number, *call.request, who, node_.placement);
  asked.emplace_back(number, 0, std::move(*call.request), who);
  if (!execution_) order_.admit(asked, session_.is_bulk ? EntryKind::none : command.entry, is_last_input_);
  slots_.push_back(std::move(slot));
}

// The command ends at once. It needs a slot only behind other commands, and a ticket only if it was slow.
void Pipeline::reply_from_read_ahead(const Command& command, const std::vector<BytesView>& words) {
  const auto reply_into = [&](Output& output) {
    const size_t before = output.size();
    const Instant began = read_ahead_.start_time();
    node_.statistics->begin(command.number);
    read_ahead_.write_reply(command, words.size() - 1, writer(output, session_.protocol));
    node_.statistics->end(command.number, began);
    if (node_.slow_log != nullptr && node_.slow_log->is_slow(began))
      timer_.end(timer_.begin(command, words, session_, began), session_);
    session_.behind.reset();
    replies_.note_reply(output.size() - before);
  };
  if (is_next_direct()) {
    reply_into(replies_.next());
    return finish_slots();
  }
  Slot slot;
  reply_into(slot.reply);
  push_done(std::move(slot));
}

// Starts the coroutine of a command that needs several requests, or that sends a large write in portions.
void Pipeline::begin_coroutine(const Command& command, const std::vector<BytesView>& words, region::Who who,
                               std::vector<Asked>& asked) {
  if (!sends_portions(command) && words.size() > kCoroutineArgumentsMax)
    return reply_error(Failure(ErrorCode::too_large,
                               "found " + std::to_string(words.size()) + " arguments, expected at most " +
                                   std::to_string(kCoroutineArgumentsMax) + " in a command of several keys" +
                                   note_of_last_key(words)));
  const Way way =
      execution_ ? Way::direct : way_of(command, words, session_, node_, !is_last_input_ || !slots_.empty());
  const bool calls_group = way == Way::group || way == Way::joined;
  if (region::Allowance* limits = session_.seat.limits();
      limits != nullptr && way != Way::direct && way != Way::open_read)
    limits->charge(node_.statistics->now(), keys_of(command, words).size() - 1, 0);
  if (way == Way::lone && can_be_lone(command, words, session_, node_))
    return begin_lone(command, words, who, asked);
  if (command.has(Command::kIsolated) && !calls_group)
    return reply_error({ErrorCode::not_offered,
                        "'" + Bytes(command.name) + "' needs a transaction, and cannot have one here"});
  Hold hold(*node_.room);
  if (!hold.grow(task_bytes(command, words))) return refuse_for_memory(command);
  node_.statistics->begin(command.number);
  Slot slot = slot_for_coroutine(command, words, who, std::move(hold));
  Conversation& conversation = *slot.run.conversation();
  conversation.may_restart = !execution_;
  conversation.calls_each_group = conversation.may_split = way == Way::each_group;
  if (execution_)
    conversation.left_out = execution_->keys_left_out();
  else if (command.has(Command::kBlocks) && way != Way::joined)
    conversation.blocking = {.connection = session_.id, .is_abandoned = ended_ && session_.id != 0};
  if (command.has(Command::kScript)) {
    conversation.grant = execution_ ? execution_->grant() : grant_of(node_, who, session_);
    conversation.publishes = !execution_;
  }
  Call call{Words<BytesView>(words), session_, node_, random_, conversation.reply};
  if (calls_group)
    slot.run.begin(command, node_, RunsOn::coordinator);
  else
    slot.run.begin(command, call, RunsOn::port);
  const bool may_ask_again =
      !(command.has(Command::kOneStep) || way == Way::joined) || conversation.asks_again;
  const bool is_open = way == Way::open_read && may_ask_again && conversation.is_at_first_request() &&
                       region::reads_key(conversation.op_of(0)) && !awaits_many_values();
  if (is_open) {
    slot.open_read = OpenRead::first_request;
    items_in_flight_ += slot.items = kItemsOfOpenRead;
  }
  if (!converse(std::move(slot), asked) || is_open) return;
  if (node_.stretched && watches_keys(command) && !conversation.has_more_to_ask()) {
    watch_slot_ = next_slot() - 1;
    return;
  }
  // Later commands must wait, or they would overtake the requests that this command has yet to send.
  if (may_ask_again || conversation.has_more_to_ask() || escapes_order(command, words)) {
    barrier_ = &conversation;
    barrier_writes_ = command.has(Command::kWrite);
  }
}

// A session that writes weakly has an order only on each key. A request that uses several keys therefore runs
// beside no other command.
bool Pipeline::escapes_order(const Command& command, const std::vector<BytesView>& words) const {
  if (!node_.placement.by_slots || !writes_weakly(session_.w, node_)) return false;
  return command.has(Command::kScript) || way_of(command, words, session_, node_, false) != Way::direct;
}

Pipeline::Slot Pipeline::slot_for_coroutine(const Command& command, const std::vector<BytesView>& words,
                                            region::Who who, Hold&& hold) {
  Slot slot;
  slot.command = command.number;
  slot.protocol = session_.protocol;
  open_conversation(slot, words, session_.database, who, std::move(hold));
  slot.begun = read_ahead_.start_time();
  slot.ticket = timer_.begin(command, words, session_, slot.begun);
  return slot;
}

Conversation& Pipeline::open_conversation(Slot& slot, const std::vector<BytesView>& words, uint8_t database,
                                          region::Who who, Hold&& hold) {
  const Command& command = all_commands()[slot.command];
  Conversation& conversation =
      slot.run.open({words.begin(), words.end()}, slot.protocol, database, node_, random_, std::move(hold));
  conversation.who = who;
  conversation.entry = session_.is_bulk ? EntryKind::none : command.entry;
  conversation.writes = command.has(Command::kWrite);
  conversation.watched = session_.queued ? nullptr : &session_.watched;
  conversation.session = &session_;
  return conversation;
}

bool Pipeline::converse(Slot&& slot, std::vector<Asked>& asked) {
  if (!slot.run.is_suspended()) {
    session_.closing |= slot.run.conversation()->blocking.gave_up;
    output_for_new_slot(slot).append(slot.run.take_reply());
    push_done(std::move(slot));
    return false;
  }
  const uint32_t number = next_slot();
  if (slot.open_read == OpenRead::none) postponed_.note_coroutine(number);
  slots_.push_back(std::move(slot));
  take_asked(number, asked);
  return true;
}

// A command on many keys counts against the user's rate limit once per key. Admission has charged the first.
void Pipeline::take_asked(uint32_t number, std::vector<Asked>& asked) {
  Slot& slot = slots_[number - first_slot_];
  Conversation& conversation = *slot.run.conversation();
  region::Allowance* limits = conversation.calls_each_group ? nullptr : session_.seat.limits();
  const Command& command = all_commands()[slot.command];
  const bool is_ordered = !execution_ && !slot.lone && slot.open_read == OpenRead::none &&
                          !conversation.renewals && !looks_at_all_keys(command) &&
                          !(conversation.is_past_first_question() && splits_.contains(number));
  // A store that has joined its pipeline keeps the patience of a lone command, unless it shares a bundle.
  const bool is_patient = slot.lone || (!execution_ && node_.stretched && session_.write_checks.empty() &&
                                        may_store_much(command));
  std::vector<Conversation::Asked> all = slot.run.next_requests();
  for (Conversation::Asked& one : all) {
    if (limits != nullptr && one.number > 0) limits->charge(node_.statistics->now(), 1, 0);
    prepare(one.request);
    if (is_patient) make_patient(one.request, session_);
    conversation.has_read |= region::is_read(one.request.op);
    one.request.needs_quorum |= slot.lone || (conversation.writes && conversation.has_read);
    if (conversation.writes || region::info_of(one.request.op).effect == region::OpEffect::write)
      replies_.held.note_request(number, one.request, session_, node_);
    if (execution_) replies_.held.note_step(number, one.request, node_);
    add_own_region(one.request, session_, node_);
    asked.emplace_back(number, one.number, std::move(one.request), conversation.who);
    if (is_ordered) {
      order_.admit(asked, conversation.entry, is_last_input_ && all.size() == 1);
    } else if (slot.open_read == OpenRead::first_request) {
      postponed_.note_coroutine(number, node_.placement.group_of(asked.back().request.key));
      slot.group = order_.admit_open_read(asked);
    }
  }
}

void Pipeline::prepare(Request& request) const {
  request.r = session_.r;
  request.w = session_.w;
  request.needs_quorum = execution_ || (!session_.watched.tokens.empty() && region::is_read(request.op));
  if (session_.overrides_r) require_quorum_read(request);
  request.deadline_ms = std::max(request.deadline_ms, region::default_deadline_ms(request));
  if (session_.timeout_ms != 0) {
    request.deadline_ms = session_.timeout_ms;
    request.token = region::kTimedMark;
  }
  request.session = request.by_user = true;
  request.on_behind = session_.on_behind;
  const auto is_elsewhere = [this](const region::SeenIn& seen) { return seen.region != node_.region_id; };
  if (std::ranges::any_of(session_.seen, is_elsewhere)) request.seen = session_.seen;
}

void Pipeline::answer(uint32_t slot, uint32_t number, Response&& response, std::vector<Asked>& asked) {
  if (response.code == Errc::too_large || response.code == Errc::full || !splits_.empty())
    return answer_beside_splits(slot, number, std::move(response), asked);
  finish_request(slot, number, std::move(response), asked);
}

void Pipeline::finish_request(uint32_t slot, uint32_t number, Response&& response,
                              std::vector<Asked>& asked) {
  std::vector<RequestOrder::Answer> others;
  if (const std::optional<uint32_t> part = order_.finish(number, response, others))
    deliver(slot, *part, std::move(response), asked);
  for (; !others.empty(); order_.finish_rest(others)) {
    for (RequestOrder::Answer& other : others)
      deliver(other.slot, other.number, std::move(other.response), asked);
    others.clear();
  }
}

void Pipeline::deliver(uint32_t number, uint32_t part, Response&& response, std::vector<Asked>& asked) {
  const uint32_t index = number - first_slot_;
  if (index >= slots_.size() || slots_[index].done) return;
  Slot& slot = slots_[index];
  Conversation* conversation = slot.run.conversation();
  if (conversation == nullptr && postpones(number, response)) return;
  if (!session_.has_lost_history) region::join(session_.seen, {node_.region_id, response.seen});
  if (response.behind && (!slot.behind || slot.behind->ms < response.behind->ms))
    slot.behind = response.behind;
  replies_.held.note_response(number, response);
  if (execution_) slot.check.note(all_commands()[slot.command], response);
  // A blocking move across groups waits or tries again after BUSY, so only its reply can report that failure.
  if (is_failure_of_region(response) && !execution_ && !slot.lone &&
      !(conversation != nullptr && conversation->renewals && response.code == Errc::busy) &&
      (conversation != nullptr ? conversation->writes : slot.writes))
    failed_.note(number, conversation != nullptr ? conversation->entry : all_commands()[slot.command].entry,
                 code_after(response));
  if (hang_up_.is_safe()) hang_up_if_due(slot, response);
  node_.statistics->go_on(slot.command);
  if (conversation != nullptr) {
    timer_.note_reply(slot.ticket);
    if (slot.open_read == OpenRead::first_request && try_read_later(number, response)) return;
    slot.run.answer(part, std::move(response), conversation->reply);
    note_cross_slot();
    return continue_task(number, asked);
  }
  const bool direct = index == 0 && !execution_ && !replies_.held.is_active() &&
                      (!redirects_ || response.outcome == region::Outcome::done);
  const size_t before = replies_.output().size();
  if (!fits(slot, response))
    response = region::rejected(Errc::busy, "this node's buffer for unread replies is full");
  slot.held.shrink_to(0);
  if (!has_hung_up_ || &slot != &slots_.back())
    slot.run.write_reply(std::move(response), writer(direct ? replies_.next() : slot.reply, slot.protocol));
  replies_.note_reply(direct ? replies_.output().size() - before : slot.reply.size());
  end_command(slot, number);
}

// Acts on a task that has just begun or got a response.
void Pipeline::continue_task(uint32_t number, std::vector<Asked>& asked) {
  Slot& slot = slots_[number - first_slot_];
  Conversation& conversation = *slot.run.conversation();
  if (conversation.awaits_turn) return await_turn(slot);
  if (!slot.run.is_suspended()) {
    const bool tries_again = slot.lone && !(has_hung_up_ && &slot == &slots_.back()) &&
                             slot.lone->prepare_next_attempt(conversation);
    return tries_again ? await_attempt(slot) : end_task(number);
  }
  if (slot.open_read == OpenRead::first_request) pause_group(slot);
  if (!try_restart(number)) take_asked(number, asked);
}

void Pipeline::end_task(uint32_t number) {
  Slot& slot = slots_[number - first_slot_];
  Conversation& conversation = *slot.run.conversation();
  if (barrier_ == &conversation) barrier_ = nullptr;
  if (slot.open_read == OpenRead::goes_on) {
    --paused_groups_;
    order_.resume(slot.group);
  }
  if (slot.lone) {
    --lone_commands_;
    if (slot.lone->has_lost_writes(conversation)) failed_.note(number, EntryKind::none, Errc::unavailable);
    note_cross_slot();
  }
  // The connection stays open if the later commands are redirected or refused.
  if ((redirects_ || is_interrupted_) && !ended_) conversation.blocking.gave_up = false;
  session_.closing |= conversation.blocking.gave_up;
  const bool is_stopped = conversation.blocking.gave_up && hang_up_.is_safe() && !ended_;
  slot.of_script = conversation.is_scripts_reply;
  if (!execution_ && conversation.output.outcome().code == ErrorCode::busy && conversation.writes &&
      conversation.blocking.connection != 0)
    failed_.note(number, conversation.entry, Errc::busy);
  slot.reply = slot.run.take_reply();
  slot.lone.reset();
  if ((has_hung_up_ || is_stopped) && !execution_ && &slot == &slots_.back()) slot.reply = {};
  replies_.note_reply(slot.reply.size());
  end_command(slot, number);
}

void Pipeline::end_command(Slot& slot, uint32_t number) {
  if (redirects_ && !execution_ && !slot.of_script) redirects_->offer_retry(slot.reply, session_, number);
  node_.statistics->end(slot.command, slot.begun);
  timer_.end(slot.ticket, session_);
  replies_.early_bytes += slot.finish();
  finish_slots();
}

// Requires: the latest command may end with a closed connection. Earlier commands still get their replies.
void Pipeline::hang_up_if_due(const Slot& slot, const Response& response) {
  const bool is_latest = execution_ || &slot == &slots_.back();
  if (!is_latest || ended_ || !region::is_outage(response)) return;
  has_hung_up_ = session_.closing = true;
  abandon_wait();
}

// Returns whether a read's reply fits into the node's memory for unread replies. For the oldest command, the
// replies queued behind it are not counted, because they cannot be sent before its own reply.
bool Pipeline::fits(const Slot& slot, const Response& response) const {
  const size_t own = &slot == &slots_.front() && !replies_.is_backed_up() ? 0 : replies_.unread_bytes();
  return !slot.read || node_.room->fits_unread(response.value.size(), own);
}

// Returns whether the reply is dropped so that the read is repeated later. The oldest command of a client
// that keeps reading never waits for memory, because other clients are the ones that occupy it.
bool Pipeline::postpones(uint32_t number, const Response& response) {
  using Reply = PostponedReads::Reply;
  const bool can_wait = number != first_slot_ || replies_.is_backed_up();
  Reply reply = region::is_refused_for_large_replies(response) ? Reply::refused : Reply::fits;
  if (can_wait && !fits(slots_[number - first_slot_], response)) reply = Reply::too_large;
  return postponed_.postpones(number, reply);
}

// Records a finished command, whose reply has already been written to output_for_new_slot().
void Pipeline::push_done(Slot&& slot) {
  replies_.early_bytes += slot.finish();
  if (!is_next_direct() || slot.later != nullptr) slots_.push_back(std::move(slot));
  finish_slots();
}

// Passes on the finished replies in the order of their commands.
void Pipeline::finish_slots() {
  while (!slots_.empty() && slots_.front().done) {
    Slot& slot = slots_.front();
    replies_.early_bytes -= slot.reply_bytes;
    items_in_flight_ -= slot.items;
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
      replies_.next().append(std::move(slot.reply));
    if (replies_.held.is_active()) {
      replies_.held.end_slot(first_slot_);
      if (!execution_) replies_.held.end_reply(slot.of_script, replies_.output());
    }
    slots_.pop_front();
    if (first_slot_ == exec_slot_) exec_group_.reset();
    if (watch_slot_ == first_slot_) watch_slot_.reset();
    postponed_.forget(first_slot_++);
  }
  failed_.note_written(first_slot_, received_);
  replies_.recount();
}

void Pipeline::reply_error(const Failure& error) {
  Slot slot;
  node_.statistics->leave();
  writer(output_for_new_slot(slot), session_.protocol).error(error);
  push_done(std::move(slot));
}

bool Pipeline::refuse_after_failure(const Command& command) {
  const auto is_refused = [this](const QueuedCommand& queued) { return failed_.refuses(*queued.command); };
  const bool executes = session_.queued && command.control == Control::exec;
  if (executes ? std::ranges::none_of(session_.queued->commands(), is_refused)
               : session_.is_bulk || !failed_.refuses(command))
    return false;
  if (executes) {
    session_.queued.reset();
    session_.watched = {};
  }
  node_.statistics->reject(command.number);
  reply_error(executes ? Failure("EXECABORT nothing was done: " + failed_.refusal().text)
                       : failed_.refusal());
  return true;
}

void Pipeline::refuse_for_memory(const Command& command) {
  if (!execution_ && command.has(Command::kWrite)) note_refused_write(command, Errc::busy);
  const Failure error(ErrorCode::busy, kNoRoomForCommands);
  reply_error(redirects_ && !execution_ ? redirects_->make_retryable(error, session_) : error);
}

bool Pipeline::tick(Instant now, std::vector<Asked>& asked) {
  const bool retries = lone_commands_ > 0 && slots_.front().lone && !slots_.front().lone->is_due();
  if (retries) slots_.front().lone->tick();
  renew_holds(asked);
  if (!wrong_password_ || now - *wrong_password_ < kGuessEvery) return retries;
  wrong_password_.reset();
  Slot& slot = slots_[wrong_slot_ - first_slot_];
  node_.statistics->leave();
  writer(slot.reply, slot.protocol).error("WRONGPASS invalid username-password pair or user is disabled.");
  replies_.early_bytes += slot.finish();
  finish_slots();
  return true;
}

// Renews the locks of a running transaction. The renewals use the pipeline slot number of a command that has
// finished, so answer() drops their responses.
void Pipeline::renew_holds(std::vector<Asked>& asked) {
  const Conversation* latest = slots_.empty() ? nullptr : slots_.back().run.conversation();
  if (latest == nullptr || !latest->renewals) return;
  for (Request& renewal : latest->renewals()) {
    prepare(renewal);
    renewal.needs_quorum = true;
    asked.emplace_back(first_slot_ - 1, 0, std::move(renewal), region::kNodeItself);
  }
}

void Pipeline::begin_execution(const Command& exec, std::vector<Asked>& asked) {
  note_queued_flushes(node_, session_);
  const auto group = exec_group_ || !is_last_input_ ? group_of_pipelined_exec(session_, node_) : std::nullopt;
  if (!group) {
    ensure(slots_.empty(), "a transaction begins when all before it is answered");
    timer_.begin_transaction(exec, {}, session_);
    execution_ = std::make_unique<Execution>(session_, node_);
    return;
  }
  Key name(*group);
  Slot slot = slot_for_coroutine(exec, {}, region::kNodeItself, Hold(*node_.room));
  slot.run.conversation()->run(begin_pipelined_exec(*slot.run.conversation(), session_, node_));
  if (!converse(std::move(slot), asked)) return;
  exec_group_ = std::move(name);
  exec_slot_ = next_slot() - 1;
}

// Writes the known part of the reply, and begins the steps that are ready. A client that does not read stalls
// both until its connection is closed. A step that has locked keys runs to its end regardless.
void Pipeline::run_transaction(std::vector<Asked>& asked) {
  while (execution_ && !is_unread()) {
    Output reply;
    if (execution_->write_next(reply)) {
      if (!has_hung_up_ && !replies_.is_muted) replies_.append_part(std::move(reply));
    } else if (execution_->is_written()) {
      end_execution();
    } else if (execution_->can_begin() && barrier_ == nullptr && !wrong_password_ && !postponed_.any() &&
               slots_.size() < replies_.pipeline_max()) {
      begin_step(asked);
    } else {
      return;
    }
  }
}

// EXEC has checked the rights to all named keys. These rights last until EXEC ends, even if the user is
// removed. Commands that list keys by themselves still show only the keys that the user may currently read.
void Pipeline::begin_step(std::vector<Asked>& asked) {
  static const Command& exec = *find_command("exec");
  if (const QueuedCommand* queued = execution_->begin_step()) {
    const Command& command = *queued->command;
    const bool is_checked = !looks_at_all_keys(command) || command.has(Command::kAllKeys);
    return run_command(command, queued->views(), is_checked ? region::kNodeItself : session_.who, asked);
  }
  Slot slot = slot_for_coroutine(exec, {}, region::kNodeItself, Hold(*node_.room));
  slot.run.conversation()->run(execution_->routine(*slot.run.conversation()));
  converse(std::move(slot), asked);
}

void Pipeline::end_execution() {
  const std::unique_ptr<Execution> ended = std::move(execution_);
  if (ended->is_aborted()) note_aborted_flushes(node_, session_, ended->transaction());
  if (ended->has_lost_writes()) {
    failed_.note(first_slot_ - 1, EntryKind::none, Errc::unavailable);
    failed_.note_written(first_slot_, received_);
  }
  timer_.end_transaction(session_);
  note_cross_slot();
  if (replies_.held.is_active()) {
    replies_.held.end_reply(false, replies_.output());
    replies_.recount();
  }
  if (!last_error_.empty() && !has_hung_up_) reply_error(std::exchange(last_error_, {}));
}

}  // namespace atolldb::resp
