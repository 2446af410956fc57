#pragma once
// The index of the replication backlogs that checkpoints keep, so that a restart need not read the log for
// them. It has about six bytes for each delta that was unconfirmed when its part of the log was indexed. Each
// meta row of the index covers a range of the log. The row is stored in the same transaction as the data of
// that range, or in a later one. So it is never ahead of the data or half written, and log positions are
// never reused. Only the unbroken chain of rows that ends in the newest row counts, and the rest of the log
// is read. docs/internals/formats/records.md has the format.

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

// The backlog of one partition within a row's range.
struct OutboxImage {
  struct Uncommitted {
    Dot dot;
    crdt::Hlc stamp;  // the timestamp with which the update entered
    Key key;
  };
  PartitionId partition{};
  Bytes entries;             // packed (storage/interface/packed_entries.h)
  crdt::DotSet carried_out;  // the writes whose verdicts were applied by records in the range
  std::vector<Uncommitted> uncommitted;
  struct Journalled {
    Dot dot;
    Key key;
  };
  std::vector<Journalled> journalled;  // the updates that later updates have to name (journalled.h)
  bool empty() const { return entries.empty() && carried_out.empty(); }
};

class OutboxIndex {
 public:
  explicit OutboxIndex(storage::Store& store) : store_(store) {}

  // -- Startup
  // Finds the rows of the index, before the store's recovery.
  void find();
  // Returns the range of the log that the rows cover.
  storage::LogRange known() const;
  // Visits the images, oldest first. Returns Errc::corrupt if a row that find() has seen is gone or invalid.
  Status load(const std::function<Status(const OutboxImage&)>& visit) const;

  // -- Checkpoints
  // Returns the range for the next row, which ends by log_end(), or nothing if no row is due. `waits_from`
  // returns the position of the first entry of any backlog from a given position on, if there is one.
  std::optional<storage::LogRange> due(
      const std::function<std::optional<storage::LogPosition>(storage::LogPosition)>& waits_from) const;
  // Adds the new row to `meta`, and erases the rows that are no longer needed.
  void write(storage::LogRange range, const std::vector<OutboxImage>& images,
             std::vector<storage::Batch::Change>& meta) const;
  // The checkpoint with the row for `range` has begun.
  void written(storage::LogRange range);

 private:
  storage::Store& store_;
  std::deque<storage::LogRange> rows_;    // Each range begins where the previous range ends.
  std::vector<storage::LogRange> stale_;  // rows outside the chain that ends in the newest row
};

}  // namespace atolldb::region
