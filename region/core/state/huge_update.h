#pragma once
// The frame for each follower, a checkpoint and the frames for other regions each need a copy of an update.
// For the node's latest *huge* update, this class makes them take turns in that order, after the log has
// written the update (rule 91 of docs/internals/replication.md). Work owns the object.
//
// Invariant: nothing waits for longer than kPatience, and only memory depends on the order.

#include <algorithm>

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

  // `size` is the update's size in units of ClearSteps::huge_bytes_min.
  void note_logged(Instant now, const Logged& update, size_t size) {
    update_ = update;
    until_ = now + kPatience;
    turns_until_ = now + std::min(kTurnsMax, kTurnsOfUnit * static_cast<int64_t>(size));
    is_in_checkpoint_ = is_being_sent_ = false;
  }
  void note_being_sent(bool is_being_sent) { is_being_sent_ = is_being_sent; }
  // A slow commit must not use up the time for which the other regions await this checkpoint.
  void note_checkpoint_begun(Instant now) {
    if (now < until_) until_ = now + kPatience;
    is_in_checkpoint_ = true;
  }
  void note_checkpoint_done() {
    if (is_in_checkpoint_) until_ = Instant{INT64_MIN};
  }

  // Returns the update until a checkpoint has it, and nullptr afterwards.
  const Logged* find(Instant now) const { return now < until_ ? &update_ : nullptr; }
  // Returns whether followers are still getting the update one after the other.
  bool followers_take_turns(Instant now) const { return is_being_sent_ && now < turns_until_; }

 private:
  static constexpr Duration kPatience = Duration::seconds(20);
  // A follower that has stalled delays the commit until the turns end.
  static constexpr Duration kTurnsOfUnit = Duration::millis(500), kTurnsMax = Duration::seconds(8);

  Logged update_;
  Instant until_{INT64_MIN}, turns_until_{INT64_MIN};
  bool is_in_checkpoint_ = false, is_being_sent_ = false;
};

}  // namespace atolldb::region
