#pragma once
// Runs the large reads of commands outside MULTI, after they have left the queues of their keys
// (docs/internals/replication.md, rule 24). Each read runs on a snapshot of its key, so writes of the key
// need not wait for it. The coordinator owns the reads, and answers a finished one like any other read.
//
// The reads of one key run one after the other, which bounds their memory. Each key with reads has one entry
// in ScriptTurns, which hands out time slices of the event loop.

#include <deque>
#include <map>
#include <memory>
#include <optional>

#include "region/core/scheduler/batch.h"
#include "region/core/scheduler/key_waits.h"

namespace atolldb::region {

class SnapshotReads {
 public:
  struct Ended {
    KeyWaits::Waiter waiter;
    Response response;
  };

  SnapshotReads(const NodeState& node, Work& work, Partition& partition, const Replies& replies)
      : node_(node), work_(work), partition_(partition), replies_(replies) {}

  bool empty() const { return by_key_.empty(); }
  // Returns whether the transaction can go on as a snapshot read.
  bool takes(const Request& transaction) const;
  // Requires: the read has reached the front of its key's queue, and has been taken out of the queue.
  void add(KeyWaits::Waiter&& read);
  // Runs the key's first read for at most `steps` steps. A read that begins now sees the key at `stamp`.
  std::optional<Ended> run(const Key& key, crdt::Hlc stamp, uint64_t steps, bool may_begin);
  // Rejects the reads that time out by `due`.
  void expire(Errc code, const char* why, Instant due);

 private:
  struct Reads {
    std::deque<KeyWaits::Waiter> waiting;  // never empty
    std::unique_ptr<Batch> draft;          // the state of the first read, once that read has begun
    uint64_t snapshot = 0;                 // the id of the snapshot that the first read uses
  };

  Result<Batch::Ran> advance(Reads& reads, crdt::Hlc stamp, uint64_t steps);
  void ask_for_turn(const Key& key);
  void drop_draft(const Key& key, Reads& reads);
  void forget(const KeyWaits::Waiter& read);

  const NodeState& node_;
  Work& work_;
  Partition& partition_;
  const Replies& replies_;
  std::map<Key, Reads> by_key_;
};

}  // namespace atolldb::region
