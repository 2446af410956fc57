#pragma once
// Decides what a steward does next, or why it waits (docs/internals/replication.md, rule 33). The decision is
// a function of the revision and of what the region's nodes have reported. A steward begins only changes that
// can end with the nodes that run, because a change that is under way blocks all others.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "topology/revision.h"

namespace atolldb::region {

// The facts about its region from which a steward decides.
struct Findings {
  struct Disk {
    std::optional<uint64_t> free_bytes;  // empty if the node does not know
    uint64_t data_bytes = 0;             // including the space of deleted data, which is used again
    uint32_t partitions = 0;
  };

  RegionId region{};
  uint64_t wall_ms = 0;
  std::map<NodeNumber, Disk> able;  // the voting members that have answered
  std::set<NodeNumber> overdue;     // Most of the region has missed them for `out_after_s`.
  std::set<NodeNumber> disputed;    // The steward has missed them for longer, but most of the region has not.
  std::set<NodeNumber> back;        // They are out, and most of the region has heard them for a while.
  // These concern the change that is under way.
  bool moves_elsewhere = false;  // It moves partitions in another region.
  bool has_arrived = false;  // All partitions of this region have ended it, and removed nodes have stopped.
  std::map<PartitionId, uint64_t> sizes = {};  // the bytes of the partitions that some replica has measured
};

struct Remedy {
  // The names appear in the status and in a metric's label.
  enum class State : uint8_t { off, standby, idle, moving, waiting };

  State state = State::idle;
  std::string reason;                      // why it waits, as one word for programs
  std::string text;                        // what it does or why it waits, for people
  std::optional<topology::Revision> next;  // to be proposed

  static Remedy wait(std::string why, std::string words) {
    return {State::waiting, std::move(why), std::move(words), std::nullopt};
  }
};
const char* to_string(Remedy::State state);

Remedy find_remedy(const topology::Revision& now, const Findings& found);

}  // namespace atolldb::region
