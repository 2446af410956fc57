#include "tests/sim/claim.h"

#include <algorithm>

#include "crdt/rows/row_key.h"
#include "crdt/types/sets/sets.h"

namespace atolldb::sim {

using region::Op;

namespace {
bool matches(const Operation& operation, const Update& update) {
  if (update.region != operation.region || update.op >= 0 || (update.guarded && !update.holds()))
    return false;
  switch (operation.op) {
    case Op::restore:
      if (update.kind == UpdateKind::add) return update.brings_back.has_value();
      [[fallthrough]];
    case Op::set:
      return update.kind == UpdateKind::set && update.value == operation.value;
    case Op::del:
      return update.kind == UpdateKind::del;
    case Op::add:
      return update.kind == UpdateKind::add && update.request_id == operation.request_id;
    case Op::sadd:
      return update.kind == UpdateKind::sadd &&
             std::is_permutation(update.elements.begin(), update.elements.end(), operation.elements.begin(),
                                 operation.elements.end());
    case Op::srem:
      return update.kind == UpdateKind::srem &&
             std::all_of(update.rows.begin(), update.rows.end(), [&](const crdt::RowId& row) {
               return std::any_of(operation.elements.begin(), operation.elements.end(),
                                  [&](const Bytes& e) { return crdt::element_row(e).id == row; });
             });
    default:
      return false;
  }
}
// Two that add the same element at the same time, one of them answered, are told apart by what the update's
// coordinator had: it gives the answer that the operation got. Deletes are told apart by their stamps, for a
// region also removes keys by itself, once they have expired.
bool fits(const Operation& operation, const Update& update, const Facts& facts) {
  if (operation.op == Op::del && operation.stamp != 0) return update.entered_with.value == operation.stamp;
  if (operation.op != Op::sadd || operation.elements.size() != 1) return true;
  const crdt::RowName row = crdt::element_row(operation.elements.front());
  std::vector<const Update*> saw;
  for (const uint32_t index : facts.of_key(operation.key)) {
    const Update& other = facts.updates()[index];
    const bool whole = other.kind == UpdateKind::set || other.kind == UpdateKind::del;
    if ((whole || other.touches(row.id)) && update.saw(row, other)) saw.push_back(&other);
  }
  const bool present = std::any_of(saw.begin(), saw.end(), [&](const Update* added) {
    return added->kind == UpdateKind::sadd &&
           std::none_of(saw.begin(), saw.end(), [&](const Update* other) { return other->saw(row, *added); });
  });
  return present == (operation.number == 0);
}
}  // namespace

// An increment runs again only where its first commit was lost: of those that as many logs have had, the last
// one counts, or a later one of the node that answered. The first may have reached a ring that was given up.
std::optional<uint32_t> update_of(const Operation& operation, const Facts& facts,
                                  const topology::Topology& topology, uint32_t w) {
  const auto& indices = facts.of_key(operation.key);
  const auto first = std::partition_point(indices.begin(), indices.end(), [&](uint32_t index) {
    return facts.updates()[index].issued < operation.invoked;
  });
  if (operation.op == Op::add) {
    uint32_t most = std::max(w, 1u);
    std::optional<uint32_t> held, by_answerer;
    for (auto at = first; at != indices.end(); ++at) {
      const Update& update = facts.updates()[*at];
      const uint32_t holders = matches(operation, update) ? facts.holders(update) : 0;
      if (holders >= w && holders > 0 &&
          topology.nodes[update.machine % topology.nodes.size()].number == operation.by)
        by_answerer = *at;
      if (holders < most) continue;
      most = holders;
      held = *at;
    }
    if (by_answerer > held) return by_answerer;
    if (held) return held;
  }
  for (const bool held : {true, false})
    for (const bool by_answerer : {true, false})
      for (const bool fitting : {true, false})
        for (auto at = first; at != indices.end(); ++at) {
          const Update& update = facts.updates()[*at];
          if (!matches(operation, update)) continue;
          // After an inquiry, a later coordinator gives the reply to a guarded write.
          if (by_answerer && !update.guarded &&
              topology.nodes[update.machine % topology.nodes.size()].number != operation.by)
            continue;
          if (held && facts.holders(update) < w) continue;
          if (fitting && !fits(operation, update, facts)) continue;
          return *at;
        }
  return std::nullopt;
}

}  // namespace atolldb::sim
