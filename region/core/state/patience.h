#pragma once
// A Redis client names no timeout. Its request therefore keeps waiting while a transaction makes progress on
// its key (docs/internals/replication.md, rule 24). The callers of other ports have timeouts of their own.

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

}  // namespace atolldb::region
