#pragma once
// Whose scripts run next on a node, and when (docs/coordinator.md, rule 23). Keys take turns, and all scripts
// together get a quarter of the loop's time: each one puts the next off by four times what it took.

#include <algorithm>
#include <deque>
#include <optional>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "region/request/request_script.h"

namespace atolldb::region {

inline constexpr const char* kTooManyScripts =
    "too many scripts wait for their turn at this node; try again soon";
inline constexpr const char* kNoTurn =
    "nothing was done: scripts have had all the time that this node gives them; send fewer or shorter ones";

class ScriptTurns {
 public:
  static constexpr int64_t kShare = 4;
  // Time that scripts have not used is kept for this long, so that short ones can run together.
  static constexpr Duration kKeptFor = Duration::millis(2);
  // Scripts leave room for other requests, which wait under the same bounds.
  static constexpr size_t kWaitingMax = 16'384, kWaitingBytesMax = 40u << 20;

  struct Turn {
    std::optional<PartitionId> partition;  // nothing: the scripts without a key
    Key key;
  };

  void add(Turn&& turn) { turns_.push_back(std::move(turn)); }
  Instant due(Instant now) const { return turns_.empty() ? Instant::never() : std::max(free_at_, now); }
  // Nothing: no script waits, or it is too early.
  std::optional<Turn> take(Instant now) {
    if (turns_.empty() || !has_time(now)) return std::nullopt;
    free_at_ = std::max(free_at_, now - kKeptFor);
    Turn turn = std::move(turns_.front());
    turns_.pop_front();
    return turn;
  }
  bool has_time(Instant now) const { return free_at_ <= now; }
  void spend(Duration time) { free_at_ = free_at_ + time * kShare; }
  // Steps count where they stand for more than was measured: other replicas have to write the rows, too.
  void spend(Duration measured, uint64_t steps) {
    spend(std::max(measured, ScriptBudget::kStep * static_cast<int64_t>(steps)));
  }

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
  std::deque<Turn> turns_;
  Instant free_at_{INT64_MIN / 2};
  size_t waiting_ = 0, waiting_bytes_ = 0;
};

}  // namespace atolldb::region
