#pragma once
// Keeps the maps for the cluster port and for Sentinel clients (docs/internals/replication.md, rule 56). Each
// node tells its region the latest epoch under which it has led each partition. The highest such claim owns
// the partition's slots. Node owns this object.
//
// Invariant: redirections form no loop. A process never retracts a claim, so each redirection leads to a
// higher epoch. Only a withdrawn node ignores its own claims, and no node redirects to a withdrawn node.

#include <map>
#include <vector>

#include "region/core/coordinator/coordinators.h"
#include "region/core/formats/message.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class SlotOwners {
 public:
  SlotOwners(const NodeState& node, Work& work, Peers& peers, const Coordinators& coordinators)
      : node_(node), work_(work), peers_(peers), coordinators_(coordinators) {}

  void on(NodeNumber from, uint32_t process, const Leads& leads);
  void tick();

 private:
  struct Heard {
    uint32_t process = 0;
    Leads leads;
  };
  struct Told {
    uint32_t process = 0;
    Instant at;
  };
  // The map depends on these facts, and on the claims.
  struct View {
    std::vector<NodeNumber> others;   // These nodes want clients.
    std::vector<NodeNumber> absent;   // These nodes do not, but have or may have a cluster port.
    std::vector<NodeNumber> serving;  // These nodes, which may include this node, want Sentinel clients.
    std::vector<PartitionId> led;
    uint64_t revision = 0;
    bool is_new = true, is_down = true, is_withdrawn = false;
    bool operator==(const View&) const = default;
  };
  struct Owner {
    topology::SlotMap::Member member;
    Instant until = Instant::never();  // This is set once the node has no slots.
  };

  using Candidates = std::map<NodeNumber, uint16_t>;  // The values are indexes into a map's members.
  struct Claim {
    uint16_t owner = 0;
    uint64_t epoch = 0;  // This is 0 if no candidate has led the partition.
  };

  // Returns the owner of each partition. Requires: there is a candidate.
  std::vector<Claim> choose_owners(const Candidates& candidates) const;
  const Leads* leads_of(NodeNumber node) const;
  void update_own_leads(View& view);
  void look_at_peers(View& view) const;
  void offer_to_sentinels(View& view);
  void report_askers(topology::SentinelMap& map);
  void note_askers(const Leads& leads);
  void merge_services(const Leads& leads);
  void share_services(topology::SentinelMap& map);
  void assign(topology::SlotMap& map) const;
  void assign(topology::SentinelMap& map) const;
  void list_absent(topology::SlotMap& map) const;
  void note_owners(const topology::SlotMap& map);
  void expire_owners(topology::SlotMap& map);
  void announce();

  const NodeState& node_;
  Work& work_;
  Peers& peers_;
  const Coordinators& coordinators_;
  Leads own_;
  std::map<NodeNumber, Heard> heard_;
  std::map<NodeNumber, Told> told_;     // These peers were sent the present `own_`.
  std::map<NodeNumber, Owner> owners_;  // These nodes have slots, or are parting.
  View view_;
  Instant dismiss_at_ = Instant::never();
  bool has_new_claims_ = false;
};

}  // namespace atolldb::region
