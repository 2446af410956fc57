#pragma once
// Writes of deadlines, and the deadlines of other writes (rule 15 of docs/internals/data-model.md).

#include "crdt/replica/replica.h"
#include "region/request/request.h"

namespace atolldb::region {

// Requires: the request is an `expire` or a `getex`. Without a delta: there is no such key, or nothing to do.
Result<crdt::Mutation> mutate_expiry(crdt::Replica& data, const Request& request, const Dot& dot,
                                     crdt::Hlc stamp);

// Completes the delta of any other write. Requires: there is one.
void give_deadline(crdt::Replica& data, const Request& request, crdt::Hlc stamp, crdt::Mutation& mutation);

}  // namespace atolldb::region
