#pragma once
// Finds the keys of one partition as they fall due, for one term of its coordinator. Expiry is no update, and
// the removal of an expired key waits for other regions, so this class has its own cursor in the expiry
// index.
//
// Invariants:
// - A key that will fall due has an entry behind the cursor, at or before that time. If the cursor meets the
//   entry too early, a new entry is written for the right time.
// - An expiry is reported at the entry with its exact time, or by claim() before that. Entries are unique by
//   time and key, so no expiry is reported twice.

#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "crdt/replica/key_state.h"
#include "region/core/coordinator/coordinator.h"
#include "region/services/pubsub/key_events.h"

namespace atolldb::node {

// Reads a key as it is at some time, without disturbing the request that the replica is serving.
class KeyAt {
  struct Time {
    Time(crdt::ReadTime& of_replica, uint64_t at_ms);
    Time(const Time&) = delete;
    Time& operator=(const Time&) = delete;
    ~Time();
    crdt::ReadTime& time;
    uint64_t now_ms, passed_ms;
  };
  Time time_;

 public:
  KeyAt(const crdt::Replica& data, KeyView key, uint64_t at_ms)
      : time_(data.read_time(), at_ms), state(data, key, crdt::KeyState::to_read) {}
  bool is_present() const { return state.type() != crdt::Type::none; }
  // Returns when the key or one of its fields may expire next, or crdt::kNever.
  uint64_t next_expiry_ms() const;

  const crdt::KeyState state;
};

class DueKeys {
 public:
  using Report = std::function<void(KeyView, pubsub::KeyEvents)>;
  // Says which expiries must not be reported again. Entries have the same names at all replicas.
  struct Position {
    uint64_t from_ms = 0;
    Bytes reported;
    std::vector<Bytes> claimed;
  };

  // Only expiries after `from_ms` are reported.
  explicit DueKeys(uint64_t from_ms) : from_ms_(from_ms) {}

  // No entry before this time is needed.
  uint64_t next_ms() const { return next_ms_; }
  // Handles a few entries up to `until_ms`, and returns their number. Requires: no coordinator can still
  // commit an update with a timestamp up to `until_ms`, and the store has a reserve.
  size_t advance(region::Coordinator& coordinator, uint64_t until_ms, const Report& report);
  bool has_work(uint64_t until_ms) const { return next_ms_ <= std::max(from_ms_, until_ms); }

  // Adds an entry for the key, which the partition stores with its next rows.
  void await(const crdt::KeyRows& key, uint64_t at_ms);
  // Returns the expiry time of a key that is absent at `now_ms`, if that expiry has yet to be reported.
  std::optional<uint64_t> unreported(const crdt::Replica& data, KeyView key, uint64_t now_ms) const;
  // The caller will report that expiry. Returns false if too many expiries are claimed.
  bool claim(const crdt::KeyRows& key, uint64_t at_ms);
  // Claims an expiry that an update has met before resume(). Returns false if the expiry was reported.
  bool claim_inherited(BytesView prefix, uint64_t at_ms);
  // Looks at all entries again, because keys have changed without await().
  void restart();
  Position position() const;
  // Continues the work of the previous coordinator. Requires: advance() has not been called.
  void resume(const Position& position);

 private:
  bool is_reported(const Bytes& name) const {
    return name <= reported_ || name <= cursor_ || claimed_.contains(name);
  }
  // Keys that expire in the cursor's own millisecond may still lie behind the cursor.
  uint64_t passed_ms() const { return std::max(from_ms_ + 1, cursor_ms_) - 1; }
  bool visit(region::Coordinator& coordinator, const region::DeadlineIndex::Due& entry, const Report& report);

  uint64_t from_ms_, next_ms_ = 0;
  Bytes cursor_;  // the name of the last entry that was handled
  uint64_t cursor_ms_ = 0;
  Bytes reported_;           // An earlier cursor has got this far.
  std::set<Bytes> claimed_;  // the names of entries behind the cursor
};

}  // namespace atolldb::node
