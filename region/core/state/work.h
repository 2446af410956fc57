#pragma once
// Holds a node's work in flight, and everything that handling an event produces, apart from log records. All
// parts of the protocol add to this state, and no part bases a decision on what other parts have added.

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/prng.h"
#include "crdt/causality/hlc.h"
#include "region/core/cluster/large_updates.h"
#include "region/core/state/awaited_keys.h"
#include "region/core/state/cache_pools.h"
#include "region/core/state/conflict_counts.h"
#include "region/core/state/disk_shares.h"
#include "region/core/state/draft_line.h"
#include "region/core/state/effects.h"
#include "region/core/state/huge_update.h"
#include "region/core/state/kept_replies.h"
#include "region/core/state/key_stamps.h"
#include "region/core/state/large_answers.h"
#include "region/core/state/listed_sets.h"
#include "region/core/state/lost_history.h"
#include "region/core/state/node_streams.h"
#include "region/core/state/outgoing.h"
#include "region/core/state/pending_buffer.h"
#include "region/core/state/received_numbers.h"
#include "region/core/state/recent_deltas.h"
#include "region/core/state/recent_uses.h"
#include "region/core/state/script_turns.h"
#include "region/core/state/session_stamps.h"
#include "region/core/state/sync_holds.h"
#include "region/core/state/tracked_keys.h"
#include "region/core/state/watches.h"
#include "region/core/state/write_windows.h"

namespace atolldb::region {

class GrantObserver;
struct KeyBatch;
class KeyObserver;
struct Settlement;

struct Work {
  explicit Work(uint64_t seed) : prng(seed) { out.report_to(answers, writes); }
  Work(const Work&) = delete;
  Work& operator=(const Work&) = delete;

  // These counts cover all partitions of the node. The code that raises a count also enforces its limit.
  struct Load {
    uint64_t waiting = 0;             // requests that wait at coordinators of this node
    uint64_t deferred = 0;            // requests that wait in the Intake
    uint64_t uncommitted = 0;         // uncommitted updates, except those that an anti-entropy sync brought
    size_t arriving_bytes = 0;        // other regions' updates that are not yet committed here (arrivals.h)
    size_t stuck_arriving_bytes = 0;  // the same for partitions whose commits are overdue
    uint32_t stall_ms = 0;            // The event loop has recently been this late.
    size_t behind_bytes = 0;          // requests that wait for other regions
    size_t blocked_bytes = 0;         // requests that wait behind other requests for their key
    size_t open_draft_bytes = 0;      // requests whose writes are buffered in uncommitted transactions
    size_t parked_bytes = 0;          // requests that wait for a coordinator or for an increment's outcome
    uint64_t ids = 0;                 // request ids that are kept to recognize retries
    uint64_t copy_waits = 0;          // requests that wait for copies of their writes (rule 57)
    size_t busy_partitions = 0;       // partitions that had work under way in the last tick
    bool is_expiry_behind = false;    // Writes wait for the removal of expired keys (rule 104).
    bool gives_up_locks = false;      // This node stops, and no longer waits for its locks to end (rule 20).
    bool has_spare_capacity = false;  // MovePace::has_spare_capacity(), while partitions move
  };
  // These counters start at 0 with the process, and are reported in the status and the metrics.
  struct Counted {
    uint64_t expired = 0;              // keys that this node has removed, wholly or in part
    uint64_t superseded = 0;           // conditional writes whose condition no longer held
    uint64_t slowed = 0;               // writes that waited for room in the memtables
    uint64_t copy_waits = 0;           // finished waits for copies (rule 57)
    uint64_t copy_waits_failed = 0;    // those that ended with too few copies
    uint64_t reads_passed_on = 0;      // reads with R = 1 that found this replica behind its coordinator
    uint64_t weak_writes_dropped = 0;  // weak writes that a replica could not hand off when it left the ring
    uint64_t conflicts_dropped = 0;    // the oldest records of full conflict journals
    ConflictCounts conflicts;          // conflicts in partitions that this node coordinated at the time
    uint64_t leaves_mended = 0;        // leaves of the hash tree whose missing rows were repaired
    uint64_t differences = 0;          // lasting differences from other replicas (comparisons.h)
    uint64_t rows_checked = 0;         // rows that the scrub has checked (scrub.h)
    uint64_t partitions_lost = 0;      // partitions that were reset and fetched again after a damaged row
    uint64_t bytes_taught = 0;         // bytes of rows that were sent to new replicas during ring changes
    uint64_t elections = 0;            // elections of a partition's coordinator that this node has won
    uint64_t overload_refusals = 0;    // requests that were refused after a long wait for admission (rule 77)
    Instant last_overload{INT64_MIN / 2};
    Instant last_full_chunk{INT64_MIN / 2};  // A sync has sent or received a full chunk of rows then.
    using ByDatabase = std::array<uint64_t, kDatabases>;
    ByDatabase evicted = {};            // keys that this node has evicted (rule 106)
    ByDatabase evicted_oversized = {};  // those of them that were larger than a key of their cache may be
    ByDatabase cache_refusals = {};     // writes that have failed with OOM
    ByDatabase fences_dropped = {};     // keys whose fences this node has removed before a horizon (rule 107)

    void note_overload(Instant now, uint64_t refused) {
      overload_refusals += refused;
      if (refused > 0) last_overload = now;
    }
  };

  Outgoing out;     // messages to other nodes, and replies to clients
  Effects effects;  // effects on other parts of this node
  NodeStreams streams;
  ReceivedNumbers received_numbers;
  PendingBuffer pending_buffer;
  Load load;
  Counted counted;
  LargeAnswers answers;
  WriteWindows writes;
  DiskShares disk_shares;
  SyncHolds sync_holds;
  ScriptTurns scripts;
  DraftLine draft_line{scripts};
  Watches watches;
  TrackedKeys tracked;
  AwaitedKeys awaited;
  KeyObserver* key_observer = nullptr;  // This is set only while clients want keyspace events or prefixes.
  GrantObserver* grant_observer = nullptr;  // This is set only in a cluster of several regions.
  KeptReplies kept_replies;
  std::vector<std::shared_ptr<const Settlement>> settlements;  // The Settler takes these after each event.
  std::vector<ForwardedTransaction> forwarded_transactions;    // The engine's next output takes these.
  LargeUpdates large_updates;                                  // the large updates that this node holds
  HugeUpdate huge_update;
  RecentDeltas recent_deltas;
  RecentUses recent_uses;
  ListedSets listed_sets;
  CachePools caches;
  // Only one transaction at a time may let its draft (its write buffer) grow large. This is that transaction.
  std::weak_ptr<const KeyBatch> large_draft;
  SessionStamps sessions;
  LostHistory lost_history;
  KeyStamps key_stamps;
  uint32_t weak_start = 0;            // this node's latest incarnation that has acknowledged a weak write
  bool weak_writes_fill_log = false;  // Further writes could push uncommitted weak writes out of the backlog.
  uint64_t hint_bytes = 0;            // HintStore::bytes(), for the headers of frames
  crdt::HybridClock hlc;
  Prng prng;
  std::optional<std::string> fatal;  // If this is set, the node must stop.
  bool starts_again = false;         // The engine must be rebuilt; see node::Output.
};

}  // namespace atolldb::region
