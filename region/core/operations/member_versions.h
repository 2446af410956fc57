#pragma once
// The version of a set's member (region/request/request_move.h) consists of the dots of its additions.

#include "crdt/replica/replica.h"
#include "region/request/request.h"

namespace atolldb::region {

// Returns the version of the member in args[0], which is empty if the key is no set with that member.
Bytes version_of_member(const crdt::Replica& data, const Request& request);
// Whether `earlier` has all additions of `version`.
bool has_no_new_addition(BytesView version, BytesView earlier);

}  // namespace atolldb::region
