#include "region/core/operations/count_keys.h"

#include <algorithm>
#include <array>
#include <set>
#include <vector>

#include "crdt/base/canary.h"
#include "region/core/replica/partial_expiry.h"

namespace atolldb::region {

namespace {

// A database with more keys in one partition counts its expired keys until they are removed, unless their
// removal waits for another region.
constexpr uint64_t kExactKeysMax = 10'000;
constexpr size_t kRowsOfCheck = 16;  // Checking one key costs as much as a walk over these rows.

// With the usual limit of a page, all such partitions together have about 20,000 keys, or else 64 each.
bool is_worth_listing(const NodeState& node, uint64_t keys) {
  return keys <=
         std::max(node.host.walked_max / 32, 10 * node.host.walked_max / node.topology.placement.partitions);
}

// A key that has expired, but cannot be removed yet, is postponed to one of two times.
std::array<uint64_t, 2> times_of_postponed(uint64_t now_ms) {
  const uint64_t next_ms = (now_ms / kPostponedExpiryMs + 1) * kPostponedExpiryMs;
  return {next_ms, next_ms + kPostponedExpiryMs};
}

// Adds the prefixes of the database's keys that may have expired. Returns false if there are too many.
bool find_expiring(const NodeState& node, const Partition& partition, uint8_t database, std::set<Bytes>& out,
                   size_t& entries) {
  constexpr uint64_t kRetryWithinMs = 1'000;  // A removal that needs another attempt is due again so soon.
  bool is_bounded = true;
  const auto add = [&](Bytes&& prefix) {
    if (crdt::key_in(prefix).database() == database) out.insert(std::move(prefix));
    return is_bounded = ++entries <= 4 * node.host.walked_max && out.size() <= node.host.walked_max / 2;
  };
  const uint64_t now_ms = partition.data().time();
  node.held.deadlines.walk(partition.id, 0, now_ms + kRetryWithinMs, std::cref(add));
  for (const uint64_t at_ms : times_of_postponed(now_ms))
    if (is_bounded) node.held.deadlines.walk(partition.id, at_ms, at_ms, std::cref(add));
  return is_bounded;
}

// Returns whether the database's counter includes the key, although reads do not show the key.
bool is_counted_in_vain(const crdt::Replica& data, BytesView prefix, uint8_t database) {
  const std::optional<Key> key = crdt::find_key(data.rows(), prefix);
  if (!key || data.is_half_merged(*key) || crdt::counter_of(data.rows(), prefix, *key) != database)
    return false;
  const crdt::Sweep* sweep = data.sweeps().find(prefix);
  return data.type(*key) == crdt::Type::none &&
         crdt::has_value_row(data.rows(), prefix, {}, sweep != nullptr ? sweep->cursor : BytesView());
}

// Returns whether the partition's expiry index is overdue, or a sample of its postponed keys still counts.
bool has_stalled_removals(const NodeState& node, const Partition& partition, size_t& rows) {
  constexpr uint64_t kOverdueMs = 10'000;
  constexpr size_t kSampledEntries = 16;
  const uint64_t now_ms = partition.data().time();
  if (node.held.deadlines.count_due(partition.id, now_ms - std::min(now_ms, kOverdueMs), 1) > 0) return true;
  std::vector<Bytes> prefixes;
  for (const uint64_t at_ms : times_of_postponed(now_ms))
    node.held.deadlines.walk(partition.id, at_ms, at_ms, [&prefixes](Bytes&& prefix) {
      prefixes.push_back(std::move(prefix));
      return prefixes.size() < kSampledEntries;
    });
  rows += kRowsOfCheck * prefixes.size();
  return std::ranges::any_of(prefixes, [&partition](const Bytes& prefix) {
    return is_counted_in_vain(partition.data(), prefix, crdt::key_in(prefix).database());
  });
}

}  // namespace

std::optional<PartitionKeys> count_keys(const NodeState& node, Partition& partition, uint8_t database) {
  const crdt::Replica& data = partition.data();
  if (data.digests().keys(crdt::kUnmarkedRecords) != uint64_t{0}) return std::nullopt;
  const auto keys_of = [&data](uint8_t one) { return data.digests().keys(one).value_or(0); };
  PartitionKeys out{keys_of(database)};
  if (out.keys == 0) return out;
  uint64_t all = 0;
  for (uint8_t one = 0; one < kDatabases; ++one) all += keys_of(one);
  if (is_worth_listing(node, all)) return std::nullopt;
  std::set<Bytes> doubtful;
  const bool is_exact =
      out.keys <= kExactKeysMax &&
      (canary("expired_key_counts") || find_expiring(node, partition, database, doubtful, out.rows));
  if (!is_exact && (all <= kExactKeysMax || (node.has_other_regions() && !canary("stalled_removals_count") &&
                                             has_stalled_removals(node, partition, out.rows))))
    return std::nullopt;
  for (const auto& [prefix, sweep] : data.sweeps().all())
    if (crdt::key_in(prefix).database() == database) doubtful.insert(prefix);
  out.rows += kRowsOfCheck * doubtful.size();
  for (const Bytes& prefix : doubtful)
    if (out.keys > 0 && is_counted_in_vain(data, prefix, database)) --out.keys;
  return out;
}

}  // namespace atolldb::region
