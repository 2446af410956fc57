#pragma once
// Decides whether a follower's rows can stand for those of its coordinator (docs/internals/replication.md,
// rule 73). The coordinator describes its state as a *read point*. If the follower is at that point, then
// each key without an uncommitted update at the follower has the rows that the coordinator had.

#include "region/core/coordinator/coordinator.h"

namespace atolldb::region {

// Returns an empty point if a forwarded read of `follower` might wait for more than its own key's updates.
// With `has_sessions`, the region begins to send watermarks, as it does after any reply to a session.
ReadPoint issue_read_point(const Coordinator& coordinator, NodeNumber follower, bool has_sessions);

// Returns whether the replica has logged all updates of the point, and has applied no others. `promised` is
// the result of Acceptor::promise_for(), and `process` is the random part of the coordinator's process id.
bool is_at_read_point(const Partition& partition, const Epoch& promised, uint32_t process,
                      const ReadPoint& point);

// Returns whether the replica knows that all its updates of the key are committed, and has applied them.
bool is_key_committed(const Partition& partition, KeyView key);

}  // namespace atolldb::region
