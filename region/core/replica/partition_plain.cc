// The fast paths of a simple SET and a simple increment. They leave the same log records, rows and state as
// the general Partition::merge().

#include "region/core/replica/partition.h"

namespace atolldb::region {

// Returns whether the fast path is open: the epoch is already promised and serving, and the key has no
// conflict that an update could end. An update that passes is_fresh() cannot cause a conflict either.
bool Partition::takes_plain(const Epoch& epoch, KeyView key) const {
  return promised() == epoch && epochs.entered() == epoch && !conditional.waits_for(key) &&
         !conflicts.is_watched(key) && node_.store.has_room() && !held_.damaged.contains(id);
}

void Partition::log_plain(const Epoch& epoch, const crdt::PlainHead& head, const Entry& entry,
                          crdt::PlainRow&& row) {
  storage::Batch batch;
  batch.records.emplace_back().reserve(kRecordFixedBytes + entry.request_id.size() + entry.delta.size());
  encode(DeltaRecord{id, epoch, entry.stamp, entry.request_id, entry.delta}, batch.records.back());
  const auto bytes = static_cast<uint32_t>(batch.records.back().size());
  held_.rows.write(std::move(row), batch);
  raise_stamp(entry.stamp);
  request_ids.remember(entry.request_id, head.dot, batch);
  dirty_ = true;
  if (coordinator_ == nullptr)
    commits.enter_unindexed(head.dot, head.key, entry.stamp);
  else
    commits.enter(head.dot, head.key, entry.stamp);
  const storage::LogPosition at = journal_.commit(std::move(batch));
  logged_stamp_ = std::max(logged_stamp_, entry.stamp);
  backlog.add({head.dot, at, bytes, false, 0});
  entered_deltas.note(at);
}

std::optional<PlainSet> Partition::prepare_set(const Epoch& epoch, const crdt::PlainHead& head,
                                               BytesView value, crdt::Hlc stamp, Bytes& delta) {
  if (!takes_plain(epoch, head.key) || !is_fresh(head.dot, epoch, stamp) ||
      backlog.prune_journalled(head.key) != nullptr || !secure_space(value.size()))
    return std::nullopt;
  auto place = crdt::strings::plain_place(data_, head.key);
  if (!place || held_.damaged.contains(id)) return std::nullopt;
  const BytesView live =
      crdt::strings::encode_plain(data_, head, value, stamp, node_.compatibility.dot_form(), delta);
  return PlainSet{head, std::move(*place), live};
}

std::optional<PlainSet> Partition::prepare_set(const Epoch& epoch, const Entry& entry,
                                               const std::optional<crdt::Digest>& before) {
  const auto delta = crdt::strings::read_plain(entry.delta);
  if (!delta || !takes_plain(epoch, delta->key) || !is_fresh(delta->dot, epoch, entry.stamp) ||
      !secure_space(entry.delta.size()))
    return std::nullopt;
  auto place = crdt::strings::plain_place(data_, *delta, before);
  if (!place || held_.damaged.contains(id)) return std::nullopt;
  return PlainSet{{delta->key, delta->dot}, std::move(*place), delta->live};
}

std::optional<crdt::counters::PlainAdd> Partition::prepare_add(const Epoch& epoch,
                                                               const crdt::PlainHead& head, int64_t amount,
                                                               crdt::Hlc stamp, int64_t& sum) {
  if (!takes_plain(epoch, head.key) || !is_fresh(head.dot, epoch, stamp) ||
      backlog.prune_journalled(head.key) != nullptr)
    return std::nullopt;
  auto add = crdt::counters::prepare_plain(data_, head, amount, sum);
  if (held_.damaged.contains(id)) add.reset();
  return add;
}

// An increment that adds to an existing running total cannot cause a new conflict: any value that hides the
// increment already hid the total. Most increments from other regions are of this kind.
std::optional<crdt::counters::PlainAdd> Partition::prepare_add(const Epoch& epoch, const Entry& entry) const {
  if (entry.epoch != Epoch{} || entry.verdict != Verdict::none || !entry.sum_before.empty())
    return std::nullopt;
  auto add = crdt::counters::prepare_plain(data_, entry.delta);
  if (add && (!takes_plain(epoch, add->head.key) ||
              (add->after_add == 0 && !is_fresh(add->head.dot, epoch, entry.stamp))))
    add.reset();
  return add;
}

// Applies a committed conditional write that only adds to an existing running total. Returns false, and
// changes nothing, if the write has to take the general path.
bool Partition::carry_out_plain(ConditionalWrites::Place at) {
  const Dot dot = at->first;
  const ConditionalWrites::Pending& write = at->second;
  if (write.verdict == Verdict::superseded || write.judged != epochs.entered() || write.logged_early)
    return false;
  auto add = crdt::counters::prepare_plain(data_, write.delta);
  if (!add || add->after_add == 0 || conflicts.is_watched(write.key) || !node_.store.has_room() ||
      held_.damaged.contains(id) || !backlog.dots().contains(dot) ||
      backlog.newest({dot.actor, add->after_add}, write.at) > write.at)
    return false;
  storage::Batch batch;
  batch.records.push_back(to_bytes(VerdictRecord{id, dot}));
  held_.rows.write(crdt::counters::enter_plain(data_, std::move(*add)), batch);
  request_ids.remember(write.receipts, dot, batch);
  entered_deltas.note(write.at);
  conditional.remove(at);
  conditional.note_carried_out(dot, journal_.commit(std::move(batch)));
  dirty_ = true;
  return true;
}

Merged Partition::merge(const Epoch& epoch, const Entry& entry, PlainSet& set) {
  log_plain(epoch, set.head, entry,
            crdt::strings::enter_plain(data_, std::move(set.place), set.live, set.head.dot));
  return Merged::merged;
}

Merged Partition::merge(const Epoch& epoch, const Entry& entry, crdt::counters::PlainAdd& add) {
  const crdt::PlainHead head = add.head;
  log_plain(epoch, head, entry, crdt::counters::enter_plain(data_, std::move(add)));
  return Merged::merged;
}

}  // namespace atolldb::region
