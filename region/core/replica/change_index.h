#pragma once
// Records which keys and items each update of a partition has changed, for the change feed (rule 59 of
// docs/internals/replication.md). The index holds no values.
//
// Entries are appended to an open block in the order of their merges. A full block is stored together with
// the replica's version vector. The open block is a part of the partition's state, so the index is as durable
// as the rows, and replaying the log rebuilds it.
//
// Invariant: a block's version vector covers all entries up to the block's end, and no later entry. An update
// that has no entry, for whatever reason, therefore shows as a gap at the end of a block.

#include <cstdint>
#include <optional>

#include "crdt/base/time.h"
#include "crdt/replica/replica.h"
#include "storage/interface/store.h"
#include "topology/topology.h"

namespace atolldb::region {

class ChangeIndex {
 public:
  ChangeIndex(storage::Store& store, const crdt::Replica& data) : store_(store), data_(data) {}

  // Adopts the topology's settings. Turning the feed on or off discards the index.
  void configure(const topology::Topology& topology);
  bool is_on() const { return state_.is_on; }
  // Keeps the index on for a while although the feed is off, so that a backup can correct its dump. A loan is
  // not stored. Its loss only causes a reset, like any other gap in the index.
  void lend(Instant now);
  bool is_lent() const { return lent_until_.has_value(); }
  void end_loan_if_due(Instant now, const topology::Topology& topology);

  // -- Writing. These three functions require is_on().

  // Adds the entry of a SET or increment that has just been merged.
  void add_merged(const Dot& dot, KeyView key, crdt::Hlc stamp, storage::Batch& batch);
  // Adds the entry of an update that is about to be merged. Call store_if_full() after the merge.
  void add_before_merge(const crdt::Delta& delta, crdt::Hlc stamp);
  void store_if_full(storage::Batch& batch);

  // Forgets all entries. Their blocks stay on the disk until they are trimmed.
  void discard();
  // Records that rows have changed without an update.
  void note_repair(uint64_t now_ms);

  // -- Reading

  struct Block {
    Bytes entries;  // ChangeEntries decodes these bytes.
    crdt::DotSet clock;
    bool is_last = false;
  };
  // Returns the version vector at which the index begins.
  const crdt::DotSet& base() const { return state_.base; }
  uint64_t repaired_ms() const { return state_.repaired_ms; }
  // Returns updates that lie beneath floors and are no fillers. The set outlasts the entries of the folds,
  // and has the latest folded starts of each node.
  const crdt::DotSet& folded() const { return state_.folded; }
  // Returns the number of the first block whose version vector `done` does not cover, or of the last block.
  uint64_t first_unread(const crdt::DotSet& done) const;
  // Returns nothing if the block is damaged.
  std::optional<Block> block(uint64_t number) const;
  // This process's pages are counted for the status and the metrics.
  struct Served {
    uint64_t pages = 0, resets = 0;
    uint64_t too_late_ms = 0;  // At this time, a reader has last asked for trimmed entries.
  };
  Served served;

  // -- Trimming

  uint64_t bytes() const { return state_.stored_bytes - state_.erased_bytes + state_.open.size(); }
  bool has_stored_blocks() const { return state_.oldest < state_.next; }
  // Returns the time of the oldest block's last entry, or 0 if that block was discarded.
  uint64_t oldest_ms() const;
  // Erases the oldest block, which may be the open one.
  void trim(storage::Batch& batch);

  // -- Checkpoints

  // The result is empty if there is nothing to keep.
  Bytes encode_state() const;
  // Requires that the replica has been restored. Call configure() afterwards.
  Status restore(BytesView bytes);
  bool has_changed = false;  // The state has changed without an update since the last checkpoint.

 private:
  struct Head;
  struct State {
    bool is_on = false;
    // The blocks from `oldest` up to `next` are stored, and those before `first` are discarded.
    uint64_t oldest = 0, first = 0, next = 0;
    uint64_t stored_bytes = 0, erased_bytes = 0;  // These two sums never decrease.
    crdt::DotSet base;
    Bytes open;
    uint64_t last_ms = 0, repaired_ms = 0;
    crdt::DotSet folded;
    void fields(auto& io) {
      io(is_on, oldest, first, next, stored_bytes, erased_bytes, base, open, last_ms, repaired_ms);
      io.behind(!folded.empty(), folded);
    }
  };

  void begin_entry(const Dot& dot, size_t keys, crdt::Hlc stamp);
  void add_fold(const crdt::Fold& fold);
  std::optional<Head> head(uint64_t number) const;

  storage::Store& store_;
  const crdt::Replica& data_;
  State state_;
  size_t block_bytes_ = 0;
  std::optional<Instant> lent_until_;
  Actor last_actor_;                           // This actor has issued the last entry's dot.
  mutable std::optional<uint64_t> oldest_ms_;  // This caches the time of the oldest stored block.
};

}  // namespace atolldb::region
