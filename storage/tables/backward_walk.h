#pragma once
// The walk of merged_walk.h in descending order, which reads a list from its right end.

#include <array>
#include <optional>
#include <span>

#include "storage/tables/merged_walk.h"
#include "storage/tables/table.h"

namespace atolldb::storage {

class BackwardWalk {
 public:
  // `memtables`: the newest first. The walk covers from <= key < to.
  BackwardWalk(std::span<const Memtable* const> memtables, Table::Cursor& base, BytesView from, BytesView to)
      : memtables_(memtables), base_(base), from_(from), gap_{.to = {to}} {
    ensure(memtables.size() <= kWalkedMemtablesMax, "a walk has few memtables");
    for (size_t i = 0; i < memtables.size(); ++i) step_back(i, memtables[i]->lower_bound(to));
    base_.seek_before(to);
    skip_hidden_base();
  }

  // Returns false if a damaged entry was met, or may have hidden others.
  bool run(const Store::RowVisitor& visit) {
    while (visit_next(visit)) continue;
    end_gap(from_);
    return base_.sound() && undamaged_;
  }
  size_t passed() const { return passed_; }
  // The gap with the most entries.
  const Gap& widest() const { return widest_; }

 private:
  // Returns the start of a range around `key` that one of the first `newer` memtables has erased, or nullptr.
  const Bytes* erased_since(size_t newer, BytesView key) const {
    for (size_t i = 0; i < newer; ++i)
      if (const auto* range = memtables_[i]->erased_range(key)) return &range->first;
    return nullptr;
  }

  // Moves memtable `i` to its last entry before `at` that no newer range hides.
  void step_back(size_t i, Memtable::Iterator at) {
    at_[i].reset();
    while (at != memtables_[i]->begin() && (--at).key() >= from_) {
      const Bytes* since = erased_since(i, at.key());
      if (since == nullptr) {
        at_[i] = at;
        return;
      }
      at = memtables_[i]->lower_bound(*since);
    }
  }

  bool base_has_more() const { return base_.valid() && base_.key() >= from_; }
  void skip_hidden_base() {
    while (const Bytes* since = base_has_more() ? erased_since(memtables_.size(), base_.key()) : nullptr)
      base_.seek_before(*since);
  }

  void end_gap(BytesView at_row) {
    if (gap_.passed > widest_.passed) widest_ = gap_;
    gap_ = {.to = {at_row}};
  }

  // Returns the entry with the highest key, from the newest memtable that has this key.
  std::optional<Memtable::Entry> highest_entry() const {
    std::optional<Memtable::Entry> highest;
    for (const auto& at : at_)
      if (at && (!highest || at->key() > highest->key)) highest = **at;
    return highest;
  }

  void move_before(BytesView key) {
    for (size_t i = 0; i < memtables_.size(); ++i)
      if (const auto& at = at_[i]; at && at->key() == key) step_back(i, *at);
    if (!base_has_more() || base_.key() != key) return;
    base_.previous();
    skip_hidden_base();
  }

  // Returns whether the walk goes on.
  bool visit_next(const Store::RowVisitor& visit) {
    std::optional<Memtable::Entry> entry = highest_entry();
    if (base_has_more() && (!entry || base_.key() > entry->key)) {
      entry = {base_.key(), false, {}};
      entry->erased = base_.read(entry->value) != Found::yes;
      undamaged_ = undamaged_ && !entry->erased;
    }
    if (!entry) return false;
    ++passed_;
    if (entry->erased) {
      ++gap_.passed;
      gap_.from = {entry->key};
    } else {
      end_gap(entry->key);
      if (!visit(entry->key, entry->value)) return false;
    }
    move_before(entry->key);
    return true;
  }

  const std::span<const Memtable* const> memtables_;
  Table::Cursor& base_;
  const BytesView from_;
  std::array<std::optional<Memtable::Iterator>, kWalkedMemtablesMax> at_;  // empty for exhausted memtables
  Gap gap_, widest_;
  size_t passed_ = 0;
  bool undamaged_ = true;
};

}  // namespace atolldb::storage
