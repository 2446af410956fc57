#pragma once
// The handlers of the operations whose site is `value` or `partition` (region/request/operations.def). A
// handler changes nothing. A read returns its reply. A write returns the update that its caller logs and
// merges, or a mutation without a delta if there is nothing to do. The count of arguments has been checked
// against the operation's row.

#include <type_traits>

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

// Each row of the table declares its handler. The handlers of the other sites are member functions.
// NOLINTBEGIN(bugprone-macro-parentheses): `handler` is the name that is declared.
#define ATOLL_HANDLER_value(effect, handler) \
  std::conditional_t<OpEffect::effect == OpEffect::read, ValueRead, ValueWrite> handler;
#define ATOLL_HANDLER_partition(effect, handler) \
  std::conditional_t<OpEffect::effect == OpEffect::read, PartitionRead, PartitionWrite> handler;
// NOLINTEND(bugprone-macro-parentheses)
#define ATOLL_HANDLER_coordinator(effect, handler)
#define ATOLL_HANDLER_node(effect, handler)
#define ATOLL_HANDLER_engine(effect, handler)
#define ATOLL_HANDLER_broker(effect, handler)
#define ATOLL_OPERATION(name, number, effect, right, site, handler, ...) ATOLL_HANDLER_##site(effect, handler)
#include "region/request/operations.def"
#undef ATOLL_OPERATION
#undef ATOLL_HANDLER_value
#undef ATOLL_HANDLER_partition
#undef ATOLL_HANDLER_coordinator
#undef ATOLL_HANDLER_node
#undef ATOLL_HANDLER_engine
#undef ATOLL_HANDLER_broker

}  // namespace atolldb::region
