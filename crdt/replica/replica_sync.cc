// The anti-entropy sync of a partition (rules 9 to 11 and 16 of docs/internals/data-model.md).
//
// A sync transfers *units*, ordered by their *place*. A key's header, string, total and journal rows are one
// unit, whose place is the key's prefix. Each item is a unit whose place is its row key, so a key's unit
// precedes its items. A chunk covers the places in (cursor, next]. If only the receiver has a row in that
// range, the row loses the dots that the sender has seen. A chunk that begins inside a key repeats the key's
// unit. A sync by difference skips the Merkle leaves that are equal on both sides.
#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/fences.h"
#include "crdt/rows/units_codec.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kRowOverhead = 24;    // the tag, id and lengths of a row in a chunk
constexpr size_t kRowBytesSmall = 64;  // Rows up to this size are always sent in full.
// A chunk stands for at most this many times its size in stored rows, because both sides read those rows.
constexpr size_t kStoredPerSentMax = 32;
constexpr size_t kStrippedAtOnceMax = 4096;  // Replica::sweep() trims the contexts of further rows.

// Returns whether a position in the rows begins with the whole prefix of a key.
bool has_key_prefix(BytesView place) {
  constexpr size_t kBeforeKey = 12;
  if (place.size() < kBeforeKey) return false;
  const size_t key_size = key_size_of(read_big_endian(place.substr(10, 2)));
  return key_size <= kShortKeyBytesMax && place.size() >= kBeforeKey + key_size;
}

// Whether the sync position is the row key of an item, so that the next chunk begins in the middle of a key.
bool inside_key(BytesView place) { return parse_row_key(place).has_value(); }

Bytes behind(BytesView place) { return Bytes(place) + '\0'; }

void walk_journal_rows(Rows& rows, BytesView prefix, const Rows::Visitor& visit) {
  rows.walk(tag_begin(prefix, RowTag::journal), tag_end(prefix, RowTag::journal), visit);
}

// Builds one chunk of a sync from rows that are added in order.
class ChunkBuilder {
 public:
  // `had` is the receiver's version vector.
  ChunkBuilder(Rows& rows, size_t bytes_max, const DotSet& had)
      : rows_(rows), bytes_max_(bytes_max), had_(had) {}

  // Returns false if the chunk is full. The row is then the first of the next chunk.
  bool add(const RowKeyParts& row, BytesView bytes) {
    if (!enter(row)) return false;
    append(row.name, bytes);
    return true;
  }
  // Like add(), for a row that a clear has emptied.
  bool skip(const RowKeyParts& row) {
    if (!enter(row)) return false;
    last_item_ = row.name;
    size_ += kRowOverhead;
    return true;
  }
  void begin_key(BytesView prefix) {
    end_key();
    prefix_ = prefix;
    last_item_.reset();
    std::optional<Key> key = find_key(rows_, prefix);
    lacks_name_ = !key;
    keys_.push_back({std::move(key).value_or(Key()), {}, {}});
    size_ += keys_.back().key.size() + 8;
  }
  // A long key without a name is left out. It was deleted after the previous chunk, or its leaf needs repair.
  void end_key() {
    if (std::exchange(lacks_name_, false)) keys_.pop_back();
  }
  bool lacks_name() const { return lacks_name_; }
  void append(const RowName& name, BytesView bytes) {
    auto& rows = is_item(name.tag) ? keys_.back().elements : keys_.back().rows;
    if (is_item(name.tag)) last_item_ = name;
    size_ += kRowOverhead;
    std::vector<Dot> standing = dots_if_seen(name, bytes);
    size_ += standing.empty() ? bytes.size()
                              : std::max(standing.size() * kDotBytes, bytes.size() / kStoredPerSentMax);
    rows.push_back({name, standing.empty() ? Bytes(bytes) : Bytes(), std::move(standing)});
  }
  // Whether the chunk ends in the middle of a key, at an item that is stored before the key's journal rows.
  bool stopped_before_journal() const { return stopped_at_ && *stopped_at_ < RowTag::journal; }
  const Bytes& prefix() const { return prefix_; }
  // Returns the position at which the chunk ends. The result does not apply to the last chunk of a scan.
  Bytes next() const { return stopped_at_ ? row_key(prefix_, *last_item_) : key_end(prefix_); }
  const std::vector<EncodedKey>& keys() const { return keys_; }

 private:
  bool enter(const RowKeyParts& row) {
    if (keys_.empty() || prefix_ != row.prefix) {
      if (full()) return false;
      begin_key(row.prefix);
    } else if (is_item(row.name.tag) && full() && last_item_) {
      stopped_at_ = row.name.tag;
      return false;
    }
    return true;
  }
  bool full() const { return size_ >= bytes_max_; }
  // Returns the row's live dots if the receiver has seen them all, and the row holds nothing else. The values
  // then need not be sent, because the receiver has them or has removed them.
  std::vector<Dot> dots_if_seen(const RowName& name, BytesView bytes) const {
    std::vector<Dot> out;
    if (had_.empty() || bytes.size() <= kRowBytesSmall || name.tag == RowTag::header) return out;
    const Row row = decode_stored(name, bytes);
    const auto seen = [this](const Live& l) {
      return !l.is_total() && !l.superseded && had_.contains(l.dot);
    };
    if (row.baseline || !row.baselines.empty() || !row.context.empty() || !row.timers.empty() ||
        !row.fences.empty() || row.live.size() * kDotBytes >= bytes.size() ||
        !std::ranges::all_of(row.live, seen))
      return out;
    for (const Live& l : row.live) out.push_back(l.dot);
    return out;
  }

  Rows& rows_;
  const size_t bytes_max_;
  const DotSet& had_;
  size_t size_ = 0;
  Bytes prefix_;
  bool lacks_name_ = false;
  std::vector<EncodedKey> keys_;
  std::optional<RowName> last_item_;  // the last item added for the last key in `keys_`
  std::optional<RowTag> stopped_at_;
};

Part part_of(NamedRow&& item) {
  Part part;
  part.name = item.name;
  // A header's context clears items, so it must not include the sender's whole version vector.
  if (part.name.tag != RowTag::header) part.context = 0;
  part.extra = std::move(item.row.context);
  reveal_hidden(item.row);
  if (!canary("sync_without_string_fences")) part.fences = std::move(item.row.fences);
  if (!canary("sync_without_fences")) part.key_fences = std::move(item.row.key_fences);
  part.live = std::move(item.row.live);
  part.subject = std::move(item.row.subject);
  part.baseline = item.row.baseline;
  part.baselines = std::move(item.row.baselines);
  if (!canary("exchange_without_timers")) part.timers = std::move(item.row.timers);
  return part;
}

// Adds an empty part for each row that only the receiver holds, to remove what the sender has deleted. The
// string row gets a part if either side has a header, string, total or journal row of the key.
void add_absent(std::vector<RowName> held, std::vector<Part>& parts) {
  if (canary("absent_not_spoken_for")) return;
  const auto in_unit = [](const RowName& name) { return !is_item(name.tag); };
  if (std::any_of(held.begin(), held.end(), in_unit) ||
      std::any_of(parts.begin(), parts.end(), [&](const Part& part) { return in_unit(part.name); }))
    held.push_back(string_row());
  std::sort(held.begin(), held.end());
  held.erase(std::unique(held.begin(), held.end()), held.end());
  std::vector<Part> absent;
  for (const RowName& name : held)
    if (name.tag != RowTag::header && !std::ranges::binary_search(parts, name, {}, &Part::name))
      absent.push_back({.name = name, .context = 0});
  const auto sent = static_cast<ptrdiff_t>(parts.size());
  parts.insert(parts.end(), std::make_move_iterator(absent.begin()), std::make_move_iterator(absent.end()));
  std::ranges::inplace_merge(parts, parts.begin() + sent, {}, &Part::name);
}

// Returns the parts in row order, in which journal records come between elements and fields.
std::vector<Part> parts_of(KeyUnits&& units) {
  std::vector<Part> parts;
  parts.reserve(units.rows.size() + units.elements.size());
  for (NamedRow& row : units.rows) parts.push_back(part_of(std::move(row)));
  for (NamedRow& row : units.elements) parts.push_back(part_of(std::move(row)));
  std::inplace_merge(parts.begin(), parts.begin() + static_cast<ptrdiff_t>(units.rows.size()), parts.end(),
                     [](const Part& a, const Part& b) { return a.name < b.name; });
  return parts;
}

// A range of row keys, which lies in the leaves from `first` up to `end`.
struct Span {
  uint32_t first = 0, end = 0;
  Bytes from, to;
};

// Returns the subranges of [from, to) that lie outside the `equal` leaves.
std::vector<Span> spans_to_sync(const LeafDigests& digests, BytesView from, BytesView to,
                                const Leaves& equal) {
  std::vector<Span> out;
  const uint32_t begin = digests.leaf_at(from);
  for (uint32_t leaf = begin; leaf < kTreeLeaves;) {
    if (equal[leaf]) {
      ++leaf;
      continue;
    }
    Span span{leaf, leaf + 1, leaf == begin ? Bytes(from) : digests.begin_of(leaf), Bytes(to)};
    while (span.end < kTreeLeaves && !equal[span.end]) ++span.end;
    if (span.from >= to) break;
    if (span.end < kTreeLeaves) span.to = std::min(span.to, digests.begin_of(span.end));
    leaf = span.end;
    out.push_back(std::move(span));
  }
  return out;
}

// Returns the keys of the local rows in the sync range (cursor, next]. If the range begins or ends inside a
// key, that key's header, string, total and journal rows are included. Some rows may be listed twice.
std::vector<Bytes> own_rows(const Replica& replica, const Leaves& equal, BytesView cursor, BytesView next) {
  Rows& rows = replica.rows();
  std::vector<Bytes> out;
  const auto take = [&](BytesView key, BytesView) {
    out.emplace_back(key);
    return true;
  };
  // Items outside the range are skipped, because a huge key would otherwise be walked once for every chunk.
  if (inside_key(cursor)) {
    const BytesView prefix = parse_row_key(cursor)->prefix;
    rows.walk(prefix, items_begin(prefix), std::cref(take));
    walk_journal_rows(rows, prefix, std::cref(take));
  }
  const bool ends_inside = inside_key(next);
  const Bytes from = cursor.empty() ? partition_begin(replica.partition()) : behind(cursor);
  const Bytes to = next.empty()  ? partition_end(replica.partition())
                   : ends_inside ? behind(next)
                                 : Bytes(next);
  for (const Span& span : spans_to_sync(replica.digests(), from, to, equal))
    rows.walk(span.from, span.to, std::cref(take));
  if (ends_inside) walk_journal_rows(rows, parse_row_key(next)->prefix, std::cref(take));
  return out;
}

// Checks that a chunk's keys are in order and in this partition, and that its rows lie in (cursor, next].
Status check_units(const Replica& replica, const Units& units, BytesView cursor, BytesView next) {
  Bytes previous;
  for (const KeyUnits& key : units.keys) {
    const KeyPlace place = replica.placement().place_stored(replica.partition(), key.key);
    if (place.partition != replica.partition()) return {Errc::corrupt, "units: a key of another partition"};
    const Bytes prefix = key_prefix(place, key.key);
    if (prefix <= previous) return {Errc::corrupt, "units: keys out of order"};
    if (!next.empty() && prefix > next) return {Errc::corrupt, "units: a key behind the chunk's end"};
    if (prefix < cursor && !(inside_key(cursor) && cursor.starts_with(prefix)))
      return {Errc::corrupt, "units: a key before the chunk's beginning"};
    for (const NamedRow& element : key.elements) {
      const Bytes at = row_key(prefix, element.name);
      if (at <= cursor || (!next.empty() && at > next))
        return {Errc::corrupt, "units: an element out of range"};
    }
    previous = prefix;
  }
  return ok();
}

// Returns the leaves whose rows do not match the version vector, because they await a background clear or
// hold dots that the version vector lacks.
Leaves incomparable_leaves(const Replica& replica, const AheadDots& ahead) {
  Leaves out = ahead.leaves(replica.clock());
  for (const auto& [prefix, sweep] : replica.sweeps().all()) out.set(replica.digests().leaf_at(prefix));
  return out;
}

}  // namespace

// -- The sender

Leaves Replica::equal_leaves(const LeafSums& sums) const {
  Leaves out;
  if (sums.size() != kTreeLeaves || !digests_.knows_idle_sums() || ahead_.is_unknown() || pull_) return out;
  for (uint32_t leaf = 0; leaf < kTreeLeaves; ++leaf) out[leaf] = sums[leaf] == digests_.sum_of(leaf);
  out &= ~incomparable_leaves(*this, ahead_);
  for (const auto& [key, dot] : waiting_.rows()) out.reset(digests_.leaf_at(key));
  return out;
}

Replica::Scan Replica::begin_scan(const Difference& difference) {
  return {scans_.begin(clock_, difference), clock_};
}

Replica::Chunk Replica::scan(uint64_t number, BytesView cursor, size_t bytes_max) {
  Scans::Running& running = scans_.resume(number, cursor, digests_);
  LeafCheck& check = running.check;
  const Difference& difference = running.difference;
  ChunkBuilder chunk(rows_, bytes_max, difference.had);
  const auto add = [&](const RowKeyParts& row, BytesView bytes) {
    if (sweeps_.find(row.prefix) == nullptr) return chunk.add(row, bytes);
    Row counting = decode_stored(row.name, bytes);
    if (!sweeps_.strip(row.prefix, row.name, counting)) return chunk.add(row, bytes);
    return counting.empty() ? chunk.skip(row) : chunk.add(row, encode(counting, row.name));
  };
  const auto append = [&](BytesView key, BytesView bytes) {
    chunk.append(parse_row_key(key)->name, bytes);
    return true;
  };
  if (inside_key(cursor)) {  // A chunk that begins inside a key repeats the key's rows other than items.
    const std::optional<RowKeyParts> at = parse_row_key(cursor);
    chunk.begin_key(at->prefix);
    rows_.walk(at->prefix, items_begin(at->prefix), std::cref(append));
    if (at->name.tag > RowTag::journal)  // The walk below does not meet the key's journal rows.
      walk_journal_rows(rows_, at->prefix, std::cref(append));
  }
  bool all = true;
  Bytes last;
  size_t bytes_read = 0;
  const auto add_or_stop = [&](BytesView key, BytesView bytes) {
    const std::optional<RowKeyParts> row = parse_row_key(key);
    ensure(row.has_value(), "the store holds row keys");
    if (!add(*row, bytes)) return all = false;
    last = key;
    bytes_read += key.size() + bytes.size();
    const uint32_t leaf = placement_.leaf_of(row->place.hash);
    const std::optional<Digest> digest = digest_of_row(key, row->name.tag, bytes);
    check.show(leaf, chunk.lacks_name() ? digest_without_name(key, digest) : digest, digests_.leaves());
    return true;
  };
  const Bytes begin = cursor.empty() ? partition_begin(partition_) : behind(cursor);
  for (const Span& span : spans_to_sync(digests_, begin, partition_end(partition_), difference.equal)) {
    check.leave_out(span.first);
    rows_.walk(span.from, span.to, std::cref(add_or_stop));
    if (!all) break;
    check.pass(span.end, digests_.leaves());
  }
  if (chunk.stopped_before_journal()) walk_journal_rows(rows_, chunk.prefix(), std::cref(append));
  Bytes next = all ? Bytes() : chunk.next();
  const auto take_back = [&](BytesView key, BytesView bytes) {
    check.take_back(digest_of_row(key, parse_row_key(key)->name.tag, bytes));
    return true;
  };
  if (!all && next < last)  // The next chunk walks the journal rows again, so the check must drop them.
    rows_.walk(behind(next), behind(last), std::cref(take_back));
  check.reach(all ? partition_end(partition_) : Bytes(next));
  if (all) check.leave_out(kTreeLeaves);
  chunk.end_key();
  const auto hash_at = [](BytesView place) { return read_big_endian(place.substr(2, sizeof(uint64_t))); };
  const PartitionFences fences =
      fences_.between(has_key_prefix(cursor) ? hash_at(cursor) : 0, all ? UINT64_MAX : hash_at(next));
  return {encode_units(clock_, chunk.keys(), fences), std::move(next), check.take_differing(), bytes_read};
}

void Replica::end_scan(uint64_t number) {
  scans_.end(number);
  strip_rows(waiting_.take(retained(), kStrippedAtOnceMax));
}

Bytes Replica::verify_before(uint64_t number, BytesView cursor, size_t bytes_max) {
  LeafCheck& check = scans_.check_of(number);
  const uint32_t leaf = digests_.leaf_at(cursor);
  if (check.at().empty()) {
    check.leave_out(leaf);
    check.reach(digests_.begin_of(leaf));
  }
  size_t bytes_read = 0;
  Bytes reached(cursor);
  const auto show = [&](BytesView key, BytesView bytes) {
    const std::optional<RowKeyParts> row = parse_row_key(key);
    ensure(row.has_value(), "the store holds row keys");
    const std::optional<Digest> digest = digest_of_row(key, row->name.tag, bytes);
    const bool lacks_name = is_of_long_key(key) && !find_key(rows_, row->prefix);
    check.show(leaf, lacks_name ? digest_without_name(key, digest) : digest, digests_.leaves());
    bytes_read += key.size() + bytes.size();
    if (bytes_read >= bytes_max) reached = key;
    return bytes_read < bytes_max;
  };
  if (check.at() < cursor) rows_.walk(behind(check.at()), behind(cursor), std::cref(show));
  check.reach(Bytes(reached));
  return reached;
}

std::vector<std::pair<Bytes, Bytes>> Replica::ranges_to_sync(const Leaves& equal, BytesView cursor,
                                                             BytesView next) const {
  constexpr size_t kRangesMax = 32;
  const Bytes from = cursor.empty() ? partition_begin(partition_) : behind(cursor);
  std::vector<std::pair<Bytes, Bytes>> out;
  for (Span& span :
       spans_to_sync(digests_, from, next.empty() ? partition_end(partition_) : behind(next), equal))
    if (out.size() < kRangesMax) out.emplace_back(std::move(span.from), std::move(span.to));
  return out;
}

std::optional<DotSet> Replica::awaited_dots() const {
  constexpr size_t kReadRowsMax = 256;
  if (waiting_.rows().size() > kReadRowsMax) return std::nullopt;
  DotSet out;
  Bytes bytes;
  for (const auto& [key, dot] : waiting_.rows()) {
    if (!rows_.get(key, bytes)) return std::nullopt;
    out.join(decode_stored(name_in(key), bytes).context);
  }
  return minus(std::move(out), clock_);
}

// -- The receiver

LeafSums Replica::sums() const {
  LeafSums out;
  if (ahead_.is_unknown() || pull_ || steps_) return out;
  const Leaves incomparable = incomparable_leaves(*this, ahead_);
  for (uint32_t leaf = 0; leaf < kTreeLeaves; ++leaf)
    out.push_back(incomparable[leaf] ? ~digests_.sum_of(leaf) : digests_.sum_of(leaf));
  return out;
}

void Replica::begin_pull(const DotSet& sender_clock, const Difference& difference) {
  pull_ = Pull{sender_clock, {}, difference};
  if (canary("clock_before_rows")) clock_.join(sender_clock);
}

void Replica::go_on_by(const Difference& difference) {
  if (pull_) pull_->difference = difference;
}

Result<bool> Replica::receive(BytesView cursor, const Chunk& chunk, bool is_staged) {
  if (!pull_) return {Errc::invalid, "a chunk came while no exchange runs"};
  if (cursor != pull_->cursor) return {Errc::invalid, "a chunk came out of order"};
  if (!chunk.next.empty() && (chunk.next <= Bytes(cursor) || !has_key_prefix(chunk.next)))
    return {Errc::corrupt, "a chunk ends before it begins"};
  Result<Units> units = decode_units(chunk.units);
  if (!units) return units.error();
  if (Status checked = check_units(*this, *units, cursor, chunk.next); !checked) return checked.error();

  if (is_staged) ahead_.expect(units->clock);
  in_staged_chunk_ = is_staged;
  merge_range(std::move(*units), own_rows(*this, pull_->difference.equal, cursor, chunk.next));
  in_staged_chunk_ = false;
  drop_late(cursor, chunk.next);
  pull_->cursor = chunk.next;
  if (!chunk.next.empty() && !canary("exchange_ends_early")) return false;
  const DotSet sender = std::move(pull_->clock);
  pull_.reset();
  clock_.join(sender);
  if (scans_.empty()) strip_rows(waiting_.take(sender, kStrippedAtOnceMax));
  return true;
}

// Merges the received rows with `own`, the keys of the local rows in the same range, one key at a time.
void Replica::merge_range(Units&& units, const std::vector<Bytes>& own) {
  std::vector<DotSet> contexts{units.clock};
  if (!units.fences.empty() && !canary("sync_without_ranges"))
    contexts.push_back(merge_partition_fences(units.fences));
  auto row = own.begin();
  const auto take_key = [&](BytesView prefix) {
    std::vector<RowName> names;
    for (; row != own.end() && BytesView(*row).starts_with(prefix); ++row)
      names.push_back(parse_row_key(*row)->name);
    return names;
  };
  const auto merge_absent = [&] {
    const RowKeyParts first = *parse_row_key(*row);
    const At at{first.key, Bytes(first.prefix), placement_.leaf_of(first.place.hash)};
    std::vector<Part> parts;
    add_absent(take_key(at.prefix), parts);
    merge_key(at, contexts, parts, nullptr);
  };
  for (KeyUnits& key : units.keys) {
    const Key name = std::move(key.key);
    const At at = locate(name);
    while (row != own.end() && parse_row_key(*row)->prefix < at.prefix) merge_absent();
    std::vector<Part> parts = parts_of(std::move(key));
    add_absent(take_key(at.prefix), parts);
    merge_key(at, contexts, parts, nullptr);
  }
  while (row != own.end()) merge_absent();
}

// Removes superseded dots from the leaves that a chunk has skipped as equal. The sender's copy of such a leaf
// equals the local leaf at the time of sums(). If a dot has arrived here since then, and the sender's version
// vector contains it, the sender must have removed that dot.
void Replica::drop_late(BytesView cursor, BytesView next) {
  const Difference& difference = pull_->difference;
  if (difference.equal.none() || canary("late_dots_stay")) return;
  const DotSet late = minus(pull_->clock, difference.had);
  if (late.empty()) return;
  const Leaves suspects = clock_.intersects(late) || ahead_.is_unknown() ? ~Leaves() : ahead_.leaves(clock_);
  const auto is_late = [&](const auto& one) { return late.contains(one.dot); };
  std::vector<HeldRow> changed;
  const auto look = [&](BytesView key, BytesView bytes) {
    HeldRow held = held_row(*parse_row_key(key), key, bytes, true);
    reveal_hidden(held.row);
    const size_t gone = std::erase_if(held.row.live, is_late) + std::erase_if(held.row.timers, is_late) +
                        std::erase_if(held.row.fences, is_late);
    if (gone == 0) return true;
    apply_fences(held.row);
    held.changed = true;
    if (held.row.live.empty()) held.row.subject.clear();
    changed.push_back(std::move(held));
    return true;
  };
  const uint32_t end = next.empty() ? kTreeLeaves : digests_.leaf_at(next);
  for (uint32_t leaf = cursor.empty() ? 0 : digests_.leaf_at(cursor); leaf < end; ++leaf) {
    if (!difference.equal[leaf] || !suspects[leaf] ||
        (!difference.sums.empty() && difference.sums[leaf] == digests_.sum_of(leaf)))
      continue;
    digests_.walk_leaf(rows_, leaf, std::cref(look));
    for (HeldRow& held : std::exchange(changed, {})) {
      remembered_.reset();
      const RowKeyParts parts = *parse_row_key(held.row_key);
      store({parts.key, Bytes(parts.prefix), leaf}, held);
      if (held.row.empty()) keep_name(parts.prefix);
    }
  }
}

// Each key's header, string, total and journal rows are repaired together, including the rows that the sender
// lacks. Items that were not sent stay unchanged.
Status Replica::repair(BytesView bytes) {
  Result<Units> units = decode_units(bytes);
  if (!units) return units.error();
  if (Status checked = check_units(*this, *units, {}, {}); !checked) return checked;
  std::vector<Bytes> own;
  const auto take = [&](BytesView key, BytesView) {
    own.emplace_back(key);
    return true;
  };
  for (const KeyUnits& key : units->keys) {
    const Bytes prefix = locate(key.key).prefix;
    rows_.walk(prefix, items_begin(prefix), std::cref(take));
    walk_journal_rows(rows_, prefix, std::cref(take));
  }
  merge_range(std::move(*units), own);
  return ok();
}

}  // namespace atolldb::crdt
