// The fast path of the items of collections (crdt/types/plain_items.h).

#include "crdt/types/plain_items.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

// An update that this process has lost in a reset may still return, and change any key.
bool Partition::may_name_rows(const Actor& own) const {
  const uint64_t forgotten = last_forgotten_.front().counter;
  const crdt::DotSet::Entry* known = forgotten != 0 ? data_.clock().find(own) : nullptr;
  return forgotten <= (known != nullptr ? known->base : 0);
}

Bytes Partition::describe_items(const Epoch& epoch, const crdt::Delta& delta, crdt::Hlc stamp) const {
  const auto is_barred = [&](KeyView key) { return !takes_plain(epoch, key); };
  if ((delta.more.empty() && !crdt::PlainItems::are_plain(delta.parts)) ||
      delta.rows() > node_.clears.merged_at_once_max || !node_.compatibility.allows(Feature::found_items) ||
      !is_fresh(delta.dot(), epoch, stamp) || !may_name_rows(delta.dot().actor) || delta.any_key(is_barred))
    return {};
  return crdt::PlainItems::describe(data_, delta);
}

// Merges a committed write without decoding it, and leaves its rows to be drained. Returns false if the write
// has to take the general path, as it must for keyspace notifications and the change feed.
bool Partition::enter_items(const Dot& dot, BytesView update, BytesView found_items) {
  if (work_.key_observer != nullptr || changes.is_on() ||
      !crdt::PlainItems::try_apply(data_, update, {found_items, dot.actor == node_.actor()}))
    return false;
  if (!held_.damaged.contains(id)) return true;
  storage::Batch dropped;  // The partition will be reset.
  held_.rows.drain(dropped);
  return false;
}

Merged Partition::merge(const Epoch& epoch, const Entry& entry, const PlainArrival& items) {
  if (work_.key_observer != nullptr || changes.is_on() || entry.delta.size() >= LargeUpdates::kBytesMin ||
      !secure_space(entry.delta.size()))
    return Merged::not_ready;
  const crdt::ItemsArrival arrival =
      crdt::PlainItems::try_apply_arrival(data_, entry.delta, node_.clears.merged_at_once_max);
  if (arrival == crdt::ItemsArrival::not_plain) return Merged::not_ready;
  storage::Batch& batch = journal_.reused_batch();
  // Without parts, the index checks only the key as a whole.
  if (arrival == crdt::ItemsArrival::merged_unchecked) index_merged({Key(items.head.key), {}}, false, batch);
  held_.rows.drain(batch);
  if (held_.damaged.contains(id)) {
    batch = {};  // The partition will be reset.
    return Merged::damaged;
  }
  log_plain(epoch, items.head, entry, std::nullopt);
  return Merged::merged;
}

}  // namespace atolldb::region
