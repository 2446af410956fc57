#pragma once
// Tells a reader of all partitions when its copy holds only whole transactions, and brings that state about,
// without I/O (rule 118 of docs/internals/replication.md).
//
// Ordinary pages suffice while transactions across groups are rare. Otherwise the reader makes a *round*: it
// asks all partitions for the same cut, which lies a little ahead, and leaves each partition alone once it
// has answered.

#include <optional>
#include <vector>

#include "crdt/base/time.h"
#include "region/services/feed/changes.h"

namespace atolldb::region {

class CutRounds {
 public:
  // The readers of the partitions are numbered from 0 on.
  explicit CutRounds(size_t readers) : readers_(readers) {}

  // Returns whether the latest complete pages of all partitions hold each transaction whole or not at all.
  bool is_whole() const;
  // From now on, one round follows the other, even while ordinary pages hold whole transactions.
  void demand_rounds() { is_demanded_ = true; }
  // Returns whether all partitions have answered the present round, and their pages are whole.
  bool has_cut() const { return is_round_answered() && is_whole(); }
  // Ends and begins rounds. The owner calls this after it has used is_whole(), and before its next requests.
  // Returns true if a round has begun or ended. All readers are due when a round begins.
  bool advance(Instant now);
  // Returns the cut for the next requests, which is zero outside a round.
  crdt::Hlc cut() const { return cut_; }
  // Returns whether the reader must send no request until the round ends.
  bool is_paused(size_t reader) const { return cut_ != crdt::Hlc{} && readers_[reader].answered == cut_; }

  // The reader has had a complete page, as the last page of the response to a request with the cut `asked`.
  void note_complete(size_t reader, crdt::Hlc asked, const CutState& state, Instant now);
  // The reader has no complete page to count on.
  void note_reset(size_t reader) { readers_[reader] = {}; }

 private:
  struct Reader {
    std::optional<CutState> state;
    crdt::Hlc answered;
    Instant heard;
  };

  crdt::Hlc latest() const;
  bool is_round_answered() const;
  void begin_round(Instant now);

  std::vector<Reader> readers_;
  crdt::Hlc cut_, latest_before_;
  Instant round_ends_;
  Duration lead_;  // The requests have this much time to reach their coordinators.
  uint32_t failed_rounds_ = 0;
  bool is_demanded_ = false;
};

}  // namespace atolldb::region
