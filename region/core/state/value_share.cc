#include "region/core/state/value_share.h"

#include <algorithm>
#include <string>

#include "crdt/replica/conflicts.h"
#include "region/request/limit_errors.h"

namespace atolldb::region {

namespace {
// A departed region still counts, because its last writes can be concurrent with any other write until they
// have reached all remaining regions (the step `levelling`).
size_t writing_regions(const NodeState& node) {
  const auto levelling = std::ranges::count(node.revision.regions, topology::RegionStep::levelling,
                                            &topology::RegionState::step);
  return node.present.size() + static_cast<size_t>(levelling);
}

// While older nodes run, all nodes answer with the code that the older nodes use.
Status check_name_format(const NodeState& node, const char* what, size_t bytes, size_t short_bytes_max) {
  if (bytes <= short_bytes_max || node.compatibility.has_agreed_on(Feature::long_names)) return ok();
  return {node.compatibility.has_agreed() ? Errc::too_large : cause::kNeedsUpgrade,
          std::string(what) + " has " + std::to_string(bytes) + " bytes; names of more than " +
              std::to_string(short_bytes_max) + node.why_not_agreed(" bytes can be used")};
}
}  // namespace

Status check_key_format(const NodeState& node, size_t key_bytes) {
  return check_name_format(node, "the key", key_bytes, kShortKeyBytesMax);
}

size_t value_share(const NodeState& node) {
  return std::min(crdt::kSiblingsBytesMax, crdt::kRowValuesBytesMax / writing_regions(node));
}

Status check_value_share(const NodeState& node, const crdt::Replica& data, const crdt::Delta& delta) {
  const size_t share = value_share(node);
  size_t longest = 0;
  for (const auto& section : delta.sections())
    for (const crdt::Part& part : section.parts)
      if (crdt::is_item(part.name.tag)) longest = std::max(longest, part.subject.size());
  for (const BytesView member : delta.more_elements) longest = std::max(longest, member.size());
  // The data types already enforce this limit for short names.
  if (share == crdt::kSiblingsBytesMax && longest <= kShortElementBytesMax) return ok();
  if (Status known = check_name_format(node, "a member or field", longest, kShortElementBytesMax); !known)
    return known;
  const size_t held = crdt::largest_register(data, delta);
  if (held <= share) return ok();
  const std::string bytes = std::to_string(held), limit = std::to_string(share),
                    regions = std::to_string(writing_regions(node));
  node.note(LogLevel::warn, "a value exceeds the region's share of a key bytes=" + bytes +
                                " at_most=" + limit + " regions=" + regions);
  return {Errc::too_large,
          with_key_named("the write leaves " + bytes + " bytes in one key or field; with " + regions +
                             " regions, which may all write it concurrently, at most " + limit +
                             " are allowed: split the value",
                         delta.key.bytes())};
}

}  // namespace atolldb::region
