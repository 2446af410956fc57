#include "crdt/rows/spilled_items.h"

#include <algorithm>

#include "crdt/base/ensure.h"
#include "crdt/encoding/back_references.h"
#include "crdt/encoding/wire.h"

namespace atolldb::crdt {

namespace {
// An entry of a block has the tag and the id of its row, and then the compressed item as a bin.
constexpr size_t kSpilledNameBytes = 1 + sizeof(RowId), kSpilledBlockBytes = 1'500;

BytesView take_spilled_entry(BytesView& entries) {
  Reader reader(entries.substr(kSpilledNameBytes));
  reader.bin();
  const BytesView entry = entries.substr(0, kSpilledNameBytes + reader.offset());
  entries.remove_prefix(entry.size());
  return entry;
}

// Returns the entry with this name, or an empty view of the place where that entry belongs.
BytesView seek_spilled_entry(BytesView entries, BytesView name) {
  while (!entries.empty() && entries.substr(0, kSpilledNameBytes) < name) take_spilled_entry(entries);
  return entries.starts_with(name) ? take_spilled_entry(entries) : entries.substr(0, 0);
}
}  // namespace

SpilledItems::Blocks::const_iterator SpilledItems::block_of(BytesView key) const {
  const auto behind = blocks_.upper_bound(key);
  return behind == blocks_.begin() ? behind : std::prev(behind);
}

Bytes SpilledItems::key_of(BytesView entry) const {
  return Bytes(prefix_).append(entry.substr(0, kSpilledNameBytes));
}

SpilledItems::Item SpilledItems::item_of(BytesView entry) const {
  ++expansions_;
  Bytes encoded;
  const bool is_read = expand_like(Bytes(entry.substr(0, kSpilledNameBytes)) + sample_,
                                   Reader(entry.substr(kSpilledNameBytes)).bin(), encoded);
  Reader reader(encoded);
  Item item{Bytes(reader.bin()), {}};
  if (reader.boolean()) item.row.emplace(reader.rest());
  ensure(is_read && reader.ok(), "a spilled item is read as it was put");
  return item;
}

// Each block is allocated with its exact size, because spare capacity would add half of the memory.
void SpilledItems::store(Blocks::const_iterator next, BytesView entries) {
  const size_t bytes_max = entries.size() <= kSpilledBlockBytes ? entries.size() : 2 * kSpilledBlockBytes / 3;
  while (!entries.empty()) {
    size_t bytes = entries.size();
    if (BytesView rest = entries; bytes > bytes_max)
      for (size_t end = bytes = take_spilled_entry(rest).size(); end <= bytes_max;
           end += take_spilled_entry(rest).size())
        bytes = end;
    blocks_.emplace_hint(next, key_of(entries), entries.substr(0, bytes));
    entries.remove_prefix(bytes);
  }
}

// `replaced` points into the block.
void SpilledItems::splice(Blocks::const_iterator block, BytesView replaced, BytesView entry) {
  const auto offset = static_cast<size_t>(replaced.data() - block->second.data());
  const auto next = std::next(block);
  Bytes entries = std::move(blocks_.extract(block).mapped());
  store(next, entries.replace(offset, replaced.size(), entry));
}

size_t SpilledItems::filter_bit_of(BytesView name) const {
  return std::hash<BytesView>()(name.substr(0, kSpilledNameBytes)) % filter_.size();
}

void SpilledItems::add_to_filter(BytesView name) {
  constexpr size_t kBitsOfItemMin = 8, kBitsOfItemMax = 32;
  if (size_ * kBitsOfItemMin > filter_.size()) {
    filter_.assign(size_ * kBitsOfItemMax, false);
    for (const auto& [first, block] : blocks_)
      for (BytesView entries = block; !entries.empty();)
        filter_[filter_bit_of(take_spilled_entry(entries))] = true;
  }
  filter_[filter_bit_of(name)] = true;
}

void SpilledItems::put(BytesView key, const Item& item) {
  Bytes encoded;
  Writer writer(encoded);
  writer.bin(item.seen);
  writer.boolean(item.row.has_value());
  if (item.row) writer.raw(*item.row);
  if (size_++ == 0) sample_ = encoded.substr(0, kSampleBytesMax);
  const BytesView name = key.substr(prefix_.size());
  add_to_filter(name);
  Bytes entry(name);
  Writer(entry).bin(compress_like(Bytes(name) + sample_, encoded));
  const auto block = block_of(key);
  if (block == blocks_.end() || block->second.size() > kSpilledBlockBytes) return store(block, entry);
  splice(block, seek_spilled_entry(block->second, name), entry);
}

std::optional<SpilledItems::Item> SpilledItems::find(BytesView key) const {
  if (empty() || key.size() != prefix_.size() + kSpilledNameBytes || !key.starts_with(prefix_) ||
      !filter_[filter_bit_of(key.substr(prefix_.size()))])
    return std::nullopt;
  const BytesView entry = seek_spilled_entry(block_of(key)->second, key.substr(prefix_.size()));
  return entry.empty() ? std::nullopt : std::optional(item_of(entry));
}

std::optional<SpilledItems::Item> SpilledItems::take(BytesView key) {
  std::optional<Item> item = find(key);
  if (!item) return item;
  const auto block = block_of(key);
  splice(block, seek_spilled_entry(block->second, key.substr(prefix_.size())), "");
  --size_;
  return item;
}

std::vector<std::pair<Bytes, SpilledItems::Item>> SpilledItems::take_first() {
  std::vector<std::pair<Bytes, Item>> items;
  for (BytesView entries = blocks_.begin()->second; !entries.empty(); --size_) {
    const BytesView entry = take_spilled_entry(entries);
    items.emplace_back(key_of(entry), item_of(entry));
  }
  blocks_.erase(blocks_.begin());
  return items;
}

// Yields the entries of a range.
class SpilledItems::Cursor {
 public:
  Cursor(const SpilledItems& items, BytesView from, BytesView to, bool descending)
      : items_(items),
        from_(from),
        to_(to),
        descending_(descending),
        key_(items.prefix_),
        next_(descending ? items.blocks_.lower_bound(to) : items.block_of(from)) {
    advance();
  }

  bool has_ended() const { return entry_.empty(); }
  BytesView key() const { return key_; }
  BytesView entry() const { return entry_; }

  void advance() {
    for (entry_ = {}; entry_.empty() && (!left_.empty() || load()); left_.pop_back()) {
      key_.replace(items_.prefix_.size(), kSpilledNameBytes, left_.back().substr(0, kSpilledNameBytes));
      if (descending_ ? key() < from_ : key() >= to_) return;
      if (key() >= from_ && key() < to_) entry_ = left_.back();
    }
  }

 private:
  bool load() {
    if (next_ == (descending_ ? items_.blocks_.begin() : items_.blocks_.end())) return false;
    for (BytesView entries = (descending_ ? --next_ : next_++)->second; !entries.empty();)
      left_.push_back(take_spilled_entry(entries));
    if (!descending_) std::ranges::reverse(left_);
    return true;
  }

  const SpilledItems& items_;
  const BytesView from_, to_;
  const bool descending_;
  Bytes key_;
  BytesView entry_;
  Blocks::const_iterator next_;
  std::vector<BytesView> left_;  // The next entry of the present block is the last.
};

void SpilledItems::walk(BytesView from, BytesView to, bool descending, const Rows::Visitor& visit,
                        const std::function<void(const Rows::Visitor&)>& walk_beneath) const {
  Cursor at(*this, from, to, descending);
  bool goes_on = true;
  // Returns whether an item replaces the row at `bound`.
  const auto visit_up_to = [&](BytesView bound) {
    bool is_replaced = false;
    for (; goes_on && !at.has_ended() && (descending ? at.key() >= bound : at.key() <= bound); at.advance()) {
      const Item item = item_of(at.entry());
      is_replaced = item.row && at.key() == bound;
      if (item.row)
        goes_on = visit(at.key(), *item.row);
      else if (at.key() != bound)
        goes_on = visit(at.key(), {});
    }
    return is_replaced;
  };
  const auto visit_beneath = [&](BytesView key, BytesView row) {
    if (!visit_up_to(key) && goes_on) goes_on = visit(key, row);
    return goes_on;
  };
  walk_beneath(std::cref(visit_beneath));
  visit_up_to(descending ? from : to);
}

}  // namespace atolldb::crdt
