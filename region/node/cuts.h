#pragma once
// The regions from which `atoll dev cut` has cut this node off. The transport blocks the direct link to each
// of them. Unless only that link was cut, the node also refuses detours to the region.

#include <algorithm>
#include <cstdint>
#include <vector>

#include "crdt/base/ids.h"

namespace atolldb::node {

class Cuts {
 public:
  // Replaces an earlier cut from the same region.
  void cut(RegionId region, bool link_only) {
    heal(region);
    links_.push_back(region);
    if (!link_only) isolated_.push_back(region);
  }
  void heal(RegionId region) {
    std::erase(links_, region);
    std::erase(isolated_, region);
  }

  // The regions whose direct links are blocked.
  const std::vector<RegionId>& links() const { return links_; }
  bool blocks_link(RegionId region) const { return std::ranges::count(links_, region) > 0; }
  bool isolates(RegionId region) const { return std::ranges::count(isolated_, region) > 0; }

 private:
  std::vector<RegionId> links_, isolated_;
};

}  // namespace atolldb::node
