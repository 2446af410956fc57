#pragma once
// The chunks of an anti-entropy sync that a partition receives (exchange.h). The chunks are stored durably
// ("staged") until all have arrived, and are then merged one by one. During the merge, the rows are ahead of
// the version vector, so the coordinator takes no requests. Owned by Partition.

#include <optional>

#include "crdt/base/ids.h"
#include "crdt/causality/dot_set.h"
#include "crdt/deltas/difference.h"
#include "storage/interface/store.h"

namespace atolldb::region {

// Says where another scan can continue an interrupted sync (rule 115 of docs/internals/replication/syncs.md).
struct ResumePoint {
  NodeNumber from{};  // the latest sender
  // The updates in the first scan's version vector had seen these dots, which that vector lacks. A sender
  // that has got such a dot since then may have trimmed the context that keeps the dot's value from coming
  // back.
  crdt::DotSet awaited;
  crdt::DotSet reached;    // The stored chunks show these updates, so the next sender must have them.
  crdt::DotSet delivered;  // The stored chunks have the deltas of these updates.
  // The first `kept` chunks end at `cursor`. They have only rows of Merkle leaves that their sender has
  // verified.
  uint32_t kept = 0;
  Bytes cursor;
  void fields(auto& io) { io(from, awaited, reached, delivered, kept, cursor); }
};

class StagedChunks {
 public:
  // The state of the sync that a checkpoint saves.
  struct Image {
    crdt::DotSet clock;
    uint32_t staged = 0, merged = 0;
    bool complete = false;
    crdt::Difference difference = {};
  };

  StagedChunks(storage::Store& store, PartitionId partition) : store_(store), partition_(partition) {}

  // Returns whether a sync is being received or merged.
  bool any() const { return any_; }
  // Returns whether all chunks have arrived, so that they can be merged.
  bool complete() const { return image_.complete; }
  // Returns whether some chunks are merged and others are not, so the rows are ahead of the version vector.
  bool is_merging() const { return complete() && merged() > 0; }
  // Returns the sender's version vector from before its scan.
  const crdt::DotSet& clock() const { return image_.clock; }
  // Returns the Merkle tree leaves that the sync leaves out because both replicas agree on them.
  const crdt::Difference& difference() const { return image_.difference; }
  // These three count the chunks that have arrived, that are merged, and that remain to be merged.
  uint32_t staged() const { return image_.staged; }
  uint32_t merged() const { return image_.merged; }
  uint32_t left() const { return image_.staged - image_.merged; }
  // Returns the meta key of the chunk with this number.
  Bytes key(uint32_t number) const;
  // Reads the next chunk to merge, or the chunk `ahead` places later. Returns false if the store lacks it.
  bool read(Bytes& chunk_record, uint32_t ahead = 0) const;

  void begin(const crdt::DotSet& clock, crdt::Difference&& difference = {});
  // Adds a chunk's record to `batch`. Requires: a sync has begun.
  void add(BytesView chunk_record, bool last, storage::Batch& batch);
  // Erases the chunk that was just merged, in `batch`. The last chunk ends the sync. Requires: left() > 0.
  void remove_merged(storage::Batch& batch);
  // Gives up the sync, and erases all its chunks in `batch`.
  void drop(storage::Batch& batch);

  // Returns nullptr unless the sync is incomplete, and its sender has allowed resuming it.
  const ResumePoint* resume_point() const { return resume_ ? &*resume_ : nullptr; }
  // Stores the point in `batch`. Requires: the sync is incomplete.
  void keep(ResumePoint&& point, storage::Batch& batch);
  // Erases the chunks behind the resume point, in `batch`.
  void rewind(storage::Batch& batch);

  const Image& image() const { return image_; }
  void restore(Image&& image);

  bool has_changed = false;  // The next checkpoint has something new to save.

 private:
  Bytes prefix() const;
  void forget_resume_point(storage::Batch& batch);
  void end();

  storage::Store& store_;
  const PartitionId partition_;
  bool any_ = false;
  Image image_;  // This is empty unless a sync is being received.
  std::optional<ResumePoint> resume_;
};

}  // namespace atolldb::region
