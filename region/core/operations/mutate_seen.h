#pragma once
// Writes that look before they leap: they depend on what is there, or tell it.

#include "crdt/replica/replica.h"
#include "region/core/formats/verdict.h"
#include "region/request/request.h"

namespace atolldb::region {

constexpr bool is_conditional(const Request& request) {
  if (request.condition != Condition::none || request.want_old) return true;
  switch (request.op) {
    case Op::append:
    case Op::setrange:
    case Op::getdel:
    case Op::spop:
    case Op::restore:
    case Op::script:
    case Op::transaction:
      return true;
    default:
      return false;
  }
}

// What a write's effect depends on, so that it carries a verdict (docs/internals/replication.md, rule 12).
// The others do the same whatever is there: at most their answer tells of it.
constexpr Verdict verdict_of(const Request& request) {
  switch (request.condition) {
    case Condition::absent:
      return Verdict::absent;
    case Condition::present:
      return Verdict::present;
    case Condition::none:
      break;
  }
  // A command that comes late does nothing: the conflict may have been put right in the meantime, and a sum
  // counts once.
  const bool of_what_is_there =
      request.op == Op::append || request.op == Op::setrange || request.op == Op::restore;
  return of_what_is_there ? Verdict::unchanged : Verdict::none;
}

// Requires: is_conditional(request). Without a delta: the condition does not hold, or there is nothing to do.
Result<crdt::Mutation> mutate_seen(crdt::Replica& data, const Request& request, const Dot& dot,
                                   crdt::Hlc stamp);

}  // namespace atolldb::region
