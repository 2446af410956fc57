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

// A node moves partitions at this rate even if its clients leave no capacity.
inline constexpr uint64_t kMoveBytesPerSecond = 5u << 20;
// This value of Revision::bytes_per_second means that no operator has set a limit. No `--rate` yields the
// value, and older versions, which cannot adapt their rate, take it for their default limit.
inline constexpr uint64_t kNoMoveLimit = kMoveBytesPerSecond + 1;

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
  void fields(auto& io) { io(region, step, left_in, given_up, given_up_ms, nodes, safe_ms, safe_stamp); }
};

// A node that stays in the file and holds no partitions (docs/internals/replication.md, rule 32).
struct OutNode {
  NodeNumber node{};
  bool by_hand = false;  // An operator took the node out, so only an operator brings it back.
  friend bool operator==(const OutNode&, const OutNode&) = default;
  void fields(auto& io) { io(node, by_hand); }
};
using OutNodes = std::vector<OutNode>;

inline const OutNode* find_out(const OutNodes& out, NodeNumber node) {
  const auto at = std::ranges::find(out, node, &OutNode::node);
  return at == out.end() ? nullptr : &*at;
}
// Returns the topology from which rings are computed: the nodes of `out` are in no region's list.
Topology without_out(Topology file, const OutNodes& out);

// Stewards leave the node in or out of the ring, as it is, until this time of the nodes' wall clocks.
struct Hold {
  NodeNumber node{};
  uint64_t until_ms = 0;
  void fields(auto& io) { io(node, until_ms); }
};

// Lets one machine join the cluster as this node (rule 62). An invitation holds no secret.
struct Invitation {
  std::string name, region, zone;
  NodeNumber number{};
  NodeNumber replaces{};    // This node leaves with the same change, unless the number is 0.
  uint32_t replicas = 0;    // The operator has chosen this n for the region, unless it is 0.
  uint64_t expires_ms = 0;  // A removal that ends the invitation sets this to 0.
  std::string token_key;    // the public half of the token
  std::string node_key;     // the public key of the machine that has claimed the invitation, or empty
  // The inviting command has authenticated with this public key. The field is empty before format 15.
  std::string inviter = {};
  void fields(auto& io) {
    io(name, region, zone, number, replaces, replicas, expires_ms, token_key, node_key);
    io.behind(!inviter.empty(), inviter);
  }
};
inline constexpr std::string_view kAnonymousInviter = "none";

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
  // The nodes that are out of the rings of `file` and of `other`. Only programs that read form 6 understand
  // these.
  OutNodes out, other_out;
  std::vector<Hold> holds;
  uint64_t steward_number = 0;  // of the latest revision that a steward has proposed
  uint32_t steward_change = 0;  // the latest change that a steward has begun
  // Programs before format 13 drop the invitations, and so revoke them.
  std::vector<Invitation> invitations;

  Topology ring_file() const { return without_out(file, out); }
  Topology ring_other() const { return without_out(other, other_out); }
  bool is_out(NodeNumber node) const { return find_out(out, node) != nullptr; }
  // Whether the node is out, or is on its way back into the ring.
  bool is_excluded(NodeNumber node) const { return is_out(node) || find_out(other_out, node) != nullptr; }
  bool excludes_nodes() const { return !out.empty() || !other_out.empty(); }
  bool is_held(NodeNumber node, uint64_t wall_ms) const {
    return std::ranges::any_of(holds,
                               [&](const Hold& one) { return one.node == node && wall_ms < one.until_ms; });
  }
  bool is_by_steward() const { return number > 0 && steward_number == number; }
  bool moves_automatically() const { return moves() && steward_change == change; }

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
  // The highest number that a node of the cluster has, has had, or is invited with.
  NodeNumber highest_number() const;
  // The nodes that the regions have ever had which were given up in revision `up_to` or earlier.
  std::vector<NodeNumber> given_up_nodes(uint64_t up_to) const;
  // The name of the region of a node, which may have left. It is "node N" for a node that is not known.
  std::string region_name_of(NodeNumber node) const;
  // The file's topology with the nodes that partitions are about to leave: they are in no region's list.
  Topology with_leaving() const;
  void fields(auto& io) {
    io(number, file, change, base, other, began, left, bytes_per_second);
    const bool heals = excludes_nodes() || !holds.empty() || steward_number > 0 || !invitations.empty();
    const bool with_replaced = !replaced.empty() || !regions.empty() || heals;
    io.behind(!left_identities.empty() || !dead.empty() || with_replaced, left_identities);
    io.behind(!dead.empty() || with_replaced, dead);
    io.behind(with_replaced, replaced);
    io.behind(!regions.empty() || heals, regions);
    io.behind(heals, out, other_out, holds, steward_number, steward_change);
    io.behind(!invitations.empty(), invitations);
  }
};

// What follows on `now` when `file` is applied. Errc::refused says why it cannot be. `ended`: all partitions
// have ended the change that is under way. `dead`: regions that `file` lacks and that are given up.
Result<Revision> next_revision(const Revision& now, const Topology& file, bool ended,
                               const std::vector<RegionId>& dead = {});
// The same, but with these nodes out of the ring instead of those that are out now.
Result<Revision> next_revision_with(const Revision& now, const Topology& file, const OutNodes& out,
                                    bool ended, const std::vector<RegionId>& dead = {});
// Notes in `next` the nodes that only `before` has, and forgets those that have returned. A node that
// `next.file` lacks is neither out nor held. The invitations of removed nodes and regions end.
void note_left(const Revision& before, Revision& next);
// Declares nodes dead for the change that is under way; they must not run. Errc::refused: some writes may be
// on their disks alone.
Result<Revision> revision_without(const Revision& now, const std::vector<NodeNumber>& dead);
// Ends the change that is under way: nodes that partitions have left belong to the cluster no more.
Revision settled_revision(const Revision& now);

}  // namespace atolldb::topology
