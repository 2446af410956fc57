// The handlers of writes that name conflicts by their ids (request_conflict.h).

#include "region/core/operations/mutate_conflicts.h"

#include <algorithm>

#include "crdt/deltas/context_codec.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/journal.h"
#include "crdt/types/fields.h"
#include "crdt/types/registers/placed_items.h"
#include "crdt/types/settlements.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/origin.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"
#include "region/request/arguments.h"
#include "region/request/request_conflict.h"
#include "region/request/request_resolve.h"
#include "region/request/request_settlement.h"

namespace atolldb::region {

namespace {

// Returns the key's conflicts that have one of these ids.
std::vector<crdt::Conflict> find(const NodeState& node, Partition& partition, KeyView key,
                                 const std::vector<BytesView>& ids) {
  std::vector<crdt::Conflict> out;
  const uint64_t hash = node.topology.placement.place(key).hash;
  for (const crdt::RowName& place : partition.conflicts.places_of(key))
    for (crdt::Conflict& conflict : crdt::conflicts_at(partition.data(), key, place))
      if (std::ranges::count(ids, BytesView(conflict_id(hash, key, conflict))) > 0)
        out.push_back(std::move(conflict));
  return out;
}

Result<crdt::Mutation> none(const Partition& partition) {
  if (partition.conflicts.whole()) return crdt::Mutation{};
  return {Errc::unavailable, "the index of conflicts is being built; try again soon"};
}

using Named = crdt::NamedContext::Named;

// Finds the values of a key or field that have arrived since its conflict may first have been read. A user
// who resolves the conflict without a context may not have seen these values.
class LaterValues {
 public:
  LaterValues(Partition& partition, KeyView key, const std::optional<Bytes>& field, crdt::RowTag tag) {
    crdt::Replica& data = partition.data();
    if (auto all =
            field ? crdt::any_field::siblings(data, key, *field, tag) : crdt::strings::siblings(data, key))
      now_ = std::move(*all);
    const crdt::RowName place = field ? crdt::any_field::row_of(*field, tag) : crdt::string_row();
    first_read_ = partition.conflicts.first_read(key, place).value_or(now_.context);
  }

  bool any() const {
    return std::ranges::any_of(now_.context.dots, [this](const Named& one) { return is_later(one); });
  }

  // Marks the replaced values that go to the conflict journal. Values that `value` preserves are not marked.
  void mark(crdt::NamedContext& replaced, const Bytes& value, bool doubts_winner) const {
    const Bytes winner = now_.values.empty() ? Bytes("0") : now_.values.front();
    const bool keeps_shown = with_added(winner, now_.added) == value;
    const bool keeps_sum = keeps_shown && kept_by_shown(winner, now_.added) == Kept::sibling_and_increments;
    size_t sibling = 0;
    for (const Named& one : now_.context.dots) {
      const bool is_total = one.total_started.has_value(), is_winner = !is_total && sibling == 0;
      if (!is_total && sibling == now_.values.size()) break;  // Only bounds that the winner meets follow.
      const bool is_kept =
          is_total ? keeps_sum : now_.values[sibling++] == value || (is_winner && keeps_shown);
      const bool is_doubted = doubts_winner && (is_winner || is_total);
      const auto name =
          std::ranges::find_if(replaced.dots, [&](const Named& other) { return is_same(one, other); });
      if (name != replaced.dots.end()) name->to_journal = !is_kept && (is_doubted || is_later(one));
    }
  }

 private:
  static bool is_same(const Named& a, const Named& b) {
    return a.dot == b.dot && a.total_started == b.total_started;
  }
  bool is_later(const Named& one) const {
    return std::ranges::none_of(first_read_.dots, [&](const Named& other) { return is_same(one, other); });
  }

  crdt::Siblings now_;
  crdt::NamedContext first_read_;
};

// Only the region that has counted a lost sum knows how much of that sum has been restored.
Status check_region_of_sum(const NodeState& node, const crdt::Conflict& conflict) {
  if (!conflict.lost || conflict.what != crdt::Hidden::added) return ok();
  const topology::Node* counted = node.topology.find(conflict.dot.actor.node);
  if (counted == nullptr)
    return {Errc::invalid, "the node that counted the sum has left the topology: add what is missing"};
  if (counted->region == node.region) return ok();
  return {Errc::refused, "the sum was counted in region " + node.topology.region(counted->region).name +
                             ": restore it there"};
}

// A hash may have thousands of conflicts, so the settlement names its place instead of having it searched.
crdt::RowName row_of_settlement(const ConflictSettlement& settlement) {
  if (settlement.action == ConflictSettlement::Action::restore_lost) return crdt::journal_place();
  if (!settlement.in_field) return crdt::string_row();
  if (settlement.item_of == crdt::Type::zset) return crdt::field_row(settlement.field, crdt::RowTag::scored);
  if (settlement.item_of == crdt::Type::none) return crdt::field_row(settlement.field, crdt::RowTag::field);
  const auto tag = settlement.item_of == crdt::Type::list ? crdt::RowTag::item : crdt::RowTag::entry;
  return crdt::placed_row_of(tag, settlement.field).value_or(crdt::RowName{tag, {}});
}

Result<crdt::Mutation> settle_conflicts(const NodeState& node, Partition& partition, const Request& request,
                                        const Dot& dot, crdt::Hlc stamp) {
  using enum ConflictSettlement::Action;
  const auto settlement = settlement_of(request);
  if (!settlement) return settlement.error();
  if (const Status valid = crdt::check_key(request.key); !valid) return valid.error();
  if (const Status agreed = check_settlements_agreed(node); !agreed) return agreed.error();
  crdt::Reader reader(settlement->seen);
  const crdt::DotSet seen = crdt::read_dot_set(reader);
  if (!reader.done()) return {Errc::invalid, "found other bytes, expected what the listing gave as seen"};

  const uint64_t hash = node.topology.placement.place(request.key).hash;
  std::vector<crdt::Conflict> named;
  bool has_first = false;
  for (crdt::Conflict& one :
       crdt::conflicts_at(partition.data(), request.key, row_of_settlement(*settlement))) {
    const Bytes id = conflict_id(hash, request.key, one);
    if (!std::ranges::contains(settlement->ids, id)) continue;
    has_first = has_first || id == settlement->ids.front();
    named.insert(id == settlement->ids.front() ? named.begin() : named.end(), std::move(one));
  }
  if (named.empty()) return crdt::Mutation{};
  if (!has_first && settlement->action != keep_winner) return crdt::Mutation{.found = true};
  if (const Status here = check_region_of_sum(node, named.front()); !here) return here.error();

  const crdt::settlements::Settling by{partition.data(), request.key, seen, dot};
  Result<crdt::Mutation> out =
      settlement->action == keep_winner    ? crdt::settlements::keep_winner(by, named)
      : settlement->action == take_loser   ? crdt::settlements::take_loser(by, named.front())
      : settlement->action == write_merged ? crdt::settlements::write_merged(by, named.front(), request.value)
                                           : crdt::settlements::restore_lost(by, named.front(), stamp);
  if (out && out->delta) out->count = std::ssize(named);
  return out;
}

}  // namespace

Status check_settlements_agreed(const NodeState& node) {
  if (node.compatibility.agreed >= kSettlementsFormat) return ok();
  return {cause::kNeedsUpgrade, node.why_not_agreed("bulk settlements of conflicts can be used")};
}

crdt::RowTag tag_of_field(crdt::Replica& data, const Request& request) {
  if (arg::OfList::of(request)) return crdt::RowTag::item;
  const crdt::Type type = data.type(request.key);
  if (arg::OfSortedSet::of(request) || type == crdt::Type::zset) return crdt::RowTag::scored;
  return type == crdt::Type::list ? crdt::RowTag::item : crdt::RowTag::field;
}

Result<crdt::Mutation> resolve_without_context(Partition& partition, const Request& request, const Dot& dot,
                                               crdt::Hlc stamp) {
  auto replaced = crdt::decode_context(request.args[0], request.key);
  if (!replaced) return replaced.error();
  const std::optional<Bytes> field = request.args.size() == 2 ? std::optional(request.args[1]) : std::nullopt;
  const crdt::RowTag tag = tag_of_field(partition.data(), request);
  LaterValues(partition, request.key, field, tag)
      .mark(*replaced, request.value, arg::JournalWinner::of(request));
  crdt::Replica& data = partition.data();
  if (field)
    return crdt::any_field::set_with_context(data, request.key, {*field, request.value}, *replaced, dot,
                                             stamp, tag);
  return crdt::strings::set_with_context(data, request.key, request.value, *replaced, dot, stamp);
}

// Returns no delta if somebody has already resolved the conflict.
Result<crdt::Mutation> restore_conflict(const NodeState& node, Partition& partition, const Request& request,
                                        const Dot& dot, crdt::Hlc stamp) {
  if (is_settlement(request)) return settle_conflicts(node, partition, request, dot, stamp);
  const std::vector<Bytes>& args = request.args;
  if (args.size() == 2 && args[1].size() != crdt::kDotBytes) return wrong_arguments(request);
  const auto found = find(node, partition, request.key, {args[0]});
  if (found.empty()) return none(partition);
  const crdt::Conflict& conflict = found.front();
  if (const Status here = check_region_of_sum(node, conflict); !here) return here.error();
  Dot shown = args.size() == 2 ? crdt::unpack_dot(args[1]) : Dot{};
  if (arg::JournalLaterValues::of(request) && !conflict.lost &&
      LaterValues(partition, request.key, conflict.field, conflict.row).any())
    // write_back() journals the winning value unless `shown` is its dot. The conflict's own dot never is, so
    // the winning value, which the user may not have seen, goes to the conflict journal.
    shown = conflict.dot;
  partition.data().set_origin(origin_of(node));
  return crdt::write_back(partition.data(), request.key, conflict, shown, dot, stamp);
}

Result<crdt::Mutation> drop_conflicts(const NodeState& node, Partition& partition, const Request& request,
                                      const Dot& dot, crdt::Hlc) {
  std::vector<crdt::RowName> records;
  const auto found = find(node, partition, request.key, {request.args.begin(), request.args.end()});
  for (const crdt::Conflict& one : found)
    if (one.lost) records.push_back(crdt::record_row(one));
  if (records.empty()) return none(partition);
  std::ranges::sort(records);
  records.erase(std::unique(records.begin(), records.end()), records.end());
  Result<crdt::Mutation> out = crdt::expire_records(partition.data(), request.key, records, dot);
  if (out)
    crdt::drop_extent_losses({partition.data(), request.key, crdt::KeyState::to_read}, found, dot, *out);
  return out;
}

}  // namespace atolldb::region
