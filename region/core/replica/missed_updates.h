#pragma once
// Updates that this node's replicas received and could not merge, because there was no room or a predecessor
// was missing. The sender waits for an acknowledgement, and so may clients that wait for W acknowledgements.
// The sender is therefore asked to resend the updates as soon as they can be merged.

#include <map>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "region/core/replica/partition.h"
#include "region/core/state/outgoing.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class MissedUpdates {
 public:
  struct Missed {
    Epoch epoch;  // the epoch of the coordinator that sent the update
    Dot dot;
    bool carried_out = false;  // The conditional write is logged here, and only remains to be applied.
  };

  MissedUpdates(const storage::Store& store, Outgoing& out, const Now& now)
      : store_(store), out_(out), now_(now) {}

  // Records an update that was dropped because the store had no room.
  void dropped(const Partition& partition, const Missed& what);
  // Records an update whose predecessor is missing: it was lost, or is a conditional write not yet applied.
  void out_of_order(const Partition& partition, const Missed& what);
  // Records that an update was merged. On a full disk, that shows that deletes are still arriving.
  void note_taken() { taken_ = true; }

  // Requests the missed updates if the store has room. It is called after anything that may have made room.
  void ask_where_there_is_room();
  // Repeats the partition's request at once, after the merge of a large update has stopped blocking a key.
  void ask_again(PartitionId id);
  // Repeats the requests that have had no effect. It is called in each tick.
  void repeat(Duration distance = {});
  // Requests the missed updates although the disk is full, as deletes still fit. It is called once a second.
  void ask_for_removes();
  bool none() const { return missed_.empty() && asked_.empty(); }

 private:
  // A partition's first missed update. The sender resends everything from that update on.
  struct First {
    const Partition* partition = nullptr;
    Missed what;
    Instant asked;  // the time of the last request; `asks` counts the requests
    uint32_t asks = 0;
  };
  static bool is_missing(const First& first);
  // Returns the update that this coordinator was asked to resend, or nullptr if none is outstanding.
  const First* on_its_way(const Partition& partition, const Epoch& epoch) const;
  void ask_for_all();
  void ask(First& first);

  const storage::Store& store_;
  Outgoing& out_;
  const Now& now_;
  std::map<PartitionId, First> missed_, asked_;
  bool taken_ = false;                             // An update was merged since the last ask_for_removes().
  Duration removes_every_ = Duration::seconds(1);  // the time between requests while the disk is full
  Instant removes_asked_;
};

}  // namespace atolldb::region
