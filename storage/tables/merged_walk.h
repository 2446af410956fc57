#pragma once
// Walks the memtables and the table as one. The newer source wins, and erased keys or ranges hide older rows.

#include <array>
#include <span>

#include "storage/interface/store.h"
#include "storage/tables/memtable.h"
#include "storage/tables/row_cache.h"

namespace atolldb::storage {

inline constexpr size_t kWalkedMemtablesMax = 4;
// A walk starts prefetching only after this many steps, since most walks read one key.
inline constexpr size_t kStepsOfPointRead = 3;

// A range in which a walk has found nothing but erased entries. It begins at the row that the walk had
// visited last, so it includes the erased ranges that were jumped over since. The ranges that a queue leaves
// behind therefore grow together.
struct Gap {
  struct Edge {
    BytesView key;
    bool is_behind = false;  // The edge lies just behind the key.
    Bytes bytes() const { return is_behind ? Bytes(key) + '\0' : Bytes(key); }
  };
  Edge from, to;
  size_t passed = 0;
};

// A walk reports these findings besides its rows.
struct WalkFindings {
  Gap widest;             // the gap with the most entries
  bool is_whole = false;  // The walk has reached the end of its range.
  // If this is set, it gets the visited rows that come from below the first `unsaved` memtables.
  RowCache::Rows* checkpointed = nullptr;
  size_t unsaved = 0;
  // These are the arguments of Store::skim(). A walk that leaves a row unread resets `checkpointed`.
  Detail detail = Detail::rows;
  RowKeyTest is_unneeded = nullptr;
};

// `memtables`: the newest first. `Base` is a cursor over the checkpointed entries: seek(from), valid(),
// key(), read(view) -> Found, next(), sound(). The view of read() lasts until the next call. Returns false
// when a damaged entry was met, or may have hidden others. Each entry takes one of the `steps`.
template <typename Base>
bool merged_walk(std::span<const Memtable* const> memtables, Base& base, BytesView from, BytesView to,
                 const Store::RowVisitor& visit, Steps& steps, WalkFindings& findings) {
  ensure(memtables.size() <= kWalkedMemtablesMax, "a walk has few memtables");
  const size_t count = memtables.size();
  std::array<std::optional<Memtable::Iterator>, kWalkedMemtablesMax> at;
  const Memtable::Bound end(to);
  bool undamaged = true;
  // Returns the end of a range around `key` that one of the first `newer` memtables has erased, or nullptr.
  const auto erased_until = [&](size_t newer, BytesView key) -> const Bytes* {
    for (size_t i = 0; i < newer; ++i)
      if (const auto* range = memtables[i]->erased_range(key)) return &range->second;
    return nullptr;
  };
  const bool ranges = [&] {
    for (const Memtable* memtable : memtables)
      if (memtable->erases_in(from, to)) return true;
    return false;
  }();
  // Entries that an erased range hides are skipped without being read, because they may be damaged.
  const auto show = [&](size_t i) {
    while (ranges && at[i]->is_before(end)) {
      const Bytes* until = erased_until(i, at[i]->key());
      if (!until) return;
      at[i] = memtables[i]->lower_bound(*until);
    }
  };
  const auto show_base = [&] {
    while (ranges && base.valid() && base.key() < to) {
      const Bytes* until = erased_until(count, base.key());
      if (!until) return;
      base.seek(*until);
    }
  };
  Gap gap{.from = {from}};
  size_t taken = 0;
  const auto end_gap = [&](BytesView at_row) {
    if (gap.passed > findings.widest.passed) findings.widest = gap;
    gap.passed = 0;
    gap.from = {at_row, true};
  };
  for (size_t i = 0; i < count; ++i) {
    at[i] = memtables[i]->lower_bound(from, end);
    show(i);
  }
  base.seek(from);
  show_base();
  const auto stop_at = [&](BytesView key) {
    if (steps.left == 0) steps.stopped_at = key;
    return steps.left == 0;
  };
  const auto visit_from = [&](size_t source, BytesView key, BytesView value) {
    if (findings.checkpointed != nullptr && source >= findings.unsaved)
      findings.checkpointed->add(key, value);
    return visit(key, value);
  };
  const auto is_sound = [&] {
    end_gap(to);
    return base.sound() && undamaged;
  };
  for (;;) {
    // `newest` becomes the newest memtable with the smallest key, or `count` if all are exhausted.
    size_t newest = count;
    BytesView least = to;
    for (size_t i = 0; i < count; ++i) {
      if (!at[i]->is_before(end)) continue;
      const BytesView key = at[i]->key();
      if (newest < count && key >= least) continue;
      newest = i;
      least = key;
    }
    // Most entries are in the base, so many of them come between two memtable entries.
    while (base.valid() && base.key() < least) {
      end_gap(base.key());
      if (stop_at(base.key())) return is_sound();
      --steps.left;
      BytesView value;
      const bool stays_unread = (findings.is_unneeded != nullptr && findings.is_unneeded(base.key())) ||
                                (findings.detail == Detail::summaries && base.read_summary(value));
      if (stays_unread) findings.checkpointed = nullptr;
      const Found found = stays_unread ? Found::yes : base.read(value);
      if (found == Found::damaged) undamaged = false;
      if (found == Found::yes && !visit_from(count, base.key(), value)) return is_sound();
      base.next();
      show_base();
    }
    findings.is_whole = newest == count;
    if (findings.is_whole || stop_at(least)) return is_sound();
    --steps.left;
    const Memtable::Entry entry = **at[newest];
    if (entry.erased) {
      ++gap.passed;
      gap.to = {least, true};
    } else {
      end_gap(least);
      if (!visit_from(newest, least, entry.value)) return is_sound();
    }
    ++taken;
    for (size_t i = 0; i < count; ++i) {
      if (!at[i]->is_before(end) || at[i]->key() != least) continue;
      ++*at[i];
      if (taken > kStepsOfPointRead) at[i]->prefetch();
      show(i);
    }
    if (base.valid() && base.key() == least) {
      base.next();
      show_base();
    }
  }
}

}  // namespace atolldb::storage
