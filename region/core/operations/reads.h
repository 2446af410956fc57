#pragma once
// Reads of one replica's rows as they stand, by the type that they ask of.

#include <array>
#include <map>
#include <memory>

#include "crdt/replica/replica.h"
#include "region/request/request.h"

namespace atolldb::region {

struct NodeState;
class Partition;

inline constexpr const char* kBeingRepaired = "a damaged row was found; this replica is being repaired";
inline constexpr const char* kWrongType = "Operation against a key holding the wrong kind of value";

// Executes a read on this replica's rows; the caller sees to quorums. Refuses if the partition has a damaged
// row, which may have been found by this very read.
Response execute_read(const NodeState& node, Partition& partition, const Request& request);

// Answers a read of one key's value, whatever holds its rows.
Response read_value(crdt::Replica& data, const Request& request);

// Requires: one of hget, hgetall, hlen, hmget, siblings.
Result<Response> read_map(crdt::Replica& data, const Request& request);
// Requires: one of smembers, sismember, smismember, scard, sample.
Result<Response> read_set(crdt::Replica& data, const Request& request);
// Requires: type.
Response read_type(crdt::Replica& data, const Request& request);
// Requires: keys.
Result<Response> read_keys(const NodeState& node, Partition& partition, const Request& request);
// Requires: conflicts.
Result<Response> read_conflicts(const NodeState& node, Partition& partition, const Request& request);

// How many keys the region shows in each database, estimated from the first ones that this node holds: from
// at least 512, or from all, where there are fewer. Hashes are even, so that as many lie in one part of them
// as in another.
using KeyCounts = std::array<uint64_t, kDatabases>;
KeyCounts estimate_keys(const NodeState& node,
                        const std::map<PartitionId, std::unique_ptr<Partition>>& partitions);

// The hash from which `keys` or `conflicts` goes on, named in its first argument. Errc::invalid: it is no
// place.
Result<uint64_t> place_of(const Request& request);
// `amount` members at random: what `sample` shows and `spop` removes. The client brings the chance along, as
// 16 random bytes: what a node answers follows from its events alone.
Result<std::vector<Bytes>> members_at_random(crdt::Replica& data, const Request& request);

}  // namespace atolldb::region
