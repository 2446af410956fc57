#pragma once
// The keys that clients cache, at the coordinators of this node (rule 86 of docs/internals/replication.md).
// Each partition has a log of invalidations, which the clients' nodes poll.
//
// Invariants:
// - A key leaves the table only by entering the log, or together with the log.
// - A log belongs to one epoch and one count of syncs, as a watch does. Its successor has another id, so
//   dropping a log is always safe.
// - A repeated or delayed poll can cause needless invalidations, but can hide none.

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "crdt/base/time.h"
#include "region/request/request_tracking.h"

namespace atolldb::region {

class TrackedKeys {
 public:
  static constexpr size_t kKeyBytesOfNodeMax = 64U << 20, kLogBytesOfNodeMax = 32U << 20;

  // Describes the polled partition.
  struct Source {
    PartitionId partition{};
    std::pair<Epoch, uint64_t> term;  // This pair holds the epoch and the number of syncs.
    uint64_t new_id = 0;              // A new log takes this id.
    Instant now;
    uint64_t time_ms = 0, expiries_seen_ms = 0;
    // Returns when the key may change without a further update, or 0 if that time is not known yet.
    std::function<uint64_t(KeyView)> expiry_of;
  };

  bool empty() const { return logs_.empty(); }
  // Returns whether some node follows prefixes, so that the expiries of all keys have to be reported.
  bool wants_expiries() const { return broadcasts_ > 0; }

  TrackingNews poll(const Source& source, NodeNumber from, const TrackingPoll& poll);
  // Returns the value of ChangedKey::writer for the partition's next update.
  uint64_t next_writer(PartitionId partition);
  void note_change(PartitionId partition, KeyView key, uint64_t writer = 0);
  // Returns an encoded WriteMark, or an empty string if no invalidation waits for the node.
  Bytes mark_for(PartitionId partition, NodeNumber node, uint64_t writer) const;
  // Returns the partitions that each node should poll now.
  std::map<NodeNumber, std::vector<PartitionId>> take_nudges() { return std::exchange(nudges_, {}); }
  // Forgets the nodes that have stopped polling.
  void expire(Instant now);

 private:
  // A set of nodes has one bit for each node. Nodes that share a bit get each other's invalidations.
  struct Registered {
    uint64_t nodes = 0, expires_ms = 0;
  };
  struct Logged {
    ChangedKey changed;
    uint64_t nodes = 0;
  };
  struct Poller {
    Instant polled_at;
    uint64_t received = 0, owed = 0;  // These are positions in the log.
    std::vector<Bytes> prefixes;
    bool is_nudged = false;
  };
  struct Broadcast {
    Instant polled_at, had_expiries_at;
  };
  struct Log {
    uint64_t id = 0, writers = 0;
    std::pair<Epoch, uint64_t> term;
    std::map<Key, Registered, KeyLess> keys;
    std::set<std::pair<uint64_t, KeyView>> by_expiry;  // The views point into `keys`.
    Key last_evicted;
    std::deque<Logged> entries;
    uint64_t begin = 0;  // This is the position of the first entry.
    size_t key_bytes = 0, entry_bytes = 0;
    std::map<NodeNumber, Poller> pollers;
    std::optional<Broadcast> broadcast;  // While this is set, the changes of all keys are logged.

    uint64_t end() const { return begin + entries.size(); }
  };
  using Logs = std::map<PartitionId, Log>;

  Log& open_log(const Source& source);
  Logs::iterator drop(Logs::iterator log);
  static TrackingNews read(const Log& log, NodeNumber from, const TrackingPoll& poll);
  bool renew_broadcast(Log& log, const Source& source);
  void add_key(Log& log, const Source& source, NodeNumber from, const Key& key);
  void trim(Log& log, uint64_t position);
  void evict_keys();
  Logs::value_type& largest(size_t Log::*bytes);

  Logs logs_;
  size_t key_bytes_ = 0, entry_bytes_ = 0, broadcasts_ = 0;
  std::map<NodeNumber, std::vector<PartitionId>> nudges_;
  Instant next_expire_{INT64_MIN};
};

}  // namespace atolldb::region
