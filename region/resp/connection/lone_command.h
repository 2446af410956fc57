#pragma once
// A command outside MULTI that runs as a transaction of its own, because its ordinary coroutine would let
// other clients in between its requests (docs/internals/replication.md, rule 24). It becomes an Execution,
// and its connection begins no later command until it is answered.
//
// Some commands show by their arguments that they need a transaction. The others begin as ordinary
// coroutines, so that small collections cost nothing extra. Their first round of requests has no effect, and
// the coroutine is dropped in favour of a transaction if it asks a second time.

#include <vector>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// This extends the timeout, because large commands on one key run one at a time and may each take seconds.
inline constexpr uint32_t kLonePatienceMs = 30'000;

enum class Isolation : uint8_t {
  none,         // The command begins as its ordinary coroutine.
  one_request,  // It runs at the coordinator of its group, as a part of its pipeline (dispatch/one_group.h).
  each_group,   // Its coroutine makes one such request for each group (dispatch/each_group.h).
  lone_command,
};
// Returns what a coroutine needs in order to be atomic, as far as its arguments show.
Isolation isolation_of(const Command& command, const std::vector<BytesView>& words, const Session& session,
                       const Node& node);
// Returns whether a coroutine that has other commands beside it runs as Isolation::one_request instead. It
// would otherwise have its connection to itself for a round trip between sites.
bool joins_pipeline(const Command& command, const std::vector<BytesView>& words, const Session& session,
                    const Node& node);
// Whether a coroutine that asks a second time has to begin again as a transaction.
bool restarts_as_transaction(const Command& command, const std::vector<BytesView>& words);
// Whether the session has chosen to be served this command without a quorum, which a transaction needs.
bool prefers_availability(const Command& command, const std::vector<BytesView>& words, const Session& session,
                          const Node& node);

// Lets a request of a lone command wait longer than others for its key, and lets those others pass it.
void make_patient(region::Request& request, const Session& session);

}  // namespace atolldb::resp
