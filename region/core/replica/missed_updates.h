#pragma once
// Updates that replicas here were sent and could not take: there was no room, or what they have to come
// behind was not there. Who has sent them waits for an acknowledgement, and with it whoever waits for W of
// them. So the sender is asked for them again, as soon as they would be taken.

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
    Epoch epoch;  // of the coordinator that has sent it
    Dot dot;
    bool carried_out = false;  // it waits here, and its verdict is to be carried out
  };

  MissedUpdates(const storage::Store& store, Outgoing& out, const Now& now)
      : store_(store), out_(out), now_(now) {}

  // There was no room for it.
  void dropped(const Partition& partition, const Missed& what);
  // A frame before it was lost, or the word that a verdict is committed is on its way.
  void out_of_order(const Partition& partition, const Missed& what);
  // An update has entered: on a full disk, a remove.
  void note_taken() { taken_ = true; }

  // After anything that may have made room.
  void ask_where_there_is_room();
  // The partition's half-merged key takes updates again.
  void ask_again(PartitionId id);
  // With each tick.
  void repeat();
  // Once a second, on a full disk.
  void ask_for_removes();
  bool none() const { return missed_.empty() && asked_.empty(); }

 private:
  // The first of a partition: all from it on is sent again.
  struct First {
    const Partition* partition = nullptr;
    Missed what;
    Instant asked;  // when last, and how often
    uint32_t asks = 0;
  };
  static bool is_missing(const First& first);
  // The first update that this coordinator was asked for, if it has not come yet; else nullptr.
  const First* on_its_way(const Partition& partition, const Epoch& epoch) const;
  void ask_for_all();
  void ask(First& first);

  const storage::Store& store_;
  Outgoing& out_;
  const Now& now_;
  std::map<PartitionId, First> missed_, asked_;
  bool taken_ = false;                             // since removes were last asked for
  Duration removes_every_ = Duration::seconds(1);  // as long as there is no room
  Instant removes_asked_;
};

}  // namespace atolldb::region
