#include "region/core/cluster/compatibility.h"

#include <algorithm>

#include "topology/format.h"

namespace atolldb::region {

static_assert(kForms == topology::kFirstFormatMax, "a new cluster has all features from its start");

// If the agreed format is the last one without transactions, the cluster has run version 0.3. In such a
// cluster, a coordinator of version 0.4 refuses transactions until the nodes agree on a newer format.
bool Compatibility::takes_transactions(const Peers& peers, bool is_joining) const {
  if (allows(Feature::transactions)) return true;
  if (agreed == format_of(Feature::shared_dots)) return false;
  const bool may_have_agreed = has_agreed_on(Feature::transactions) || is_joining;
  const uint32_t of_coordinators = may_have_agreed ? format_of(Feature::transactions) : kForms;
  return std::ranges::none_of(peers.all(), [&](const auto& entry) {
    const Peer& peer = entry.second;
    return peer.heard_of() && peer.forms < (peer.local ? of_coordinators : format_of(Feature::transactions));
  });
}

// A node that has not been heard may run an older version, unless the cluster is new.
bool Compatibility::keeps_drafts_open(const Peers& peers, bool is_joining) const {
  return has_agreed_on(Feature::open_drafts) || std::ranges::all_of(peers.all(), [&](const auto& entry) {
           const Peer& peer = entry.second;
           if (!peer.local) return true;
           return peer.heard_of() ? has_feature(peer, Feature::open_drafts) : !has_agreed() && !is_joining;
         });
}

}  // namespace atolldb::region
