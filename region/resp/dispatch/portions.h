#pragma once
// Commands with very many members or fields of one key. A node works through a request in one turn, and
// everybody else waits meanwhile: such a command becomes several requests, one after the other. They
// are atomic together because they normally run inside a transaction (lone_command.h).

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

inline constexpr size_t kElementsAtOnce = 4096;  // some 30 ms of a turn

// Inside a transaction, a portion needs no round trip, and smaller portions let other keys be served sooner.
inline constexpr size_t kElementsAtOnceOnDraft = 256;

// The size of the portions of a command that has more than kElementsAtOnce members or fields.
inline size_t portion_size(const Conversation& conversation) {
  return conversation.is_in_group ? kElementsAtOnceOnDraft : kElementsAtOnce;
}

// Whether the command is one of those, and has more than that.
bool comes_in_portions(const std::vector<BytesView>& words);
// Answers what all of them have come to. Where one fails, the answer says how much is done.
Routine in_portions(Conversation& conversation, const Node& node);
// Like Conversation::failed(), for a portion that follows so many members or fields that are done.
bool portion_failed(Conversation& conversation, region::Response& portion, size_t done_before);
std::string too_large_member(size_t bytes);

}  // namespace atolldb::resp
