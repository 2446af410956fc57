#include "region/core/replica/conflict_index.h"

#include <algorithm>
#include <set>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/base/reply_records.h"
#include "crdt/deltas/context_codec.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/key_fencing.h"
#include "crdt/types/fields.h"
#include "crdt/types/plain_items.h"
#include "crdt/types/strings/strings.h"

namespace atolldb::region {

namespace {
constexpr size_t kBeforeHash = 3, kBeforeKey = kBeforeHash + 8 + 1 + sizeof(crdt::RowId);

constexpr size_t kCountOfReadsBytes = 2 * sizeof(uint64_t);
constexpr size_t kNamesMax = 100;  // A conflict with more values is treated as never read by a client.

// Version 1 has no version byte, and keeps the entries of deleted hashes. Version 2 has no mask of caches,
// and has entries for equal strings. Versions 3 and 4 have entries for equal fields, scores and items.
constexpr char kVersion = 5, kVersionWithEqualItems = 3, kVersionWithEqualStrings = 2;

// Returns whether the update may remove items that it does not name.
bool clears_items(const crdt::SectionView& section) {
  return !section.parts.empty() && section.parts.front().name.tag == crdt::RowTag::header;
}

// Returns whether the update is a SET with a client's context, which may leave siblings or hide increments.
// Every other write of a value replaces all that its coordinator has seen of the key or field.
bool may_leave_values(const crdt::SectionView& section) {
  const auto is_value = [](const crdt::Live& l) { return !l.standing && !l.is_total(); };
  return std::ranges::any_of(section.parts, [&](const crdt::Part& part) {
    if (type_of(part.name.tag) == crdt::Type::stream || part.name.tag == crdt::RowTag::extent ||
        crdt::PlainItems::is_push(part))
      return false;
    const bool with_context =
        part.name.tag == crdt::RowTag::string
            ? !clears_items(section) && (part.context != crdt::Part::kNoContext ||
                                         std::ranges::none_of(part.live, &crdt::Live::is_head))
            : crdt::is_item_with_value(part.name.tag) && part.context == crdt::Part::kNoContext;
    return with_context && std::ranges::any_of(part.live, is_value);
  });
}

bool lists_lost_values(crdt::RowTag tag) {
  return tag == crdt::RowTag::journal || tag == crdt::RowTag::extent;
}

crdt::RowTag tag_of(BytesView name) { return static_cast<crdt::RowTag>(name[kBeforeHash + 8] & 0xf); }

std::optional<ConflictIndex::Entry> parse(BytesView name) {
  if (name.size() < kBeforeKey) return std::nullopt;
  ConflictIndex::Entry entry;
  entry.place.tag = tag_of(name);
  std::copy_n(name.data() + kBeforeHash + 9, entry.place.id.size(), entry.place.id.data());
  entry.key = Key(KeyView(name.substr(kBeforeKey), static_cast<uint8_t>(name[kBeforeHash + 8]) >> 4));
  return entry;
}

Bytes indexed_form(uint64_t hash, KeyView key) {
  if (!is_long(key)) return Bytes(key.bytes());
  return crdt::fingerprint_of(hash, key).append(crdt::kLongKeyMark - crdt::kFingerprintBytes, '\0');
}

// Reverses indexed_form().
std::optional<Key> find_indexed_key(const crdt::Replica& data, uint64_t hash, Key&& indexed) {
  if (!is_long(indexed)) return std::move(indexed);
  const KeyView fingerprint(BytesView(indexed.bytes()).substr(0, crdt::kFingerprintBytes),
                            indexed.database());
  return crdt::find_key(data.rows(), crdt::long_key_prefix({data.partition(), hash}, fingerprint));
}

uint64_t hash_in_entry(BytesView name) { return read_big_endian(name.substr(kBeforeHash, 8)); }
}  // namespace

Bytes ConflictIndex::begin() const {
  Bytes out = "c";
  append_big_endian(out, raw(data_.partition()), 2);
  return out;
}

Bytes ConflictIndex::name_of(const KeyPlace& at, KeyView key, const crdt::RowName& place) const {
  Bytes out = begin();
  append_big_endian(out, at.hash);
  out.push_back(static_cast<char>(static_cast<uint8_t>(place.tag) | key.database() << 4));
  out.append(place.id.data(), place.id.size());
  out.append(indexed_form(at.hash, key));
  return out;
}

// Encodes the value of the entry that describes the whole index.
Bytes ConflictIndex::kept_since(uint32_t start) const {
  Bytes out;
  append_big_endian(out, uint64_t{start});
  append_big_endian(out, caches_, sizeof caches_);
  out.push_back(kVersion);
  return out;
}

Bytes ConflictIndex::count_of_reads() const {
  Bytes out;
  append_big_endian(out, counting_in_);
  append_big_endian(out, reads_);
  return out;
}

Bytes ConflictIndex::value_of(KeyView key, const crdt::RowName& place) const {
  // The context of a string in extents would cost a walk for each write.
  if (lists_lost_values(place.tag) ||
      (place.tag == crdt::RowTag::string && crdt::KeyRows(data_, key).has_items(crdt::RowTag::extent)))
    return {};
  const std::vector<crdt::Conflict> open = place.tag == crdt::RowTag::string
                                               ? std::vector<crdt::Conflict>()
                                               : crdt::conflicts_at(data_, key, place);
  const std::optional<Bytes> field = open.empty() ? std::nullopt : open.front().field;
  const auto all =
      field ? crdt::any_field::siblings(data_, key, *field, place.tag) : crdt::strings::siblings(data_, key);
  if (!all || all->context.dots.size() > kNamesMax) return {};
  return count_of_reads() + crdt::encode_context(all->context, key);
}

std::optional<crdt::NamedContext> ConflictIndex::first_read(KeyView key, const crdt::RowName& place) const {
  Bytes value;
  if (store_.get_meta(name_of(placement_.place(key), key, place), value) != storage::Found::yes)
    return whole() ? std::nullopt : std::optional(crdt::NamedContext());
  auto context =
      crdt::decode_context(BytesView(value).substr(std::min(value.size(), kCountOfReadsBytes)), key);
  return context ? std::move(*context) : crdt::NamedContext();
}

// Returns true if the conflict is new.
bool ConflictIndex::set(const KeyPlace& at, KeyView key, const crdt::RowName& place, bool in_conflict,
                        storage::Batch& batch) {
  // Two regions may each have recorded a reply. Only an unmarked record can lie outside its key's partition.
  if (is_reply_record(key) || (has_record_shape(key) && at.partition != data_.partition())) return false;
  Bytes name = name_of(at, key, place), value;
  const bool was_listed = store_.get_meta(name, value) == storage::Found::yes;
  const bool is_unread = was_listed && counting_in_ != 0 && value.starts_with(count_of_reads());
  if (was_listed == in_conflict && !is_unread) return false;
  if (was_listed != in_conflict) (lists_lost_values(place.tag) ? lost_ : open_) += in_conflict ? 1 : -1;
  batch.meta.push_back({std::move(name), in_conflict ? std::optional(value_of(key, place)) : std::nullopt});
  return in_conflict && !was_listed;
}

bool ConflictIndex::look_at(const KeyPlace& at, KeyView key, const crdt::RowName& place,
                            storage::Batch& batch) {
  return note(at, key, place, crdt::in_conflict(data_, key, place), batch);
}

bool ConflictIndex::note(const KeyPlace& at, KeyView key, const crdt::RowName& place, bool in_conflict,
                         storage::Batch& batch) {
  if (!in_conflict && !listed_.may_have(at.hash)) return false;
  listed_.add(at.hash);
  return set(at, key, place, in_conflict, batch);
}

std::vector<crdt::RowName> ConflictIndex::note_merged(const crdt::SectionView& section, bool fresh,
                                                      storage::Batch& batch, bool goes_on) {
  if (is_of_cache(section.key)) return {};
  // A look at the whole key passes its removed items, so it is left to the last step if that step looks.
  const bool looks_later = goes_on && !fresh;
  if (may_leave_values(section)) fresh = false;
  if (canary("conflict_not_listed")) fresh = true;
  const bool journals = crdt::journals(section.parts);
  if (fresh && !journals && !watches_any()) return {};
  if (is_reply_record(section.key)) return {};  // The index lists no records, so a look would be wasted.
  const KeyPlace at = placement_.place(section.key);
  const bool watched = watches(at.hash);
  if (fresh && !journals && !watched) return {};
  std::vector<crdt::RowName> out;
  const auto look = [&](const crdt::RowName& place) {
    if (look_at(at, section.key, place, batch)) out.push_back(place);
  };
  bool has_item_rows = looks_later;
  const crdt::RowName string = crdt::string_row();
  if (!looks_later &&
      note(at, section.key, string, crdt::in_conflict(data_, section.key, string, &has_item_rows), batch))
    out.push_back(string);
  if (has_item_rows || watched) look_at_extents(at, section, batch, out);
  const auto is_record = [](const crdt::Part& part) { return part.name.tag == crdt::RowTag::journal; };
  if (std::ranges::any_of(section.parts, is_record)) look(crdt::journal_place());
  for (const crdt::Part& part : section.parts)
    if (crdt::is_item_with_value(part.name.tag) && part.name.tag != crdt::RowTag::extent) look(part.name);
  if (watched && (clears_items(section) || crdt::find_fence_part(section.parts) != nullptr))
    look_at_others(at, section, batch);
  return out;
}

// An update of the string row can turn a layer into an orphan, or bring an orphan's head. A total
// displaces the bits that have survived a delete.
void ConflictIndex::look_at_extents(const KeyPlace& at, const crdt::SectionView& section,
                                    storage::Batch& batch, std::vector<crdt::RowName>& new_places) {
  std::vector<crdt::Patch> writes;
  for (const crdt::Part& part : section.parts)
    if (crdt::is_patch_row(part.name))
      for (const crdt::Live& value : part.live)
        if (crdt::Patch patch = crdt::Patch::decode(part.name, value); patch.kind != crdt::Patch::Kind::cut)
          writes.push_back(std::move(patch));
  // A slot can have thousands of patches, so a change looks only at those that it overlaps. The fold of the
  // change looks at the whole slot.
  std::set<uint64_t> slots, lost;
  if (!writes.empty()) slots.insert(crdt::kReachSlot);  // A step of a large merge may have only patches.
  for (const crdt::Part& part : section.parts) {
    if (part.name.tag == crdt::RowTag::extent && (writes.empty() || !crdt::is_patch_row(part.name)))
      slots.insert({crdt::kReachSlot, crdt::slot_in(crdt::without_layer(part.name).id)});
    if ((part.name.tag == crdt::RowTag::string || part.name.tag == crdt::RowTag::total) &&
        crdt::KeyRows(data_, section.key).has_items(crdt::RowTag::extent))
      slots.insert(crdt::kReachSlot);
  }
  if (slots.empty()) return;
  const crdt::ReadTime::Rewound then(data_.read_time(), crdt::renewal_of_heads({data_, section.key}));
  const crdt::KeyState key(data_, section.key, crdt::KeyState::to_read);
  const crdt::ExtentLosses losses(key);
  for (const crdt::Patch& write : writes) losses.add_places_near(write, lost);
  // The patches that have overtaken their root count from now on.
  const auto adds_root = [](const crdt::Part& part) {
    return part.name == crdt::root_row(crdt::slot_in(part.name.id)) && !part.live.empty();
  };
  if (std::ranges::any_of(section.parts, adds_root))
    for (auto place = losses.place_after(crdt::kReachSlot); place; place = losses.place_after(*place))
      slots.insert(*place);
  slots.insert(lost.begin(), lost.end());
  for (const uint64_t slot : slots) {
    const bool has_loss = lost.contains(slot) || losses.has_any_at(slot);
    if (note(at, section.key, crdt::extent_row(0, slot), has_loss, batch))
      new_places.push_back(crdt::extent_row(0, slot));
    if (!has_loss || slot <= crdt::kFirstExtentSlot || lost.contains(slot)) continue;
    // Adjacent losses are listed at their first slot, which has left the index if the string was deleted.
    for (uint64_t before = slot - 1; before >= crdt::kFirstExtentSlot && !slots.contains(before); --before)
      if (!losses.has_any_at(before) || !note(at, section.key, crdt::extent_row(0, before), true, batch))
        break;
  }
}

// A delete of a whole key names no fields, so all of the key's fields in the index are checked.
void ConflictIndex::look_at_others(const KeyPlace& at, const crdt::SectionView& section,
                                   storage::Batch& batch) {
  for (const crdt::RowName& place : places_of(section.key))
    if (crdt::is_item_with_value(place.tag) &&
        std::ranges::find(section.parts, place, &crdt::Part::name) == section.parts.end())
      look_at(at, section.key, place, batch);
}

void ConflictIndex::read_again(const crdt::Leaves& leaves) {
  unread_ |= leaves;
  step_ = Step::rows;
  cursor_.clear();
}

void ConflictIndex::begin_again(const crdt::Leaves& leaves, storage::Batch& batch) {
  if (leaves.none()) return;
  read_again(leaves);
  if (std::exchange(noted_, 0) != 0) batch.meta.push_back({begin(), std::nullopt});
}

void ConflictIndex::restore(uint32_t start) {
  Bytes value;
  if (store_.get_meta(begin(), value) != storage::Found::yes) value.clear();
  constexpr size_t kMaskAt = sizeof(uint64_t);
  const bool has_mask = value.size() == kMaskAt + sizeof caches_ + 1;
  const bool has_surplus = has_mask ? value.back() >= kVersionWithEqualItems && value.back() < kVersion
                                    : value.size() == kMaskAt + 1 && value.back() == kVersionWithEqualStrings;
  if (has_surplus || (has_mask && value.back() == kVersion)) {
    noted_ = static_cast<uint32_t>(read_big_endian(BytesView(value).substr(0, kMaskAt)));
    caches_ = static_cast<uint16_t>(
        has_mask ? read_big_endian(BytesView(value).substr(kMaskAt, sizeof caches_)) : 0);
  }
  if (has_surplus && step_ == Step::none) step_ = Step::entries;
  if (noted_ != start) read_again(~crdt::Leaves());
  store_.walk_meta(begin() + '\0', begin() + Bytes(kBeforeKey, '\xff'), [this](BytesView name, BytesView) {
    listed_.add(hash_in_entry(name));
    ++(lists_lost_values(tag_of(name)) ? lost_ : open_);
    return true;
  });
}

size_t ConflictIndex::build(uint32_t start, size_t rows_max, storage::Batch& batch, const Found& found) {
  if (is_built(start)) return 0;
  if (caches_ != topology_.cache_databases()) {
    caches_ = topology_.cache_databases();
    begin_again(~crdt::Leaves(), batch);
    return 1;
  }
  size_t looked_at = 1;
  while (step_ == Step::rows && looked_at < rows_max)
    looked_at += 1 + build_from_rows(rows_max - looked_at, batch, found);
  if (step_ == Step::entries && looked_at < rows_max) looked_at += drop_outdated(rows_max - looked_at, batch);
  if (step_ != Step::none) return looked_at;
  batch.meta.push_back({begin(), kept_since(start)});
  noted_ = start;
  return looked_at;
}

// Returns the bounds of the first range of adjacent Merkle tree leaves that are still unread.
std::pair<uint32_t, uint32_t> ConflictIndex::first_unread() const {
  uint32_t first = 0;
  while (first < kTreeLeaves && !unread_[first]) ++first;
  uint32_t end = first;
  while (end < kTreeLeaves && unread_[end]) ++end;
  return {first, end};
}

std::optional<crdt::RowRange> ConflictIndex::next_rows() const {
  if (step_ != Step::rows) return std::nullopt;
  const auto [first, end] = first_unread();
  return crdt::RowRange{cursor_.empty() ? data_.digests().begin_of(first) : cursor_,
                        data_.digests().begin_of(end)};
}

size_t ConflictIndex::build_from_rows(size_t rows_max, storage::Batch& batch, const Found& on_found) {
  const auto [first, end] = first_unread();
  if (cursor_.empty()) cursor_ = data_.digests().begin_of(first);
  crdt::ConflictPlaces found = crdt::find_conflicts(data_, cursor_, data_.digests().begin_of(end), rows_max);
  for (const auto& [key, place] : found.places) {
    if (is_of_cache(key)) continue;
    const KeyPlace at = placement_.place(key);
    listed_.add(at.hash);
    if (set(at, key, place, true, batch) && on_found) on_found(key, place);
  }
  cursor_ = std::move(found.next);
  if (!cursor_.empty()) return found.looked_at;
  for (uint32_t leaf = first; leaf < end; ++leaf) unread_.reset(leaf);
  if (unread_.none()) step_ = Step::entries;
  return found.looked_at;
}

size_t ConflictIndex::drop_outdated(size_t entries_max, storage::Batch& batch) {
  Page some = page(cursor_, entries_max);
  for (const Entry& entry : some.entries)
    if (is_of_cache(entry.key) || !crdt::in_conflict(data_, entry.key, entry.place))
      set(placement_.place(entry.key), entry.key, entry.place, false, batch);
  for (Bytes& name : some.orphans) {
    --(lists_lost_values(tag_of(name)) ? lost_ : open_);
    batch.meta.push_back({std::move(name), std::nullopt});
  }
  cursor_ = std::move(some.next);
  if (cursor_.empty()) step_ = Step::none;
  return some.entries.size();
}

ConflictIndex::Page ConflictIndex::page(BytesView from, size_t entries_max) const {
  Page out;
  Bytes first = begin() + Bytes(from);
  if (from.empty()) first.push_back('\0');  // This skips the entry that describes the whole index.
  if (const auto at = parse(first))
    first = first.substr(0, kBeforeKey) + indexed_form(hash_in_entry(first), at->key);
  size_t weight = 0;
  store_.walk_meta(first, begin() + Bytes(kBeforeKey, '\xff'), [&](BytesView name, BytesView) {
    auto entry = parse(name);
    if (!entry) return true;
    std::optional<Key> key = find_indexed_key(data_, hash_in_entry(name), std::move(entry->key));
    if (!key) {
      out.orphans.emplace_back(name);
      return true;
    }
    if (weight >= entries_max) {
      out.next = Bytes(name.substr(kBeforeHash, kBeforeKey - kBeforeHash)) + key->bytes();
      return false;
    }
    weight += key_weight(*key);
    out.entries.push_back({std::move(*key), entry->place});
    return true;
  });
  return out;
}

std::vector<crdt::RowName> ConflictIndex::places_of(KeyView key) const {
  std::vector<crdt::RowName> out;
  Bytes first = begin();
  append_big_endian(first, placement_.place(key).hash);
  const Key indexed(indexed_form(hash_in_entry(first), key), key.database());
  store_.walk_meta(first, first + Bytes(kBeforeKey, '\xff'), [&](BytesView name, BytesView) {
    if (const auto entry = parse(name); entry && entry->key == indexed) out.push_back(entry->place);
    return true;
  });
  return out;
}

}  // namespace atolldb::region
