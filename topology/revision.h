#pragma once
// A topology file that the nodes have agreed on, by its number, and what they need to know beside it while
// partitions move from one ring to another (docs/internals/replication.md, rule 21).

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/result.h"
#include "topology/places.h"
#include "topology/topology.h"

namespace atolldb::topology {

inline constexpr uint64_t kMoveBytesPerSecond = 5u << 20;  // clients come first

// Where a region stands on its way into or out of the cluster (region_steps.h). The numbers are persistent.
enum class RegionStep : uint8_t {
  serving = 0,
  arriving = 1,       // It fetches the data, and refuses clients.
  giving_notice = 2,  // It reports that it is not ready, and still serves.
  closed = 3,         // It refuses clients, and sends its last writes.
  levelling = 4,      // Its nodes have left, and the other regions pass its writes on to each other.
  gone = 5,           // Nothing waits for it any more.
};

struct RegionState {
  RegionId region{};
  RegionStep step = RegionStep::serving;
  uint64_t left_in = 0;  // the number of the first revision without its nodes, or 0
  // The other fields concern a region that an operator has declared dead.
  bool given_up = false;
  uint64_t given_up_ms = 0;  // when that was, by the operator's clock
  std::vector<Node> nodes;   // They are asked whether they run after all.
  uint64_t safe_ms = 0;      // Its writes before this time have survived; 0 if that is unknown.
  uint64_t safe_stamp = 0;   // Sessions have seen nothing there up to this stamp that is lost.
};

struct Revision {
  Revision() = default;
  // The file that a node was started with: none has been applied.
  Revision(Topology started_with) : file(std::move(started_with)) {}

  uint64_t number = 0;
  Topology file;
  // Changes of rings are numbered. All partitions had ended change `base`, and those behind it lead from one
  // ring to another and back: that of `file` and that of `other`. No regions: there is one ring only.
  uint32_t change = 0, base = 0;
  Topology other;
  uint64_t began = 0;                                 // the number of the file that came with `change`
  std::vector<std::pair<NodeNumber, RegionId>> left;  // nodes that no file has any more
  // What a node sends to those that are to get its partitions, at most.
  uint64_t bytes_per_second = kMoveBytesPerSecond;
  // Public keys of nodes in `left`: each may return under its number. Older versions noted none.
  std::vector<std::pair<NodeNumber, std::string>> left_identities;
  // Nodes that an operator declared dead: the change that is under way does not wait for them.
  std::vector<NodeNumber> dead;
  // Hashes of the values that earlier files had and later ones replaced, the latest last (reverts.h).
  std::vector<uint64_t> replaced;
  // The regions that do not simply serve. Only programs that read form 5 understand these.
  std::vector<RegionState> regions;

  const RegionState* state_of(RegionId region) const {
    const auto at = std::ranges::find(regions, region, &RegionState::region);
    return at == regions.end() ? nullptr : &*at;
  }
  RegionStep step_of(RegionId region) const {
    const RegionState* state = state_of(region);
    return state == nullptr ? RegionStep::serving : state->step;
  }
  bool has_region(RegionId region) const { return topology::has_region(file, region); }
  bool is_leaving(RegionId region) const {
    return step_of(region) == RegionStep::giving_notice || step_of(region) == RegionStep::closed;
  }
  bool changes_regions() const {
    return std::ranges::any_of(regions, [](const auto& state) { return state.step != RegionStep::gone; });
  }
  // The file that the operator has applied: `file` without a region that is being removed.
  Topology target() const;

  bool moves() const { return !other.regions.empty(); }
  // No file has the node any more, and none ever will: numbers are not used again.
  bool has_left(NodeNumber node) const {
    return std::ranges::any_of(left, [node](const auto& one) { return one.first == node; });
  }
  // The highest number that a node of the cluster has, or has had.
  NodeNumber highest_number() const;
  // The nodes that the regions have ever had which were given up in revision `up_to` or earlier.
  std::vector<NodeNumber> given_up_nodes(uint64_t up_to) const;
  // The name of the region of a node, which may have left. It is "node N" for a node that is not known.
  std::string region_name_of(NodeNumber node) const;
  // The file's topology with the nodes that partitions are about to leave: they are in no region's list.
  Topology with_leaving() const;
};

// What follows on `now` when `file` is applied. Errc::refused says why it cannot be. `ended`: all partitions
// have ended the change that is under way. `dead`: regions that `file` lacks and that are given up.
Result<Revision> next_revision(const Revision& now, const Topology& file, bool ended,
                               const std::vector<RegionId>& dead = {});
// Notes in `next` the nodes that only `before` has, and forgets those that have returned.
void note_left(const Revision& before, Revision& next);
// Declares nodes dead for the change that is under way; they must not run. Errc::refused: some writes may be
// on their disks alone.
Result<Revision> revision_without(const Revision& now, const std::vector<NodeNumber>& dead);
// Ends the change that is under way: nodes that partitions have left belong to the cluster no more.
Revision settled_revision(const Revision& now);

// As bytes (crdt/encoding/fields.h).
template <typename Io>
void fields(Io& io, Address& a) {
  io(a.host, a.port);
}
template <typename Io>
void fields(Io& io, Node& n) {
  io(n.name, n.number, n.region, n.zone, n.resp, n.http, n.peer, n.client, n.ring, n.public_key);
}
template <typename Io>
void fields(Io& io, Region& r) {
  io(r.name, r.id, r.n, r.r, r.w, r.nodes);
}
template <typename Io>
void fields(Io& io, Link& l) {
  io(l.a, l.b, l.delay_ms, l.bytes_per_second_max);
}
template <typename Io>
void fields(Io& io, Topology& t) {
  io(t.cluster, t.placement.seed.k0, t.placement.seed.k1, t.placement.partitions, t.durability,
     t.strict_disks, t.outbox_bytes_max, t.memtable_bytes, t.regions, t.nodes, t.links, t.digest);
}
template <typename Io>
void fields(Io& io, RegionState& s) {
  io(s.region, s.step, s.left_in, s.given_up, s.given_up_ms, s.nodes, s.safe_ms, s.safe_stamp);
}
template <typename Io>
void fields(Io& io, Revision& r) {
  io(r.number, r.file, r.change, r.base, r.other, r.began, r.left, r.bytes_per_second);
  const bool replaced = !r.replaced.empty() || !r.regions.empty();
  io.behind(!r.left_identities.empty() || !r.dead.empty() || replaced, r.left_identities);
  io.behind(!r.dead.empty() || replaced, r.dead);
  io.behind(replaced, r.replaced);
  io.behind(!r.regions.empty(), r.regions);
}

}  // namespace atolldb::topology
