#include "region/core/cluster/compatibility.h"

#include <algorithm>

namespace atolldb::region {

// An agreement on the format before transactions shows that the cluster has run version 0.3. A coordinator of
// version 0.4 refuses transactions until the cluster has agreed on them.
bool Compatibility::takes_transactions(const Peers& peers, bool is_joining) const {
  if (allows(Feature::transactions)) return true;
  if (agreed == format_of(Feature::transactions) - 1) return false;
  const bool may_have_agreed = has_agreed_on(Feature::transactions) || is_joining;
  const uint32_t of_coordinators = may_have_agreed ? format_of(Feature::transactions) : kForms;
  return std::ranges::none_of(peers.all(), [&](const auto& entry) {
    const Peer& peer = entry.second;
    return peer.heard_of() && peer.forms < (peer.local ? of_coordinators : format_of(Feature::transactions));
  });
}

}  // namespace atolldb::region
