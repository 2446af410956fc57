#pragma once
// Tracks the keys on which blocking pops of this region's clients wait, in the partitions that this node
// replicates (docs/internals/replication.md, rule 43). Each key has a queue of waits, the oldest first.
//
// A client's own node limits the duration of the wait, and renews the wait here every second. Forgetting a
// wait therefore only delays its client, and a wait that is not renewed expires.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/base/time.h"

namespace atolldb::region {

class AwaitedKeys {
 public:
  // A key's items are kept for its woken clients at most this long, plus the time of their `travel`.
  static constexpr Duration kReservedFor = Duration::millis(250);

  struct Place {
    Bytes reader;  // This is empty for a pop, so the pops of a key come before its readers.
    uint64_t since_us = 0;
    NodeNumber node{};
    uint64_t connection = 0;
    bool for_sorted_set = false;
    std::optional<Bytes> destination = {};  // The client moves its item to this list.
    friend auto operator<=>(const Place&, const Place&) = default;
  };

  // Adds or renews a wait. The key is marked as changed, because it may already have items to pop.
  void add(const Key& key, const Place& place, Instant until);
  void remove(const Key& key, const Place& place);
  // Removes and returns the key's `count` oldest waits for a sorted set, or else for a list.
  std::vector<Place> take_first(const Key& key, bool for_sorted_set, uint64_t count);
  // Removes and returns the oldest waits of each reader of a stream. `count` says how many of them.
  using CountReady = std::function<uint64_t(BytesView reader, uint64_t waiting)>;
  std::vector<Place> take_readers(const Key& key, const CountReady& count);
  void expire(Instant now);

  // Most writes call this function, so it is made to cost nothing while no client waits.
  void note_change(KeyView key) {
    if (!lines_.empty() && lines_.contains(key)) changed_.emplace(key);
  }
  void note_change_of_all();
  bool any_changed() const { return !changed_.empty(); }
  // The keys come in the order in which their oldest waits arrived, so a client's first key comes first.
  std::vector<Key> take_changed();

  // Returns whether clients wait for the key as a sorted set, or else as a list or stream.
  bool has_waits(KeyView key, bool for_sorted_set) const;
  // Returns whether any client waits for the key, or has been woken for it.
  bool concerns(KeyView key) const { return lines_.contains(key) || reserved_.contains(key); }
  bool concerns_any() const { return !lines_.empty() || may_reserve_any(); }
  // A client has been woken. Its reservation ends when it pops, reads or declines.
  void reserve(const Key& key, const Place& place, Instant now, Duration travel);
  void end_reservation(const Key& key);
  size_t count_woken(const Key& key, Instant now) const;
  // A woken client's pop has found nothing. The client is still blocked, so the key stays reserved until the
  // client's wait is back or end_return() is called. Requires: end_reservation() has yet to be called.
  void expect_return(const Key& key, Instant now, Duration travel);
  void end_return(const Key& key);
  // Returns whether the key's items, if it has any of this kind, go to clients that are or will be woken.
  // The entries of a stream count as items of a list.
  bool is_reserved(const Key& key, bool for_sorted_set, Instant now) const;
  bool may_reserve_any() const { return !reserved_.empty() || any_changed() || !moves_.empty(); }

  // -- Moves. A *chain* follows an item that woken clients move from one awaited key to the next.
  struct Move {
    Key source;
    // All moves of a chain share these three fields. Only requests with a later ticket wait for the chain, so
    // a steady flow of moves starves no request.
    Key origin;
    uint64_t ticket = 0;
    Instant until;
    bool has_run = false;  // The move stays until the clients that wait at its destination are woken.
  };
  // A client has been woken that moves an item. The move continues a chain that has reached `source`.
  void begin_move(const Key& source, KeyView destination, uint64_t ticket, Instant now, Duration travel);
  void end_move(const Key& source, KeyView destination, Instant now);
  // Forgets the moves to the key that have run.
  void end_chains_at(KeyView key);
  bool has_blocked_move(KeyView source) const;
  // Returns whether the key passes the test, or any key from which blocked moves would bring an item to it.
  bool any_upstream(KeyView key, const std::function<bool(KeyView)>& test) const;
  // Returns whether a move whose item may reach the key passes the test, which also gets the move's
  // destination.
  bool any_move_toward(KeyView key, const auto& test) const {
    return !moves_.empty() && any_upstream(key, [&](KeyView destination) {
      const auto [begin, end] = moves_.equal_range(destination);
      return std::any_of(begin, end, [&](const auto& one) { return test(one.second, one.first); });
    });
  }

 private:
  struct Reservation {
    size_t clients = 0, returning = 0;
    Instant until{INT64_MIN}, returning_until{INT64_MIN};
    uint64_t latest_since_us = 0;  // A wait that has begun later cannot be that of a returning client.
  };
  struct Kept {
    uint64_t arrival = 0;
    Instant until;
  };

  void forget_source(const Key& key, const Place& place);

  uint64_t arrivals_ = 0;
  // This counts the waits in `lines_` that would move an item, by destination and source.
  std::map<Key, std::map<Key, size_t>, KeyLess> sources_;
  std::multimap<Key, Move, KeyLess> moves_;  // by their destinations
  std::map<Key, Reservation, KeyLess> reserved_;
  std::map<Key, std::map<Place, Kept>, KeyLess> lines_;  // No key has an empty queue.
  std::set<Key> changed_;
};

}  // namespace atolldb::region
