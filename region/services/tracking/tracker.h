#pragma once
// Knows which keys the Redis clients of this node cache, and polls the keys' coordinators for invalidations
// (rule 86 of docs/internals/replication.md). The Redis port and the engine share one tracker. It does no
// I/O.
//
// Invariants:
// - A partition has at most one main poll in flight, so its invalidations have one order. Side polls only
//   register keys. Such a registration counts only if the main polls have not read past it.
// - A key leaves a cache's table only by entering that cache's queue, or because the client stops tracking.
// - A partition's keys are invalidated unless a poll that began within the last kLease has succeeded.
// - Every invalidation names its key. If the node cannot name the keys, it drops the client's connection.

#include <algorithm>
#include <deque>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "crdt/base/time.h"
#include "region/request/request_tracking.h"

namespace atolldb::tracking {

struct Invalidation {
  Bytes key;
  uint64_t read = 0;    // This is the number of the connection's last command that has read the key.
  uint64_t writer = 0;  // See region::ChangedKey.
  // The length of the matching prefix and the database are set only for a cache with prefixes.
  std::optional<uint32_t> prefix_bytes = {};
  uint8_t database = 0;
  Instant due = {};  // This is set only for a repetition.
};

struct Queue {
  std::deque<Invalidation> items;
  size_t bytes = 0;
  size_t sent_early = 0;   // So many items were sent ahead of a reply, and have to be repeated after it.
  uint64_t last_read = 0;  // No Invalidation::read is higher.

  bool empty() const { return items.empty(); }
};

// The state of one connection.
struct Cache {
  uint64_t handle = 0;
  std::map<BytesView, uint64_t> reads;    // This maps names in the tracker's table to Invalidation::read.
  std::set<Bytes, std::less<>> prefixes;  // No prefix begins with another.
  Queue pending;                          // These invalidations may have to follow a reply.
  Queue repeats;                          // These will be sent a second time.
  Queue ready;                            // These wait for the socket, and may come from other connections.

  // Each wait for a poll has a ticket. The first ticket is 1.
  std::set<uint64_t> open_tickets;
  uint64_t last_ticket = 0;
  uint64_t requests_after = 0, replies_after = 0;  // New requests and replies wait for these tickets.
  uint64_t starts_after = 0;                       // The first prefixes are in force after this ticket.

  std::optional<uint64_t> target;  // This connection gets the invalidations instead.
  std::set<uint64_t> sources;      // These connections redirect their invalidations to this one.
  bool is_target = false;          // This stays set when the last source has gone.
  bool has_lost_target = false;    // An invalidation has found no target, and the client does not know yet.
  bool is_backed_up = false;       // The ready invalidations wait until the client reads.
  bool has_ended = false;          // The connection writes nothing more.
  const char* why_dropped = nullptr;  // If this is set, the connection has to close.

  bool has_passed(uint64_t ticket) const { return open_tickets.empty() || *open_tickets.begin() > ticket; }
  std::optional<uint32_t> length_of_prefix(BytesView key) const;
};

class Tracker {
 public:
  static constexpr Duration kPollEvery = Duration::seconds(1), kPollTimeout = Duration::seconds(2);
  static constexpr Duration kLease = Duration::seconds(3);
  static constexpr size_t kTableBytesMax = 64U << 20, kPrefixBytesMax = 16U << 20;
  // The queues can take the whole table at once. Beyond this limit, the cache with the most is dropped.
  static constexpr size_t kQueueBytesMax = 2 * kTableBytesMax;

  // -- The Redis port calls these functions.

  Cache& open(uint64_t handle);
  Cache* find(uint64_t handle);
  void close(uint64_t handle);
  // Records that the connection writes nothing more, although it may stay open for a while.
  void end(Cache& cache);
  // Makes the connection close, together with all connections that share its target.
  void drop(Cache& cache, const char* why);
  // Forgets the cache's keys, prefixes and target.
  void stop(Cache& cache);
  void redirect(Cache& cache, std::optional<uint64_t> target);
  // Returns the cache that gets the invalidations, or null if the target of a redirection has ended.
  Cache* target_of(Cache& cache);
  // The key may be read once the cache has passed `requests_after`.
  void track(Cache& cache, PartitionId partition, KeyView key, uint64_t read);
  // The prefixes are in force once the cache has passed `requests_after`. Returns false if the node has no
  // room for them.
  bool add_prefixes(Cache& cache, const std::vector<BytesView>& prefixes, uint32_t partitions);
  // The cache has the invalidations of the write once it has passed `replies_after`.
  void await(Cache& cache, const region::WriteMark& mark);
  // Adds to one of the cache's queues, and wakes its connection. This may drop any cache.
  void push(Cache& cache, Queue Cache::*which, Invalidation&& invalidation);
  // Removes and returns the items from index `from` up to index `to`.
  std::vector<Invalidation> take(Queue& queue, size_t from, size_t to);
  void clear(Queue& queue);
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
    uint64_t handle = 0, ticket = 0;
    std::optional<Key> key;
  };
  using Waits = std::list<Wait>;
  struct SidePoll {
    Instant sent_at;
    Waits waits;
  };
  struct Followed {
    region::TrackingCursor cursor;
    Waits for_any_poll, for_main_poll, in_main_poll;
    std::map<uint64_t, SidePoll> side_polls;  // by id
    Instant next_side_poll;
    uint64_t poll = 0;  // This is the id of the main poll in flight, or 0.
    Instant sent_at, next_poll, lease_end = Instant::never();
    bool has_failed = false;  // The last poll has failed, so reads are invalidated without waiting.
    bool is_wanted = false;   // A key has been read since the last poll began.

    bool has_unsent() const { return !for_any_poll.empty() || !for_main_poll.empty(); }
    Instant timeout() const { return poll == 0 ? lease_end : std::min(lease_end, sent_at + kPollTimeout); }
    Instant next_event() const { return poll == 0 ? std::min(next_poll, lease_end) : timeout(); }
  };

  uint64_t add_wait(Cache& cache, PartitionId partition, std::optional<Key> key);
  void end_waits(PartitionId partition, Waits& waits);
  void look(std::vector<Poll>& polls);
  void send_waits(PartitionId partition, std::vector<Poll>& polls);
  Poll make_poll(PartitionId partition, const Followed& followed);
  static void fill(Poll& poll, Waits& from, Waits& to);
  Poll begin_poll(PartitionId partition, Followed& followed);
  void handle_main_reply(PartitionId partition, Followed& followed, const region::TrackingNews& news);
  void handle_side_reply(PartitionId partition, Followed& followed, Waits& waits,
                         const region::TrackingNews* news);
  void note_next_expiry(Followed& followed, const region::TrackingNews& news);
  const std::vector<Bytes>& polled_prefixes();
  void fail(PartitionId partition, Followed& followed);
  void note_change(PartitionId partition, const region::ChangedKey& changed);
  Table::iterator invalidate(Table::iterator entry, uint64_t writer = 0);
  void invalidate_partition(PartitionId partition, bool with_unregistered);
  void drop_broadcast_caches();
  void drop_fullest();
  void evict();

  std::map<uint64_t, Cache> caches_;
  std::map<uint64_t, Cache*> with_prefixes_;
  std::vector<Bytes> polled_prefixes_;  // This is emptied whenever the prefixes of a cache change.
  Table table_;
  Bytes last_evicted_;
  std::map<PartitionId, Followed> followed_;
  std::set<PartitionId> urgent_;
  std::set<PartitionId> delayed_;  // These partitions have keys for a side poll at `next_side_poll_`.
  std::set<uint64_t> woken_, sleeping_;
  size_t table_bytes_ = 0, prefix_bytes_ = 0, queue_bytes_ = 0;
  uint64_t polls_ = 0;
  Instant now_, next_look_, paused_until_, next_wake_, next_side_poll_ = Instant::never();
};

}  // namespace atolldb::tracking
