#pragma once
// The order and pace of a node's scripts (docs/internals/replication.md, rule 23). Keys take turns, and all
// scripts together get a quarter of the loop's time: each one puts the next off by four times what it took.
// Long scripts rest beyond that, so that few requests meet one, and wait in a queue of their own.

#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <optional>
#include <utility>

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
  // No further script begins in a turn of the loop behind so much, so that others wait for one long script at
  // most.
  static constexpr Duration kAtOnce = Duration::micros(200);
  // A script is long if it takes more than a fifth of its steps. The rest behind it grows up to this.
  static constexpr Duration kRestMax = Duration::millis(10);
  static constexpr size_t kLargeSourceBytes = 8u << 10;
  // Scripts leave room for other requests, which wait under the same bounds.
  static constexpr size_t kWaitingMax = 16'384, kWaitingBytesMax = 40u << 20;

  struct Turn {
    std::optional<PartitionId> partition;  // nothing: the scripts without a key
    Key key;
    bool reads_snapshot = false;  // The turn is that of the key's SnapshotReads, and not of its queue.
  };

  // `first`: the script that will run first. It counts as long if its source was long the last time, or if
  // its source is new and so large that compiling it may be.
  void add(Turn&& turn, const Request& first) {
    const size_t source = hash_of(first);
    const Known& known = known_[source % known_.size()];
    const bool is_long = known.source == source ? known.is_long : is_large(first);
    (is_long ? long_turns_ : turns_).push_back(std::move(turn));
  }
  Instant due(Instant now) const {
    if (!turns_.empty()) return std::max(free_at_, now);
    return long_turns_.empty() ? Instant::never() : std::max({free_at_, rested_at_, now});
  }
  // `used`: the processor time of the loop so far.
  void begin_loop_turn(Duration used) {
    used_ = used;
    spent_at_once_ = {};
  }
  // Nothing: no script waits, or it is too early.
  std::optional<Turn> take(Instant now) {
    const bool long_is_due = !long_turns_.empty() && rested_at_ <= now;
    if ((turns_.empty() && !long_is_due) || !has_time(now)) return std::nullopt;
    free_at_ = std::max(free_at_, now - kKeptFor);
    took_long_ = long_is_due && (turns_.empty() || !took_long_);
    std::deque<Turn>& from = took_long_ ? long_turns_ : turns_;
    Turn turn = std::move(from.front());
    from.pop_front();
    return turn;
  }
  bool has_time(Instant now) const { return free_at_ <= now && spent_at_once_ < kAtOnce; }
  void spend(Duration time) {
    free_at_ = free_at_ + time * kShare;
    spent_at_once_ = spent_at_once_ + time;
  }
  // Spends the processor time since the last call, or since begin_loop_turn(). Steps count where they stand
  // for more: other replicas have to write the rows, too.
  void spend_until(Duration used, uint64_t steps = 0) {
    spend(std::max(used - std::exchange(used_, used), ScriptBudget::kStep * static_cast<int64_t>(steps)));
  }

  // `rests`: how many times the rest behind a long script counts.
  void note_length(const Request& script, uint64_t steps, uint64_t steps_max, Instant now,
                   uint32_t rests = 1) {
    const size_t source = hash_of(script);
    Known& known = known_[source % known_.size()];
    const uint64_t short_max = steps_max / 5;
    const bool is_long = steps > short_max;
    if (is_long || is_large(script) || known.source == source) known = {source, is_long};
    if (!is_long) return;
    steps = std::min(steps, steps_max);  // compiling may have taken more
    // Long scripts with ever new texts must not keep the known ones waiting.
    if (rested_at_ > now) return;
    rested_at_ = now + Duration{kRestMax.ns * rests * static_cast<int64_t>(steps - short_max) /
                                static_cast<int64_t>(steps_max - short_max)};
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
  struct Known {
    size_t source = 0;  // its hash
    bool is_long = false;
  };

  static bool is_large(const Request& script) { return script.value.size() > kLargeSourceBytes; }
  static size_t hash_of(const Request& script) { return std::hash<BytesView>{}(script.value); }

  std::deque<Turn> turns_, long_turns_;
  std::array<Known, 256> known_{};  // long or large scripts; a newer one takes the place of an older
  bool took_long_ = false;          // the queues alternate
  Instant free_at_{INT64_MIN / 2}, rested_at_{INT64_MIN / 2};
  Duration used_, spent_at_once_;
  size_t waiting_ = 0, waiting_bytes_ = 0;
};

}  // namespace atolldb::region
