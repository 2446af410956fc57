#include "region/node/moved_data.h"

#include <algorithm>
#include <ranges>

#include "crdt/base/canary.h"
#include "region/core/operations/piece_times.h"
#include "region/core/operations/replies.h"
#include "region/core/replica/transaction_record.h"
#include "region/request/request_backup.h"
#include "region/request/versioned.h"

namespace atolldb::node {
namespace {

bool is_given_up(const region::NodeState& state, RegionId region) {
  const topology::RegionState* found = state.revision.state_of(region);
  return found != nullptr && found->given_up;
}

bool is_gone(const region::NodeState& state, RegionId region) {
  return state.revision.step_of(region) == topology::RegionStep::gone;
}

uint64_t time_of_region(const std::vector<std::pair<RegionId, uint64_t>>& times, RegionId region) {
  const auto at = std::ranges::find(times, region, &std::pair<RegionId, uint64_t>::first);
  return at != times.end() ? at->second : 0;
}

// No log record says that a repair has ended, so a checkpoint has to keep a replay from making its copies
// again.
void end_repair(region::Node& node, RegionId origin) {
  region::KeptRows& kept = node.rows().kept();
  if (kept.repairs().at(origin).stored.has_rows) node.journal().store.want_checkpoint();
  for (const auto& [id, partition] : node.partitions()) partition->forget_moves_of(origin);
  kept.end_repair(origin);
}

void tidy_copies(region::Node& node) {
  if (!node.rows().kept().is_untidy() || !node.state().store.has_reserve()) return;
  storage::Batch batch;
  node.rows().kept().tidy(batch);
  if (!batch.empty()) node.journal().commit_from_reserve(std::move(batch));
}

// Returns the repair of the given-up region with this id in decimal, or null.
const region::KeptRepair* find_due_repair(const region::NodeState& state, BytesView id) {
  for (const auto& [origin, repair] : state.held.rows.kept().repairs())
    if (std::to_string(raw(origin)) == id && is_given_up(state, origin)) return &repair.stored;
  return nullptr;
}

region::PresentMoves present_moves_of(const region::NodeState& state, const region::Partition& partition,
                                      RegionId origin) {
  region::PresentMoves present{.clock = partition.data().clock()};
  if (canary("lagging_node_supersedes_copies")) return present;
  for (const region::MovedKey& key : partition.moved_keys_for_sync())
    if (state.region_of(key.dot.actor.node) == origin && present.clock.contains(key.dot))
      present.moves.insert(key.dot);
  return present;
}

// A removal makes no copy of a value that has not arrived yet, or whose row is damaged or missing.
bool may_lack_copies(const region::NodeState& state, const region::Partition& partition) {
  const auto is_own_leaf = [&partition](const auto& leaf) { return leaf.first.first == partition.id; };
  return (partition.may_have_overtaken_values() && !canary("overtaken_value_supersedes_copies")) ||
         state.held.damaged.contains(partition.id) || std::ranges::any_of(state.held.missing, is_own_leaf);
}

// The node has also seen the values that have arrived in order since the repair's first sync.
region::Response describe_repair(const region::Node& node, region::KeptRepair repair) {
  const region::NodeState& state = node.state();
  const auto has_records = [&state](const auto& one) { return has_departed_records(state, *one.second); };
  if (!is_gone(state, repair.origin) || state.held.rows.kept().is_watching() ||
      std::ranges::any_of(node.partitions(), has_records))
    return region::rejected(Errc::unavailable, "this node still settles the updates of the given-up region");
  repair.present.resize(state.topology.placement.partitions);
  for (const auto& [id, partition] : node.partitions()) {
    repair.present[raw(id)] = present_moves_of(state, *partition, repair.origin);
    if (raw(id) >= repair.clocks_before.size()) continue;
    if (may_lack_copies(state, *partition)) {
      repair.clocks_before[raw(id)].clear();
      continue;
    }
    if (partition->unordered().empty()) continue;
    crdt::DotSet later = partition->data().clock();
    later.subtract(partition->unordered());
    repair.clocks_before[raw(id)].join(later);
  }
  return {.value = region::encode_versioned(region::KeptRepair::kVersion, repair)};
}

}  // namespace

// A later sync of another partition can have moved the data on, so the copies outlast the origin's latest
// sync.
void tend_moved_data(region::Node& node, const wan::Shipments& shipments) {
  region::KeptRows& kept = node.rows().kept();
  const region::NodeState& state = node.state();
  const auto unordered_ms = shipments.unordered_until_ms();
  if (state.own.joining || (unordered_ms.empty() && kept.repairs().empty() && !kept.is_untidy())) return;
  const auto shipped_ms = shipments.until_ms(state.topology.placement.partitions);
  for (const auto& [origin, until_ms] : unordered_ms)
    if (until_ms >= time_of_region(shipped_ms, origin) && state.is_present(origin) &&
        !kept.repairs().contains(origin))
      kept.note_repair(origin);
  kept.date_repairs(state.agreed_time_ms());
  const auto has_ended = [&](const auto& one) {
    const auto& [origin, repair] = one;
    return !is_given_up(state, origin) &&
           (is_gone(state, origin) || canary("moved_data_goes_early") ||
            time_of_region(shipped_ms, origin) >
                std::max(repair.since_ms, time_of_region(unordered_ms, origin)));
  };
  if (const auto ended = std::ranges::find_if(kept.repairs(), has_ended); ended != kept.repairs().end())
    end_repair(node, ended->first);
  tidy_copies(node);
}

region::Response read_moved_data(const region::Node& node, const region::Request& request) {
  const region::NodeState& state = node.state();
  const region::KeptRepair* repair = find_due_repair(state, request.value);
  if (repair == nullptr) return {};
  if (request.args.empty()) return describe_repair(node, *repair);
  const auto superseded = request.args.size() == 1
                              ? Result<region::SupersededCopies>(region::SupersededCopies())
                              : region::decode_versioned<region::SupersededCopies>(
                                    region::KeptRepair::kVersion, request.args[1], "the superseded copies");
  if (!superseded) return region::rejected(superseded.error());
  auto page = state.held.rows.kept().read(*repair, request.args.front(), *superseded,
                                          state.topology.placement, state.data_time_ms());
  if (!page) return region::rejected(page.error());
  region::Response response{.value = std::move(page->next)};
  for (crdt::Piece& piece : page->pieces) {
    region::translate_times(piece, [&state](uint64_t ms) { return state.peers.time().lead.to_real(ms); });
    response.values.push_back(region::encode(piece));
  }
  return response;
}

void drop_moved_data(region::Node& node, const region::Request& request) {
  const region::KeptRepair* repair = find_due_repair(node.state(), request.value);
  if (repair == nullptr || !is_gone(node.state(), repair->origin)) return;
  end_repair(node, repair->origin);
  tidy_copies(node);
}

}  // namespace atolldb::node
