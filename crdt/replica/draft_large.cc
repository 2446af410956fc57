// The parts of Draft that only large drafts need: spilling items, packing them, and clearing a key in steps.

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/deltas/delta_codec.h"
#include "crdt/replica/draft.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/key_state.h"

namespace atolldb::crdt {

namespace {
constexpr size_t kUpdateBytesOfBaseline = 24;  // The rest of an item's part needs no more bytes.
// A portion journals no more than bound_journal() removes from one update to the next.
constexpr size_t kRecordsOfPortionMax = 500, kRecordBytesOfPortionMax = 4U << 20;

bool has_fewer_rows(const KeyRows& key, size_t rows) {
  key.replica().rows().skim(key.prefix(), key_end(key.prefix()),
                            [&rows](BytesView, BytesView) { return --rows > 0; });
  return rows > 0;
}

// Most writes have seen only the version vector, which needs no bytes.
Bytes encode_seen(const Part& seen) {
  Bytes out;
  if (Writer writer(out); seen != Part{.name = seen.name, .context = 0}) write(writer, seen);
  return out;
}

Part decode_seen(const RowName& name, BytesView bytes) {
  if (bytes.empty() || canary("spilled_item_loses_baseline")) return {.name = name, .context = 0};
  Reader reader(bytes);
  Part seen = read_part(reader, 1);
  ensure(reader.done(), "a spilled item is read as it was put");
  return seen;
}

bool is_anchor_row(const Row& string, const RowName& name) {
  return std::ranges::any_of(
      string.timers, [&name](const Timer& timer) { return timer.scope && timer.scope->anchor_row == name; });
}
}  // namespace

// -- Spilling

void Draft::spill() {
  for (auto at = seen_.begin(); at != seen_.end();) {
    if (!is_item(at->first.tag)) {
      at = at->first.tag == RowTag::journal ? seen_.lower_bound({RowTag::field, {}}) : std::next(at);
      continue;
    }
    const Bytes key = row_key(stored_.prefix(), at->first);
    auto changed = rows_.extract(key);
    spilled_.put(key, {encode_seen(at->second), changed ? std::move(changed.mapped().value) : std::nullopt});
    at = seen_.erase(at);
  }
}

void Draft::unspill(const Bytes& key, SpilledItems::Item&& item) {
  const RowName name = name_in(key);
  seen_.emplace(name, decode_seen(name, item.seen));
  if (item.row) rows_.try_emplace(key, RowChange{std::move(item.row)});
}

void Draft::unspill_rows_of(const Delta& delta) {
  for (const Part& part : delta.parts) {
    const Bytes key = row_key(stored_.prefix(), part.name);
    if (std::optional<SpilledItems::Item> item = spilled_.take(key)) unspill(key, std::move(*item));
  }
}

// -- Packing

// Returns how many items it has taken. Closing timers needs all parts, so it prevents packing.
size_t Draft::pack_first_spilled() {
  const DraftWrites writes{stored_, dot_, sharing_};
  std::vector<Part> no_others;
  auto items = spilled_.take_first();
  for (auto& [key, item] : items) {
    if (item.row) rows_.try_emplace(key, RowChange{std::move(item.row)});
    const Part seen = decode_seen(name_in(key), item.seen);
    Part part = part_for(seen);
    data_type(part.name.tag).share_dot(writes, part, no_others);
    give_values_final_dot(part, dot_, dot_);
    if (closes_timers_ || !packer_.try_add(part, dot_)) prepared_.push_back(part_for(seen));
    rows_.erase(key);
  }
  return items.size();
}

// -- Clearing in steps

// A clear has a part for each counter (KeyState::clear_item_rows()). Those parts are applied here in advance.
// The portions leave the key's types as they are, so the stored key can stand for a draft without other
// writes.
bool Draft::prepare_clear(ClearProgress& progress, size_t rows) {
  const bool is_as_stored = writes_ == portions_;
  if (!is_as_stored && progress.left.empty() && has_fewer_rows(stored_, rows))
    return true;  // The clear restarts the draft.
  const KeyState key(is_as_stored ? replica_ : *data_, key_, KeyState::to_read);
  for (; progress.collection < kCollections.size(); ++progress.collection) {
    const Collection& one = kCollections[progress.collection];
    if (progress.next.empty()) {
      const Bytes first = tag_begin(key.prefix(), one.tag);
      const bool is_listed = !one.has_values || key.replica().named_.find(first) != nullptr;
      if (one.tag == RowTag::extent || (is_listed && !key.clears_in_full(one))) continue;
      progress.next = first;
      progress.has_stored_item = progress.has_shown_item = false;
    }
    if (!clear_portion(key, progress, rows)) return false;
  }
  if (is_as_stored) data_->named_ = replica_.named_.of_key(key.prefix());
  data_->left_to_clear_ = std::move(progress.left);
  cleared_at_ = writes_;
  return true;
}

// Returns true at the end of the collection. The clear itself keeps the rows that affect its other parts, and
// the first items, so that it still finds the collection.
bool Draft::clear_portion(const KeyState& key, ClearProgress& progress, size_t rows) {
  const Collection& collection = kCollections[progress.collection];
  const CollectionType& type = collection_type(collection.tag);
  const bool in_full = key.clears_in_full(collection);
  if (!progress.left.contains(collection.tag))
    progress.journals = key.hides_many(collection, data_->origin().packed_from);
  std::set<RowId>& left = progress.left[collection.tag];
  const Row string = key.stored_string();
  Delta removal = key.begin_delta(next_dot());
  removal.contexts.push_back(key.clock());
  size_t records = 0, record_bytes = 0;
  const auto take = [&](const RowName& name, Row row) {
    const auto is_early = [&](const Live& l) { return is_early_field_timer(key, row, l); };
    bool stays = std::ranges::any_of(row.live, is_early) || is_anchor_row(string, name);
    stays |= !row.live.empty() && (!std::exchange(progress.has_stored_item, true) || progress.spares_values);
    key.strip(name, row);
    stays |= !row.live.empty() && !std::exchange(progress.has_shown_item, true);
    std::vector<Part> journal;
    Part part = type.remove_row(key, name, row, next_dot(), journal);
    if (stays || (!journal.empty() && !progress.journals) || !row.context.empty() || !part.extra.empty()) {
      left.insert(name.id);
    } else if (!part.baselines.empty() || !journal.empty()) {
      progress.update_bytes += kUpdateBytesOfBaseline * (1 + part.baselines.size());
      removal.parts.push_back(std::move(part));
      records += journal.size();
      for (Part& record : journal)
        record_bytes += removal.parts.emplace_back(std::move(record)).subject.size();
    }
  };
  const auto visit = [&](BytesView item, BytesView bytes) {
    if (in_full || !type.is_plain(bytes)) take(name_in(item), decode_stored(name_in(item), bytes));
    if (--rows == 0 || records >= kRecordsOfPortionMax || record_bytes >= kRecordBytesOfPortionMax)
      progress.next = Bytes(item) + '\0';
    return progress.next.empty();
  };
  walk(std::exchange(progress.next, {}), tag_end(key.prefix(), collection.tag), std::cref(visit));
  if (!removal.parts.empty()) {
    if (canary("clear_portion_skips_counter")) removal.parts.pop_back();
    release_anchors(removal);
    sort_parts(removal.parts);
    apply(removal);
    ++portions_;
  }
  progress.has_journalled |= records > 0;
  return progress.next.empty();
}

// Once a clear has removed all stored items, walks over live items need not pass their rows.
void Draft::note_cleared(const Delta& delta) {
  const Sweep* sweep = data_->sweeps().find(stored_.prefix());
  const auto is_written = [&delta](const RowName& name) {
    return std::ranges::binary_search(delta.parts, name, {}, &Part::name);
  };
  if (sweep != nullptr && sweep->live && sweep->cleared.covers(replica_.clock_) &&
      std::ranges::all_of(*sweep->live, is_written))
    has_cleared_stored_ = true;
}

}  // namespace atolldb::crdt
