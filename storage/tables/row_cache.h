#pragma once
// Keeps what the checkpoints contribute to a walk over a key that is being written: the few rows of the runs
// and the tree that the memtables neither replace nor erase. Often there are none. The next walk then
// searches neither the runs nor the tree, and passes none of their erased rows.
//
// Writes can only hide more of the checkpointed rows, and a merge changes none of them. An entry is therefore
// valid until the next checkpoint is done.

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "crdt/base/bytes.h"
#include "storage/interface/store.h"

namespace atolldb::storage {

class RowCache {
 public:
  // Packs the rows of one entry, which are added in their order.
  class Rows {
   public:
    // The entry is for the walk from <= key < to, whose bounds are packed like a first row.
    void begin(BytesView from, BytesView to) { add(from, to); }
    void add(BytesView key, BytesView value);

   private:
    friend class RowCache;
    std::array<char, 512> bytes_;
    size_t size_ = 0;  // It goes on counting beyond the array.
  };

  // Walks over packed rows, as the base of merged_walk().
  class Cursor {
   public:
    explicit Cursor(BytesView packed) : rest_(packed) { next(); }
    // This cursor only moves forwards.
    void seek(BytesView from) {
      while (valid_ && key_ < from) next();
    }
    void next();
    bool valid() const { return valid_; }
    BytesView key() const { return key_; }
    Found read(BytesView& value) const {
      value = value_;
      return Found::yes;
    }
    static bool read_summary(BytesView&) { return false; }
    static bool sound() { return true; }

   private:
    friend class RowCache;
    BytesView rest_, key_, value_;
    bool valid_ = false;
  };

  // `checkpoints` is the number of checkpoints that are done, so older entries need not be removed. The
  // cursor lasts until the next insert().
  std::optional<Cursor> find(BytesView from, BytesView to, uint64_t checkpoints) const;
  // The entry may take the place of another one. Rows that are too large are left out.
  void insert(const Rows& rows, uint64_t checkpoints);

 private:
  struct Entry {
    size_t hash = 0;  // of `from`; it saves most comparisons
    uint64_t checkpoints = 0;
    Bytes packed;
  };
  static constexpr size_t kEntries = 8192;

  std::vector<Entry> entries_;  // empty until the first insertion
};

}  // namespace atolldb::storage
