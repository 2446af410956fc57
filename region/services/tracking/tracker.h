#pragma once
// Knows which keys the Redis clients of this node cache, and polls the keys' coordinators for invalidations
// (rule 86 of docs/internals/replication.md). The Redis port and the engine share one tracker. It does no
// I/O.
//
// Invariants:
// - A partition has at most one poll that counts, so its registrations and invalidations have one order.
// - A key leaves a cache's table only by entering that cache's queue, or because the client stops tracking.
// - A partition's keys are invalidated unless a poll that began within the last kLease has succeeded.

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "crdt/base/time.h"
#include "region/request/request_tracking.h"

namespace atolldb::tracking {

struct Invalidation {
  std::optional<Bytes> key;  // Without a key, the client has to drop its whole cache.
  uint64_t read = 0;         // This is the number of the connection's last command that has read the key.
  uint64_t writer = 0;       // See region::ChangedKey.
  uint8_t database = 0;      // This is set only for a cache with prefixes.
};

// A full queue is replaced by one invalidation without a key.
struct Queue {
  std::vector<Invalidation> items;
  size_t bytes = 0;
  size_t sent_early = 0;   // So many items were sent ahead of a reply, and have to be repeated after it.
  uint64_t last_read = 0;  // This is the highest Invalidation::read.

  bool empty() const { return items.empty(); }
  bool drops_all() const { return !empty() && !items.front().key; }
};

// The state of one connection.
struct Cache {
  uint64_t handle = 0;
  std::map<BytesView, uint64_t> reads;    // This maps names in the tracker's table to Invalidation::read.
  std::set<Bytes, std::less<>> prefixes;  // No prefix begins with another.
  Queue pending;                          // These invalidations may have to follow a reply.
  Queue ready;                            // These wait for the socket, and may come from other connections.
  size_t awaited = 0;                     // The connection waits for so many results of polls.
  bool is_starting = false;               // The client does not know yet that its prefixes are followed.
  bool is_target = false;                 // A connection has redirected its invalidations to this one.

  bool has_prefix_of(BytesView key) const;
};

class Tracker {
 public:
  static constexpr Duration kPollEvery = Duration::seconds(1), kPollTimeout = Duration::seconds(2);
  static constexpr Duration kLease = Duration::seconds(3);
  static constexpr size_t kTableBytesMax = 64U << 20, kPrefixBytesMax = 16U << 20;
  static constexpr size_t kQueueBytesMax = 1U << 20, kQueueBytesOfNodeMax = 64U << 20;

  // -- The Redis port calls these functions.

  Cache& open(uint64_t handle);
  Cache* find(uint64_t handle);
  void close(uint64_t handle);
  // Forgets the cache's keys and prefixes.
  void stop(Cache& cache);
  // Returns whether track() would make the cache wait.
  bool needs_poll(PartitionId partition, KeyView key) const;
  // The key may be read once `cache.awaited` is 0.
  void track(Cache& cache, PartitionId partition, KeyView key, uint64_t read);
  // The prefixes are in force once `cache.awaited` is 0. Returns false if the node has no room for them.
  bool add_prefixes(Cache& cache, const std::vector<BytesView>& prefixes, uint32_t partitions);
  // Makes the cache wait until it has the invalidations of a write.
  void await(Cache& cache, const region::WriteMark& mark);
  // Adds to one of the cache's queues, and wakes its connection.
  void push(Cache& cache, Queue Cache::*which, Invalidation&& invalidation);
  void clear(Queue& queue) { queue_bytes_ -= std::exchange(queue, {}).bytes; }
  void wake(const Cache& cache) { woken_.insert(cache.handle); }
  void wake_soon(const Cache& cache) { sleeping_.insert(cache.handle); }
  bool has_woken() const { return !woken_.empty(); }
  std::set<uint64_t> take_woken() { return std::exchange(woken_, {}); }
  // Returns whether connections wait for a poll that advance() would begin.
  bool has_urgent_polls() const { return !urgent_.empty(); }
  size_t key_count() const { return table_.size(); }

  // -- The engine calls these functions.

  struct Poll {
    uint64_t id = 0;
    PartitionId partition{};
    region::TrackingPoll value;
  };
  bool is_idle() const { return followed_.empty() && sleeping_.empty(); }
  // Handles timeouts, and returns the polls to send.
  std::vector<Poll> advance(Instant now);
  // `news` is null if the poll has failed.
  void handle_reply(Instant now, uint64_t id, const region::TrackingNews* news);
  void handle_nudge(PartitionId partition);
  Instant next_deadline() const;

 private:
  struct Readers {
    std::set<uint64_t> handles;
    bool is_registered = false;
  };
  // A name consists of the key's partition, database and bytes.
  using Table = std::map<Bytes, Readers, std::less<>>;
  struct Wait {
    uint64_t handle = 0;
    std::optional<Key> key;
  };
  struct Followed {
    region::TrackingCursor cursor;
    std::deque<Wait> waits;
    size_t waits_in_poll = 0;
    uint64_t poll = 0;  // This is the id of the poll in flight, or 0.
    Instant sent_at, next_poll, lease_end = Instant::never();
    bool has_failed = false;  // The last poll has failed, so reads are invalidated without waiting.
    bool is_wanted = false;   // A key has been read since the last poll began.

    Instant timeout() const { return poll == 0 ? lease_end : std::min(lease_end, sent_at + kPollTimeout); }
    Instant next_event() const { return poll == 0 ? std::min(next_poll, lease_end) : timeout(); }
  };

  void add_wait(Cache& cache, PartitionId partition, std::optional<Key> key);
  void end_waits(PartitionId partition, Followed& followed, size_t count);
  void look(std::vector<Poll>& polls);
  Poll begin_poll(PartitionId partition, Followed& followed);
  const std::vector<Bytes>& polled_prefixes();
  void fail(PartitionId partition, Followed& followed);
  void note_change(PartitionId partition, const region::ChangedKey& changed);
  Table::iterator invalidate(Table::iterator entry, uint64_t writer = 0);
  void invalidate_partition(PartitionId partition, bool with_unregistered);
  void drop_broadcast_caches();
  void evict();

  std::map<uint64_t, Cache> caches_;
  std::map<uint64_t, Cache*> with_prefixes_;
  std::vector<Bytes> polled_prefixes_;  // This is emptied whenever the prefixes of a cache change.
  Table table_;
  Bytes last_evicted_;
  std::map<PartitionId, Followed> followed_;
  std::set<PartitionId> urgent_;
  std::set<uint64_t> woken_, sleeping_;
  size_t table_bytes_ = 0, prefix_bytes_ = 0, queue_bytes_ = 0;
  uint64_t polls_ = 0;
  Instant now_, next_look_, paused_until_, next_wake_;
};

}  // namespace atolldb::tracking
