#pragma once
// Checkpointed rows and meta entries: what lies below the memtables. LmdbTable in the daemon, the virtual
// disk's in tests and the simulator.
//
// Two threads: the protocol thread reads one state at a time, which end_read() gives up (never held across
// polls: a reader that stays keeps LMDB from reusing pages, hazard 29); the checkpointer writes.
//
// What was written last may lie above the tree of rows for a while, in memory too
// (storage/tables/lmdb_runs.h).

#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "storage/interface/store.h"
#include "storage/tables/memtable.h"

namespace atolldb::storage {

// What is checkpointed together.
struct MemtablePair {
  Memtable rows, meta;
  Memtable deferred_meta;  // Only the checkpointer uses these entries, which override `meta`.
  size_t bytes() const { return rows.bytes() + meta.bytes(); }
};

// Returns the head of the key to which all rows of the range belong, or an empty view.
inline BytesView common_key_head(BytesView from, BytesView to) {
  const BytesView head = from.substr(0, kKeyHeadBytes);
  return head.size() == kKeyHeadBytes && to.starts_with(head) ? head : BytesView();
}

class Table {
 public:
  enum class Part : unsigned char { rows, meta };

  virtual ~Table() = default;

  // -- the protocol thread
  // Rows that are checkpointed and not in the tree below, the newest first. Until end_read().
  virtual std::span<const Memtable* const> above() { return {}; }
  // Of the tree, as the cursors.
  virtual Found get(Part part, BytesView key, Bytes& value) = 0;
  // Works like Store::view_chunk(), on the tree of rows. The view lasts until end_read().
  virtual BytesView view_chunk(BytesView /*key*/, size_t& /*offset*/) { return {}; }
  // The next read sees the newest checkpoint.
  virtual void end_read() = 0;
  // At the opening: the position below which every record is contained.
  virtual LogPosition checkpoint() const = 0;
  // Called when write() or merge() has answered needs_remap, and not while they run. Ends the read.
  virtual Status remap() = 0;
  virtual uint64_t used_bytes() const = 0;
  virtual uint64_t above_bytes() const { return 0; }
  virtual std::vector<Batch::Range> rows_damaged() const { return {}; }  // the store's
  // Damage that no row can be blamed for: nothing that is not found here can be said to be absent any more.
  virtual std::optional<Error> failed() const { return std::nullopt; }

  // A place in a part, in the order of the keys. Valid until end_read().
  class Cursor {
   public:
    virtual ~Cursor() = default;
    // To the first row with a key of at least `from`.
    virtual void seek(BytesView from) = 0;
    virtual void next() = 0;
    // To the last row with a key below `to`. Only previous() may move on from there.
    virtual void seek_before(BytesView to) = 0;
    virtual void previous() = 0;
    bool valid() const { return valid_; }
    BytesView key() const { return key_; }
    // The view lasts until the next call.
    virtual Found read(BytesView& value) = 0;
    // Returns false if the row has no intact summary.
    virtual bool read_summary(BytesView& /*summary*/) { return false; }
    // At the end of a walk. False: damage may have hidden rows at its beginning, between its rows or where it
    // stands now.
    virtual bool sound() { return true; }

   protected:
    bool valid_ = false;
    BytesView key_;
  };
  // `key_head`: with which all rows begin that the cursor is to find, or empty (store.h).
  virtual std::unique_ptr<Cursor> cursor(Part part, BytesView key_head) = 0;
  // Takes back a cursor of `part`, so that the next call of cursor() needs no allocation.
  virtual void recycle(Part part, std::unique_ptr<Cursor> cursor) = 0;

  // -- the checkpointer; before it begins, whoever makes it
  // Sees to it that two writes of `largest` bytes find space on a disk that is full by then: what is free in
  // the table counts, the rest is taken from the disk now. False: the disk is full.
  virtual bool reserve(uint64_t largest) = 0;
  enum class Written : unsigned char { done, needs_remap, disk_full, failed };
  // Both memtables and the position in one synced transaction. Anything but `done` changed nothing; `error`
  // says why.
  virtual Written write(const MemtablePair& changes, LogPosition position, std::optional<Error>& error) = 0;
  // What is above goes into the tree step by step, between writes. No write() while it is full of it.
  virtual bool wants_merge() const { return false; }
  virtual bool is_full() const { return false; }
  // Returns whether writes outpace the running merge, so that the table would be full before the merge ends.
  virtual bool is_merge_behind() const { return false; }
  virtual Written merge(std::optional<Error>&) { return Written::done; }
};

}  // namespace atolldb::storage
