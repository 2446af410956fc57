// The short paths of a plain SET and a plain increment. They leave the same log records, rows and state as
// Partition::merge().

#include "crdt/types/strings/plain_set.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

// Whether an update of the key needs no new promise or epoch, and has no conflict to end.
bool Partition::takes_plain(const Epoch& epoch, KeyView key) const {
  return promised() == epoch && entered_epoch() == epoch && pending().empty() &&
         !conflicts_.is_watched(key) && node_.store.has_room() && !held_.damaged.contains(id);
}

// A fresh update cannot cause a conflict either.
bool Partition::may_enter_plain(const Epoch& epoch, const crdt::PlainHead& head, crdt::Hlc stamp) const {
  return takes_plain(epoch, head.key) && is_fresh(head.dot, epoch, stamp);
}

void Partition::log_plain(const Epoch& epoch, const crdt::PlainHead& head, const Entry& entry,
                          crdt::PlainRow&& row) {
  storage::Batch batch;
  batch.records.emplace_back().reserve(kRecordFixedBytes + entry.request_id.size() + entry.delta.size());
  encode(DeltaRecord{id, epoch, entry.stamp, entry.request_id, entry.delta}, batch.records.back());
  const auto bytes = static_cast<uint32_t>(batch.records.back().size());
  held_.rows.write(std::move(row), head.key.database() != 0, batch);
  raise_stamp(entry.stamp);
  remember_id(entry.request_id, head.dot, batch);
  dirty_ = true;
  if (coordinator_ == nullptr)
    settling_.enter_unindexed(head.dot, head.key, entry.stamp);
  else
    settling_.enter(head.dot, head.key, entry.stamp);
  const storage::LogPosition at = journal_.commit(std::move(batch));
  logged_stamp_ = std::max(logged_stamp_, entry.stamp);
  outbox_.add({head.dot, at, bytes, false, 0});
  entered_.note(at);
}

std::optional<Partition::PlainSet> Partition::set_plain(const Epoch& epoch, const crdt::PlainHead& head,
                                                        BytesView value, crdt::Hlc stamp) {
  if (!may_enter_plain(epoch, head, stamp) || prune_journalled(head.key) != nullptr ||
      !secure_space(value.size()))
    return std::nullopt;
  auto at = crdt::strings::plain_place(data_, head.key);
  if (!at || held_.damaged.contains(id)) return std::nullopt;
  PlainSet out{{}, at->before};
  crdt::PlainRow row;
  out.delta = crdt::strings::set_plain(data_, std::move(*at), head.key, value, head.dot, stamp,
                                       node_.dot_form(), row);
  log_plain(epoch, head, {stamp, {}, out.delta}, std::move(row));
  return out;
}

std::optional<Dot> Partition::merge_plain_set(const Epoch& epoch, const Entry& entry,
                                              const std::optional<crdt::Digest>& before) {
  const auto delta = crdt::strings::read_plain(entry.delta);
  if (!delta) return std::nullopt;
  const crdt::PlainHead head{delta->key, delta->dot};
  if (!may_enter_plain(epoch, head, entry.stamp) || !secure_space(entry.delta.size())) return std::nullopt;
  auto at = crdt::strings::plain_place(data_, *delta, before);
  if (!at || held_.damaged.contains(id)) return std::nullopt;
  log_plain(epoch, head, entry, crdt::strings::enter_plain(data_, std::move(*at), delta->live, head.dot));
  return head.dot;
}

std::optional<Partition::PlainAdd> Partition::add_plain(const Epoch& epoch, const crdt::PlainHead& head,
                                                        int64_t amount, crdt::Hlc stamp,
                                                        BytesView request_id) {
  if (!may_enter_plain(epoch, head, stamp) || prune_journalled(head.key) != nullptr) return std::nullopt;
  PlainAdd out;
  auto add = crdt::counters::prepare_plain(data_, head, amount, out.sum);
  if (!add || held_.damaged.contains(id)) return std::nullopt;
  out.delta = crdt::counters::encode(*add);
  log_plain(epoch, head, {stamp, request_id, out.delta}, crdt::counters::enter_plain(data_, std::move(*add)));
  return out;
}

// An increment that continues a live total cannot cause a conflict, whatever it has seen: a value that hides
// the increment has hidden the total before. Most increments of other regions are of this kind.
std::optional<crdt::counters::PlainAdd> Partition::prepare_plain_add(const Epoch& epoch,
                                                                     const Entry& entry) const {
  if (entry.epoch != Epoch{} || entry.verdict != Verdict::none || !entry.sum_before.empty())
    return std::nullopt;
  auto add = crdt::counters::prepare_plain(data_, entry.delta);
  if (add && (!takes_plain(epoch, add->head.key) ||
              (add->after_add == 0 && !is_fresh(add->head.dot, epoch, entry.stamp))))
    add.reset();
  return add;
}

Dot Partition::merge_plain_add(const Epoch& epoch, const Entry& entry, crdt::counters::PlainAdd&& add) {
  const crdt::PlainHead head = add.head;
  log_plain(epoch, head, entry, crdt::counters::enter_plain(data_, std::move(add)));
  return head.dot;
}

}  // namespace atolldb::region
