#pragma once
// A bounded set of events that is a CRDT (rule 63 of docs/internals/replication.md).
//
// Invariants:
// - Each kind has room of its own. A full kind drops the oldest event of the user who has the most, so nobody
//   can push out the events of another kind, or those of a user who has fewer.
// - Further events never raise an event's rank in that order. Sets that were given the same events are
//   therefore equal, in whichever order the events came.
// - Of two events with one id, the set keeps the one that names a user, and otherwise the earlier one.

#include <array>
#include <map>
#include <set>

#include "region/services/audit/event.h"

namespace atolldb::audit {

class EventSet {
 public:
  static constexpr size_t kEventsOfKindMax = 1000;
  static constexpr size_t kBuckets = 64;  // An event's bucket is its id modulo this number.
  using Hashes = std::array<uint64_t, kBuckets>;
  struct Entry {
    Event event;
    uint64_t hash = 0, arrival = 0;
  };

  explicit EventSet(size_t events_of_kind_max = kEventsOfKindMax) : events_of_kind_max_(events_of_kind_max) {}

  // Returns whether the event is new, and is kept.
  bool add(const Event& event);

  const std::map<uint64_t, Entry>& entries() const { return entries_; }  // by id
  const Hashes& hashes() const { return hashes_; }
  // Uses only the `arrival` of cursors.
  Page find(const Query& query) const;

 private:
  using Times = std::set<std::pair<uint64_t, uint64_t>>;  // the time and the id of each event
  struct Shares {
    std::map<std::string, Times> by_user;
    size_t count = 0;
    const Times& largest() const;
    uint64_t dropped_until() const;
  };

  void erase(uint64_t id);

  size_t events_of_kind_max_;
  std::map<uint64_t, Entry> entries_;
  std::map<Kind, Shares> kinds_;
  Hashes hashes_{};
  uint64_t arrivals_ = 0;
};

}  // namespace atolldb::audit
