#pragma once
// Reads side trees (lmdb_sides.h), and optionally the tree of rows below them, as one table.

#include <array>
#include <bit>
#include <memory>
#include <vector>

#include "storage/tables/lmdb_cursor.h"

namespace atolldb::storage {

// A set of side trees has one bit for each of them.
using SideSet = uint64_t;
inline SideSet only_side(size_t side) { return SideSet{1} << side; }
inline size_t take_side(SideSet& sides) {
  return static_cast<size_t>(std::countr_zero(std::exchange(sides, sides & (sides - 1))));
}

class SideCursor final : public Table::Cursor {
 public:
  SideCursor(LmdbReader& reader, const LmdbTables& tables) : reader_(reader), tables_(tables) {}

  // Begins a walk in the reader's current transaction. `below` is an open cursor, or null.
  void open(SideSet sides, BytesView key_head, std::unique_ptr<Cursor> below = nullptr);
  std::unique_ptr<Cursor> release_below() { return std::move(below_); }
  // Returns the table that has the current row.
  MDB_dbi table() const { return is_in_side_ ? heap_.front()->table() : tables_.rows(); }

  void seek(BytesView from) override { search(&Cursor::seek, from, false); }
  void seek_before(BytesView to) override { search(&Cursor::seek_before, to, true); }
  void next() override { advance(&Cursor::next); }
  void previous() override { advance(&Cursor::previous); }
  Found read(BytesView& value) override {
    return is_in_side_ ? heap_.front()->read(value) : below_->read(value);
  }
  bool read_summary(BytesView& summary) override { return !is_in_side_ && below_->read_summary(summary); }
  bool sound() override;

 private:
  struct ComesLater {
    bool is_backward = false;
    bool operator()(const Cursor* a, const Cursor* b) const {
      return is_backward ? a->key() < b->key() : a->key() > b->key();
    }
  };
  void search(void (Cursor::*move)(BytesView), BytesView key, bool is_backward);
  void advance(void (Cursor::*move)());
  void settle();

  LmdbReader& reader_;
  const LmdbTables& tables_;
  std::array<std::unique_ptr<LmdbCursor>, kSideTreesMax> cursors_;
  std::unique_ptr<Cursor> below_;
  std::vector<LmdbCursor*> opened_, heap_;  // The heap has the open cursors that are valid.
  ComesLater comes_later_;
  bool is_in_side_ = false, has_duplicate_ = false;
};

}  // namespace atolldb::storage
