#pragma once
// Says which features the cluster can use while its nodes run different versions (rule 9 of
// tests/model/EXPIRY.md). An update that a replica cannot read would block all later updates. The cluster
// therefore agrees on the highest format version that all nodes of all regions read, and may skip versions to
// reach it.
//
// The class Versions keeps the fields up to date. Invariant: `required` <= `logged` <= `agreed`, and none of
// the three ever decreases.

#include <algorithm>
#include <cstdint>
#include <vector>

#include "crdt/causality/dot_set.h"
#include "crdt/replica/data_type.h"
#include "region/core/cluster/peers.h"
#include "region/core/formats/forms.h"

namespace atolldb::region {

struct Compatibility {
  // `agreed` is the format that all nodes read. `logged` is the agreed format as this node's log records it.
  uint32_t agreed = 0, logged = 0;
  // Programs that cannot read this format refuse the node's data directory (Host::refuse_older). The value is
  // 0 until the cluster has agreed on kFormsFinalFrom or a later format.
  uint32_t required = 0;
  uint32_t lowest_up = kForms;  // All peers that are up can read this format.
  // Until the first agreement, these are the nodes that have not reported their format.
  std::vector<NodeNumber> awaited;

  // A new cluster without slots has no agreed format until each of its nodes has started once. The cluster
  // refuses TTLs until then, because they need Feature::safe_expiry.
  bool has_agreed() const { return agreed > 0; }
  // Returns whether all nodes have reported that they have the feature. That suffices to accept a request.
  bool has_agreed_on(Feature feature) const { return agreed >= format_of(feature); }
  // Returns whether the feature is agreed, and no program that lacks it is running or can rejoin with data.
  bool allows(Feature feature) const {
    return required >= format_of(feature) && lowest_up >= format_of(feature);
  }

  crdt::DotForm dot_form() const {
    return allows(Feature::packed_dots) ? crdt::DotForm::packed : crdt::DotForm::plain;
  }
  crdt::DotSharing dot_sharing() const {
    if (allows(Feature::transactions)) return crdt::DotSharing::within_rows;
    return allows(Feature::shared_dots) ? crdt::DotSharing::between_rows : crdt::DotSharing::none;
  }
  // Returns whether this node may send transactions. All versions can read their updates, so transactions
  // need no agreed format. They only need coordinators that understand the requests.
  bool takes_transactions(const Peers& peers, bool is_joining) const;
  // Returns whether every node of this region can keep the draft of a transaction open.
  bool keeps_drafts_open(const Peers& peers, bool is_joining) const;
};

// Returns the format that every release reads which accepts this topology, or 0 if nothing is known.
inline uint32_t format_implied_by(const topology::Topology& topology) {
  if (!topology.placement.by_slots) return 0;
  return std::max<uint32_t>(topology.first_format, format_of(Feature::groups));
}

inline bool has_feature(const Peer& peer, Feature feature) { return peer.forms >= format_of(feature); }

}  // namespace atolldb::region
