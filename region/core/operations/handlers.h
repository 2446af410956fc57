#pragma once
// The handlers of the operations whose site is `value` or `partition` (region/request/operations.def). A
// handler changes nothing. A read returns its reply. A write returns the update that its caller logs and
// merges, or a mutation without a delta if there is nothing to do. The count of arguments has been checked
// against the operation's row.

#include "crdt/replica/replica.h"
#include "region/request/request.h"

namespace atolldb::region {

struct NodeState;
class Partition;

using ValueRead = Response(crdt::Replica& data, const Request& request);
using ValueWrite = Result<crdt::Mutation>(crdt::Replica& data, const Request& request, const Dot& dot,
                                          crdt::Hlc stamp);
using PartitionRead = Result<Response>(const NodeState& node, Partition& partition, const Request& request);
using PartitionWrite = Result<crdt::Mutation>(const NodeState& node, Partition& partition,
                                              const Request& request, const Dot& dot, crdt::Hlc stamp);

// Keys of any type.
ValueRead read_type;
ValueWrite delete_key, mutate_expiry;
PartitionRead read_keys;

// Strings and counters.
ValueRead get_string;
ValueWrite set_string, add_to_counter, append_to_string, set_range, get_and_delete;

// Sets.
ValueRead get_page_of_members, contains_member, contains_members, count_members, sample_members;
ValueWrite add_members, remove_members, replace_members, pop_members;

// Maps.
ValueRead get_field, get_fields, get_page_of_fields, count_fields;
ValueWrite set_fields, remove_fields, add_to_field;

// Siblings and conflicts.
ValueRead get_siblings;
ValueWrite set_with_context;
PartitionRead read_conflicts;
PartitionWrite restore_conflict, drop_conflicts;

}  // namespace atolldb::region
