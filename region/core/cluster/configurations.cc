#include "region/core/cluster/configurations.h"

#include <algorithm>
#include <utility>

namespace atolldb::region {

namespace {

Configuration configuration_of(const topology::Topology& topology, const std::vector<topology::Ring>& rings,
                               Bytes&& version) {
  Configuration out{topology.file_hash(), std::move(version), {}, kForms, 0};
  for (const topology::Region& region : topology.regions)
    out.placement.push_back(topology::placement_of(topology, region.id, rings[raw(region.id)]));
  return out;
}
}  // namespace

Configurations::Configurations(const topology::Topology& topology, const std::vector<topology::Ring>& rings,
                               Bytes version)
    : own_(configuration_of(topology, rings, std::move(version))) {}

void Configurations::adopt(const topology::Topology& topology, const std::vector<topology::Ring>& rings) {
  own_ = configuration_of(topology, rings, std::move(own_.version));
  for (auto& [node, other] : others_) other.elsewhere.clear();
}

Configurations::News Configurations::hear(NodeNumber from, uint32_t process, const Configuration& theirs,
                                          bool comparable) {
  protection_.hear(from, theirs.protection);
  const auto [at, first] = others_.try_emplace(from);
  const Other before = std::exchange(
      at->second, {theirs.file, theirs.version, theirs.forms, process,
                   comparable ? topology::difference(own_.placement, theirs.placement) : "", theirs.common});
  // A node's first report counts as a change only if it differs from this node's own configuration.
  return {theirs.file != (first ? own_.file : before.file),
          theirs.version != (first ? own_.version : before.version)};
}

bool Configurations::note_elsewhere(NodeNumber node, std::string elsewhere) {
  std::string& known = others_[node].elsewhere;
  return std::exchange(known, std::move(elsewhere)) != known;
}

const Configurations::Other* Configurations::find(NodeNumber node) const {
  const auto at = others_.find(node);
  return at == others_.end() ? nullptr : &at->second;
}

bool Configurations::disagrees(NodeNumber node) const {
  const Other* other = find(node);
  return other != nullptr && !other->elsewhere.empty();
}

}  // namespace atolldb::region
