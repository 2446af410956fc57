#pragma once
// Gives each key its partition, its place in the order of that partition's rows, and its group. A group is a
// set of keys that can change in one update, and always lies in one partition. The placement is the same in
// every region, and is fixed for the cluster's life.
//
// Only a transaction across groups makes *wide* updates, which have keys of several groups of one database
// and partition (rule 108 of docs/internals/replication/commit.md).

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>

#include "crdt/base/ids.h"
#include "crdt/base/int128.h"
#include "crdt/base/key.h"
#include "crdt/base/reply_records.h"
#include "crdt/base/siphash.h"
#include "crdt/base/slots.h"

namespace atolldb {

inline constexpr uint32_t kTreeLeaves =
    256;  // leaves of a partition's hash tree: fan-out 16, two levels below the root

inline constexpr uint16_t kUsualWholeDatabases = 0xfffe;  // These are all databases but 0.

struct KeyPlace {
  PartitionId partition{};
  uint64_t hash = 0;
};

// The keys that an update may have: those of the key's group, or all that may share a wide update with the
// key.
struct UpdateScope {
  KeyView key;
  bool is_wide = false;
};

struct Placement {
  SipKey seed;
  uint32_t partitions = 256;  // 1 .. 65536, and at most kSlots with `by_slots`
  // If this is false, as in clusters of version 0.4, keys are placed by their hash, and each key is a group
  // with its reply records.
  bool by_slots = false;
  uint16_t whole_databases = 0;  // Bit d says that database d is one group. Any bit requires `by_slots`.

  bool is_whole(uint8_t database) const { return ((whole_databases >> database) & 1) != 0; }
  // Returns a name that two keys share exactly if they are in one group. The name borrows from `key`.
  KeyView group_of(KeyView key) const {
    if (has_record_shape(key)) key = anchor_of(key);
    if (!by_slots) return key;
    return {is_whole(key.database()) ? BytesView() : tag_of(key.bytes()), key.database()};
  }
  // Equals group_of(), but also joins an unmarked reply record to its owner. Use it within one partition.
  KeyView stored_group_of(KeyView key) const {
    const KeyView group = group_of(key);
    return !by_slots && has_record_shape(group) ? owner_of_record(group) : group;
  }
  bool are_in_one_group(KeyView a, KeyView b) const { return group_of(a) == group_of(b); }
  bool contains(const UpdateScope& scope, KeyView key) const {
    if (!scope.is_wide || !by_slots) return are_in_one_group(key, scope.key);
    return key.database() == scope.key.database() && partition_of_key(key) == partition_of_key(scope.key);
  }
  // Returns whether an update with these keys is wide.
  template <typename Keys, typename Projection = std::identity>
  bool is_wide(KeyView first, const Keys& more, Projection key_of = {}) const {
    const auto is_outside = [&](KeyView key) { return !are_in_one_group(key, first); };
    return by_slots && std::ranges::any_of(more, is_outside, key_of);
  }

  KeyPlace place(KeyView key) const {
    if (has_record_shape(key)) return place_record_shaped(key);
    const uint64_t hash = siphash24(seed, key.bytes());
    if (!by_slots) return {partition_of(hash), hash};
    const PartitionId partition = partition_by_slots(key);
    return {partition, scale_into(partition, hash)};
  }
  PartitionId partition_of_key(KeyView key) const {
    return by_slots && !has_record_shape(key) ? partition_by_slots(key) : place(key).partition;
  }
  // Equals place(key), except for an unmarked reply record that `holder` stores.
  KeyPlace place_stored(PartitionId holder, KeyView key) const {
    return has_record_shape(key) ? place_record_shaped(key, holder) : place(key);
  }
  // Equals place_stored(), and is faster. Requires: the key belongs to the partition.
  KeyPlace place_in(PartitionId partition, KeyView key) const {
    if (has_record_shape(key)) return place_record_shaped(key, partition);
    const uint64_t hash = siphash24(seed, key.bytes());
    return {partition, by_slots ? scale_into(partition, hash) : hash};
  }
  PartitionId partition_of_slot(uint32_t slot) const {
    return PartitionId{static_cast<uint16_t>(slot * partitions / kSlots)};
  }
  PartitionId partition_of_whole(uint8_t database) const {
    return PartitionId{static_cast<uint16_t>(database % partitions)};
  }
  bool may_hold(PartitionId partition, uint8_t database) const {
    return !is_whole(database) || partition_of_whole(database) == partition;
  }
  // Returns the lowest database whose keys the partition may hold. If all databases are whole, the partitions
  // from kDatabases on have no such database, and stay empty.
  std::optional<uint8_t> first_database_in(PartitionId partition) const {
    for (uint8_t database = 0; database < kDatabases; ++database)
      if (may_hold(partition, database)) return database;
    return std::nullopt;
  }
  // Partitions and tree leaves are ranges of the hash, so that row order is tree order.
  PartitionId partition_of(uint64_t hash) const {
    return PartitionId{static_cast<uint16_t>((static_cast<Uint128>(hash) * partitions) >> 64)};
  }
  // Requires: partition < partitions.
  uint64_t first_hash(uint32_t partition) const {
    return static_cast<uint64_t>(((static_cast<Uint128>(partition) << 64) + partitions - 1) / partitions);
  }
  uint32_t leaf_of(uint64_t hash) const {
    const auto within = static_cast<uint64_t>(static_cast<Uint128>(hash) * partitions);
    return static_cast<uint32_t>((static_cast<Uint128>(within) * kTreeLeaves) >> 64);
  }
  friend bool operator==(const Placement&, const Placement&) = default;

 private:
  PartitionId partition_by_slots(KeyView key) const {
    return is_whole(key.database()) ? partition_of_whole(key.database())
                                    : partition_of_slot(slot_of(key.bytes()));
  }
  // These two require has_record_shape(), and are defined in reply_records.cc. A key's anchor is the name
  // that decides the key's group.
  KeyView anchor_of(KeyView key) const;
  KeyPlace place_record_shaped(KeyView key, std::optional<PartitionId> holder = {}) const;
  // Maps a hash into the partition's range, so that a large group spreads over all leaves. The first term
  // exceeds first_hash() by less than kSlots, and needs no division of 128 bits.
  uint64_t scale_into(PartitionId partition, uint64_t hash) const {
    const uint64_t width = UINT64_MAX / partitions;
    return raw(partition) * (width + 1) +
           static_cast<uint64_t>((static_cast<Uint128>(hash) * (width - kSlots)) >> 64);
  }
};

}  // namespace atolldb
