#pragma once
// Chooses how the port runs a command that is more than one plain request, and starts the task of that way
// (docs/internals/replication/transactions.md, rule 24).

#include <vector>

#include "region/resp/dispatch/command_run.h"

namespace atolldb::resp {

enum class Way : uint8_t {
  // The command's own task runs at the port. The command goes on as `lone` if it awaits isolation.
  direct,
  // This is `direct` for a pipelined read of one key. Later commands begin while its first request is in
  // flight, because that request usually completes the read (request_order.h).
  open_read,
  // The command is one call of its group's coordinator (dispatch/one_group.h).
  group,
  // This is `group` for a command that would otherwise delay its pipeline by a round trip between sites.
  joined,
  // The command makes one plain request or one call for each of its groups (dispatch/each_group.h).
  each_group,
  // The command is a transaction of its own, which begins in its turn (transactions/lone_command.h).
  lone,
  // An EXEC has its connection to itself (transactions/exec.h).
  exec,
  // An EXEC is one call of a coordinator. Later commands on its group begin, and may share its bundle.
  joined_exec,
};

// An exclusive command runs only as the oldest command of its connection, so its requests need no order.
constexpr bool is_exclusive(Way way) { return way == Way::lone || way == Way::exec; }
// Returns whether the task of the way reserves the memory for its commands by itself.
constexpr bool reserves_own_memory(Way way) { return is_exclusive(way) || way == Way::joined_exec; }

// Returns the way as far as the arguments show it. `is_pipelined` says that other commands surround this one.
Way way_of(const Command& command, const std::vector<BytesView>& words, const Session& session,
           const Node& node, bool is_pipelined);
// Starts the task of the way. Requires: `run` is open, with the command's words unless the way is `lone`.
void begin_way(Way way, const Command& command, const std::vector<BytesView>& words, CommandRun& run,
               const Node& node);
// Lets a request of a lone command wait longer than others for its key, and lets those others pass it.
void make_patient(region::Request& request, const Session& session);
// This extends the timeout, because large commands on one key run one at a time and may each take seconds.
inline constexpr uint32_t kLonePatienceMs = 30'000;

}  // namespace atolldb::resp
