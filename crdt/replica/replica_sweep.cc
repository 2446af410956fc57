// Clearing large collections in steps: what a clear excludes is left out by everything that looks at an
// element's or a field's row, so that all else is as if the rows had gone at once; the sweeper takes them
// out, a bounded number in a step.
//
// This is safe because a cleared dot is in the clock or in the header's kept context, and both keep it from
// being added to a row again. So what was cleared lies only in rows that were there at that moment.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kLiveNamesMax = 4096;  // of all sweeps of a replica together

}  // namespace

bool Sweep::strip(const RowName& name, Row& row) const {
  if (!is_item(name.tag)) return false;
  const auto gone = [this](const Live& l) { return !l.is_total() && cleared.contains(l.dot); };
  if (std::erase_if(row.live, gone) == 0) return false;
  if (row.live.empty()) row.subject.clear();
  return true;
}

const Sweep* Replica::sweep_of(BytesView prefix) const {
  if (sweeps_.empty()) return nullptr;
  const auto at = sweeps_.find(prefix);
  return at == sweeps_.end() ? nullptr : &at->second;
}

// A row as it counts. True: a clear has taken something out of it.
bool Replica::strip_cleared(BytesView prefix, const RowName& name, Row& row) const {
  if (sweeps_.empty() || canary(Canary::cleared_row_shown)) return false;
  const Sweep* sweep = sweep_of(prefix);
  return sweep != nullptr && sweep->strip(name, row);
}

// Whether a row may hold a dot that the clock does not cover: then a clear must look at all of them.
bool Replica::any_ahead() const { return ahead_unknown_ || !clock_.covers(ahead_); }

// Of a merge that joins no clock.
void Replica::note_ahead(uint32_t leaf, const std::vector<Part>& parts) {
  ahead_.subtract(clock_);
  if (ahead_.empty()) ahead_leaves_.reset();
  const auto note = [&](const Dot& dot) {
    if (clock_.contains(dot)) return;
    ahead_.insert(dot);
    ahead_leaves_.set(leaf);
  };
  for (const Part& part : parts) {
    for (const Live& l : part.live)
      if (!l.standing) note(l.dot);
    for (const Timer& timer : part.timers) note(timer.dot);
  }
}

// `whole`: what the clear says of totals comes along. A header that arrives in an exchange speaks of siblings
// and elements alone.
void Replica::begin_sweep(const At& at, const Part& header, const std::vector<DotSet>& contexts, bool whole) {
  DotSet seen = header.extra;
  if (header.context != Part::kNoContext) seen.join(contexts[header.context]);
  const auto [it, fresh] = sweeps_.try_emplace(at.prefix);
  Sweep& sweep = it->second;
  sweep.again = !fresh && !sweep.cursor.empty();
  // Nothing that this replica holds is unseen: all rows go, but those that something is added to from now on.
  if (whole && !any_ahead() && seen.covers(clock_)) {
    forget_live(sweep);
    sweep.live.emplace();
  }
  sweep.cleared.join(seen);
  counts_.note_clear(at.prefix);
}

void Replica::forget_live(Sweep& sweep) {
  if (sweep.live) live_names_ -= sweep.live->size();
  sweep.live.reset();
}

// A row was stored that holds a live dot.
void Replica::note_live(const At& at, const RowName& name) {
  const auto it = sweeps_.find(at.prefix);
  if (it == sweeps_.end() || !it->second.live) return;
  live_names_ += it->second.live->insert(name).second ? 1 : 0;
  if (live_names_ > kLiveNamesMax) forget_live(it->second);
}

bool Replica::sweeping() const { return !sweeps_.empty(); }

// One row after the other, as if each had been merged with the clear now.
void Replica::sweep(size_t rows_max) {
  if (sweeps_.empty()) return;
  remembered_.reset();
  const auto it = sweeps_.begin();
  const Bytes& prefix = it->first;
  Sweep& sweep = it->second;
  At at{{}, prefix, 0};
  std::vector<HeldRow> cleared;
  size_t looked_at = 0;
  Bytes last;
  const auto visit = [&](BytesView key, BytesView bytes) {
    if (looked_at == rows_max) return false;
    ++looked_at;
    last = key;
    const std::optional<RowKeyParts> parts = parse_row_key(key);
    ensure(parts.has_value(), "the store holds row keys");
    at.leaf = placement_.leaf_of(parts->place.hash);
    HeldRow held = held_row(*parts, key, bytes, true);
    held.changed = sweep.strip(held.name, held.row);
    if (held.changed) cleared.push_back(std::move(held));
    return true;
  };
  for (const Collection& collection : kCollections) {
    const Bytes begin = tag_begin(prefix, collection.tag), end = tag_end(prefix, collection.tag);
    const Bytes from = sweep.cursor < begin ? begin : sweep.cursor + '\0';
    if (from < end && looked_at < rows_max) rows_.walk(from, end, std::cref(visit));
  }
  for (HeldRow& held : cleared) store(at, held);
  sweep.cursor = std::move(last);
  if (looked_at == rows_max && !canary(Canary::sweep_ends_early)) return;
  sweep.cursor.clear();
  if (std::exchange(sweep.again, false)) return;
  forget_live(sweep);
  sweeps_.erase(it);
}

}  // namespace atolldb::crdt
