#include "tests/sim/fence_oracle.h"

#include <algorithm>

#include "crdt/rows/extent_ids.h"

namespace atolldb::sim {

void FenceOracle::note(const World& world, const Update& update, const std::vector<crdt::Part>& parts) {
  const bool is_change = std::ranges::any_of(
      parts, [](const crdt::Part& part) { return crdt::is_patch_row(part.name) && !part.live.empty(); });
  Entry entry{.update = &update, .changes_in_place = is_change, .may_know = {update.dot}};
  for (const crdt::Part& part : parts) {
    entry.clears |= part.name == crdt::header_row();
    entry.adds_value |= part.name == crdt::string_row() && crdt::find(part.live, update.dot) != nullptr;
    entry.drops_layers |= entry.clears || (entry.adds_value && !is_change) ||
                          (part.name == crdt::root_row(crdt::slot_in(part.name.id)) && part.live.empty());
    for (const crdt::KeyFence& fence : part.key_fences)
      if (fence.dot == update.dot) entry.fence = fence;
  }
  const bool has_rows_ahead = world.facts().ahead(update.machine, update.partition) ||
                              world.facts().may_have_repaired(world.node(update.machine), update.partition);
  for (const auto& [dot, earlier] : entries_)
    if (update.seen.contains(dot) ||
        (has_rows_ahead && earlier.update->entered[update.region] <= world.now()))
      entry.may_know.insert(earlier.may_know.begin(), earlier.may_know.end());
  entries_.emplace(update.dot, std::move(entry));
}

bool FenceOracle::is_winning_delete(const Dot& dot) const {
  return entries_.contains(dot) && entries_.at(dot).fence.has_value();
}

const Update* FenceOracle::find_missed_delete(const Dot& dot, const crdt::DotSet& received,
                                              const std::set<Dot>& appends) const {
  const auto writer = entries_.find(dot);
  for (const auto& [other, entry] : entries_) {
    if (!entry.fence || !entry.holds() || !received.contains(other) || entry.fence->stamp <= range_stamp_)
      continue;
    if (appends.contains(other) && entry.update->seen.contains(dot)) continue;
    const auto stands_for_it = [this, &missed = *entry.fence](const Dot& known) {
      const std::optional<crdt::KeyFence>& had = entries_.at(known).fence;
      return had && !had->is_before(missed) && had->kind == missed.kind &&
             (had->kind != crdt::KeyFence::Kind::node_deletion || known.actor.node == missed.dot.actor.node);
    };
    // An append that leaves a fence has copied the string, and wins with all of that copy.
    const auto has_copied_it = [&](const Dot& append) {
      return entries_.contains(append) && entries_.at(append).update->seen.contains(dot) &&
             stands_for_it(append);
    };
    if (std::ranges::any_of(appends, has_copied_it)) continue;
    if (writer == entries_.end() || std::ranges::none_of(writer->second.may_know, stands_for_it))
      return entry.update;
  }
  return nullptr;
}

bool FenceOracle::must_stay(const Dot& dot) const {
  const auto writer = entries_.find(dot);
  if (writer == entries_.end() || !writer->second.adds_value || !writer->second.holds()) return false;
  return std::ranges::none_of(entries_, [&](const auto& one) {
    const Entry& other = one.second;
    if (one.first == dot || !other.holds()) return false;
    // A change of a long string goes to the journal if a concurrent write replaces the string (rule 84).
    const bool replaces =
        writer->second.changes_in_place && (other.adds_value || other.clears) && other.drops_layers;
    return ((other.fence || replaces) && !writer->second.update->seen.contains(one.first)) ||
           ((other.adds_value || other.clears) && other.may_know.contains(dot));
  });
}

bool FenceOracle::follows_all_clears(const Dot& dot) const {
  const auto writer = entries_.find(dot);
  return writer != entries_.end() && writer->second.holds() &&
         std::ranges::all_of(entries_, [&](const auto& one) {
           return !one.second.clears || writer->second.update->seen.contains(one.first);
         });
}

}  // namespace atolldb::sim
