#pragma once
// How much is done in one turn of the loop, so that requests do not wait behind what is large or gone. Large
// sets and maps are cleared in steps (docs/internals/data-model.md, Clears in steps); Partition::reset()
// empties a whole partition.

#include <cstddef>

#include "crdt/base/time.h"
#include "crdt/encoding/sizes.h"

namespace atolldb::region {

// Entries that one walk over keys passes, erased ones included: about a millisecond. Its client asks for the
// rest.
inline constexpr size_t kWalkedMax = 2'048;

// Members and fields of requests that have waited, after which no further one begins in the same event.
inline constexpr size_t kItemsOfTurnMax = 4'000;

struct ClearSteps {
  size_t at_once_max =
      crdt::kClearedAtOnceMax;  // rows erased at once; larger collections are cleared in steps
  size_t rows_a_step = 256;
  // An update of more rows is merged in steps (docs/internals/data-model.md, Merges in steps).
  size_t merged_at_once_max = 5'000;
  size_t merged_a_step = 1'024;
  size_t append_bytes_max = 16U << 10;  // after which a stream's updates go on in another message
  size_t sync_chunk_bytes = 256U << 10;
  size_t sync_grant_bytes = 16U << 20;   // A node grants this much to all senders of syncs (rule 94).
  size_t own_sync_chunks_max = 16;       // A coordinator leaves a longer sync to its followers (rule 51).
  size_t spilled_from_bytes = 2U << 20;  // A partition's snapshot then moves its earlier rows to the store.
  // A sync waits this long for missing followers. Self-healing usually begins after ten minutes.
  Duration sync_postponed_max = Duration::seconds(900);
  // Both sides of an interrupted sync wait this long for each other (rules 113 and 115).
  Duration sync_resumed_within = Duration::seconds(900);
  Duration sync_refreshed_every = Duration::seconds(60);  // while a node recovers (rule 114)
  size_t replayed_into_gap_max = 4'096;  // A follower that needs a sync gets no more old updates (rule 116).
  // A packed update is huge if it reaches both sizes (huge_update.h). Long rows count as several rows, and
  // all rows extend the timeouts. An update of any kind shares its log record if it reaches the first size.
  size_t huge_bytes_min = 8U << 20, huge_rows_min = 200'000;
};

}  // namespace atolldb::region
