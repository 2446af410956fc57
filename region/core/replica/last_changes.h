#pragma once
// Knows when each key of a partition has last changed (docs/internals/replication.md, rule 110). A read gives
// that timestamp to its session, so a session that reads old values needs only old watermarks. Partition owns
// this object.
//
// Invariant: every watermark at or above of(key) covers all updates of the key that this replica can show.
// An update that the present coordinator has admitted is noted under its key. The *floor* stands for all
// other updates, such as those from before an election or from a sync. A coordinator raises its floor itself.
// A follower has the invariant only after adopt_floor(), and until the next forget_floor().

#include <algorithm>

#include "crdt/base/key.h"
#include "crdt/deltas/delta.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class LastChanges {
 public:
  // This stands for the last change of keys that are not known.
  static constexpr crdt::Hlc kUnknown{UINT64_MAX};

  LastChanges(const NodeState& node, KeyStamps& table) : node_(node), table_(table) {}

  // The result may belong to an uncommitted update, or to another key. It is therefore only an upper limit
  // for the timestamp of a read.
  crdt::Hlc of(KeyView key) const { return uses_table() ? look_up(key) : kUnknown; }

  void note(KeyView key, crdt::Hlc stamp) { uses_table() ? store(key, stamp) : raise_floor(stamp); }
  void note(const crdt::Delta& delta, crdt::Hlc stamp);
  void raise_floor(crdt::Hlc stamp) { floor_ = std::max(floor_, stamp); }

  // Requires: this follower is at a read point of `epoch` (rule 73) whose timestamp is at most `floor`.
  void adopt_floor(const Epoch& epoch, crdt::Hlc floor);
  // Records that this follower has got updates without the timestamps that its coordinator gives them.
  void forget_floor();

 private:
  // No session can move in a cluster of one region, so its writes are spared the table.
  bool uses_table() const {
    return node_.has_other_regions() && node_.compatibility.allows(Feature::node_watermarks);
  }
  crdt::Hlc look_up(KeyView key) const;
  void store(KeyView key, crdt::Hlc stamp);

  const NodeState& node_;
  KeyStamps& table_;
  crdt::Hlc floor_;
  Epoch adopted_in_;
};

}  // namespace atolldb::region
