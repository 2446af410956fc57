#include "region/core/replica/last_changes.h"

#include <utility>

#include "crdt/base/canary.h"
#include "crdt/encoding/digest.h"

namespace atolldb::region {

namespace {
uint64_t hash_for_stamps(KeyView key) {
  const auto database = static_cast<char>(key.database());
  return crdt::hash_of(key.bytes(), {&database, 1}).low;
}
}  // namespace

crdt::Hlc LastChanges::look_up(KeyView key) const {
  if (canary("read_takes_partition_stamp")) return kUnknown;
  return std::max(floor_, table_.of(hash_for_stamps(key)));
}

void LastChanges::store(KeyView key, crdt::Hlc stamp) {
  table_.raise(hash_for_stamps(key), stamp, node_.host.key_stamp_slots);
}

void LastChanges::note(const crdt::Delta& delta, crdt::Hlc stamp) {
  if (canary("only_plain_writes_are_changes")) return;
  for (const auto& section : delta.sections()) note(section.key, stamp);
}

// An update of an earlier epoch may have a higher timestamp at the coordinator than here, if the coordinator
// has admitted the update late. At a read point, the coordinator has all updates that are applied here.
void LastChanges::adopt_floor(const Epoch& epoch, crdt::Hlc floor) {
  if (std::exchange(adopted_in_, epoch) != epoch && !canary("follower_has_no_floor")) raise_floor(floor);
}

void LastChanges::forget_floor() {
  if (!canary("follower_floor_outlasts_sync")) adopted_in_ = {};
}

}  // namespace atolldb::region
