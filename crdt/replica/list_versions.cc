#include "crdt/replica/list_versions.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

namespace {

constexpr int kVersionRegionBits = 8, kVersionSlotBits = 30, kVersionOffsetBits = 60, kVersionHashBits = 11;
constexpr uint64_t kVersionSlots = uint64_t{1} << kVersionSlotBits, kVersionMsMax = (uint64_t{1} << 43) - 1;
constexpr ListPosition kVersionWidth = ListPosition{1} << kVersionOffsetBits;
constexpr ListPosition kVersionsBegin = kListMiddle + kVersionSlots * kVersionWidth,
                       kVersionsEnd = kVersionsBegin + kVersionSlots * kVersionWidth;
// While a region is away, a key may keep the empty rows of many versions, so next() limits its search.
constexpr size_t kStoredVersionsRead = 8;

RowId id_with_tail(ListPosition position, uint64_t tail) {
  Uint128 bits = position << 32 | tail;
  RowId id;
  for (size_t i = id.size(); i-- > 0; bits >>= 8) id[i] = static_cast<char>(bits);
  return id;
}

bool is_among_versions(const RowId& id) { return static_cast<uint8_t>(id.front()) >> 2 == 0b100001; }

uint64_t tail_of_id(const RowId& id) { return read_big_endian({&id[id.size() - 4], 4}); }

void walk_positions(const KeyRows& key, ListPosition begin, ListPosition end, const Rows::Visitor& visit) {
  const auto visit_live = [&](BytesView at, BytesView row) { return !holds_live(row) || visit(at, row); };
  key.walk_items_between(RowTag::item, id_with_tail(begin, 0), id_with_tail(end - 1, UINT32_MAX), false,
                         std::cref(visit_live));
}

// Reads one row of each version. `walk_from` visits the rows from a position up to kVersionsEnd.
template <typename Walk>
std::vector<ListVersion> find_versions(size_t versions_max, const Walk& walk_from) {
  std::vector<ListVersion> versions;
  for (ListPosition from = kVersionsBegin; from < kVersionsEnd && versions.size() < versions_max;) {
    std::optional<ListVersion> found;
    walk_from(from, [&found](BytesView at, BytesView) {
      found = ListVersion::of(name_in(at));
      return !found;
    });
    if (!found) break;
    from = versions.emplace_back(*found).end();
  }
  std::ranges::sort(versions, &ListVersion::wins_over);
  return versions;
}

}  // namespace

// A concurrent LSET keeps one item of a replaced version alive, and that item must not hide the new list.
ListVersion ListVersion::next(const KeyRows& key, Hlc now, RegionId region) {
  const auto key_at = [&](ListPosition at) {
    return row_key(key.prefix(), {RowTag::item, id_with_tail(at, 0)});
  };
  const auto stored = find_versions(kStoredVersionsRead, [&](ListPosition from, const Rows::Visitor& visit) {
    key.replica().rows().walk(key_at(from), key_at(kVersionsEnd), visit);
  });
  if (canary("list_version_without_region")) region = {};
  const uint64_t first_ms = stored.empty() ? 0 : (stored.front().number_ >> kVersionRegionBits) + 1;
  const uint64_t time_ms = std::min(std::max(now.wall_ms(), first_ms), kVersionMsMax);
  return ListVersion(time_ms << kVersionRegionBits | static_cast<uint8_t>(region));
}

std::optional<ListVersion> ListVersion::of(const RowName& item) {
  if (item.tag != RowTag::item || !is_among_versions(item.id)) return std::nullopt;
  const ListPosition position = list_position(item.id);
  const auto slot = static_cast<uint64_t>((position - kVersionsBegin) >> kVersionOffsetBits);
  const ListVersion version(tail_of_id(item.id) >> kVersionHashBits << kVersionSlotBits | slot);
  return version.row_at(position) == item ? std::optional(version) : std::nullopt;
}

ListPosition ListVersion::begin() const { return kVersionsBegin + number_ % kVersionSlots * kVersionWidth; }
ListPosition ListVersion::end() const { return begin() + kVersionWidth; }
RowId ListVersion::first_id() const { return id_with_tail(begin(), 0); }
RowId ListVersion::last_id() const { return id_with_tail(end() - 1, UINT32_MAX); }

std::optional<RowId> ListVersion::first_id_around(const RowId& id) {
  if (!is_among_versions(id)) return std::nullopt;
  return id_with_tail(list_position(id) / kVersionWidth * kVersionWidth, 0);
}

RowName ListVersion::row_at(ListPosition position) const {
  constexpr uint64_t kMark = uint64_t{1} << (kVersionHashBits - 1);
  const uint64_t hash = tail_of_id(list_id(position, NodeNumber{})) % (2 * kMark);
  return {RowTag::item,
          id_with_tail(position, number_ >> kVersionSlotBits << kVersionHashBits | (hash ^ kMark))};
}

std::vector<ListVersion> versions_of(const KeyRows& key) {
  return find_versions(SIZE_MAX, [&](ListPosition from, const Rows::Visitor& visit) {
    walk_positions(key, from, kVersionsEnd, visit);
  });
}

void walk_version(const KeyRows& key, const ListVersion& version, const Rows::Visitor& visit) {
  walk_positions(key, version.begin(), version.end(), [&](BytesView at, BytesView row) {
    return !ListVersion::of(name_in(at)) || visit(at, row);
  });
}

VersionSummary summarize(const KeyRows& key, const ListVersion& version, bool with_sequence) {
  return key.replica().counts().versions().summarize(key.replica(), key.prefix(), version, with_sequence);
}

bool is_of_other_version(const KeyRows& key, const RowName& item) {
  const std::optional<ListVersion> own = ListVersion::of(item);
  if (!own) return false;
  const std::vector<ListVersion> versions = versions_of(key);
  return !versions.empty() && versions.front() != *own;
}

bool may_switch_versions(const Replica& replica, const SectionView& section) {
  std::optional<ListVersion> named;
  for (const Part& part : section.parts) {
    const std::optional<ListVersion> version = ListVersion::of(part.name);
    if (named && version && named != version) return true;
    if (version) named = version;
  }
  if (!named) return false;
  const ReadTime::Rewound any(replica.read_time());
  return std::ranges::any_of(versions_of(KeyRows(replica, section.key)),
                             [&](const ListVersion& stored) { return stored != named; });
}

}  // namespace atolldb::crdt
