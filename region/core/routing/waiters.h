#pragma once
// The clients of this node that wait for an item in a blocking pop (docs/internals/replication.md, rule 43).
// Answers Op::await_items and Op::end_wait. Owned by Node.
//
// A wait goes to all replicas of each of its keys, and is repeated every second. A lost message, a failover
// or a change of the ring therefore only delays the wake-up. Waits do not pass through the router, where they
// would hold up the requests behind them.

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "region/core/routing/wake_ups.h"
#include "region/request/request_list.h"

namespace atolldb::region {

class Waiters {
 public:
  static constexpr Duration kRepeatEvery = Duration::seconds(1);
  static constexpr size_t kKeysMax = 100'000;  // of all waits together, counted by key_weight()

  Waiters(const NodeState& node, Work& work, HeldPartitions& partitions)
      : node_(node), work_(work), wake_ups_(node, work, partitions) {}

  void begin(const ReplyTo& to, const Request& request);
  void end_by_request(const ReplyTo& to, const Request& request);
  void on(NodeNumber from, const ItemWait& wait);
  // Wakes the waits, of any node, for the changed keys that this node coordinates.
  void wake();
  void tick();
  Instant next_timeout() const { return timeouts_.empty() ? Instant::never() : timeouts_.begin()->first; }

 private:
  struct Waiter {
    ReplyTo to;
    Wait wait;
    std::vector<std::pair<Key, Bytes>> keys;  // These are in the client's order. Each stream has its reader.
    Instant until;
  };
  using All = std::map<uint64_t, Waiter>;  // by connection

  // Returns nothing if the request has been refused.
  std::optional<Wait> wait_or_refuse(const ReplyTo& to, const Request& request) const;
  void send(NodeNumber to, const ItemWait& wait);
  void tell_replicas(const Waiter& waiter, ItemWait::Step step);
  void end(All::iterator at, WaitEnd how, BytesView key = {});

  const NodeState& node_;
  Work& work_;
  WakeUps wake_ups_;
  All waiters_;
  std::set<std::pair<Instant, uint64_t>> timeouts_;
  size_t keys_ = 0;
  Instant next_repeat_{INT64_MIN};
};

}  // namespace atolldb::region
