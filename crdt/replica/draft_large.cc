// The parts of Draft that only large drafts need: spilling items, packing them, and clearing a key in steps.

#include <algorithm>
#include <utility>

#include "crdt/deltas/delta_codec.h"
#include "crdt/replica/draft.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/key_state.h"

namespace atolldb::crdt {

namespace {
// Most writes have seen only the version vector, which needs no bytes.
Bytes encode_seen(const Part& seen) {
  Bytes out;
  if (Writer writer(out); seen != Part{.name = seen.name, .context = 0}) write(writer, seen);
  return out;
}

Part decode_seen(const RowName& name, BytesView bytes) {
  if (bytes.empty()) return {.name = name, .context = 0};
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

std::optional<RowTag> large_collection_of(const Replica& replica, KeyView key, size_t items_min) {
  const KeyRows rows(replica, key);
  Bytes collection = tag_begin(rows.prefix(), RowTag::field);
  for (const Collection& one : kCollections) {
    collection.back() = static_cast<char>(one.tag);
    if (one.has_values && replica.counts().is_counted(collection) &&
        replica.counts().stored_count(collection).value_or(UINT64_MAX) > items_min)
      return one.tag;
  }
  return std::nullopt;
}

// A clear has a part for each counter (KeyState::clear_item_rows()). Those parts are applied here in advance.
// The clear itself keeps the rows that affect its other parts, and one shown item, so that it finds the key.
bool Draft::prepare_clear(RowTag tag, size_t rows) {
  const KeyState key(*data_, key_, KeyState::to_read);
  const Bytes collection = tag_begin(key.prefix(), tag);
  if (key.type() != type_of(tag)) return true;
  if (writes_ == 0 && !clearing_ && replica_.named_.find(collection) != nullptr) {
    data_->named_ = replica_.named_.of_key(key.prefix());
    return true;
  }
  Clearing& clearing = clearing_ ? *clearing_ : clearing_.emplace(Clearing{collection, {}, false});
  const CollectionType& type = collection_type(tag);
  const Row string = key.stored_string();
  Delta removal = key.begin_delta(next_dot());
  removal.contexts.push_back(key.clock());
  const auto look_at = [&](const RowName& name, Row row) {
    const bool has_early_timer =
        std::ranges::any_of(row.live, [&](const Live& l) { return is_early_field_timer(key, row, l); });
    key.strip(name, row);
    std::vector<Part> journal;
    Part part = type.remove_row(key, name, row, next_dot(), journal);
    const bool is_first_shown = !row.live.empty() && !std::exchange(clearing.has_shown_item, true);
    if (is_first_shown || has_early_timer || !journal.empty() || !row.context.empty() ||
        !part.extra.empty() || is_anchor_row(string, name))
      clearing.left.insert(name.id);
    else if (!part.baselines.empty())
      removal.parts.push_back(std::move(part));
  };
  const auto visit = [&](BytesView item, BytesView bytes) {
    if (!type.is_plain(bytes)) look_at(name_in(item), decode_stored(name_in(item), bytes));
    if (--rows == 0) clearing.next = Bytes(item) + '\0';
    return rows > 0;
  };
  const Bytes from = clearing.next;
  walk(from, tag_end(key.prefix(), tag), std::cref(visit));
  release_anchors(removal);
  if (!removal.parts.empty()) apply(removal);
  if (rows == 0) return false;
  data_->named_.assign(collection, std::move(clearing.left));
  clearing_.reset();
  cleared_at_ = writes_;
  return true;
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
