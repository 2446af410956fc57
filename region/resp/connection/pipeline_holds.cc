// The part of Pipeline that holds later commands back while an open read or a refused call of their group
// goes on with further requests.

#include <algorithm>
#include <utility>

#include "region/request/refusals.h"
#include "region/resp/connection/pipeline.h"
#include "region/resp/dispatch/fallback.h"

namespace atolldb::resp {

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
  pause_group(slot);
  go_on_as_lone(slot);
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
  if (conversation != nullptr && part && falls_back(*conversation, response) && !order_.is_bundle(number) &&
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
