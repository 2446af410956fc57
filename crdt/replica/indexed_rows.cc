#include "crdt/replica/indexed_rows.h"

#include <algorithm>
#include <iterator>

#include "crdt/deltas/delta.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kIndexEntryBytes = 256, kIndexNameBytes = 64;  // with the nodes of their trees

// Whether the clear passes on all that an idle row holds.
bool passes_on(const Delta& clear, const SectionView& section, const RowName& name, const Row& row) {
  const auto part = std::ranges::lower_bound(section.parts, name, {}, &Part::name);
  if (part == section.parts.end() || part->name != name) return false;
  DotSet unseen = minus(row.context, part->extra);
  if (part->context != Part::kNoContext) unseen.subtract(clear.contexts[part->context]);
  return unseen.empty() && std::ranges::all_of(row.baselines, [&](const ActorBaseline& held) {
           return baseline_of(part->baselines, held.actor) == held.baseline;
         });
}

// `row_key` is the prefix, a tag, and some or all of an id.
RowName name_at(BytesView prefix, BytesView row_key) {
  const BytesView place = row_key.substr(prefix.size());
  RowName name{static_cast<RowTag>(place.front()), {}};
  place.copy(name.id.data(), name.id.size(), 1);
  return name;
}

}  // namespace

// Builds the key's entry if the walk finds the key sparse.
template <typename Walk>
void IndexedRows::walk_unindexed(BytesView prefix, const Visitor& visit, const Walk& walk_rows) {
  size_t live = 0, idle = 0;
  const auto count = [&](BytesView key, BytesView row) {
    ++(holds_live(row) ? live : idle);
    return visit(key, row);
  };
  walk_rows(std::cref(count));
  if (idle >= idle_min_ && idle > 2 * live) build(prefix);
}

void IndexedRows::walk_live(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) {
  const auto at = entries_.find(prefix);
  if (at == entries_.end())
    return walk_unindexed(prefix, visit, [&](const Visitor& counting) { walk(from, to, counting); });
  if (at->second.retry_after > 0) return walk(from, to, visit);
  const RowName first = name_at(prefix, from);
  Bytes row;
  for (auto name = at->second.live.lower_bound(first); name != at->second.live.end(); ++name) {
    const Bytes key = row_key(prefix, *name);
    if (key >= to || (key >= from && get(key, row) && !visit(key, row))) return;
  }
}

void IndexedRows::walk_live_back(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) {
  const auto at = entries_.find(prefix);
  if (at == entries_.end())
    return walk_unindexed(prefix, visit, [&](const Visitor& counting) { walk_back(from, to, counting); });
  if (at->second.retry_after > 0) return walk_back(from, to, visit);
  const std::set<RowName>& live = at->second.live;
  Bytes row;
  for (auto name = std::make_reverse_iterator(live.upper_bound(name_at(prefix, to))); name != live.rend();
       ++name) {
    const Bytes key = row_key(prefix, *name);
    if (key < from || (key < to && get(key, row) && !visit(key, row))) return;
  }
}

std::optional<Rows::SinceClear> IndexedRows::since_clear(BytesView prefix, const Actor& actor) {
  const auto at = entries_.find(prefix);
  if (at == entries_.end() || at->second.retry_after > 0) return std::nullopt;
  Entry& entry = at->second;
  entry.owner = actor;
  if (!entry.clear || entry.clear->actor != actor) return std::nullopt;
  SinceClear out{*entry.clear, {}};
  std::ranges::set_union(entry.live, entry.unsent, std::back_inserter(out.rows));
  return out;
}

void IndexedRows::note_item(BytesView prefix, const RowName& name, bool was_stored, ItemState state) {
  const auto at = entries_.find(prefix);
  if (at == entries_.end()) return;
  Entry& entry = at->second;
  if (entry.retry_after > 0) {
    if (--entry.retry_after == 0) evict(at);
    return;
  }
  if (was_stored && entry.rows > 0) --entry.rows;
  if (state != ItemState::erased) ++entry.rows;
  entry.live.erase(name);
  entry.unsent.erase(name);
  if (state == ItemState::live) entry.live.insert(name);
  if (state == ItemState::idle && entry.clear) entry.unsent.insert(name);
  if (entry.is_sparse())
    resize(at);
  else
    evict(at);
}

// Compares the rows with what the clear says, because they may have changed since the clear was prepared.
void IndexedRows::note_clear(BytesView prefix, const Delta& clear, const SectionView& section) {
  const auto at = entries_.find(prefix);
  if (at == entries_.end() || at->second.owner != clear.dot().actor) return;
  Entry& entry = at->second;
  std::set<RowName> unsent;
  const size_t names_max = bytes_max_ / 2 / kIndexNameBytes;  // A larger entry is evicted.
  const auto compare = [&](BytesView key, BytesView row) {
    const RowName name = parse_row_key(key)->name;
    if (!holds_live(row) && !passes_on(clear, section, name, decode_stored(name, row))) unsent.insert(name);
    return unsent.size() <= names_max;
  };
  if (entry.clear && clear.after.contains(*entry.clear)) {
    Bytes row;
    for (const RowName& name : entry.unsent)
      if (const Bytes key = row_key(prefix, name); get(key, row)) compare(key, row);
  } else {
    walk_items(prefix, std::cref(compare));
  }
  entry.unsent = std::move(unsent);
  entry.clear = clear.dot();
  resize(at);
}

// The first step of a large clear has no items, so note_clear() has taken all idle rows for unsent.
void IndexedRows::note_step(BytesView prefix, const Delta& update, const SectionView& step) {
  const auto at = entries_.find(prefix);
  if (at == entries_.end() || at->second.clear != update.dot()) return;
  Bytes row;
  for (const Part& part : step.parts)
    if (at->second.unsent.contains(part.name) && get(row_key(prefix, part.name), row) &&
        passes_on(update, step, part.name, decode_stored(part.name, row)))
      at->second.unsent.erase(part.name);
  resize(at);
}

void IndexedRows::walk_items(BytesView prefix, const Visitor& visit) {
  for (const Collection& collection : kCollections)
    walk(tag_begin(prefix, collection.tag), tag_end(prefix, collection.tag), visit);
}

void IndexedRows::build(BytesView prefix) {
  const size_t names_max = bytes_max_ / 4 / kIndexNameBytes;
  Entry entry;
  const auto list = [&](BytesView key, BytesView row) {
    ++entry.rows;
    if (holds_live(row)) entry.live.insert(parse_row_key(key)->name);
    return entry.live.size() <= names_max;
  };
  walk_items(prefix, std::cref(list));
  if (entry.live.size() > names_max || !entry.is_sparse()) {
    entry.retry_after = 1 + entry.live.size() / 2;
    entry.live.clear();
  }
  resize(entries_.insert_or_assign(Bytes(prefix), std::move(entry)).first);
}

// Accounts for the entry's new size. Keys are ordered by their hash, so the entries that follow it are as
// good a choice for eviction as random ones.
void IndexedRows::resize(Entries::iterator at) {
  Entry& entry = at->second;
  bytes_ -= entry.bytes;
  entry.bytes =
      kIndexEntryBytes + at->first.size() + kIndexNameBytes * (entry.live.size() + entry.unsent.size());
  bytes_ += entry.bytes;
  auto victim = entry.bytes > bytes_max_ / 2 ? evict(at) : std::next(at);
  while (bytes_ > bytes_max_) victim = evict(victim == entries_.end() ? entries_.begin() : victim);
}

IndexedRows::Entries::iterator IndexedRows::evict(Entries::iterator at) {
  bytes_ -= at->second.bytes;
  return entries_.erase(at);
}

}  // namespace atolldb::crdt
