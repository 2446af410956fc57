#include "region/node/moved_data.h"

#include <algorithm>
#include <ranges>

#include "crdt/base/canary.h"
#include "region/core/operations/piece_times.h"
#include "region/core/operations/replies.h"
#include "region/core/replica/transaction_record.h"
#include "region/request/request_backup.h"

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

void end_repairs_if(region::Node& node, const auto& has_ended) {
  region::KeptRows& kept = node.rows().kept();
  for (const auto& [origin, since_ms] : region::KeptRows::Repairs(kept.repairs())) {
    if (!has_ended(origin, since_ms)) continue;
    for (const auto& [id, partition] : node.partitions()) partition->forget_moves_of(origin);
    kept.end_repair(origin);
  }
}

}  // namespace

// A later sync of another partition can have moved the data on, so the copies outlast the origin's latest
// sync.
void tend_moved_data(region::Node& node, const wan::Shipments& shipments) {
  region::KeptRows& kept = node.rows().kept();
  const region::NodeState& state = node.state();
  const auto unordered_ms = shipments.unordered_until_ms();
  if (state.own.joining || (unordered_ms.empty() && kept.repairs().empty() && !kept.has_rows())) return;
  const auto shipped_ms = shipments.until_ms(state.topology.placement.partitions);
  for (const auto& [origin, until_ms] : unordered_ms)
    if (until_ms >= time_of_region(shipped_ms, origin) && state.is_present(origin) &&
        !kept.repairs().contains(origin))
      kept.note_repair(origin);
  kept.date_repairs(state.agreed_time_ms());
  end_repairs_if(node, [&](RegionId origin, uint64_t since_ms) {
    if (is_given_up(state, origin)) return false;
    return is_gone(state, origin) || canary("moved_data_goes_early") ||
           time_of_region(shipped_ms, origin) > std::max(since_ms, time_of_region(unordered_ms, origin));
  });
  if (!state.store.has_reserve()) return;
  storage::Batch batch;
  kept.tidy(batch);
  if (!batch.empty()) node.journal().commit_from_reserve(std::move(batch));
}

region::Response read_moved_data(region::Node& node, BytesView cursor) {
  const region::NodeState& state = node.state();
  const region::KeptRows& kept = node.rows().kept();
  bool is_due = false, is_settling = kept.is_watching();
  for (const RegionId origin : std::views::keys(kept.repairs())) {
    if (!is_given_up(state, origin)) continue;
    is_due = true;
    is_settling = is_settling || !is_gone(state, origin);
  }
  if (!is_due) return {};
  const auto has_records = [&state](const auto& one) { return has_departed_records(state, *one.second); };
  if (cursor.empty() && (is_settling || std::ranges::any_of(node.partitions(), has_records)))
    return region::rejected(Errc::unavailable, "this node still settles the updates of the given-up region");
  auto page = kept.read(cursor, state.topology.placement, state.data_time_ms());
  if (!page) return region::rejected(page.error());
  region::Response response{.value = std::move(page->next)};
  for (crdt::Piece& piece : page->pieces) {
    region::translate_times(piece, [&state](uint64_t ms) { return state.peers.time().lead.to_real(ms); });
    response.values.push_back(region::encode(piece));
  }
  return response;
}

// No log record says that the copies are dropped, so a checkpoint has to keep a replay from making them
// again.
void drop_moved_data(region::Node& node) {
  const region::NodeState& state = node.state();
  const size_t before = node.rows().kept().repairs().size();
  end_repairs_if(node, [&state](RegionId origin, uint64_t) { return is_gone(state, origin); });
  if (node.rows().kept().repairs().size() == before || !state.store.has_reserve()) return;
  storage::Batch batch;
  node.rows().kept().tidy(batch);
  node.journal().commit_from_reserve(std::move(batch));
  state.journal.store.want_checkpoint();
}

}  // namespace atolldb::node
