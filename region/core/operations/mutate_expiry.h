#pragma once
// Writes of deadlines, and the deadlines of other writes (rule 15 of docs/internals/data-model.md).

#include "crdt/replica/replica.h"
#include "region/request/request.h"

namespace atolldb::region {

// Whether the request stores a result that was computed from its own key, and that key holds expired values.
bool stores_beside_expired(const crdt::Replica& data, const Request& request);

// Completes the delta of a write with the key's expiry time. Requires: there is a delta.
void give_deadline(crdt::Replica& data, const Request& request, crdt::Hlc stamp, crdt::Mutation& mutation);

// Returns the expiry time as rows store it. Requires: `expiry` gives a deadline.
uint64_t expiry_time_of(const Expiry& expiry, crdt::Hlc stamp, crdt::Lead lead);
// Returns whether the conditions of an `expire` allow it to replace the expiry time `before` by `after`.
bool may_change_ttl(const Request& request, uint64_t before, uint64_t after);
// Returns whether give_deadline() may leave expired values of the key that the write replaces.
bool may_spare_expired(const crdt::Replica& data, const Request& request);

}  // namespace atolldb::region
