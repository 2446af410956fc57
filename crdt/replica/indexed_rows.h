#pragma once
// Rows with an index of the live items of sparse keys (docs/internals/data-model.md, Sparse keys).
//
// An item row is *idle* if it holds no live dot. It keeps a baseline or a context for as long as a region is
// away, so a key that is filled and emptied again and again becomes *sparse*: most of its rows are idle. The
// index spares reads and clears of such a key the walk over these rows.
//
// The index is a cache in memory. The first walk that finds a key sparse builds the key's entry, and entries
// are evicted beyond kBytesMax. Invariants of an entry:
// - `live` names every item row of the key that holds a live dot.
// - If `clear` is set, then that clear, or a clear that it must follow, has passed on all that the idle rows
//   hold, except for the rows in `unsent`.

#include <map>
#include <optional>
#include <set>

#include "crdt/rows/rows.h"

namespace atolldb::crdt {

class IndexedRows : public Rows {
 public:
  static constexpr size_t kIdleMin = 16;
  static constexpr size_t kBytesMax = 16u << 20;

  // A key with fewer than `idle_min` idle rows gets no entry.
  explicit IndexedRows(size_t idle_min = kIdleMin, size_t bytes_max = kBytesMax)
      : idle_min_(idle_min), bytes_max_(bytes_max) {}

  bool indexes_any() const final { return !entries_.empty(); }
  void walk_live(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) final;
  void walk_live_back(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) final;
  std::optional<SinceClear> since_clear(BytesView prefix, const Actor& actor) final;
  void note_item(BytesView prefix, const RowName& name, bool was_stored, ItemState state) final;
  void note_step(BytesView prefix, const Delta& update, const SectionView& step) override;
  void note_clear(BytesView prefix, const Delta& clear, const SectionView& section) final;

  size_t index_bytes() const { return bytes_; }

 private:
  struct Entry {
    std::set<RowName> live, unsent;
    size_t rows = 0;             // item rows, live and idle
    std::optional<Actor> owner;  // the actor that has last prepared a clear of the key on this node
    std::optional<Dot> clear;
    // Above zero, the key could not be indexed, and is not tried again before so many of its rows have
    // changed.
    size_t retry_after = 0;
    size_t bytes = 0;  // its part of `bytes_`

    bool is_sparse() const { return 2 * rows > 3 * live.size(); }
  };
  using Entries = std::map<Bytes, Entry, std::less<>>;

  template <typename Walk>
  void walk_unindexed(BytesView prefix, const Visitor& visit, const Walk& walk_rows);
  void walk_items(BytesView prefix, const Visitor& visit);
  void build(BytesView prefix);
  void resize(Entries::iterator at);
  Entries::iterator evict(Entries::iterator at);

  size_t idle_min_, bytes_max_;
  Entries entries_;  // by the prefix of the key
  size_t bytes_ = 0;
};

}  // namespace atolldb::crdt
