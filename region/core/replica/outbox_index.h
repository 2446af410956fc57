#pragma once
// Checkpoints store this index of the replication backlogs, so that a restart need not rebuild them from the
// log. The index has about six bytes for each delta that a replica or region lacked at the time of indexing.
// Each row of the index covers a range of the log, and is stored in the same transaction as the data of that
// range, or in a later one. A row is therefore never ahead of the data or half written. Log positions are
// never reused. A restart uses only the contiguous rows that end in the newest row, and reads the rest of the
// log. docs/internals/formats/records.md has the format.

#include <deque>
#include <functional>
#include <optional>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "storage/interface/store.h"

namespace atolldb::region {

// The backlog entries of one partition within the log range that one index row covers.
struct OutboxImage {
  struct Uncommitted {
    Dot dot;
    crdt::Hlc stamp;  // the timestamp with which this replica logged the update
    Key key;
    std::vector<Key> more_keys = {};
    void fields(auto& io) {
      io(dot, stamp, key);
      io.behind(!more_keys.empty(), more_keys);
    }
  };
  PartitionId partition{};
  Bytes entries;             // packed (storage/interface/packed_entries.h)
  crdt::DotSet carried_out;  // the conditional writes that records in the range have applied
  std::vector<Uncommitted> uncommitted;
  struct Journalled {
    Dot dot;
    Key key;
    void fields(auto& io) { io(dot, key); }
  };
  std::vector<Journalled> journalled;  // the updates that later updates depend on (journalled.h)
  bool empty() const { return entries.empty() && carried_out.empty(); }
  void fields(auto& io) { io(partition, entries, carried_out, uncommitted, journalled); }
};

class OutboxIndex {
 public:
  explicit OutboxIndex(storage::Store& store) : store_(store) {}

  // -- Startup
  // Finds the rows of the index, before the store's recovery.
  void find();
  // Returns the range of the log that the rows cover.
  storage::LogRange known() const;
  // Visits the stored backlogs, oldest first. Returns Errc::corrupt if a row from find() is gone or invalid.
  Status load(const std::function<Status(const OutboxImage&)>& visit) const;

  // -- Checkpoints
  // Returns the log range for the next row, which ends at or before log_end(), or nothing if no row is due.
  // `waits_from` returns the lowest position of any backlog entry at or after a given position, if any.
  std::optional<storage::LogRange> due(
      const std::function<std::optional<storage::LogPosition>(storage::LogPosition)>& waits_from) const;
  // Adds the new row to `meta`, and erases the rows that are no longer needed.
  void write(storage::LogRange range, const std::vector<OutboxImage>& images,
             std::vector<storage::Batch::Change>& meta) const;
  // Records that the checkpoint which stores the row for `range` has begun.
  void written(storage::LogRange range);

 private:
  storage::Store& store_;
  std::deque<storage::LogRange> rows_;    // Each range begins where the previous range ends.
  std::vector<storage::LogRange> stale_;  // rows that are not contiguous with the newest row
};

}  // namespace atolldb::region
