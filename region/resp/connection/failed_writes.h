#pragma once
// Keeps a queue entry from going ahead without its job (docs/internals/replication.md, rule 50). After the
// region has failed a write, the connection refuses the entries that its client has sent in ignorance of
// that failure. These are the commands that have begun to arrive before the error was written.

#include <algorithm>
#include <optional>
#include <string>

#include "region/request/refusals.h"
#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// Returns whether the error is caused by the state of the node or its region, and not by the request.
constexpr bool is_temporary(Errc code) {
  return code == Errc::unavailable || code == Errc::busy || code == Errc::full || code == Errc::behind ||
         code == Errc::timeout;
}
inline bool is_failure_of_region(const Response& response) {
  return response.outcome == region::Outcome::unknown ||
         (response.outcome == region::Outcome::rejected && is_temporary(response.code));
}
inline Errc code_after(const Response& failure) {
  return is_temporary(failure.code) ? failure.code : Errc::unavailable;
}

class FailedWrites {
 public:
  bool any() const { return kinds_ != 0; }
  // The write of the command in this slot has failed.
  void note(uint32_t slot, EntryKind kind, Errc code) {
    if (!any() || static_cast<int32_t>(slot - slot_) > 0) slot_ = slot;
    kinds_ |= bit_of(kind);
    code_ = code;
    until_byte_.reset();
  }
  // The replies before `first_slot` are written, and so many bytes have arrived on the connection.
  void note_written(uint32_t first_slot, uint64_t received) {
    if (any() && !until_byte_ && static_cast<int32_t>(first_slot - slot_) > 0) until_byte_ = received;
  }
  // The next command begins at this byte of the connection's input.
  void note_command_at(uint64_t byte) {
    if (until_byte_ && byte >= *until_byte_) *this = {};
  }
  bool refuses(const Command& command) const {
    return command.entry != EntryKind::none && (kinds_ & ~bit_of(command.entry)) != 0;
  }
  // Returns the error for a command that is about to begin, if there is one. A refused EXEC drops its queue.
  std::optional<Failure> refuse(const Command& command, Session& session) const {
    if (!session.queued || command.control != Control::exec)
      return !session.is_bulk && refuses(command) ? std::optional(refusal()) : std::nullopt;
    const auto is_refused = [this](const QueuedCommand& queued) { return refuses(*queued.command); };
    if (std::ranges::none_of(session.queued->commands(), is_refused)) return std::nullopt;
    session.drop_transaction();
    return Failure("EXECABORT nothing was done: " + refusal().text);
  }
  Failure refusal() const { return Failure(region::rejected(code_, kFollowsFailedWrite)); }

 private:
  static uint32_t bit_of(EntryKind kind) { return 1U << static_cast<uint32_t>(kind); }

  uint32_t kinds_ = 0, slot_ = 0;
  Errc code_ = Errc::unavailable;
  std::optional<uint64_t> until_byte_;
};

}  // namespace atolldb::resp
