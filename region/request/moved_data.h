#pragma once
// Describes the copies that one node keeps of an unfinished repair (rule 117 of
// docs/internals/replication/moves.md, "Repairs"), and decides which copies are written back.

#include <algorithm>
#include <cstdint>
#include <span>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/causality/dot_set.h"

namespace atolldb::region {

// Says how a node has got a repair's sync of one partition. On disk and on the wire: never renumber.
enum class SyncPath : char { none = 0, passed_on = 1, direct = 2 };

// Tells whether a node's replica lags behind the others in the moves of the origin.
struct PresentMoves {
  crdt::DotSet clock;       // the replica's version vector
  crdt::DotSet moves = {};  // the updates of the listed moves that the replica has applied
  void fields(auto& io) { io(clock, moves); }
};

struct KeptRepair {
  static constexpr uint8_t kVersion = 1;

  RegionId origin{};
  uint32_t number = 0;          // This number is a part of the copies' meta keys.
  uint64_t latest_move_ms = 0;  // No move that a sync has brought is later than this.
  bool has_rows = false;
  Bytes paths = {};  // This has a SyncPath for each partition, and may end early.
  // These are the version vectors that the same partitions had before the repair's first sync.
  std::vector<crdt::DotSet> clocks_before = {};
  std::vector<PresentMoves> present = {};  // A node adds these, by partition, when it describes the repair.

  SyncPath path_of(PartitionId partition) const {
    return raw(partition) < paths.size() ? static_cast<SyncPath>(paths[raw(partition)]) : SyncPath::none;
  }
  void fields(auto& io) {
    io(origin, number, latest_move_ms, has_rows, paths);
    io.behind(!clocks_before.empty() || !present.empty(), clocks_before);
    io.behind(!present.empty(), present);
  }
};

// Returns whether the surviving regions have the additions of all moves that the syncs have brought.
// `safe_ms` is the origin's RegionState::safe_ms.
inline bool have_all_additions_arrived(std::span<const KeptRepair> of_nodes, uint64_t safe_ms) {
  constexpr uint64_t kClockMarginMs = 1'000;
  return std::ranges::all_of(
      of_nodes, [safe_ms](const KeptRepair& one) { return one.latest_move_ms + kClockMarginMs < safe_ms; });
}

// Names, for each partition, the values of which one node's copies are not needed.
struct SupersededCopies {
  std::vector<crdt::DotSet> dots;
  void fields(auto& io) { io(dots); }
};

// A lagging replica may still hold a moved value, and would make its copy only after the write-back.
inline bool lags_in_moves(const KeptRepair& repair, size_t partition, std::span<const KeptRepair> of_nodes) {
  const auto is_ahead = [&](const KeptRepair& other) {
    return partition < other.present.size() &&
           !repair.present[partition].clock.covers(other.present[partition].moves);
  };
  return partition >= repair.present.size() || std::ranges::any_of(of_nodes, is_ahead);
}

// A sync that a surviving node has passed on can also bring the deletes of the survivors' own clients. A node
// that had seen a value before its sync from the origin knows better: it has a copy itself, unless a survivor
// has deleted the value.
inline SupersededCopies superseded_copies(const KeptRepair& repair, std::span<const KeptRepair> of_nodes) {
  SupersededCopies out{std::vector<crdt::DotSet>(repair.paths.size())};
  for (const KeptRepair& other : of_nodes)
    for (uint16_t index = 0; index < std::min(other.clocks_before.size(), out.dots.size()); ++index)
      if (const PartitionId partition{index}; repair.path_of(partition) == SyncPath::passed_on &&
                                              other.path_of(partition) == SyncPath::direct &&
                                              !lags_in_moves(other, index, of_nodes))
        out.dots[index].join(other.clocks_before[index]);
  return out;
}

}  // namespace atolldb::region
