#pragma once
// Turns a write of one key's value into an update, and the update's result into a response.

#include <algorithm>

#include "crdt/base/decimal.h"
#include "crdt/replica/replica.h"
#include "region/request/request.h"

namespace atolldb::region {

struct NodeState;
class Partition;

// Computes the update of a write that needs only the key's rows (site `value` in operations.def). Changes
// nothing: the caller gives the update its expiry time (mutate_expiry.h), and merges it.
Result<crdt::Mutation> mutate_value(crdt::Replica& data, const Request& request, const Dot& dot,
                                    crdt::Hlc stamp);
// Works like mutate_value(), but also handles writes that need the whole partition (site `partition`).
Result<crdt::Mutation> execute_write(const NodeState& node, Partition& partition, const Request& request,
                                     const Dot& dot, crdt::Hlc stamp);
// Builds the response to a write. The returned values are moved out of `mutation`.
Response response_of(const Request& request, crdt::Mutation& mutation);

// Deletes an absent key if its expired values have this type, because another region may have extended their
// TTL.
Result<crdt::Mutation> delete_expired(crdt::Replica& data, KeyView key, crdt::Type type, const Dot& dot,
                                      crdt::Hlc stamp);

// Returns whether the key is a set or a sorted set without a TTL in a volatile cache, as tag sets are. Such a
// key gets no fence, because later invalidations would miss the entry of a dropped SADD (rule 107).
bool is_spared_set(const crdt::Replica& data, KeyView name);

// Returns the amount of a decimal increment, or Errc::invalid.
Result<Decimal> decimal_amount(const Request& request);

// Returns whether only nodes that have Feature::ordered_types can merge the update.
bool needs_ordered_types(const crdt::Delta& delta);
// Returns whether the write makes the transactions fail that watch its key.
bool ends_watches(const Request& request, const crdt::Mutation& mutation);

// Returns the crdt::Replica::removal_limit() of a single write.
constexpr size_t removal_limit_of(size_t packed_from) { return std::max<size_t>(packed_from, 1'024); }

}  // namespace atolldb::region
