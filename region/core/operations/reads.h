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
// row, which may have been found by this very read. Only a GET may come with `memory`, whose buffer the
// response's value may take over.
Response execute_read(const NodeState& node, Partition& partition, const Request& request,
                      Bytes* memory = nullptr);

// Dumps and the change feed check that the rows hold every acknowledged write, and that they show exactly the
// updates of the version vector. Both checks fail with Errc::unavailable.
Status check_has_all_keys(const NodeState& node, const Partition& partition);
Status check_is_not_merging(const Partition& partition);

// Answers a read of one key's value, whatever holds its rows.
Response read_value(crdt::Replica& data, const Request& request);
Response read_string(crdt::Replica& data, KeyView key, Bytes* memory);
// The `value` of such a request names the reader of a snapshot (docs/internals/formats/client.md).
inline bool reads_snapshot(const Request& request) {
  return request.op == Op::pieces && !request.value.empty();
}
Response read_pieces_of_snapshot(const NodeState& node, Partition& partition, const Request& request);

// These build the responses of handlers, or the refusal if the read has failed.
Response response_with_count(const Result<uint64_t>& count);
Response response_with_value(Result<std::optional<Bytes>>&& value);

// As in Redis, a scan returns a collection of few items whole, unless a name or value is longer than this.
inline constexpr size_t kCompactItemBytesMax = 64;
bool is_whole_and_compact(const Response& page);

inline BytesView first_arg(const Request& request) {
  return request.args.empty() ? BytesView() : BytesView(request.args[0]);
}
inline bool has_right_arguments(const Request& request) {
  return info_of(request.op).args.allow(request.args.size());
}
// The refusal in the operation's row. Requires: the row has one.
Error wrong_arguments(const Request& request);

// How many keys the region shows in each database, estimated from the first ones that this node holds: from
// at least 512, or from all, where there are fewer. Hashes are even, so that as many lie in one part of them
// as in another.
// With slots, that holds only within a partition, so each partition gets a sample of its own. The count of a
// whole database is kUnknownKeyCount if this node cannot read the database's partition.
using KeyCounts = std::array<uint64_t, kDatabases>;
inline constexpr uint64_t kUnknownKeyCount = UINT64_MAX;
KeyCounts estimate_keys(const NodeState& node,
                        const std::map<PartitionId, std::unique_ptr<Partition>>& partitions);

// A SCAN cursor keeps only the upper 48 bits of a hash (region/resp/dispatch/scan.h), so cursors lie this far
// apart. A partition's first hash is rounded up, because rounding down could reach the previous partition.
inline constexpr uint64_t kCursorStep = 1u << 16;

// The hash with which the cursor in the first argument begins. Errc::invalid: the argument is no cursor.
Result<uint64_t> place_of(const Request& request);

}  // namespace atolldb::region
