#include "region/core/commit/committer.h"

#include <algorithm>
#include <utility>

#include "crdt/replica/extent_layers.h"
#include "region/core/state/key_observer.h"

namespace atolldb::region {

namespace {
template <typename Visit>
void each_changed_key(const Update& update, const Visit& visit) {
  const auto* delta = std::get_if<const crdt::Delta*>(&update.effect);
  if (delta == nullptr || (*delta)->more.empty()) return visit(update.key);
  for (const auto& [key, parts] : (*delta)->sections())
    if (!parts.empty() || (*delta)->omitted > 0) visit(key);
}

// Unlike a watch, a cached key can be registered while a draft has already changed it, so every update
// counts.
[[gnu::noinline]] void invalidate_caches(const Term& term, const Update& update,
                                         std::span<PendingAnswer> answers) {
  const auto* delta = std::get_if<const crdt::Delta*>(&update.effect);
  if (delta != nullptr && (*delta)->fold && (*delta)->parts.empty()) return;
  TrackedKeys& tracked = term.work.tracked;
  const PartitionId partition = term.partition.id;
  const uint64_t writer = answers.size() == 1 ? tracked.next_writer(partition) : 0;
  each_changed_key(update, [&](KeyView key) { tracked.note_change(partition, key, writer); });
  for (PendingAnswer& answer : answers)
    if (answer.session && !answer.to.weak)
      answer.response.token =
          tracked.mark_for(partition, answer.to.token != 0 ? answer.to.via : term.node.self, writer);
}
}  // namespace

Merged Committer::commit(const Update& update, std::span<PendingAnswer> answers) {
  Partition& partition = term_.partition;
  Work& work = term_.work;
  const Merged merged = std::visit(
      [&](auto* effect) { return partition.merge(term_.epoch, update.entry, *effect); }, update.effect);
  if (merged != Merged::merged) return merged;
  if (term_.node.has_other_regions()) partition.backlog.keep_newest(update.entry);
  const auto* delta = std::get_if<const crdt::Delta*>(&update.effect);
  const bool is_change =
      delta == nullptr || !(*delta)->more.empty() || !crdt::only_tidies_layers((*delta)->parts);
  each_changed_key(update, [&](KeyView key) {
    if (update.ends_watches && is_change) work.watches.note_change(key, term_.now());
    // A conditional write adds no items until it is committed and applied, so it wakes blocked clients later.
    if (!update.entry.pending()) work.awaited.note_change(key);
  });
  if (!work.tracked.empty() && is_change) invalidate_caches(term_, update, answers);
  // The node streams only count up to W, and a fold has more dots than its number could stand for.
  const auto has_own_quorum = [](const PendingAnswer& answer) { return answer.copies > 0 || answer.to.weak; };
  const bool may_stream = std::ranges::none_of(answers, has_own_quorum) &&
                          (delta == nullptr || (!(*delta)->fold && !replicator_.awaits_own_log(update.dot)));
  if (!replicator_.send_newest(update.dot, update.entry, update.hints, may_stream))
    work.effects.logged(term_.node.store.log_end(), partition.id, update.dot);
  for (PendingAnswer& answer : answers) {
    answer.own = answer.dot = update.dot;
    answer.stamp = update.entry.stamp;
    if (!answer.to.weak || !weak_.answer_update(answer)) pending_.add(std::move(answer));
  }
  if (work.key_observer != nullptr && !update.writes.empty())
    work.key_observer->after_writes(partition, update.dot, update.writes);
  return merged;
}

}  // namespace atolldb::region
