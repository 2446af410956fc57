#pragma once
// Writes of deadlines, and the deadlines of other writes (rule 15 of docs/internals/data-model.md).

#include "crdt/replica/replica.h"
#include "region/request/request.h"

namespace atolldb::region {

// Completes the delta of a write with the key's expiry time. Requires: there is a delta.
void give_deadline(crdt::Replica& data, const Request& request, crdt::Hlc stamp, crdt::Mutation& mutation);

}  // namespace atolldb::region
