#pragma once
// A Redis client names no timeout. Its request therefore keeps waiting while a transaction makes progress on
// its key, and while its queue moves (docs/internals/replication.md, rules 24 and 77). The callers of other
// ports have timeouts of their own.

#include <algorithm>

#include "region/core/state/reply_to.h"
#include "region/request/overload.h"
#include "region/request/request.h"

namespace atolldb::region {

// The timeout of a patient request grows to this length at most, unless it is a large transaction.
inline constexpr uint32_t kPatienceMaxMs = 60'000;
// The coordinator extends the timeout by this much more than it has to. It notifies a node that has forwarded
// the request of each extension, with a ForwardReply that has no response. Version 0.4 ignores such a reply.
inline constexpr int64_t kPatienceStepMs = 1'000;

// The mark takes the place of a session token, which is longer and means nothing behind a port. Nodes of
// version 0.4 therefore accept the mark, and ignore it.
inline constexpr BytesView kPatientMark = "p";

inline void mark_as_patient(Request& request) { request.token = kPatientMark; }
inline bool is_patient(const Request& request) { return request.token == kPatientMark; }

// Returns the time at which a request gives up in a queue that is only busy. A write with a fixed timeout
// leaves early enough for its commit, because a commit that times out has an unknown outcome. `distance` is
// the round trip between the sites of a stretched region.
inline Instant latest_start(const Request& request, const ReplyTo& to, Instant deadline, Duration distance) {
  constexpr Duration kCommitWithin = Duration::millis(500);
  if (is_patient(request) || reads_key(request.op) || to.unsure || !may_be_deferred(request)) return deadline;
  return deadline - std::min(Duration{(deadline - to.trace.arrived).ns / 4}, kCommitWithin + distance * 3);
}

}  // namespace atolldb::region
