#include "region/core/coordinator/incoming_updates.h"

#include "crdt/base/canary.h"
#include "region/core/replica/late_increments.h"
#include "region/core/replica/transaction_record.h"

namespace atolldb::region {

namespace {
// The cleanup of other regions is no use of a key.
void note_uses(Partition& partition, const Update& update) {
  const auto* delta = std::get_if<const crdt::Delta*>(&update.effect);
  if (delta == nullptr) return partition.note_use(update.key);
  if (crdt::only_removes(**delta) && !update.entry.pending()) return;
  for (const auto& [key, parts] : (*delta)->sections()) partition.note_use(key);
}
}  // namespace

Merged IncomingUpdates::commit(Update&& update) {
  update.ends_watches = !canary("watch_misses_arrivals");
  if (!term_.node.topology.databases.empty() && !canary("cache_ignores_arrivals"))
    note_uses(term_.partition, update);
  const Merged merged = committer_.commit(update);
  if (merged == Merged::merged && !update.entry.pending()) {
    const auto* delta = std::get_if<const crdt::Delta*>(&update.effect);
    const bool is_stepped = delta != nullptr && (*delta)->rows() > term_.node.clears.merged_at_once_max &&
                            !canary("stepped_arrivals_pile_up");
    arrivals_.add(term_.now(), update.dot, update.entry.delta.size(), is_stepped);
    term_.work.disk_shares.spend(term_.node, DiskShares::Use::stream, update.entry.delta.size());
  }
  return merged;
}

// Merges an increment, a SET or plain items without decoding the update. Returns Merged::not_ready if the
// update needs the general path, as it does while a transaction is using its key.
Merged IncomingUpdates::try_fast_paths(const Entry& entry) {
  if (entry.epoch == kLoneEpoch) return Merged::not_ready;
  Partition& partition = term_.partition;
  Entry in = entry;
  in.epoch = {};
  const auto commit_plain = [&](auto& plain, const SetHints& hints) {
    if (waits_.locks().concerns_arrival(plain.head.key)) return Merged::not_ready;
    in.stamp = term_.next_stamp();
    return commit({plain.head.key, plain.head.dot, in, &plain, true, hints});
  };
  if (auto add = partition.prepare_add(term_.epoch, in)) return commit_plain(*add, {});
  const auto arrival = partition.prepare_arrival(term_.epoch, in);
  if (!arrival) return Merged::not_ready;
  auto set = partition.prepare_arriving_set(in, std::nullopt);
  if (!set) return commit_plain(*arrival, {});
  if (!set->may_name_row) return commit_plain(*set, {});
  return commit_plain(*set, {.over = set->place.before ? Append::Over::string : Append::Over::nothing,
                             .replaced = set->place.before.value_or(crdt::RowDigest())});
}

// A large update takes long to decode, and may be offered again and again. Returns the result of enter(), if
// that result is certain without the update's rows.
std::optional<bool> IncomingUpdates::judge_without_decoding(const Entry& entry) const {
  if (entry.delta.size() < LargeUpdates::kBytesMin) return std::nullopt;
  const auto head = crdt::decode_head(entry.delta);
  if (!head) return std::nullopt;
  if (term_.partition.data().clock().contains(head->dot)) return true;
  const storage::Store& store = term_.node.store;
  const bool may_find_room = head->dot == too_large_for_disk_ ? store.has_room() : store.has_reserve();
  return may_find_room ? std::nullopt : std::optional(false);
}

bool IncomingUpdates::enter(const Entry& entry) {
  Partition& partition = term_.partition;
  has_deferred_ = false;
  if (!term_.may_enter()) return false;
  if (const Merged fast = try_fast_paths(entry); fast != Merged::not_ready) return fast == Merged::merged;
  if (const std::optional<bool> certain = judge_without_decoding(entry)) return *certain;
  has_deferred_ = partition.awaits_steps(entry.delta) && !entry.pending();
  if (has_deferred_) return false;
  auto delta = partition.decode(entry.delta);
  // An update that cannot be decoded is dropped, because a retry would not help. The sender's log says why.
  if (!delta) return true;
  // A sync's updates do not wait for transactions, whose buffered writes are dropped when the sync has ended.
  // With slots, the sender's later updates would all wait for a dropped update (rule 48).
  const bool is_ordered = term_.node.topology.placement.by_slots;
  if (!partition.staging.is_merging() && waits_.locks().defers_arrival(*delta)) {
    has_deferred_ =
        is_ordered || !waits_.locks().is_in_transaction(delta->key) || waits_.is_in_script(delta->key);
    return false;
  }
  has_deferred_ = partition.data().has_half_merged_key(*delta);
  if (has_deferred_) return false;
  // A cut of the feed must not show a removal without its prerequisites, or a late part of a transaction.
  const bool is_part = (crdt::has_prerequisites(entry.delta) && !canary("cut_ignores_arrivals")) ||
                       carries_own_record(term_.node, *delta);
  has_deferred_ =
      is_part && waits_.blocks_writes() && !partition.staging.is_merging() && !canary("arrival_passes_hold");
  if (has_deferred_) return false;
  Entry in = entry;
  in.stamp = term_.next_stamp();
  in.epoch = in.verdict == Verdict::none ? Epoch{} : term_.epoch;
  // A hint may carry this process's own weak write, made before the process erased its copy of the partition.
  if (entry.epoch == kLoneEpoch && term_.epoch.made(delta->dot())) in.epoch = kLoneEpoch;
  if (entry.pending()) {
    if (partition.conditional.waits(delta->dot())) return true;
    term_.verdicts.judge_late(in, *delta);
  }
  if (is_part) cuts_.begin_part(in.stamp);
  const Merged merged = commit({delta->key, delta->dot(), in, &*delta});
  if (merged == Merged::merged && entry.pending() && in.verdict == Verdict::superseded)
    ++term_.work.counted.superseded;
  if (merged == Merged::merged && delta->fold) unsynced_floors_[delta->dot()] = delta->fold->floors;
  if (merged == Merged::no_room && entry.delta.size() >= LargeUpdates::kBytesMin &&
      !crdt::only_removes(*delta))
    too_large_for_disk_ = delta->dot();
  has_deferred_ = is_ordered && merged == Merged::no_room;
  return merged == Merged::merged || merged == Merged::known || merged == Merged::broken;
}

// -- Hints

// A hint with an epoch other than kLoneEpoch is a filler: it replaces an update that its replica has dropped
// or changed (rule 41). If any replica had the original, two different updates would share a dot. A filler is
// therefore admitted only when all replicas have reported their updates in a promise.
void IncomingUpdates::take_hint(const Entry& hint) {
  const auto head = crdt::decode_head(hint.delta);
  if (!head || term_.partition.data().clock().contains(head->dot)) return;
  const bool may_fill = term_.epoch >= hint.epoch && !term_.partition.conditional.waits(head->dot) &&
                        (term_.quorum.has_all_promises() || canary("filler_by_some"));
  if (hint.epoch != kLoneEpoch && !may_fill) return;
  if (hint.weak()) return take_increment(hint);
  enter(Entry{{}, hint.request_id, hint.delta, kLoneEpoch});
}

// Admits a hinted increment. If its running total includes earlier increments that were deleted, a baseline
// is added to cancel them (rule 41). Replicas may end up with the increment with or without that baseline.
// They still agree, provided that the delete is committed.
void IncomingUpdates::take_increment(const Entry& hint) {
  Partition& partition = term_.partition;
  auto delta = crdt::decode_update(hint.delta);
  if (!delta || !partition.data().ready(*delta) || partition.staging.is_merging() ||
      partition.data().is_half_merged(delta->key))
    return;
  auto increment = LateIncrement::of(*delta);
  Bytes changed;
  if (increment && increment->contains_deleted(partition.data()) && !canary("late_total_whole")) {
    if (partition.commits.uncommitted_of(delta->key) != nullptr || !partition.commits.bulk().empty()) return;
    increment->exclude_earlier(hint.sum_before);
    changed = crdt::encode(*delta, term_.node.compatibility.dot_form());
  }
  if (term_.is_damaged()) return;
  enter(Entry{{}, hint.request_id, changed.empty() ? hint.delta : BytesView(changed), kLoneEpoch});
}

std::optional<HandedOff> IncomingUpdates::take_hints(const Handoff& m) {
  if (!term_.active || !term_.quorum.reaches()) return std::nullopt;
  for (const Entry& hint : m.entries) take_hint(hint);
  if (m.dots.empty()) return std::nullopt;
  const Partition& partition = term_.partition;
  HandedOff out{partition.id, m.dots, crdt::minus(m.dots, partition.data().clock())};
  out.done.intersect(canary("hint_dropped_early") ? partition.data().clock() : partition.commits.committed());
  // A region that is being removed skips the wait for extra copies, which a dead replica would make endless.
  if (m.copies <= term_.quorum.members().w() || !term_.node.region_serves()) return out;
  term_.note_need_of_all();
  crdt::DotSet copied;
  out.done.each([&](const Dot& dot) {
    if (term_.quorum.has_copies(dot, m.copies)) copied.insert(dot);
    return true;
  });
  out.done = std::move(copied);
  return out;
}

}  // namespace atolldb::region
