#pragma once
// The regions from which `atoll dev cut` has cut this node off. The transport blocks the direct link to each
// of them. Unless only that link was cut, the node also refuses detours to the region.
// In a stretched cluster, the cuts are between sites, and the ring links enforce them.

#include <algorithm>
#include <string>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/result.h"
#include "region/core/node.h"

namespace atolldb::node {

class Cuts {
 public:
  // Carries out a request to cut or heal, and returns the line for the log. A cut replaces an earlier cut
  // from the same region. A request with a wrong name changes nothing.
  Result<std::string> apply(const region::Request& request, const region::NodeState& state);

  // The regions whose direct links are blocked.
  const std::vector<RegionId>& links() const { return links_; }
  bool blocks_link(RegionId region) const { return std::ranges::count(links_, region) > 0; }
  bool isolates(RegionId region) const { return std::ranges::count(isolated_, region) > 0; }
  const std::vector<std::string>& sites() const { return sites_; }

 private:
  std::vector<RegionId> links_, isolated_;
  std::vector<std::string> sites_;
};

}  // namespace atolldb::node
