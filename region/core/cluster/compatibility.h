#pragma once
// Says which features the cluster can use while its nodes run different versions (rule 9 of
// tests/model/EXPIRY.md). An update that a replica cannot read would hold up all updates behind it. The
// cluster therefore agrees on the highest format that all nodes of all regions read, however many formats it
// skips.
//
// Versions keeps the fields up to date. Invariant: `required` <= `logged` <= `agreed`, and none of them
// falls.

#include <cstdint>
#include <vector>

#include "crdt/causality/dot_set.h"
#include "crdt/replica/data_type.h"
#include "region/core/cluster/peers.h"
#include "region/core/formats/forms.h"

namespace atolldb::region {

struct Compatibility {
  uint32_t agreed = 0, logged = 0;  // These are the agreed format, and the format that this node's log names.
  // This is the format that Host::refuse_older has made final. It is 0 before an agreement on
  // kFormsFinalFrom.
  uint32_t required = 0;
  uint32_t lowest_up = kForms;  // All peers that are up can read this format.
  // Until the first agreement, these are the nodes that have not reported their format.
  std::vector<NodeNumber> awaited;

  // A new cluster has no agreement until each of its nodes has started once. It refuses TTLs until then,
  // because it could not use safe expiry.
  bool has_agreed() const { return agreed > 0; }
  // Returns whether all nodes have reported that they have the feature. That suffices to accept a request.
  bool has_agreed_on(Feature feature) const { return agreed >= format_of(feature); }
  // Returns whether, in addition, no program without the feature is running or can return with its data.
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
  // Transactions need no agreement, because their updates are of a kind that all versions read. They only
  // need coordinators that understand them.
  bool takes_transactions(const Peers& peers, bool is_joining) const;
};

inline bool has_feature(const Peer& peer, Feature feature) { return peer.forms >= format_of(feature); }

}  // namespace atolldb::region
