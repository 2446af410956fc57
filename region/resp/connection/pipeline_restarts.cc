// The part of Pipeline that starts a command again in another form: as a transaction, or key by key.

#include <algorithm>
#include <utility>

#include "region/request/refusals.h"
#include "region/resp/connection/pipeline.h"
#include "region/resp/connection/way.h"
#include "region/resp/dispatch/one_group.h"

namespace atolldb::resp {

// -- Lone commands

void Pipeline::begin_lone(const Command& command, const std::vector<BytesView>& words, region::Who who,
                          std::vector<Asked>& asked) {
  node_.statistics->begin(command.number);
  postponed_.note_coroutine(next_slot());
  Slot& slot = slots_.emplace_back();
  slot.command = command.number;
  slot.protocol = session_.protocol;
  slot.begun = read_ahead_.start_time();
  slot.ticket = timer_.begin(command, words, session_, slot.begun);
  barrier_ = &open_conversation(slot, {}, session_.database, who, Hold(*node_.room));
  barrier_writes_ = barrier_->writes;
  make_lone(slot, words);
  take_turn(asked);
}

// Drops the slot's task, and gives the command a fresh conversation. Later commands may have changed the
// session, so the database and the user are those of the old conversation.
Conversation& Pipeline::reopen(Slot& slot, const std::vector<BytesView>& words, Hold&& hold) {
  const Conversation* old = slot.run.conversation();
  const bool is_barrier = barrier_ == old;
  Conversation& fresh = open_conversation(slot, words, old->database, old->who, std::move(hold));
  if (is_barrier) barrier_ = &fresh;
  return fresh;
}

void Pipeline::make_lone(Slot& slot, const std::vector<BytesView>& words) {
  slot.lone = std::make_unique<LoneCommand>(all_commands()[slot.command], words, *node_.room);
  ++lone_commands_;
  await_attempt(slot);
}

void Pipeline::await_attempt(Slot& slot) {
  reopen(slot, {}, Hold(*node_.room)).awaits_turn = true;
  ++awaiting_turn_;
}

// Requires: the oldest command is a lone command, and has a fresh conversation.
void Pipeline::begin_attempt(std::vector<Asked>& asked) {
  Slot& slot = slots_.front();
  const Command& command = all_commands()[slot.command];
  Conversation* conversation = slot.run.conversation();
  if (!session_.is_bulk && failed_.refuses(command)) {
    node_.statistics->reject(command.number);
    node_.statistics->leave();
    conversation->reply.error(failed_.refusal());
    return end_task(first_slot_);
  }
  node_.statistics->go_on(command.number);
  if (slot.lone->is_atomic()) {
    conversation->run(slot.lone->run(*conversation, node_));
    return continue_task(first_slot_, asked);
  }
  const std::vector<BytesView> words = slot.lone->words();
  Hold hold(*node_.room);
  if (!hold.grow(task_bytes(command, words))) {
    conversation->reply.error(Failure(ErrorCode::busy, kNoRoomForCommands));
    return slot.lone->prepare_next_attempt(*conversation) ? await_attempt(slot) : end_task(first_slot_);
  }
  conversation = &reopen(slot, words, std::move(hold));
  conversation->who = region::kNodeItself;  // The rights to the keys have been checked.
  Call call{Words<BytesView>(words), session_, node_, random_, conversation->reply};
  slot.run.begin(command, call, RunsOn::port);
  continue_task(first_slot_, asked);
}

// Restarts a suspended task as a lone command if needed. That is possible only while no later command can
// have used the command's keys.
bool Pipeline::try_restart(uint32_t number) {
  Slot& slot = slots_[number - first_slot_];
  Conversation& conversation = *slot.run.conversation();
  if (!conversation.is_past_first_question() || slot.lone || execution_ || splits_.contains(number) ||
      (barrier_ != &conversation && slot.open_read == OpenRead::none))
    return false;
  if (!std::exchange(conversation.may_restart, false) && !conversation.writes_portions) return false;
  const Command& command = all_commands()[slot.command];
  const std::vector<BytesView> words(conversation.words.begin(), conversation.words.end());
  if (!(conversation.writes_portions || restarts_as_transaction(command, words)) ||
      !can_be_lone(command, words, session_, node_))
    return false;
  make_lone(slot, words);
  return true;
}

// -- Open reads

bool Pipeline::has_open_read() const {
  const auto is_open = [](const Slot& slot) { return slot.open_read != OpenRead::none && !slot.done; };
  return order_.may_hold_any() && std::ranges::any_of(slots_, is_open);
}

// Any of these reads may return a large value, and the commands behind an open read can keep it from being
// repeated (postponed_reads.h). The node must therefore have room for all their replies.
bool Pipeline::awaits_many_values() const {
  constexpr ptrdiff_t kValueReadsMax = 4;
  const std::span<const Command> commands = all_commands();
  return kValueReadsMax <= std::ranges::count_if(slots_, [commands](const Slot& slot) {
           if (slot.done || slot.open_read != OpenRead::none) return false;
           const Command& command = commands[slot.command];
           return command.has(Command::kReadOnly) &&
                  (command.has(Command::kReadsValues) || !command.has(Command::kFast));
         });
}

void Pipeline::pause_group(Slot& slot) {
  slot.open_read = OpenRead::goes_on;
  ++paused_groups_;
  order_.pause(slot.group);
}

// Drops a first page for which this node or the coordinator has no room, because the pipeline's other reads
// have used it. The read then runs in its turn, when the client has taken the earlier replies.
bool Pipeline::try_read_later(uint32_t number, const Response& first_page) {
  const bool can_wait = number != first_slot_ || replies_.is_backed_up();
  if (!region::is_refused_for_large_replies(first_page) &&
      (!can_wait || node_.room->fits_unread(bytes_of_values(first_page), replies_.unread_bytes())))
    return false;
  Slot& slot = slots_[number - first_slot_];
  const Words<Bytes>& words = slot.run.conversation()->words;
  pause_group(slot);
  make_lone(slot, {words.begin(), words.end()});
  return true;
}

// -- Commands that go on key by key

// Delivers a response while commands go on in portions, or may begin to. RequestOrder takes a refused call to
// be in flight until its command ends, so the later commands on that group wait.
void Pipeline::answer_beside_splits(uint32_t slot, uint32_t number, Response&& response,
                                    std::vector<Asked>& asked) {
  const auto running = [this](uint32_t of_slot) {
    const uint32_t index = of_slot - first_slot_;
    return index < slots_.size() ? slots_[index].run.conversation() : nullptr;
  };
  const Conversation* conversation = running(slot);
  const std::optional<uint32_t> part = order_.original_number(number);
  if (conversation != nullptr && part && splits_after(*conversation, response) && !order_.is_bundle(number) &&
      region::is_transaction(conversation->op_of(*part))) {
    splits_[slot].refused.push_back(number);
    deliver(slot, *part, std::move(response), asked);
  } else {
    if (const auto split = splits_.find(slot); split != splits_.end() && !part &&
                                               is_failure_of_region(response) &&
                                               split->second.outcome.outcome == region::Outcome::done)
      split->second.outcome = response;
    finish_request(slot, number, std::move(response), asked);
  }
  const auto has_ended = [&](const auto& split) { return running(split.first) == nullptr; };
  for (auto at = std::ranges::find_if(splits_, has_ended); at != splits_.end();
       at = std::ranges::find_if(splits_, has_ended)) {
    const auto ended = splits_.extract(at);
    for (const uint32_t call : ended.mapped().refused)
      finish_request(ended.key(), call, Response(ended.mapped().outcome), asked);
  }
}

}  // namespace atolldb::resp
