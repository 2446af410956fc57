#pragma once
// Describes the copies that one node keeps of an unfinished repair (rule 117 of
// docs/internals/replication/moves.md, "Repairs"), and decides which copies are written back.

#include <algorithm>
#include <cstdint>
#include <span>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"

namespace atolldb::region {

// Says how a node has got a repair's sync of one partition. On disk and on the wire: never renumber.
enum class SyncPath : char { none = 0, passed_on = 1, direct = 2 };

struct KeptRepair {
  static constexpr uint8_t kVersion = 1;

  RegionId origin{};
  uint32_t number = 0;          // This number is a part of the copies' meta keys.
  uint64_t latest_move_ms = 0;  // No move that a sync has brought is later than this.
  bool has_rows = false;
  Bytes paths = {};  // This has a SyncPath for each partition, and may end early.

  SyncPath path_of(PartitionId partition) const {
    return raw(partition) < paths.size() ? static_cast<SyncPath>(paths[raw(partition)]) : SyncPath::none;
  }
  void fields(auto& io) { io(origin, number, latest_move_ms, has_rows, paths); }
};

// Returns whether the surviving regions have the additions of all moves that the syncs have brought.
// `safe_ms` is the origin's RegionState::safe_ms.
inline bool have_all_additions_arrived(std::span<const KeptRepair> of_nodes, uint64_t safe_ms) {
  constexpr uint64_t kClockMarginMs = 1'000;
  return std::ranges::all_of(
      of_nodes, [safe_ms](const KeptRepair& one) { return one.latest_move_ms + kClockMarginMs < safe_ms; });
}

// A sync that a surviving node has passed on can also bring the deletes of the survivors' own clients. Its
// copies therefore count only if no node is left that has got the partition from the origin.
inline bool is_superseded(const KeptRepair& repair, PartitionId partition,
                          std::span<const KeptRepair> of_nodes) {
  const auto is_direct = [partition](const KeptRepair& one) {
    return one.path_of(partition) == SyncPath::direct;
  };
  return repair.path_of(partition) == SyncPath::passed_on && std::ranges::any_of(of_nodes, is_direct);
}

}  // namespace atolldb::region
