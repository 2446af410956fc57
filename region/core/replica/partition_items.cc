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

}  // namespace atolldb::region
