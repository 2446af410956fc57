#pragma once
// The chunks of a complete exchange that a partition receives (exchange.h). They are kept aside durably until
// all of them are there, and are then merged one after the other: in between, rows are ahead of the clock,
// and nothing is answered from them. Owned by Partition.

#include "crdt/base/ids.h"
#include "crdt/causality/dot_set.h"
#include "crdt/deltas/difference.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class StagedChunks {
 public:
  // What a checkpoint keeps.
  struct Image {
    crdt::DotSet clock;
    uint32_t staged = 0, merged = 0;
    bool complete = false;
    crdt::Difference difference = {};
  };

  StagedChunks(storage::Store& store, PartitionId partition) : store_(store), partition_(partition) {}

  // An exchange is being received, or merged.
  bool any() const { return any_; }
  // All chunks are there: they are being merged.
  bool complete() const { return image_.complete; }
  // Some chunks are merged and others are not, so the rows are ahead of the version vector.
  bool is_merging() const { return complete() && merged() > 0; }
  // The sender's clock from before its scan.
  const crdt::DotSet& clock() const { return image_.clock; }
  // What the exchange leaves out.
  const crdt::Difference& difference() const { return image_.difference; }
  // How many chunks have come, and how many of these are merged.
  uint32_t staged() const { return image_.staged; }
  uint32_t merged() const { return image_.merged; }
  // How many lie aside.
  uint32_t left() const { return image_.staged - image_.merged; }
  // Reads the record of the next chunk to merge, or of one `ahead` of it. False: the store does not have it.
  bool read(Bytes& chunk_record, uint32_t ahead = 0) const;

  void begin(const crdt::DotSet& clock, crdt::Difference&& difference = {});
  // Keeps a chunk's record once `batch` is committed. Requires: an exchange has begun.
  void add(BytesView chunk_record, bool last, storage::Batch& batch);
  // The next chunk has been merged: its record goes with `batch`, and with the last one the exchange ends.
  // Requires: a chunk lies aside.
  void remove_merged(storage::Batch& batch);
  // Gives up the exchange: all records go with `batch`.
  void drop(storage::Batch& batch);

  const Image& image() const { return image_; }
  void restore(Image&& image);

  bool has_changed = false;  // The next checkpoint has something new to save.

 private:
  Bytes key(uint32_t number) const;
  void end();

  storage::Store& store_;
  const PartitionId partition_;
  bool any_ = false;
  Image image_;  // empty where no exchange is received
};

}  // namespace atolldb::region
