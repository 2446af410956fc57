#pragma once
// Issues and checks the tokens of WATCH (rule 24 of docs/internals/replication.md).
//
// A token has the key's version in this node's table of watched keys, and the time at which the key expires.
// That version misses writes through other coordinators and anti-entropy syncs, so the token also has the
// epoch and the number of syncs. The token is valid only while all of these are unchanged.

#include "region/core/commit/read_path.h"

namespace atolldb::region {

// Answers Op::watch.
void answer_watch(Term& term, ReadPath& reads, const Request& request, const ReplyTo& to, Instant deadline);
// Answers Op::track, whose registrations end for the same reasons as watches (rule 86).
void answer_poll(Term& term, ReadPath& reads, const Request& request, const ReplyTo& to, Instant deadline);
// Returns whether all tokens of the transaction are still valid. Expiry is judged by the time set on the
// replica.
bool watches_hold(const Term& term, const Request& transaction);

}  // namespace atolldb::region
