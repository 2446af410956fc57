#pragma once
// Tells a reader of all partitions when its copy holds only whole transactions, or shows one moment, and
// brings these states about, without I/O (rule 118 of docs/internals/replication.md).
//
// Ordinary pages hold whole transactions while transactions across groups are rare. Otherwise the reader
// makes a *round*: it asks all partitions for the same cut, which lies a little ahead. Only a *barrier* shows
// one moment. Each stage ends when all partitions have answered, and leaves a partition alone once it has
// answered.
//
//   a round:   none -----------------------------> closing --> none
//   a barrier: none --> catching_up --> holding --> closing --> none
//
// Requires: each partition has at most one request in flight. No request is then in flight when `holding`
// begins.

#include <optional>
#include <vector>

#include "crdt/base/time.h"
#include "region/services/feed/changes.h"

namespace atolldb::region {

class CutRounds {
 public:
  // Says why a barrier has failed.
  enum class Obstacle : uint8_t {
    none,
    older_node,  // A coordinator does not know holds.
    refusal,     // A coordinator has refused the hold.
    delay,       // A hold has expired, or has ended with its coordinator's term or a sync.
    failed_cut,
  };

  // The readers of the partitions are numbered from 0 on.
  explicit CutRounds(size_t readers) : readers_(readers) {}

  // Returns whether the latest complete pages of all partitions hold each transaction whole or not at all.
  bool is_whole() const;
  // From now on, one round follows the other, even while ordinary pages hold whole transactions.
  void demand_rounds() { demand_ = Demand::rounds; }
  // From now on, one barrier follows the other, after a rest that keeps the holds within their share.
  void demand_barriers() { demand_ = Demand::barriers; }
  // Returns whether all partitions have closed the present cut, and their pages are whole.
  bool has_cut() const { return stage_ == Stage::closing && is_answered() && is_whole(); }
  // Returns whether that cut has ended a barrier whose holds have all lasted.
  bool has_moment() const { return has_cut() && have_holds_lasted(); }
  // Returns the cause of the latest failure of a barrier.
  Obstacle obstacle() const { return obstacle_; }
  // Returns whether further barriers are unlikely to succeed.
  bool are_barriers_futile() const;

  // Ends and begins stages. The owner calls this after it has used the pages, and before its next requests.
  // Returns true if the stage has changed.
  bool advance(Instant now);
  // Returns whether all readers that are not paused are due.
  bool hurries() const { return stage_ != Stage::none; }
  // Returns whether the requests must all go out at once.
  bool is_urgent() const { return stage_ == Stage::holding || stage_ == Stage::closing; }
  // Returns whether the reader must send no request until the stage ends.
  bool is_paused(size_t reader) const { return hurries() && readers_[reader].has_answered; }
  // These two are the arguments for the reader's next request.
  crdt::Hlc cut() const { return stage_ == Stage::closing ? cut_ : crdt::Hlc(); }
  HoldStep hold_step(size_t reader) const;

  // The reader has had a complete page, as the last page of the response to a request with the cut `asked`.
  void note_complete(size_t reader, crdt::Hlc asked, const CutState& state, Instant now);
  // The reader has no complete page to count on.
  void note_reset(size_t reader) { readers_[reader] = {}; }
  // The response belongs to a request that begins a hold.
  void note_hold(size_t reader, const Response& response);

 private:
  enum class Demand : uint8_t { none, rounds, barriers };
  enum class Stage : uint8_t { none, catching_up, holding, closing };
  struct Reader {
    std::optional<CutState> state;
    Instant heard;
    bool has_answered = false;  // The reader has done its part of the present stage.
    uint64_t hold = 0;          // This is the id of its hold in the present barrier.
  };

  crdt::Hlc latest() const;
  bool is_answered() const;
  bool have_holds_lasted() const;
  void enter(Stage stage, Instant ends);
  bool advance_round(Instant now);
  void begin_round(Instant now);
  bool advance_barrier(Instant now);
  void end_barrier(Obstacle obstacle, Instant now);

  std::vector<Reader> readers_;
  Demand demand_ = Demand::none;
  Stage stage_ = Stage::none;
  Instant stage_ends_;  // Between two barriers, this is the end of the rest.
  crdt::Hlc cut_, latest_before_;
  Duration lead_;  // The requests of a round have this much time to reach their coordinators.
  uint32_t failed_rounds_ = 0, failed_barriers_ = 0;
  Obstacle obstacle_ = Obstacle::none;
  Obstacle refused_ = Obstacle::none;  // This says why a partition has no hold in the present barrier.
};

}  // namespace atolldb::region
