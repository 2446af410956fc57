#pragma once
// The rows of one partition as the data types see them: an ordered map from row key (crdt/rows/row_key.h) to
// encoded row (crdt/rows/row.h). Implemented over the store by region/core and over std::map by tests.

#include <functional>
#include <optional>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/rows/row_key.h"

namespace atolldb::crdt {

struct Delta;
struct SectionView;

// The rows with from <= key < to.
struct RowRange {
  Bytes from, to;
};

class Rows {
 public:
  using Visitor = std::function<bool(BytesView key, BytesView row)>;

  virtual ~Rows() = default;
  virtual bool get(BytesView row_key, Bytes& row) = 0;  // false: absent, and `row` is unchanged
  // `is_new`: get() or walk() has just shown that there is no such row.
  virtual void put(BytesView row_key, Bytes&& row, bool is_new) = 0;
  virtual void erase(BytesView row_key) = 0;
  // from <= key < to in order; the visitor returns false to stop and must not change rows.
  virtual void walk(BytesView from, BytesView to,
                    const std::function<bool(BytesView key, BytesView row)>& visit) = 0;
  // Visits the same rows as walk(), in descending order.
  virtual void walk_back(BytesView from, BytesView to, const Visitor& visit) = 0;
  // Works like walk(), but may pass any bytes in place of a journal record, which can be as large as a value.
  virtual void skim(BytesView from, BytesView to, const Visitor& visit) { walk(from, to, visit); }
  // Works like skim(), but may pass the summary of a large string (outline.h) in place of its row.
  virtual void walk_summaries(BytesView from, BytesView to, const Visitor& visit) { skim(from, to, visit); }
  // Returns a stretch of the row that contains `offset`, and lowers `offset` to its beginning. The view lasts
  // until rows change, or the event ends. If the view is empty, ask get() instead.
  virtual BytesView view_chunk(BytesView /*row_key*/, size_t& /*offset*/) { return {}; }
  // Something of the key with this prefix expires then, or has to be looked at.
  virtual void note_deadline(BytesView, uint64_t) {}
  // The time of the key's oldest fence has changed. The time 0 stands for no fence. The fences of a fence row
  // all have the time kKeyFenceTime.
  static constexpr uint32_t kKeyFenceTime = UINT32_MAX;
  virtual void note_fences(BytesView /*prefix*/, uint32_t /*before_s*/, uint32_t /*after_s*/) {}
  // The row has baselines that bear on no total. `which`: see old_baselines().
  virtual void note_old_baselines(BytesView /*row_key*/, uint64_t /*which*/) {}
  // A merge adds so many items behind the position of readers (CollectionType::count_late()).
  virtual void note_late(size_t /*items*/) {}

  // -- The rest serves an index of the live items of a key (crdt/replica/indexed_rows.h). The defaults keep
  // none.

  virtual bool indexes_any() const { return false; }
  // Like walk(), over elements or fields of the key with this prefix, but may skip rows without a live dot.
  // The visitor must not call walk_live().
  virtual void walk_live(BytesView /*prefix*/, BytesView from, BytesView to, const Visitor& visit) {
    walk(from, to, visit);
  }
  virtual void walk_live_back(BytesView /*prefix*/, BytesView from, BytesView to, const Visitor& visit) {
    walk_back(from, to, visit);
  }
  // A clear that is merged only after `clear` need not speak of other item rows than `rows`, which is sorted.
  struct SinceClear {
    Dot clear;
    std::vector<RowName> rows;
  };
  // Finds an earlier clear of the key by this actor. Nothing: the next clear has to look at all rows.
  virtual std::optional<SinceClear> since_clear(BytesView /*prefix*/, const Actor&) { return std::nullopt; }
  // Reports every change of an element's or field's row.
  enum class ItemState : uint8_t { erased, idle, live };
  virtual void note_item(BytesView /*prefix*/, const RowName&, bool /*was_stored*/, ItemState) {}
  // Reports an update that clears the key, after it was merged.
  virtual void note_clear(BytesView /*prefix*/, const Delta&, const SectionView&) {}
  // Reports further parts of an update that is merged in steps, after they were merged.
  virtual void note_step(BytesView /*prefix*/, const Delta&, const SectionView&) {}
};

// Erases the rows `from` <= key < `to`, one by one.
inline void erase_rows(Rows& rows, BytesView from, BytesView to) {
  std::vector<Bytes> keys;
  rows.walk(from, to, [&](BytesView key, BytesView) {
    keys.emplace_back(key);
    return true;
  });
  for (const Bytes& key : keys) rows.erase(key);
}

}  // namespace atolldb::crdt
