#include "crdt/replica/key_rows.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/replica/list_versions.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::crdt {

KeyRows::KeyRows(const Replica& replica, KeyView key)
    : replica_(replica), name_(key), prefix_(key_prefix(replica.place_of(key), key)) {}

// -- Reading

std::optional<Row> KeyRows::get(const RowName& row_name) const {
  Bytes bytes;
  if (!replica_.rows().get(row_key(prefix_, row_name), bytes)) return std::nullopt;
  Row row = decode_stored(row_name, bytes);
  strip(row_name, row);
  return row;
}

template <bool kBack>
void KeyRows::walk_range(RowTag tag, BytesView after, BytesView up_to, const Rows::Visitor& visit) const {
  Bytes begin = tag_begin(prefix_, tag);
  if (!after.empty()) begin.append(after).push_back('\0');
  Rows& rows = replica_.rows();
  const bool dated = replica_.dated() && tag != RowTag::extent;
  const Bytes end = up_to.empty() ? tag_end(prefix_, tag) : tag_begin(prefix_, tag).append(up_to) + '\0';
  const auto walk_live = [&](const Rows::Visitor& each) {
    kBack ? rows.walk_live_back(prefix_, begin, end, each) : rows.walk_live(prefix_, begin, end, each);
  };
  const Sweep* sweep = replica_.sweeps().find(prefix_);
  if (sweep == nullptr && !dated) return walk_live(visit);
  // An item expires at its own time or at that of a timer. If none of these has passed, it needs no decoding.
  const bool has_no_end = sweep == nullptr && lifetimes().items_ended_at() == 0;
  const auto visit_counting = [&](BytesView key, BytesView bytes) {
    if (has_no_end && lone_deadline_of(bytes) > replica_.time()) return visit(key, bytes);
    const RowName item = name_in(key);
    Row row = decode_stored(item, bytes);
    const bool has_own_ttl = any_field_ttl(row.live);
    if (!strip(item, row)) return visit(key, bytes);
    if (has_own_ttl && row.live.empty()) return visit(key, kExpiredField);
    return row.empty() || visit(key, encode(row, item));
  };
  Bytes bytes;
  const auto visit_listed = [&](const RowId& id) {
    const Bytes key = row_key(prefix_, {tag, id});
    if (key < begin || key >= end) return kBack == (key >= end);
    return !rows.get(key, bytes) || visit_counting(key, bytes);
  };
  if (sweep != nullptr && sweep->live) {
    RowName first{tag, {}}, last{tag, {}};
    after.copy(first.id.data(), first.id.size());
    last.id.fill('\xff');
    up_to.copy(last.id.data(), last.id.size());
    const auto low = sweep->live->lower_bound(first), high = sweep->live->upper_bound(last);
    const auto goes_on = [&](const RowName& item) { return visit_listed(item.id); };
    static_cast<void>(
        kBack ? std::all_of(std::make_reverse_iterator(high), std::make_reverse_iterator(low), goes_on)
              : std::all_of(low, high, goes_on));
    return;
  }
  if (const uint64_t ended_ms = dated ? lifetimes().items_ended_at() : 0; ended_ms != 0) {
    const std::shared_ptr<NewLife> life = replica_.counts().new_life(replica_, prefix_, tag);
    if (life != nullptr && life->lists_all(lifetimes())) {
      replica_.read_time().note_passed(ended_ms);
      return kBack ? life->walk_ids_back(up_to, std::cref(visit_listed))
                   : life->walk_ids(after, std::cref(visit_listed));
    }
  }
  walk_live(std::cref(visit_counting));
}

// The walk looks the shown version up only when it meets an item of any version, which a queue never has.
// It jumps over each hidden version into which no item has been inserted.
template <bool kBack>
void KeyRows::walk_list(BytesView from, const Rows::Visitor& visit) const {
  std::optional<RowId> met;
  std::vector<ListVersion> versions;
  const auto visit_shown = [&](BytesView key, BytesView bytes) {
    const RowName item = name_in(key);
    const std::optional<ListVersion> version = versions.size() == 1 ? std::nullopt : ListVersion::of(item);
    if (!version) return visit(key, bytes);
    if (met) return versions.empty() || *version != versions.front() || visit(key, bytes);
    met = item.id;
    return false;
  };
  walk_range<kBack>(RowTag::item, kBack ? BytesView() : from, kBack ? from : BytesView(),
                    std::cref(visit_shown));
  if (!met) return;
  versions = versions_of(*this);
  RowId first{}, last;  // The rest of the walk lies between these ids.
  last.fill('\xff');
  (kBack ? last : first) = *met;
  if (versions.size() > 1) {
    std::vector<ListVersion> hidden(versions.begin() + 1, versions.end());
    std::ranges::sort(hidden, std::conditional_t<kBack, std::greater<>, std::less<>>(), &ListVersion::begin);
    bool goes_on = true;
    const auto visit_stretch = [&](BytesView key, BytesView bytes) {
      return goes_on = visit_shown(key, bytes);
    };
    for (const ListVersion& version : hidden) {
      const RowId low = version.first_id(), high = version.last_id();
      const ListPosition at = list_position(kBack ? last : first);
      if ((kBack ? at < version.begin() : at >= version.end()) || summarize(*this, version).inserted > 0)
        continue;
      if (!version.contains(at))
        walk_items_between(RowTag::item, kBack ? high : first, kBack ? last : low, kBack,
                           std::cref(visit_stretch));
      if (!goes_on) return;
      (kBack ? last : first) = kBack ? low : high;
    }
  }
  walk_items_between(RowTag::item, first, last, kBack, std::cref(visit_shown));
}

void KeyRows::walk_items(RowTag tag, BytesView after, const Rows::Visitor& visit) const {
  tag == RowTag::item ? walk_list<false>(after, visit) : walk_range<false>(tag, after, {}, visit);
}

void KeyRows::walk_items_back(RowTag tag, const Rows::Visitor& visit, BytesView last) const {
  tag == RowTag::item ? walk_list<true>(last, visit) : walk_range<true>(tag, {}, last, visit);
}

void KeyRows::walk_items_between(RowTag tag, const RowId& first, const RowId& last, bool descending,
                                 const Rows::Visitor& visit) const {
  const BytesView up_to(last.data(), last.size());
  descending ? walk_range<true>(tag, id_before(first), up_to, visit)
             : walk_range<false>(tag, id_before(first), up_to, visit);
}

bool KeyRows::has_items(RowTag tag) const {
  bool found = false;
  size_t expired = 0;
  const auto visit = [&](BytesView, BytesView bytes) {
    return bytes == kExpiredField ? ++expired != kExpiredFieldsSearched : !(found = holds_live(bytes));
  };
  walk_range<false>(tag, {}, {}, std::cref(visit));
  if (expired < kExpiredFieldsSearched) return found;
  if (const std::optional<uint64_t> known = replica_.counts().count(replica_, prefix_, tag))
    return *known > 0;
  walk_items(tag, {}, std::cref(visit));
  return found;
}

uint64_t KeyRows::count_items(RowTag tag) const {
  const std::optional<uint64_t> known = replica_.counts().count(replica_, prefix_, tag);
  if (known && (tag != RowTag::item || *known < 2)) return *known;
  uint64_t count = 0;
  const auto visit = [&](BytesView, BytesView bytes) {
    if (holds_live(bytes)) ++count;
    return true;
  };
  if (!known) {
    walk_items(tag, {}, std::cref(visit));
    return count;
  }
  const std::vector<ListVersion> versions = versions_of(*this);
  for (size_t i = 1; i < versions.size(); ++i) {
    // A summary includes expired items, which a known count rules out only if no timer has passed.
    if (replica_.dated() && lifetimes().items_ended_at() != 0)
      walk_version(*this, versions[i], std::cref(visit));
    else
      count += static_cast<uint64_t>(summarize(*this, versions[i]).items);
  }
  return *known - count;
}

// The item count is maintained independently of the index, so a mismatch reveals lost rows or index nodes.
std::optional<KeyRows::SortIndex> KeyRows::sort_index(RowTag tag) const {
  SortTree tree = SortIndexes::tree_of(replica_.rows(), prefix_, tag);
  if (canary("index_shows_removed")) return SortIndex{tree, tree.size().value_or(0)};
  const std::optional<uint64_t> count = replica_.counts().count(replica_, prefix_, tag);
  if (!count) return std::nullopt;
  if (replica_.sweeps().find(prefix_) != nullptr) {
    const std::shared_ptr<NewLife> left = replica_.counts().uncleared(replica_, prefix_, tag);
    if (left->size() != *count) return std::nullopt;
    return SortIndex{left->order(), *count, left};
  }
  if (replica_.dated() && lifetimes().items_ended_at() != 0) {
    const std::shared_ptr<NewLife> life = replica_.counts().new_life(replica_, prefix_, tag);
    if (life != nullptr && life->lists_all(lifetimes())) return SortIndex{life->order(), *count, life};
  }
  if (tree.size() == count) return SortIndex{std::move(tree), *count};
  note_broken_index();
  return std::nullopt;
}

void KeyRows::note_broken_index() const { replica_.sort_indexes_.note_broken(prefix_); }

bool may_end_page(BytesView last, const RowName& next) {
  return (read_big_endian(last.substr(0, 8)) ^ read_big_endian({next.id.data(), 8})) >> 12 != 0;
}

Status check_position(Type type, BytesView after) {
  if (after.empty() || after.size() == sizeof(RowId)) return ok();
  return {Errc::invalid, std::string("a position in a ") + name_of(type) + " has 16 bytes, this one " +
                             std::to_string(after.size())};
}

// -- Rows as they are stored

Row KeyRows::stored(const RowName& row_name) const { return stored_row(replica_.rows(), prefix_, row_name); }

void KeyRows::walk_stored(RowTag tag, const Rows::Visitor& visit) const {
  const Bytes begin = tag_begin(prefix_, tag), end = tag_end(prefix_, tag);
  if (is_item(tag))
    replica_.rows().walk_live(prefix_, begin, end, visit);
  else
    replica_.rows().walk(begin, end, visit);
}

bool KeyRows::strip(const RowName& row_name, Row& row) const {
  return replica_.read_time().strip(replica_, prefix_, row_name, row);
}

bool KeyRows::has_items_at_any_time(RowTag tag) const {
  const ReadTime::Rewound any(replica_.read_time());
  return has_items(tag);
}

bool KeyRows::has_item_at_any_time(const RowName& row_name) const {
  Row row = stored(row_name);
  replica_.sweeps().strip(prefix_, row_name, row);
  return std::ranges::any_of(row.live, [](const Live& l) { return !l.superseded && !l.is_field_timer; });
}

const Lifetimes& KeyRows::lifetimes() const { return replica_.read_time().lifetimes(replica_, prefix_); }

// -- Building deltas

const DotSet& KeyRows::clock() const { return replica_.clock(); }

Delta KeyRows::begin_delta(const Dot& dot) const {
  Delta delta;
  delta.key = Key(name_);
  delta.dots.insert(dot);
  return delta;
}

// The version vector can lack a live dot, because a repair adds rows without advancing the version vector.
DotSet KeyRows::uncovered(const DotSet& context, const std::vector<Live>& live) const {
  DotSet out;
  if (!context.empty()) out = minus(context, clock());
  for (const Live& l : live)
    if (!clock().contains(l.dot)) out.insert(l.dot);
  return out;
}

Part KeyRows::seen_part(const RowName& row_name, const Row& row) const {
  Part part;
  part.name = row_name;
  part.context = 0;
  part.extra = uncovered(row.context, row.live);
  for (const Live& head : rootless_heads_)
    if (row_name.tag == RowTag::string && !canary("write_removes_early_head")) let_stand(part, head.dot);
  for (const Live& stub : stubs_)
    if (row_name.tag == RowTag::string) let_stand(part, stub.dot);
  return part;
}

void KeyRows::leave_timers(Part& string) const {
  const Lifetimes& of_key = lifetimes();
  for (const Timer& timer : of_key.timers())
    if ((timer.names.empty() || timer.is_closed()) && of_key.is_in_force(timer)) let_stand(string, timer.dot);
}

}  // namespace atolldb::crdt
