#pragma once
// Resolves a conflict for a user who has sent no context (region/request/request_resolve.h).

#include "region/core/operations/handlers.h"

namespace atolldb::region {

// Does what the handler of Op::set_context does, and obeys the request's flags about the conflict journal.
Result<crdt::Mutation> resolve_without_context(Partition& partition, const Request& request, const Dot& dot,
                                               crdt::Hlc stamp);

// Fails until all nodes know settlements (region/request/request_settlement.h).
Status check_settlements_agreed(const NodeState& node);

// The kind of row in which a request's field lies: that of a member, of a list's item, or of a map's field.
crdt::RowTag tag_of_field(crdt::Replica& data, const Request& request);

}  // namespace atolldb::region
