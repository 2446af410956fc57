#pragma once
// Hands out time slices of the event loop (turns) to scripts, and to transactions and large reads that have
// paused (docs/internals/replication.md, rule 23). The loop serves all other requests between the turns.
//
// Invariants:
// - New scripts, forwarded transactions and paused requests have separate queues, and each iteration of the
//   loop serves all three.
// - A forwarded transaction needs a turn only while transactions keep the loop busy. The acknowledgements
//   that arrive behind it would otherwise wait for its scripts (rule 77).
// - A script that needs more than one turn takes a Place in a line. Only the first kPausedMax scripts of the
//   line continue, and only the very first may grow beyond kSmallBytesMax. That bounds their memory.

#include <algorithm>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <utility>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "region/request/request_script.h"

namespace atolldb::region {

inline constexpr const char* kTooManyScripts =
    "too many scripts wait for their turn at this node; try again soon";
inline constexpr const char* kNoTurn =
    "nothing was done: the request timed out while scripts were running; send fewer or shorter scripts";
inline constexpr const char* kScriptWasStopped = "this node is stopping; use another one";

class ScriptTurns {
 public:
  // After this many steps, an iteration of the event loop begins no further turn from the same queue.
  static constexpr uint64_t kStepsAtOnce = 300'000;
  // Transactions have this limit instead, both in their queue and between two calls of run().
  static constexpr uint64_t kTransactionStepsAtOnce = 10 * kStepsAtOnce;
  // The turns of requests that pause again begin this far apart, so a blocked request does not spin. A
  // script's turn takes longer than this, so the node is never idle in between.
  static constexpr Duration kResumedEvery = Duration::millis(1);
  static constexpr size_t kPausedMax = 16, kSmallBytesMax = 32U << 20;
  // Scripts leave room for other requests, which wait under the same bounds.
  static constexpr size_t kWaitingMax = 16'384, kWaitingBytesMax = 40u << 20;

  struct Turn {
    std::optional<PartitionId> partition;  // nothing: the scripts without a key
    Key key;
    bool reads_snapshot = false;  // The turn is that of the key's SnapshotReads, and not of its queue.
    uint64_t paused_alone = 0;    // This identifies a paused script without a key, or is 0.
    bool only_wakes = false;      // The partition only checks whether its waiting requests may run.
  };

  class Place {
   public:
    explicit Place(ScriptTurns& turns) : turns_(turns), at_(turns.line_.emplace(turns.line_.end())) {}
    ~Place();
    Place(const Place&) = delete;
    Place& operator=(const Place&) = delete;

    // Returns whether a script that uses this much memory may continue.
    bool may_run(size_t memory_bytes) const;
    // Schedules the turn when the line moves up, or when this place is destroyed.
    void wait(Turn&& turn) { *at_ = std::move(turn); }

   private:
    ScriptTurns& turns_;
    const std::list<std::optional<Turn>>::iterator at_;
  };

  // Returns the length of a script's turn. It follows ClearSteps::at_once_max, so that simulated nodes with a
  // small setting pause small scripts, too.
  static uint64_t steps_of_turn(size_t rows_at_once, bool is_first);

  void add_new(Turn&& turn) { new_.push_back(std::move(turn)); }
  bool is_busy() const { return steps_ >= kTransactionStepsAtOnce || !transactions_.empty(); }
  void add_transaction(Turn&& turn) { transactions_.push_back(std::move(turn)); }
  void add_paused(Turn&& turn) { paused_.push_back(std::move(turn)); }
  void add_timed(Instant at, Turn&& turn) { timed_.emplace(at, std::move(turn)); }
  Instant due(Instant now) const {
    if (!new_.empty() || !transactions_.empty()) return now;
    return std::min(paused_.empty() ? Instant::never() : std::max(resume_at_, now),
                    timed_.empty() ? Instant::never() : std::max(timed_.begin()->first, now));
  }
  // Hands out the turns of one iteration of the event loop. `take_turn` reports its work to spend().
  void run(Instant now, const std::function<void(const Turn&)>& take_turn);
  void spend(uint64_t steps) { steps_ += steps; }

  // -- the scripts that wait, for their turn or for their key
  bool has_room_for(const Request& script) const {
    return waiting_ < kWaitingMax && waiting_bytes_ + bytes_of(script) <= kWaitingBytesMax;
  }
  void note_waiting(const Request& script) {
    ++waiting_;
    waiting_bytes_ += bytes_of(script);
  }
  void note_gone(const Request& script) {
    --waiting_;
    waiting_bytes_ -= bytes_of(script);
  }

 private:
  Turn take_from(std::deque<Turn>& queue);
  void wake(std::optional<Turn>& waiting);

  std::deque<Turn> new_, transactions_, paused_;
  std::multimap<Instant, Turn> timed_;
  std::list<std::optional<Turn>> line_;  // Each Place has an entry, which holds its turn while it waits.
  Instant resume_at_{INT64_MIN / 2};
  uint64_t steps_ = 0;
  size_t waiting_ = 0, waiting_bytes_ = 0;
};

}  // namespace atolldb::region
