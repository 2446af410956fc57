#pragma once
// Commands with very many members or fields of one key. A node works through a request in one turn, and
// everybody else waits meanwhile: such a command becomes several requests, one after the other. They
// are atomic together because they normally run inside a transaction (lone_command.h).

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

inline constexpr size_t kElementsAtOnce = 4096;  // some 30 ms of a turn

// Inside a transaction, a portion needs no round trip, and smaller portions let other keys be served sooner.
inline constexpr size_t kElementsAtOnceOnDraft = 256;
// A portion for the draft of a locked key needs a round trip, but no commit.
inline constexpr size_t kElementsAtOnceOnLockedKey = 1'024;

// The size of the portions of a command that has more than kElementsAtOnce members or fields.
inline size_t portion_size(const Conversation& conversation) {
  if (conversation.runs_on == RunsOn::locked_keys) return kElementsAtOnceOnLockedKey;
  return conversation.is_at_coordinator() ? kElementsAtOnceOnDraft : kElementsAtOnce;
}

// Returns whether a command of so many `words` names more than kElementsAtOnce members or fields.
inline bool comes_in_portions(const Command& command, size_t words) {
  if (words <= 2 + kElementsAtOnce || !command.has(Command::kSplitsItems)) return false;
  const auto words_of_item = static_cast<size_t>(-command.arity - 2);  // The shortest command has one item.
  return (words - 2) % words_of_item == 0 && words - 2 > words_of_item * kElementsAtOnce;
}
// Returns the limit for the first request of a range. A negative limit asks for the whole range or for next
// to nothing, because a second request would discard the first one's work.
inline int64_t limit_of_first_request(const Conversation& c, size_t limit) {
  return static_cast<int64_t>(limit) * (c.isolation == Isolation::for_second_round ? -1 : 1);
}
// Returns whether the request may remove many items that it does not name. Only a write buffer can split it.
bool may_remove_many(const Request& request);
// Runs a handler's request of either kind in portions, and renders their combined response.
Task<> in_portions(Conversation& c, Request&& whole, Render render, int64_t option);
// Like Conversation::failed(), for a portion that follows so many members or fields that are done.
bool portion_failed(Conversation& conversation, region::Response& portion, size_t done_before);
Failure too_large_member(size_t bytes, BytesView key);

}  // namespace atolldb::resp
