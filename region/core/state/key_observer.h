#pragma once
// Lets the engine watch the merges of all partitions, from which it derives keyspace notifications (rule 60
// of docs/internals/replication.md). Work::key_observer points to the observer while there are subscribers.

#include <cstdint>
#include <span>

#include "crdt/deltas/delta.h"

namespace atolldb::region {

class Partition;
struct Request;

class KeyObserver {
 public:
  virtual ~KeyObserver() = default;

  // This node is about to promise an epoch of its own.
  virtual void before_election(const Partition& partition) = 0;
  // The partition's coordinator on this node has just won its election, or has resigned.
  virtual void after_term_change(const Partition& partition) = 0;
  // The coordinator has logged the update `dot`, which these requests have made.
  virtual void after_writes(const Partition& partition, const Dot& dot,
                            std::span<const Request* const> writes) = 0;

  // Each before_merge() is followed by an after_merge() with the same `in_steps`, unless the partition is
  // reset. Other merges may happen between the two calls for a merge in steps. The observer may add entries
  // to the expiry index, which are stored with the update's rows.
  virtual void before_merge(Partition& partition, const crdt::Delta& delta, bool in_steps) = 0;
  virtual void after_merge(Partition& partition, bool in_steps) = 0;
  // A fast path is about to store the one row of a SET or an increment. Such a key has no TTL.
  virtual void before_plain(Partition& partition, KeyView key, const Dot& dot, BytesView row_key) = 0;
  // Returns the time up to which the observer no longer needs the partition's entries in the expiry index.
  virtual uint64_t expiries_seen_ms(const Partition& partition) const = 0;
};

}  // namespace atolldb::region
