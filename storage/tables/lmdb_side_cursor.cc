#include "storage/tables/lmdb_side_cursor.h"

#include <algorithm>

namespace atolldb::storage {

void SideCursor::open(SideSet sides, BytesView key_head, std::unique_ptr<Cursor> below) {
  below_ = std::move(below);
  valid_ = has_duplicate_ = false;
  opened_.clear();
  while (sides != 0) {
    const size_t side = take_side(sides);
    if (!cursors_[side]) cursors_[side] = std::make_unique<LmdbCursor>(reader_, tables_.sides[side], true);
    cursors_[side]->open(key_head);
    opened_.push_back(cursors_[side].get());
  }
}

void SideCursor::search(void (Cursor::*move)(BytesView), BytesView key, bool is_backward) {
  comes_later_ = {is_backward};
  heap_.clear();
  for (LmdbCursor* side : opened_) {
    (side->*move)(key);
    if (side->valid()) heap_.push_back(side);
  }
  std::make_heap(heap_.begin(), heap_.end(), comes_later_);
  if (below_) (*below_.*move)(key);
  settle();
}

void SideCursor::advance(void (Cursor::*move)()) {
  if (!is_in_side_ || (below_ && below_->valid() && below_->key() == key_)) (*below_.*move)();
  if (is_in_side_) {
    std::pop_heap(heap_.begin(), heap_.end(), comes_later_);
    (heap_.back()->*move)();
    if (heap_.back()->valid())
      std::push_heap(heap_.begin(), heap_.end(), comes_later_);
    else
      heap_.pop_back();
    // Only damage can put a key into two side trees.
    has_duplicate_ |= !heap_.empty() && heap_.front()->key() == key_;
  }
  settle();
}

void SideCursor::settle() {
  const bool has_below = below_ && below_->valid();
  is_in_side_ = !heap_.empty() && !(has_below && comes_later_(heap_.front(), below_.get()));
  valid_ = is_in_side_ || has_below;
  if (valid_) key_ = is_in_side_ ? heap_.front()->key() : below_->key();
}

bool SideCursor::sound() {
  return !has_duplicate_ && std::ranges::all_of(opened_, &LmdbCursor::sound) && (!below_ || below_->sound());
}

}  // namespace atolldb::storage
