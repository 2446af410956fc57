#include "region/core/replica/change_index.h"

#include <algorithm>
#include <span>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/fields.h"
#include "crdt/replica/key_fencing.h"
#include "region/core/replica/change_entries.h"

namespace atolldb::region {

namespace {

constexpr uint8_t kChangeIndexVersion = 1;
// A block of this size and its last entry usually fill two pages of LMDB.
constexpr uint64_t kChangeBlockBytes = 7'900;
// Under a small size limit, the blocks shrink so that each partition can have this many.
constexpr uint64_t kChangeBlocksMin = 4;
constexpr size_t kFoldedStartsOfNode = 16;
constexpr Duration kIndexLentFor = Duration::seconds(60);
constexpr char kChangeHeads = 'u', kChangeBlocks = 'v';

Bytes change_key(char letter, PartitionId partition, uint64_t number) {
  Bytes key(1, letter);
  append_big_endian(key, raw(partition), 2);
  append_big_endian(key, number);
  return key;
}

template <typename Value>
bool decode_change_value(BytesView bytes, Value& value) {
  crdt::Reader reader(bytes);
  const size_t elements = reader.array();
  return reader.uint() == kChangeIndexVersion && crdt::decode_typed(reader, elements, value) && reader.done();
}

}  // namespace

// A head is stored apart from its block, so that searches and trimming read no entries.
struct ChangeIndex::Head {
  crdt::DotSet clock;
  uint64_t last_ms = 0;
  uint64_t bytes_before = 0;  // This was State::stored_bytes before the block was stored.
  void fields(auto& io) { io(clock, last_ms, bytes_before); }
};

void ChangeIndex::configure(const topology::Topology& topology) {
  block_bytes_ =
      std::min(kChangeBlockBytes, topology.feed_bytes_max / topology.placement.partitions / kChangeBlocksMin);
  const bool is_wanted = topology.feed_hours != 0 || is_lent();
  if (std::exchange(state_.is_on, is_wanted) != is_wanted) discard();
}

void ChangeIndex::lend(Instant now) {
  lent_until_ = now + kIndexLentFor;
  if (!std::exchange(state_.is_on, true)) discard();
}

void ChangeIndex::end_loan_if_due(Instant now, const topology::Topology& topology) {
  if (!lent_until_ || now < *lent_until_) return;
  lent_until_.reset();
  configure(topology);
}

void ChangeIndex::begin_entry(const Dot& dot, size_t keys, crdt::Hlc stamp) {
  append_entry_head(state_.open, dot, state_.open.empty() || dot.actor != last_actor_, keys);
  last_actor_ = dot.actor;
  state_.last_ms = stamp.wall_ms();
}

void ChangeIndex::add_merged(const Dot& dot, KeyView key, crdt::Hlc stamp, storage::Batch& batch) {
  begin_entry(dot, 1, stamp);
  append_whole_key(state_.open, key);
  store_if_full(batch);
}

void ChangeIndex::add_before_merge(const crdt::Delta& delta, crdt::Hlc stamp) {
  if (delta.fold) {
    begin_entry(delta.dot(), 0, stamp);
    return add_fold(*delta.fold);
  }
  const std::optional<std::vector<Key>> erased = crdt::keys_in_erased_ranges(data_, delta);
  begin_entry(delta.dot(), (erased ? 1 + erased->size() : 0) + 1 + delta.more.size(), stamp);
  if (erased) {
    append_whole_key(state_.open, KeyView(kErasedRangeMark));
    for (const Key& key : *erased) append_whole_key(state_.open, key);
  }
  const bool is_large = delta.rows() > kNamedRowsMax;
  for (const crdt::SectionView& section : delta.sections()) {
    if (is_large || delta.omitted > 0)
      append_whole_key(state_.open, section.key);
    else
      append_section(state_.open, data_, section, stamp.wall_ms());
  }
}

void ChangeIndex::add_fold(const crdt::Fold& fold) {
  append_fold(state_.open, fold);
  crdt::DotSet all = crdt::minus(std::exchange(state_.folded, {}), crdt::minus(fold.floors, fold.issued));
  all.join(crdt::minus(fold.issued, crdt::floors_of(fold.issued)));
  const std::span starts(all.entries());
  for (size_t i = 0; i < starts.size(); ++i) {
    const size_t later = i + kFoldedStartsOfNode;
    if (starts[i].width == 0 && (later >= starts.size() || starts[later].actor.node != starts[i].actor.node))
      state_.folded.append(crdt::DotSet::Entry(starts[i]));
  }
}

void ChangeIndex::store_if_full(storage::Batch& batch) {
  if (state_.open.size() < block_bytes_) return;
  Bytes encoded;
  crdt::encode_typed(kChangeIndexVersion, Head{data_.clock(), state_.last_ms, state_.stored_bytes}, encoded,
                     crdt::DotForm::packed);
  state_.stored_bytes += encoded.size() + state_.open.size();
  state_.open.shrink_to_fit();
  batch.meta.push_back({change_key(kChangeHeads, data_.partition(), state_.next), std::move(encoded)});
  batch.meta.push_back(
      {change_key(kChangeBlocks, data_.partition(), state_.next), std::exchange(state_.open, {})});
  ++state_.next;
}

void ChangeIndex::discard() {
  state_.first = state_.next;
  state_.open.clear();
  state_.open.shrink_to_fit();
  state_.base = data_.clock();
  has_changed = true;
}

void ChangeIndex::note_repair(uint64_t now_ms) {
  state_.repaired_ms = std::max({state_.repaired_ms + 1, now_ms, data_.time()});
  has_changed = true;
}

std::optional<ChangeIndex::Head> ChangeIndex::head(uint64_t number) const {
  Bytes bytes;
  Head out;
  if (store_.get_meta(change_key(kChangeHeads, data_.partition(), number), bytes) != storage::Found::yes ||
      !decode_change_value(bytes, out))
    return std::nullopt;
  return out;
}

// Most readers are near the end, so the search begins there, with steps that double. A damaged head counts as
// read. If that is wrong, the reader meets a gap.
uint64_t ChangeIndex::first_unread(const crdt::DotSet& done) const {
  uint64_t low = state_.first, high = state_.next;
  for (uint64_t step = 1; low < high; step = std::min(2 * step, high)) {
    const uint64_t probe = high - std::min(step, (high - low + 1) / 2);
    if (const auto found = head(probe); found && !done.covers(found->clock))
      high = probe;
    else
      low = probe + 1;
  }
  return low;
}

std::optional<ChangeIndex::Block> ChangeIndex::block(uint64_t number) const {
  if (number == state_.next) return Block{state_.open, data_.clock(), true};
  std::optional<Head> found = head(number);
  Bytes entries;
  if (!found ||
      store_.get_meta(change_key(kChangeBlocks, data_.partition(), number), entries) != storage::Found::yes)
    return std::nullopt;
  return Block{std::move(entries), std::move(found->clock)};
}

uint64_t ChangeIndex::oldest_ms() const {
  if (!has_stored_blocks()) return state_.last_ms;
  if (state_.oldest < state_.first) return 0;
  if (!oldest_ms_) oldest_ms_ = head(state_.oldest).value_or(Head()).last_ms;
  return *oldest_ms_;
}

void ChangeIndex::trim(storage::Batch& batch) {
  if (!has_stored_blocks()) return discard();
  const uint64_t number = state_.oldest++;
  if (number == state_.first) {
    ++state_.first;
    if (auto erased = head(number)) state_.base = std::move(erased->clock);
  }
  if (!has_stored_blocks())
    state_.erased_bytes = state_.stored_bytes;
  else if (const auto following = head(state_.oldest))
    state_.erased_bytes = following->bytes_before;
  for (const char letter : {kChangeHeads, kChangeBlocks})
    batch.meta.push_back({change_key(letter, data_.partition(), number), std::nullopt});
  oldest_ms_.reset();
  has_changed = true;
}

Bytes ChangeIndex::encode_state() const {
  Bytes out;
  if (is_on() || has_stored_blocks() || state_.repaired_ms != 0)
    crdt::encode_typed(kChangeIndexVersion, state_, out, crdt::DotForm::packed);
  return out;
}

Status ChangeIndex::restore(BytesView bytes) {
  state_ = {};
  if (bytes.empty() || decode_change_value(bytes, state_)) return ok();
  return {Errc::corrupt, "found other bytes, expected the state of a partition's change index"};
}

}  // namespace atolldb::region
