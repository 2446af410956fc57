#include "region/resp/connection/pipeline.h"

#include <algorithm>
#include <utility>

#include "region/request/refusals.h"
#include "region/resp/dispatch/flushes.h"
#include "region/services/slow/slow_log.h"

namespace atolldb::resp {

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

bool Pipeline::is_blocked() const {
  return barrier_ != nullptr || paused_groups_ > 0 || slots_.size() >= replies_.pipeline_max() ||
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
}

void Pipeline::release(std::vector<Asked>& asked) {
  if (order_.gathers_until() && (ended_ || is_blocked())) order_.end_gathering();  // No command can join.
  order_.release(asked);
  if (replies_.held.empty()) return;
  while (auto wait = replies_.held.take_wait(session_, node_))
    asked.emplace_back(first_slot_ - 1, wait->number, std::move(wait->request), region::kNodeItself);
}

void Pipeline::begin(const Command& command, const std::vector<BytesView>& words, std::vector<Asked>& asked) {
  hang_up_.note_command(command, words, session_);
  if (failed_.any())
    if (const std::optional<Failure> refusal = failed_.refuse(command, session_)) {
      node_.statistics->reject(command.number);
      return reply_error(*refusal);
    }
  if (is_flush_command(command)) note_flush(node_, session_, words);
  if (read_ahead_.has_reply()) return reply_from_read_ahead(command, words);
  if (needs_task(command, words.size()) || !session_.write_checks.empty()) {
    begin_task(command, words, asked);
    return take_turn(asked);  // A lone command begins with a pause, which ends here if nothing precedes it.
  }
  node_.statistics->begin(command.number);
  Slot slot;
  Call call{Words<BytesView>(words), session_, node_, random_,
            writer(output_for_new_slot(slot), session_.protocol)};
  slot.run.begin(command, call, RunsOn::port);
  slot.protocol = session_.protocol;
  slot.command = command.number;
  slot.later = call.later;
  if (call.request) return send_request(command, words, call, std::move(slot), asked);
  if (call.task == nullptr) return push_done(std::move(slot));
  slot.begun = read_ahead_.start_time();
  if (add_task(std::move(slot), asked)) block_later_commands(*slots_.back().run.conversation());
}

inline void Pipeline::send_request(const Command& command, const std::vector<BytesView>& words, Call& call,
                                   Slot&& slot, std::vector<Asked>& asked) {
  slot.held = Hold(*node_.room);
  if (!slot.held.grow(region::bytes_of(*call.request))) return refuse_for_memory(command);
  const size_t unit = node_.room->bytes() < kTightRoomBytes ? kBytesOfItem : kBytesOfItemInTightRoom;
  slot.items = static_cast<uint32_t>(std::max(call.request->args.size(), slot.held.bytes() / unit));
  items_in_flight_ += slot.items;
  slot.read = region::reads_key(call.request->op);
  slot.writes = command.has(Command::kWrite);
  slot.begun = read_ahead_.start_time();
  slot.ticket = timer_.begin(command, words, session_, slot.begun);
  prepare(*call.request);
  if (session_.continued) add_own_region(*call.request);
  const uint32_t number = next_slot();
  if (slot.writes) replies_.held.note_request(number, *call.request, session_, node_);
  postponed_.note_request(number, *call.request, session_.who, node_.placement);
  asked.emplace_back(number, 0, std::move(*call.request), session_.who);
  order_.admit(asked, session_.is_bulk ? EntryKind::none : command.entry, is_last_input_);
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

void Pipeline::prepare(Request& request) const {
  request.r = session_.r;
  request.w = session_.w;
  request.needs_quorum = !session_.watched.tokens.empty() && region::is_read(request.op);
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

// Sending the session's timestamp for this region lets the coordinator notice that the region has lost the
// session's history. It also forces a quorum, so a request that may use a smaller quorum omits it.
void Pipeline::add_own_region(Request& request) const {
  if (!request.seen.empty()) return;
  const bool has_small_quorum = region::is_read(request.op) ? (session_.r != 0 && session_.r < node_.r) ||
                                                                  reads_weakly(session_.r, node_)
                                                            : writes_weakly(session_.w, node_);
  if (!has_small_quorum || node_.n == 1 || request.needs_quorum ||
      session_.on_behind == region::OnBehind::stale)
    request.seen = session_.seen;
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
  // A blocking move across groups waits or tries again after BUSY, so only its reply can report that failure.
  if (is_failure_of_region(response) && !slot.is_exclusive &&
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
  const bool direct =
      index == 0 && !replies_.held.is_active() && (!redirects_ || response.outcome == region::Outcome::done);
  const size_t before = replies_.output().size();
  if (!fits(slot, response))
    response = region::rejected(Errc::busy, "this node's buffer for unread replies is full");
  slot.held.shrink_to(0);
  if (!has_hung_up_ || &slot != &slots_.back())
    slot.run.write_reply(std::move(response), writer(direct ? replies_.next() : slot.reply, slot.protocol));
  replies_.note_reply(direct ? replies_.output().size() - before : slot.reply.size());
  end_command(slot, number);
}

void Pipeline::end_command(Slot& slot, uint32_t number) {
  if (redirects_ && !slot.has_run) redirects_->offer_retry(slot.reply, session_, number);
  node_.statistics->end(slot.command, slot.begun);
  timer_.end(slot.ticket, session_);
  replies_.early_bytes += slot.finish();
  finish_slots();
}

// Requires: the latest command may end with a closed connection. Earlier commands still get their replies.
void Pipeline::hang_up_if_due(const Slot& slot, const Response& response) {
  if (&slot != &slots_.back() || ended_ || !region::is_outage(response)) return;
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
      session_.has_run_despite_error = slot.has_run;
    }
    replies_.next().append(std::move(slot.reply));
    if (replies_.held.is_active()) {
      replies_.held.end_slot(first_slot_);
      replies_.held.end_reply(slot.has_run, replies_.output());
    }
    slots_.pop_front();
    if (first_slot_ == group_slot_) sole_group_.reset();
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

void Pipeline::reply_status(BytesView status) {
  Slot slot;
  writer(output_for_new_slot(slot), session_.protocol).simple(status);
  push_done(std::move(slot));
}

void Pipeline::refuse_for_memory(const Command& command) {
  if (command.has(Command::kWrite)) note_refused_write(command, Errc::busy);
  const Failure error(ErrorCode::busy, kNoRoomForCommands);
  reply_error(redirects_ ? redirects_->make_retryable(error, session_) : error);
}

// The renewals of a lock would wait behind a deferred request, and a deferred pop could outlive its client.
region::Deferral Pipeline::deferral_of(uint32_t slot, uint32_t number) const {
  using region::Deferral;
  const uint32_t index = slot - first_slot_;
  if (index >= slots_.size()) return Deferral::none;
  const Conversation* conversation = slots_[index].run.conversation();
  if (slots_[index].is_exclusive)
    return conversation != nullptr && conversation->renewals ? Deferral::none : Deferral::wait;
  if (all_commands()[slots_[index].command].has(Command::kBlocks)) return Deferral::none;
  if (order_.is_bundle(number) || (conversation != nullptr && !conversation->is_at_first_request()))
    return Deferral::wait;
  return session_.timeout_ms != 0 ? Deferral::timed : Deferral::refusable;
}

}  // namespace atolldb::resp
