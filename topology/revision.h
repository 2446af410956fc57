#pragma once
// A topology file that the nodes have agreed on, by its number, and what they need to know beside it while
// partitions move from one ring to another (docs/internals/replication.md, rule 21).

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/result.h"
#include "topology/topology.h"

namespace atolldb::topology {

inline constexpr uint64_t kMoveBytesPerSecond = 5u << 20;  // clients come first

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

  bool moves() const { return !other.regions.empty(); }
  // No file has the node any more, and none ever will: numbers are not used again.
  bool has_left(NodeNumber node) const {
    return std::ranges::any_of(left, [node](const auto& one) { return one.first == node; });
  }
  // The file's topology with the nodes that partitions are about to leave: they are in no region's list.
  Topology with_leaving() const;
};

// What follows on `now` when `file` is applied. Errc::refused says why it cannot be. `ended`: all partitions
// have ended the change that is under way.
Result<Revision> next_revision(const Revision& now, Topology file, bool ended);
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
void fields(Io& io, Revision& r) {
  io(r.number, r.file, r.change, r.base, r.other, r.began, r.left, r.bytes_per_second);
  io.behind(!r.left_identities.empty() || !r.dead.empty() || !r.replaced.empty(), r.left_identities);
  io.behind(!r.dead.empty() || !r.replaced.empty(), r.dead);
  io.behind(!r.replaced.empty(), r.replaced);
}

}  // namespace atolldb::topology
