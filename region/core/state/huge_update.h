#pragma once
// The log, the followers' frames, a checkpoint and the frames for other regions each need copies of an
// update. For the node's latest *huge* update, this class makes them take turns in that order, so that about
// three copies exist at a time (rule 91 of docs/internals/replication.md). Work owns the object.
//
// Invariant: nothing waits for longer than kPatience, and only memory depends on the order.

#include "crdt/base/time.h"
#include "crdt/causality/dot_set.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class HugeUpdate {
 public:
  struct Logged {
    PartitionId partition{};
    Dot dot;
    storage::LogPosition at;
  };

  void note_logged(Instant now, const Logged& update) {
    update_ = update;
    until_ = now + kPatience;
    is_in_checkpoint_ = false;
  }
  void note_checkpoint_begun() { is_in_checkpoint_ = true; }
  void note_checkpoint_done() {
    if (is_in_checkpoint_) until_ = Instant{INT64_MIN};
  }

  // Returns the update until a checkpoint has it, and nullptr afterwards.
  const Logged* find(Instant now) const { return now < until_ ? &update_ : nullptr; }

 private:
  static constexpr Duration kPatience = Duration::seconds(20);

  Logged update_;
  Instant until_{INT64_MIN};
  bool is_in_checkpoint_ = false;
};

}  // namespace atolldb::region
