#include "crdt/types/plain_items.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/decimal.h"
#include "crdt/base/score.h"
#include "crdt/deltas/delta_codec.h"
#include "crdt/deltas/packed_items.h"
#include "crdt/encoding/packed_dots.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/list_versions.h"
#include "crdt/rows/row_codec.h"
#include "crdt/rows/row_type.h"
#include "crdt/types/zsets/zsets.h"

namespace atolldb::crdt {

namespace {

// The stored row that a plain part replaces. The digest is empty if there is no row.
struct ReplacedItem {
  std::optional<RowDigest> digest;
  uint64_t until_ms = kNever;
  Bytes sort_key = {};  // of a member of a sorted set
};

struct PlainPart {
  RowName name;
  BytesView live;  // The encoded value is the same in parts and in rows. It is empty for a removal.
  LoneItem item;
  double score = 0;
  bool is_push = false;  // The part has no context, so it replaces nothing.
  Bytes row_key;
  ReplacedItem before;
};

struct PlainUpdate {
  PlainHead head;
  DotSet seen;
  std::vector<PlainPart> parts;
};

constexpr bool has_plain_parts(RowTag tag) {
  return tag == RowTag::element || tag == RowTag::field || tag == RowTag::scored || tag == RowTag::item;
}

bool is_outside_versions(const RowName& name) {
  return name.tag == RowTag::item && !ListVersion::first_id_around(name.id);
}

// -- Reading updates

// Accepts only bytes that read_part() accepts, too.
bool read_plain_part(Reader& reader, const Dot& dot, PlainPart& part) {
  constexpr BytesView kOnlyFirstContext = "\x01\x90", kNoValue = "\x90", kNoIncrements = "\x90\x90";
  constexpr BytesView kNoContext("\x00\x90", 2);
  const size_t fields = reader.array();
  const RowTag tag = part.name.tag = RowTag{static_cast<uint8_t>(reader.uint(UINT8_MAX))};
  if (!has_plain_parts(tag)) return false;
  const bool has_id = !reader.try_nil();
  if (has_id) read_id(reader, part.name);
  part.is_push = is_outside_versions(part.name) && reader.try_raw(kNoContext);
  if (!part.is_push && !reader.try_raw(kOnlyFirstContext)) return false;
  if (const BytesView rest = reader.rest(); !reader.try_raw(kNoValue)) {
    if (!read_lone_value(reader, tag, part.item) || part.item.dot != dot) return false;
    part.live = rest.substr(0, rest.size() - reader.rest().size());
  }
  if (has_id != (tag == RowTag::item || part.live.empty())) return false;
  if (!has_id) part.name.id = hashed_id(part.item.subject);
  if ((tag == RowTag::field || tag == RowTag::scored) && !reader.try_raw(kNoIncrements)) return false;
  if (tag == RowTag::scored && !part.live.empty()) {
    const std::optional<double> score = parse_score(part.item.value);
    if (!score || part.item.value.size() > Decimal::kTextBytesMax) return false;
    part.score = *score;
  }
  const size_t undated_fields = row_type(tag).format.part_fields;
  if (fields != undated_fields + 1 || part.live.empty()) return fields == undated_fields;
  part.item.until_ms = lone_deadline_in(reader.rest());
  return part.item.until_ms != 0 && reader.try_raw(reader.rest().substr(0, kLoneDeadlineBytes));
}

bool read_plain_parts(Reader& reader, size_t count, const Dot& dot, std::vector<PlainPart>& parts) {
  if (count == 0 || count > PlainItems::kPartsMax) return false;
  parts.resize(count);
  for (size_t i = 0; i < count; ++i) {
    if (!read_plain_part(reader, dot, parts[i])) return false;
    if (i > 0 && (parts[i].name.tag != parts[0].name.tag || parts[i].name <= parts[i - 1].name)) return false;
  }
  return true;
}

bool read_plain_update(BytesView bytes, PlainUpdate& update) {
  Reader reader(bytes);
  const bool has_deadline = bytes.starts_with(kDatedUpdateHead);
  const std::optional<PlainHead> head = read_plain_head(reader, has_deadline);
  if (!head || reader.array() != 1) return false;
  update.head = *head;
  update.seen = read_any_form(reader);
  const size_t count = reader.array();
  const auto expires = [](const PlainPart& part) { return part.item.until_ms != kNever; };
  return read_plain_parts(reader, count, head->dot, update.parts) && reader.done() &&
         std::ranges::any_of(update.parts, expires) == has_deadline;
}

// -- The coordinator's description has one string for each key, with one entry for each of its first parts.

// Format 15 has neither the array nor the size. A replica that meets the other format reads the rows itself.
constexpr size_t kReplacedFields = 5;

// An absent row gets no description, because the coordinator may have lost the row unknowingly.
void write_replaced(Writer& writer, const ReplacedItem& item) {
  constexpr size_t kSortKeyBytesMax = 128;
  if (!item.digest || item.sort_key.size() > kSortKeyBytesMax) return writer.nil();
  writer.array(kReplacedFields);
  writer.uint(item.digest->high);
  writer.uint(item.digest->low);
  writer.uint(item.digest->bytes);
  writer.uint(item.until_ms == kNever ? 0 : item.until_ms);
  writer.bin(item.sort_key);
}

bool read_replaced(Reader& reader, ReplacedItem& item) {
  if (reader.at_end() || reader.try_nil()) return false;
  if (reader.array() != kReplacedFields) reader.fail("an item is described in another format");
  const RowDigest digest{{reader.uint(), reader.uint()}, static_cast<uint32_t>(reader.uint(UINT32_MAX))};
  const uint64_t until_ms = reader.uint(kDeadlineMax);
  const BytesView sort_key = reader.bin();
  if (reader.ok()) item = {digest, until_ms == 0 ? kNever : until_ms, Bytes(sort_key)};
  return reader.ok();
}

bool is_as_found(const Replica& replica, const DotSet& seen, const Dot& dot) {
  return has_only_earlier_unseen(replica.clock(), seen, dot) || canary("pending_items_miss_arrival");
}

// An update that adds no item adds no type to its key. Lists and TTLs are exceptions, because they decide
// which of the stored items are visible.
bool may_hide_values(const Replica& replica, const PlainUpdate& update) {
  if (update.seen.covers(replica.clock()) || canary("arriving_items_hide_type")) return false;
  const auto adds_item = [](const PlainPart& part) { return !part.live.empty() && !part.before.digest; };
  return replica.dated() || update.parts.front().name.tag == RowTag::item ||
         std::ranges::any_of(update.parts, adds_item);
}

}  // namespace

// Describes or merges the plain parts of one key. Requires: the replica is quiet, and covers `seen`.
class PlainItems::OfKey {
 public:
  OfKey(const Replica& replica, KeyView key, RowTag tag, const DotSet& seen)
      : replica_(replica), at_(replica.locate(key)), tag_(tag), seen_(seen) {}

  // Ends at the first item that is absent or not plain, so that new items cost no further reads.
  Bytes describe(const std::vector<Part>& parts) {
    constexpr size_t kUsualEntryBytes = 24;
    const Replica::Remembered* known = replica_.remembered_.get();
    if (known != nullptr && known->prefix != at_.prefix) known = nullptr;
    Bytes out;
    if (known != nullptr && !known->item_rows) return out;
    out.reserve(parts.size() * kUsualEntryBytes);
    Writer writer(out);
    for (size_t i = 0; i < parts.size() && !is_push(parts[i]); ++i) {
      ReplacedItem item;
      if (known != nullptr && i < known->fields.size() && known->fields[i].first == parts[i].name)
        item.digest = known->fields[i].second;
      else if (!read_row(row_key(at_.prefix, parts[i].name), item) || !item.digest)
        break;
      write_replaced(writer, item);
    }
    return out;
  }

  // `found` describes this key alone. Returns false if a row needs the general merge.
  bool find_rows(std::vector<PlainPart>& parts, const FoundItems& found) {
    if (replica_.is_fenced(at_.key) && !canary("plain_items_pass_fence")) return false;
    Reader described(found.encoded.empty() || found.is_own || can_write_unread() ? found.encoded
                                                                                 : BytesView());
    bool is_new_key = false;
    for (PlainPart& part : parts) {
      part.row_key = row_key(at_.prefix, part.name);
      if (is_new_key || read_replaced(described, part.before)) continue;
      if (!read_row(part.row_key, part.before) || (part.is_push && part.before.digest)) return false;
      if (!part.before.digest && &part == parts.data() && parts.size() >= kPartsWorthSearch)
        is_new_key = !has_rows_from_items_on(replica_.rows_, at_.prefix);
    }
    return true;
  }

  void merge(Replica& replica, std::vector<PlainPart>& parts, const Dot& dot) {
    count_key(replica, parts);
    replica.clock_.insert(dot);
    replica.remembered_.reset();
    replica.time_.forget_key();
    std::vector<SortTree::Change> members;
    if (tag_ == RowTag::scored) members.reserve(2 * parts.size());
    for (PlainPart& part : parts) {
      if (!part.live.empty() || part.before.digest) store(replica, part);
      if (tag_ != RowTag::scored) continue;
      if (part.before.digest) members.push_back({std::move(part.before.sort_key), false});
      if (!part.live.empty()) members.push_back({zsets::sort_key_of(part.score, part.item.subject), true});
    }
    replica.sort_indexes_.note_changes(replica.rows_, at_.prefix, std::move(members));
    if (checks_count_) check_count();
  }

 private:
  // Does the work of Replica::count_change(). Every plain row holds a value.
  void count_key(Replica& replica, const std::vector<PlainPart>& parts) const {
    const auto was_stored = [](const PlainPart& part) { return part.before.digest.has_value(); };
    const bool had = std::ranges::any_of(parts, was_stored);
    if (had == std::ranges::any_of(parts, [](const PlainPart& part) { return !part.live.empty(); })) return;
    const auto is_changed = [&parts](const RowName& name) {
      return std::ranges::binary_search(parts, name, {}, &PlainPart::name);
    };
    const Replica::Remembered* known = replica.remembered_.get();
    const bool has_other_value =
        known != nullptr && !known->item_rows && known->prefix == at_.prefix
            ? std::ranges::any_of(known->rows, &HeldRow::held_value)
            : replica.has_other_value(at_, std::cref(is_changed), parts.size(), parts.back().row_key, had);
    if (!has_other_value) replica.count_key(at_.prefix, had ? -1 : 1, at_.key);
  }

  bool read_row(BytesView key, ReplacedItem& item) {
    if (!replica_.rows_.get(key, stored_)) return true;
    const std::optional<LoneItem> old = read_lone_item(tag_, stored_);
    if (!old || !seen_.contains(old->dot)) return false;
    item.digest = digest_of_plain(key, stored_);
    item.until_ms = old->until_ms;
    if (tag_ == RowTag::scored) item.sort_key = zsets::sort_key_of(zsets::score_in(old->value), old->subject);
    return true;
  }

  // A row can differ from the coordinator's in two ways. It may still have an idle baseline. Or the disk may
  // have lost it before the items were counted, which only the index of a sorted set would reveal afterwards.
  bool can_write_unread() {
    const LeafDigests& digests = replica_.digests_;
    if (!digests.knows_idle_sums() || digests.sum_of(at_.leaf) != digests.leaf(at_.leaf).low) return false;
    const Bytes collection = tag_begin(at_.prefix, tag_);
    if (!replica_.counts_.is_counted(collection)) return true;
    return checks_count_ = tag_ == RowTag::scored && replica_.counts_.stored_count(collection).has_value();
  }

  void check_count() const {
    const std::optional<uint64_t> count = replica_.counts_.stored_count(tag_begin(at_.prefix, tag_));
    if (count && count != SortIndexes::tree_of(replica_.rows_, at_.prefix, tag_).size())
      replica_.counts_.restart_leaf(replica_, at_.leaf);
  }

  // Returns the new row for the counts and indexes in memory. All parts share the row's allocations.
  const Row& row_after(const PlainPart& part) {
    row_.live.resize(part.live.empty() ? 0 : 1);
    row_.subject = part.item.subject;
    for (Live& l : row_.live) {
      l.dot = part.item.dot;
      l.hlc = part.item.hlc;
      l.value = part.item.value;
      l.until_ms = part.item.until_ms;
    }
    return row_;
  }

  // Does the part of Replica::store() that concerns a plain row.
  void store(Replica& replica, const PlainPart& part) {
    const Row& row = row_after(part);
    const bool was_stored = part.before.digest.has_value();
    Rows& rows = replica.rows_;
    replica.counts_.note_change(replica, {part.row_key, row, was_stored, part.before.until_ms});
    if (is_item_with_value(tag_)) replica.named_.note_change(part.row_key, row, was_stored);
    note_item(rows, at_.prefix, part.name, was_stored, row);
    if (part.live.empty()) {
      replica.account(at_.leaf, part.row_key, part.before.digest, std::nullopt);
      return rows.erase(part.row_key);
    }
    const uint64_t until_ms = part.item.until_ms;
    Bytes bytes = encode_lone_row(part.live, until_ms);
    replica.account(at_.leaf, part.row_key, part.before.digest, digest_of_plain(part.row_key, bytes));
    if (until_ms != kNever) replica.time_.note_dated();
    if (until_ms < part.before.until_ms && deadlines_are_indexed()) rows.note_deadline(at_.prefix, until_ms);
    rows.put(part.row_key, std::move(bytes), !was_stored);
  }

  const Replica& replica_;
  const Replica::At at_;
  const RowTag tag_;
  const DotSet& seen_;
  bool checks_count_ = false;
  Bytes stored_;
  Row row_;
};

bool PlainItems::is_push(const Part& part) {
  return part.context == Part::kNoContext && part.extra.empty() && part.live.size() == 1 &&
         is_outside_versions(part.name);
}

bool PlainItems::are_plain(const std::vector<Part>& parts) {
  if (parts.empty() || parts.size() > kPartsMax || !has_plain_parts(parts.front().name.tag)) return false;
  const auto is_lone = [](const Live& l) {
    return l.is_added() && !l.is_total() && l.bound == ScoreBound::none && !has_life_fields(l);
  };
  return std::ranges::all_of(parts, [&](const Part& part) {
    return part.name.tag == parts.front().name.tag && (part.context == 0 || is_push(part)) &&
           part.extra.empty() && part.baselines.empty() && part.after.empty() && part.live.size() <= 1 &&
           std::ranges::all_of(part.live, is_lone);
  });
}

Bytes PlainItems::describe(const Replica& replica, const Delta& delta) {
  Bytes out;
  if (delta.omitted > 0 || delta.rows() + delta.more.size() > kPartsMax || delta.contexts.size() != 1 ||
      !replica.is_quiet() || delta.contexts.front() != replica.clock())
    return out;
  Writer writer(out);
  bool has_plain_key = false;
  for (const auto& [key, parts] : delta.sections()) {
    const bool is_plain = are_plain(parts) && !is_long(key);
    writer.bin(is_plain ? OfKey(replica, key, parts.front().name.tag, replica.clock()).describe(parts)
                        : Bytes());
    has_plain_key = has_plain_key || is_plain;
  }
  if (!has_plain_key) out.clear();
  return out;
}

std::optional<PlainHead> PlainItems::check(BytesView update) {
  PlainUpdate read;
  return read_plain_update(update, read) ? std::optional(read.head) : std::nullopt;
}

bool PlainItems::try_apply(Replica& replica, BytesView update, const FoundItems& found) {
  PlainUpdate read;
  if (found.encoded.empty() || !replica.is_quiet() || !read_plain_update(update, read) ||
      !replica.clock().covers(read.seen) || !is_as_found(replica, read.seen, read.head.dot))
    return false;
  OfKey key(replica, read.head.key, read.parts.front().name.tag, read.seen);
  if (!key.find_rows(read.parts, {Reader(found.encoded).bin(), found.is_own})) return false;
  key.merge(replica, read.parts, read.head.dot);
  return true;
}

ItemsArrival PlainItems::try_apply_arrival(Replica& replica, BytesView update, size_t parts_max) {
  PlainUpdate read;
  if (!replica.is_quiet() || !read_plain_update(update, read) || read.parts.size() > parts_max ||
      !replica.clock().covers(read.seen))
    return ItemsArrival::not_plain;
  OfKey key(replica, read.head.key, read.parts.front().name.tag, read.seen);
  if (!key.find_rows(read.parts, {})) return ItemsArrival::not_plain;
  const bool may_hide = may_hide_values(replica, read);
  key.merge(replica, read.parts, read.head.dot);
  return may_hide ? ItemsArrival::merged_unchecked : ItemsArrival::merged;
}

void PlainItems::apply(Replica& replica, const Delta& delta, BytesView encoded, const FoundItems& found) {
  if (encoded.empty() || has_packed_items(encoded) || delta.contexts.size() != 1 ||
      (!are_plain(delta.parts) && std::ranges::none_of(delta.more, are_plain, &Section::parts)) ||
      !replica.clock().covers(delta.contexts.front())) {
    replica.apply(delta);
    return;
  }
  const DotSet& seen = delta.contexts.front();
  const Dot dot = delta.dot();
  Reader reader(encoded_parts(encoded));
  Reader described(!found.encoded.empty() && is_as_found(replica, seen, dot) ? found.encoded : BytesView());
  size_t unread = 0;  // The reader stands this many parts before the next section.
  const auto try_section = [&](const SectionView& section) {
    const FoundItems of_key{described.bin(), found.is_own};
    const size_t count = section.parts.size();
    unread += count;
    if (!are_plain(section.parts) || is_long(section.key) || !replica.is_quiet()) return false;
    for (; unread > count; --unread) reader.skip();
    std::vector<PlainPart> parts;
    Reader behind = reader;
    if (!read_plain_parts(behind, count, dot, parts)) return false;
    reader = behind;
    unread = 0;
    OfKey key(replica, section.key, parts.front().name.tag, seen);
    if (!key.find_rows(parts, of_key)) return false;
    key.merge(replica, parts, dot);
    return true;
  };
  replica.apply(delta, std::cref(try_section));
}

}  // namespace atolldb::crdt
