// The part of Pipeline that starts the task of a command, sends its requests, and ends its pauses.

#include <algorithm>
#include <utility>

#include "region/request/refusals.h"
#include "region/resp/connection/pipeline.h"
#include "region/resp/dispatch/channels.h"
#include "region/resp/dispatch/one_group.h"

namespace atolldb::resp {

namespace {

using Pause = Conversation::Pause;

// An open read counts as so many items in flight, because its first page may have thousands.
constexpr uint32_t kItemsOfOpenRead = 256;

bool may_store_much(const Command& command) {
  return stores_from_sources(command) ||
         (command.has(Command::kIsolated) && command.has(Command::kWrite) && !command.has(Command::kOneStep));
}

constexpr bool is_turn(Pause pause) {
  return pause == Pause::turn || pause == Pause::attempt || pause == Pause::new_start;
}

}  // namespace

// -- Starting

void Pipeline::begin_task(const Command& command, const std::vector<BytesView>& words,
                          std::vector<Asked>& asked) {
  if (const auto refusal = refusal_of_task(command, words)) return reply_error(*refusal);
  const Way way = way_of(command, words, session_, node_, !is_last_input_ || !slots_.empty());
  // A command on many keys counts against the user's rate limit once per key. Admission has charged the
  // first.
  if (region::Allowance* limits = session_.seat.limits();
      limits != nullptr && way != Way::direct && way != Way::open_read)
    limits->charge(node_.statistics->now(), std::max<size_t>(keys_of(command, words).size(), 1) - 1, 0);
  if (command.has(Command::kIsolated) && way == Way::direct) return reply_error(needs_transaction(command));
  Hold hold(*node_.room);
  if (!reserves_own_memory(way) && !hold.grow(task_bytes(command, words))) return refuse_for_memory(command);
  node_.statistics->begin(command.number);
  Slot slot;
  slot.command = command.number;
  slot.protocol = session_.protocol;
  slot.is_exclusive = is_exclusive(way);
  slot.begun = read_ahead_.start_time();
  slot.ticket = timer_.begin(command, words, session_, slot.begun);
  static const std::vector<BytesView> kNoWords;
  Conversation& conversation = open_conversation(slot, reserves_own_memory(way) ? kNoWords : words,
                                                 session_.database, session_.who, std::move(hold));
  if (command.has(Command::kBlocks) && way != Way::joined && way != Way::lone)
    conversation.blocking = {.connection = session_.id, .is_abandoned = ended_ && session_.id != 0};
  if (command.has(Command::kScript)) {
    conversation.grant = grant_of(node_, session_.who, session_);
    conversation.publishes = true;
  }
  // A store that has joined its pipeline keeps the patience of a lone command, unless it shares a bundle.
  conversation.is_patient = node_.stretched && session_.write_checks.empty() && may_store_much(command);
  begin_way(way, command, words, slot.run, node_);
  const bool may_ask_again =
      !(command.has(Command::kOneStep) || way == Way::joined || way == Way::joined_exec) ||
      conversation.delays_pipeline();
  const bool is_open = way == Way::open_read && may_ask_again && conversation.is_at_first_request() &&
                       region::reads_key(conversation.op_of(0)) && !awaits_many_values();
  if (is_open) {
    slot.open_read = OpenRead::first_request;
    items_in_flight_ += slot.items = kItemsOfOpenRead;
  }
  if (!add_task(std::move(slot), asked) || is_open) return;
  if (conversation.sole_group) {
    sole_group_ = std::move(conversation.sole_group);
    group_slot_ = next_slot() - 1;
  } else if (node_.stretched && watches_keys(command) && !conversation.has_more_to_ask()) {
    watch_slot_ = next_slot() - 1;
  } else if (is_exclusive(way) || may_ask_again || conversation.has_more_to_ask() ||
             escapes_order(command, words)) {
    // Later commands would overtake the requests that this command has yet to send.
    block_later_commands(conversation);
  }
  // A transaction must not begin after later commands may have used its keys.
  if (barrier_ != &conversation) conversation.isolation = Isolation::never;
}

// Replaces the slot's task. Later commands may have changed the session, so the database and the user are
// those of the old task.
void Pipeline::go_on_as_lone(Slot& slot) {
  const CommandRun dropped = std::move(slot.run);
  const Conversation& old = *dropped.conversation();
  Conversation& fresh = open_conversation(slot, {}, old.database, old.who, Hold(*node_.room));
  if (barrier_ == &old) barrier_ = &fresh;
  slot.is_exclusive = true;
  ++exclusive_slots_;
  begin_way(Way::lone, all_commands()[slot.command], {old.words.begin(), old.words.end()}, slot.run, node_);
  note_pause(slot);
}

void Pipeline::begin_own(const std::function<Task<>(Conversation&)>& task, std::vector<Asked>& asked) {
  Slot slot;
  slot.is_exclusive = true;
  slot.command = find_command("ping")->number;  // This row has no flag that would restrict the task.
  Conversation& conversation = slot.run.open({}, session_.protocol, 0, node_, random_, Hold(*node_.room));
  conversation.session = &session_;
  conversation.run(task(conversation));
  if (add_task(std::move(slot), asked)) block_later_commands(conversation);
}

// A session that writes weakly has an order only on each key. A request that uses several keys therefore runs
// beside no other command.
bool Pipeline::escapes_order(const Command& command, const std::vector<BytesView>& words) const {
  if (!node_.placement.by_slots || !writes_weakly(session_.w, node_)) return false;
  return command.has(Command::kScript) || way_of(command, words, session_, node_, false) != Way::direct;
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

bool Pipeline::add_task(Slot&& slot, std::vector<Asked>& asked) {
  const Conversation& conversation = *slot.run.conversation();
  if (!slot.run.is_suspended()) {
    session_.closing |= conversation.blocking.gave_up;
    if (conversation.has_lost_writes) failed_.note(next_slot(), EntryKind::none, Errc::unavailable);
    output_for_new_slot(slot).append(slot.run.take_reply());
    note_cross_slot();
    push_done(std::move(slot));
    return false;
  }
  const uint32_t number = next_slot();
  if (slot.open_read == OpenRead::none) postponed_.note_coroutine(number);
  exclusive_slots_ += slot.is_exclusive ? 1 : 0;
  slots_.push_back(std::move(slot));
  conversation.paused_for() == Pause::none ? send_requests_of_task(number, asked) : note_pause(slots_.back());
  return true;
}

// -- Requests

void Pipeline::send_requests_of_task(uint32_t number, std::vector<Asked>& asked) {
  Slot& slot = slots_[number - first_slot_];
  Conversation& outer = *slot.run.conversation();
  Conversation& conversation = outer.active();
  region::Allowance* limits = conversation.attempt == Attempt::each_group ? nullptr : session_.seat.limits();
  const bool is_ordered = !slot.is_exclusive && slot.open_read == OpenRead::none && !conversation.renewals &&
                          !looks_at_all_keys(all_commands()[slot.command]) &&
                          !(conversation.is_past_first_question() && splits_.contains(number));
  std::vector<Conversation::Asked> all = conversation.take_asked();
  for (Conversation::Asked& one : all) {
    if (limits != nullptr && one.number > 0) limits->charge(node_.statistics->now(), 1, 0);
    prepare(one.request);
    if (outer.is_patient) make_patient(one.request, session_);
    conversation.has_read |= region::is_read(one.request.op);
    one.request.needs_quorum |= slot.is_exclusive || (conversation.writes && conversation.has_read);
    if (conversation.writes || region::info_of(one.request.op).effect == region::OpEffect::write)
      replies_.held.note_request(number, one.request, session_, node_);
    if (slot.is_exclusive) replies_.held.note_step(number, one.request, node_);
    if (session_.continued) add_own_region(one.request);
    asked.emplace_back(number, one.number, std::move(one.request), conversation.who);
    if (is_ordered) {
      order_.admit(asked, conversation.entry, is_last_input_ && all.size() == 1);
    } else if (slot.open_read == OpenRead::first_request) {
      postponed_.note_coroutine(number, node_.placement.group_of(asked.back().request.key));
      slot.group = order_.admit_open_read(asked);
    }
  }
}

// Acts on a task that has just got a response, or has ended a pause.
void Pipeline::continue_task(uint32_t number, std::vector<Asked>& asked) {
  Slot& slot = slots_[number - first_slot_];
  if (!slot.run.is_suspended()) return end_task(number);
  const Conversation& conversation = *slot.run.conversation();
  const bool is_isolated = conversation.awaits_isolation();
  if (!is_isolated && conversation.paused_for() != Pause::none) return note_pause(slot);
  if (slot.open_read == OpenRead::first_request) pause_group(slot);
  is_isolated ? go_on_as_lone(slot) : send_requests_of_task(number, asked);
}

void Pipeline::end_task(uint32_t number) {
  Slot& slot = slots_[number - first_slot_];
  Conversation& conversation = *slot.run.conversation();
  if (barrier_ == &conversation) barrier_ = nullptr;
  if (slot.open_read == OpenRead::goes_on) {
    --paused_groups_;
    order_.resume(slot.group);
  }
  if (slot.is_exclusive) {
    --exclusive_slots_;
    if (conversation.has_lost_writes) failed_.note(number, EntryKind::none, Errc::unavailable);
    note_cross_slot();
  }
  // The connection stays open if the later commands are redirected or refused.
  if ((redirects_ || is_interrupted_) && !ended_) conversation.blocking.gave_up = false;
  session_.closing |= conversation.blocking.gave_up;
  const bool is_stopped = conversation.blocking.gave_up && hang_up_.is_safe() && !ended_;
  slot.has_run = conversation.has_run;
  if (session_.forwarded) slot.begun = node_.statistics->now();  // The time counts at the client's node.
  if (conversation.output.outcome().code == ErrorCode::busy && conversation.writes &&
      conversation.blocking.connection != 0)
    failed_.note(number, conversation.entry, Errc::busy);
  const bool is_last_part = conversation.streams_reply && number == first_slot_ && replies_.held.is_active();
  slot.reply = slot.run.take_reply();
  if ((has_hung_up_ || is_stopped) && &slot == &slots_.back()) slot.reply = {};
  replies_.note_reply(slot.reply.size());
  // The earlier parts of a large reply pass now, while its last part waits for the other regions.
  if (is_last_part && slot.has_run) replies_.append_part(std::exchange(slot.reply, {}));
  end_command(slot, number);
}

// -- Pauses

// A script that starts again in another group has to precede all later commands.
void Pipeline::note_pause(const Slot& slot) {
  Conversation& conversation = *slot.run.conversation();
  if (is_turn(conversation.paused_for())) ++awaiting_turn_;
  if (conversation.paused_for() == Pause::new_start && &slot == &slots_.back())
    block_later_commands(conversation);
}

void Pipeline::resume(uint32_t number, Response&& verdict, std::vector<Asked>& asked) {
  const Slot& slot = slots_[number - first_slot_];
  verdict.follows_failure ? node_.statistics->leave() : node_.statistics->go_on(slot.command);
  slot.run.conversation()->answer(0, std::move(verdict));
  continue_task(number, asked);
}

// Returns the refusal if the oldest command must not make a further attempt.
Response Pipeline::verdict_on_turn() {
  const Slot& slot = slots_.front();
  const Command& command = all_commands()[slot.command];
  const Pause pause = slot.run.conversation()->paused_for();
  if (pause == Pause::new_start && barrier_ != slot.run.conversation())
    return region::rejected(
        cross_slot(
            "the script uses another group than it declares, and later commands of its pipeline have begun")
            .error());
  if (pause == Pause::attempt && has_hung_up_ && &slot == &slots_.back())
    return region::rejected(Errc::unavailable, "the connection is closed");
  if (pause == Pause::turn || session_.is_bulk || !failed_.refuses(command)) return {};
  Response refusal = region::rejected(failed_.refusal().error());
  refusal.follows_failure = true;
  node_.statistics->reject(command.number);
  failed_.note(first_slot_, command.entry, refusal.code);
  return refusal;
}

// Scripts of different keys end in any order, and their messages leave in the order of the commands. A task
// that may produce a large reply goes on only as fast as its client reads.
void Pipeline::take_turn(std::vector<Asked>& asked) {
  while (awaiting_turn_ > 0) {
    Conversation* first = slots_.front().run.conversation();
    if (first == nullptr || !is_turn(first->paused_for())) return;
    if (Output part = std::exchange(first->output, {}); !has_hung_up_ || slots_.size() > 1)
      replies_.append_part(std::move(part));
    if ((first->streams_reply || slots_.front().is_exclusive) && replies_.is_backed_up()) return;
    --awaiting_turn_;
    resume(first_slot_, verdict_on_turn(), asked);
  }
}

bool Pipeline::tick(Instant now, std::vector<Asked>& asked) {
  renew_locks(asked);
  const auto due = std::ranges::find_if(slots_, [now](const Slot& slot) {
    const Conversation* conversation = slot.run.conversation();
    return conversation != nullptr && conversation->paused_for() == Pause::tick &&
           conversation->resumes_at() <= now;
  });
  if (due == slots_.end()) return false;
  resume(first_slot_ + static_cast<uint32_t>(due - slots_.begin()), {}, asked);
  return true;
}

// The renewals use the slot number of a command that has finished, so answer() drops their responses.
void Pipeline::renew_locks(std::vector<Asked>& asked) {
  if (barrier_ == nullptr || !barrier_->renewals) return;
  for (Request& renewal : barrier_->renewals()) {
    prepare(renewal);
    renewal.needs_quorum = true;
    asked.emplace_back(first_slot_ - 1, 0, std::move(renewal), region::kNodeItself);
  }
}

}  // namespace atolldb::resp
