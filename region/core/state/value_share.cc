#include "region/core/state/value_share.h"

#include <algorithm>
#include <string>

#include "crdt/replica/conflicts.h"

namespace atolldb::region {

namespace {
// A departed region still counts, because its last writes can be concurrent with any other write until they
// have reached all remaining regions (the step `levelling`).
size_t writing_regions(const NodeState& node) {
  const auto levelling = std::ranges::count(node.revision.regions, topology::RegionStep::levelling,
                                            &topology::RegionState::step);
  return node.present.size() + static_cast<size_t>(levelling);
}
}  // namespace

size_t value_share(const NodeState& node) {
  return std::min(crdt::kSiblingsBytesMax, crdt::kRowValuesBytesMax / writing_regions(node));
}

Status check_value_share(const NodeState& node, const crdt::Replica& data, const crdt::Delta& delta) {
  const size_t share = value_share(node);
  if (share == crdt::kSiblingsBytesMax) return ok();  // The data types already enforce this limit.
  const size_t held = crdt::largest_register(data, delta);
  if (held <= share) return ok();
  const std::string bytes = std::to_string(held), limit = std::to_string(share),
                    regions = std::to_string(writing_regions(node));
  node.note(LogLevel::warn, "a value exceeds the region's share of a key bytes=" + bytes +
                                " at_most=" + limit + " regions=" + regions);
  return {Errc::too_large, "the write leaves " + bytes + " bytes in one key or field; with " + regions +
                               " regions, which may all write it concurrently, at most " + limit +
                               " are allowed: split the value"};
}

}  // namespace atolldb::region
