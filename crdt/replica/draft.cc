#include "crdt/replica/draft.h"

#include <algorithm>
#include <utility>

#include "crdt/deltas/delta_codec.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/key_state.h"

namespace atolldb::crdt {

namespace {
// Indexing this many members takes about a millisecond. Each member reads and writes about so many nodes.
constexpr size_t kUnindexedMembersMax = 256, kNodesOfIndexedMember = 4;
// The index holds a second copy of each member. A draft that has so many times Origin::packed_from items
// therefore indexes new members with long rows only when it has to.
constexpr size_t kLazyIndexFactor = 20, kLongMemberRowBytes = 64;
constexpr size_t kFirstStoredBytesMax = 1024;
constexpr size_t kUnspilledRowsMax = 255;  // A large draft keeps so many recent rows in its maps.

bool is_scored_member(BytesView prefix, BytesView row_key) {
  return row_key.starts_with(prefix) && name_in(row_key).tag == RowTag::scored;
}

bool has_outline(BytesView row_key, BytesView row) {
  Bytes buffer;
  return name_in(row_key).tag == RowTag::string && (is_summary(row) || outline_of(row, buffer));
}

// The draft may have closed its own timers, which cannot keep their provisional dots. The update therefore
// omits the timers that the draft has closed, and then closes the stored timers again.
void drop_newly_closed(const KeyRows& key, const RowName& name, Row& row) {
  const Row stored = key.stored(name);
  std::erase_if(row.live, [&](const Live& l) {
    return l.is_closed_timer() && std::ranges::count(stored.live, l) == 0;
  });
  std::erase_if(row.timers, [&](const Timer& timer) {
    return timer.is_closed() && std::ranges::count(stored.timers, timer) == 0;
  });
}
}  // namespace

Draft::Draft(const Replica& replica, KeyView key, const Dot& dot, DotSharing sharing, Meter meter)
    : replica_(replica),
      key_(key),
      stored_(replica, key_),
      dot_(dot),
      sharing_(sharing),
      meter_(std::move(meter)) {
  begin();
}

// Resets the private replica to the stored state of the key. That replica's `cleared_at_once_max` is 0, and
// it never sweeps, so a clear only hides items and does not erase their rows.
void Draft::begin() {
  ensure(!replica_.is_half_merged(key_), "a draft begins on a whole key");
  rows_.clear();
  unindexed_.clear();
  long_members_.clear();
  first_stored_.reset();  // A background clear may have erased these rows, and no longer hides them.
  erased_ = idle_ = {};
  seen_.clear();
  after_.clear();
  if (is_large_) spilled_ = SpilledItems(stored_.prefix());
  writes_ = portions_ = cleared_at_ = 0;
  has_added_ = false;
  closes_timers_ = is_large_ = has_cleared_stored_ = false;
  Rows& rows = *this;
  data_ = std::make_unique<Replica>(replica_.partition_, replica_.placement_, rows, 0);
  data_->copy_for_key(replica_, stored_.prefix());
  data_->first_provisional_ = replica_.is_provisional(dot_) ? replica_.first_provisional_ : dot_;
  data_->digests_.turn_off();
  data_->ahead_ = replica_.ahead_;
  data_->counts_.lay_over(replica_, stored_.prefix());
  data_->sort_indexes_.lay_over(replica_.sort_indexes_);
}

// -- rows

// Charges an access to the meter. A sorted-set index node costs as much as an absent row, or more if large.
bool Draft::count(BytesView row_key, BytesView row, bool written) const {
  if (is_indexing_) return true;
  if (!is_index_node(row_key)) return meter_(row, written);
  for (size_t large = row.size() / (4 * SortTree::kNodeBytes); large > 0; --large) meter_({}, false);
  return meter_({}, false);
}

bool Draft::read_unmetered(BytesView row_key, Bytes& row) const {
  const auto at = rows_.find(row_key);
  if (at == rows_.end()) return get_beneath(row_key, row);
  const std::optional<Bytes>& value = at->second.value;
  if (!value || value->empty()) return false;
  row = *value;
  return true;
}

// A write pays for its indexing in advance, because another request of the batch may be the one to need it.
void Draft::postpone_indexing(BytesView row_key, bool is_new, size_t row_bytes) {
  if (!is_scored_member(stored_.prefix(), row_key)) return;
  for (size_t node = 0; node < kNodesOfIndexedMember; ++node) meter_({}, false);
  if (is_large_ && is_new && row_bytes > kLongMemberRowBytes &&
      spilled_.size() / kLazyIndexFactor >= data_->origin().packed_from && !unindexed_.contains(row_key))
    return long_members_.push_back(name_in(row_key).id);
  if (!is_new && !long_members_.empty()) index_long_members();
  if (unindexed_.size() == kUnindexedMembersMax && !unindexed_.contains(row_key)) index_members();
  const auto [at, is_first_change] = unindexed_.try_emplace(Bytes(row_key));
  if (is_first_change && !is_new) read_unmetered(row_key, at->second);
}

void Draft::index_members() {
  is_indexing_ = true;
  if (!update_index(*this, stored_.prefix(), RowTag::scored, std::exchange(unindexed_, {})))
    long_members_.clear();
  is_indexing_ = false;
}

void Draft::index_long_members() {
  while (!long_members_.empty()) {
    for (; !long_members_.empty() && unindexed_.size() < kUnindexedMembersMax; long_members_.pop_back())
      unindexed_.try_emplace(row_key(stored_.prefix(), {RowTag::scored, long_members_.back()}));
    index_members();
  }
}

bool Draft::get(BytesView row_key, Bytes& row) {
  if (!long_members_.empty() && !is_indexing_ && is_index_node(row_key)) index_long_members();
  if (!unindexed_.empty() && is_index_node(row_key)) index_members();
  const bool found = read_unmetered(row_key, row);
  // A write reads a member for its delta, its merge and the index, and each search of a large key misses the
  // processor's cache. Listing the member early saves two searches, and an unchanged member leaves the index
  // as it is.
  if (is_large_ && found && long_members_.empty() && !is_indexing_ && !is_packing_ &&
      data_->sweeps().empty() && unindexed_.size() < kUnindexedMembersMax &&
      is_scored_member(stored_.prefix(), row_key))
    unindexed_.try_emplace(Bytes(row_key), row);
  count(row_key, found ? BytesView(row) : BytesView(), false);
  return found;
}

void Draft::put(BytesView row_key, Bytes&& row, bool is_new) {
  postpone_indexing(row_key, is_new, row.size());
  count(row_key, row, true);
  erased_.fill(row_key);
  idle_.fill(row_key);
  rows_[Bytes(row_key)].value = std::move(row);
}

void Draft::erase(BytesView row_key) {
  postpone_indexing(row_key, false, 0);
  count(row_key, {}, true);
  rows_[Bytes(row_key)].value.emplace();
}

// Returns whether the item has no live dot that has survived the key's clears.
bool Draft::is_idle(BytesView row_key, BytesView row) const {
  if (!holds_live(row)) return true;
  if (data_->sweeps().empty()) return false;
  const RowName name = name_in(row_key);
  Row item = decode_stored(name, row);
  return data_->sweeps().strip(stored_.prefix(), name, item) && item.live.empty();
}

template <bool kBack, bool kLive, bool kOutlines, typename WalkStored>
void Draft::walk_over(BytesView from, BytesView to, const Visitor& visit, const WalkStored& walk_stored) {
  using Step = RowGaps::Step;
  const auto step = [&](BytesView key, BytesView row) {
    if (row.empty()) return Step::skip;
    if (!count(key, kOutlines && has_outline(key, row) ? BytesView() : row, false)) return Step::stop;
    if (kLive && is_idle(key, row)) return Step::skip;
    return visit(key, row) ? Step::go_on : Step::stop;
  };
  const auto walk_rows = [&](BytesView low, BytesView high, const auto& each) {
    const auto unchanged = [&](const Visitor& stored) {
      if (!kLive || !has_cleared_stored_ || !is_large_) walk_stored(low, high, stored);
    };
    const auto beneath = [&](const Visitor& lower) {
      is_large_ ? spilled_.walk(low, high, kBack, lower, std::cref(unchanged)) : unchanged(lower);
    };
    kBack ? walk_changed_back(rows_, low, high, each, beneath)
          : walk_changed(rows_, low, high, each, beneath);
  };
  if (rows_.size() + spilled_.size() < RowGaps::kRowsMin)
    walk_rows(from, to, [&](BytesView key, BytesView row) { return step(key, row) != Step::stop; });
  else
    (kLive ? idle_ : erased_).walk(from, to, kBack, std::cref(step), std::cref(walk_rows));
}

// Visits the kept rows of the range, and leaves the rest of the range to `walk_stored`.
template <typename WalkStored>
void Draft::FirstRows::walk(BytesView from, BytesView to, const Visitor& visit,
                            const WalkStored& walk_stored) const {
  if (!reaches(from)) return walk_stored(from, to, visit);
  for (const auto& [key, row] : rows)
    if (from.compare(key) <= 0 && (to.compare(key) <= 0 || !visit(key, row))) return;
  if (!are_all) walk_stored(rows.back().first + '\0', to, visit);
}

bool Draft::get_beneath(BytesView row_key, Bytes& row) const {
  if (is_large_)
    if (std::optional<SpilledItems::Item> item = spilled_.find(row_key); item && item->row) {
      if (item->row->empty()) return false;
      row = std::move(*item->row);
      return true;
    }
  if (is_large_)
    if (const auto listed = unindexed_.find(row_key); listed != unindexed_.end() && !listed->second.empty()) {
      row = listed->second;
      return true;
    }
  if (!first_stored_ || !row_key.starts_with(stored_.prefix()) || !first_stored_->reaches(row_key))
    return replica_.rows_.get(row_key, row);
  for (const auto& [key, kept] : first_stored_->rows) {
    if (key != row_key) continue;
    row = kept;
    return true;
  }
  return false;
}

template <bool kOutlines>
void Draft::skim_beneath(BytesView from, BytesView to, const Visitor& visit) {
  const auto skim_stored = std::bind_front(kOutlines ? &Rows::walk_summaries : &Rows::skim, &replica_.rows_);
  if (from != stored_.prefix() || to != key_end(from)) return skim_stored(from, to, visit);
  if (first_stored_) return first_stored_->walk(from, to, visit, skim_stored);
  FirstRows first;
  size_t bytes = 0;
  const auto keep_and_visit = [&](BytesView key, BytesView row) {
    const bool fits = first.are_all && !is_in_journal(key) && !is_summary(row) &&
                      (bytes += key.size() + row.size()) <= kFirstStoredBytesMax;
    if (fits) first.rows.emplace_back(key, row);
    const bool goes_on = visit(key, row);
    first.are_all = fits && goes_on;
    return goes_on;
  };
  skim_stored(from, to, std::cref(keep_and_visit));
  first_stored_ = std::move(first);
}

void Draft::walk(BytesView from, BytesView to, const std::function<bool(BytesView, BytesView)>& visit) {
  walk_over<false, false>(from, to, visit, std::bind_front(&Rows::walk, &replica_.rows_));
}

// A journal record becomes a row without values: no bytes would mean an erased row, and meters decode rows.
template <bool kOutlines>
void Draft::skim_over(BytesView from, BytesView to, const Visitor& visit) {
  walk_over<false, false, kOutlines>(
      from, to, visit, [this](BytesView low, BytesView high, const Visitor& each) {
        skim_beneath<kOutlines>(low, high, [&each](BytesView key, BytesView row) {
          return each(key, is_in_journal(key) ? kExpiredField : row);
        });
      });
}

void Draft::skim(BytesView from, BytesView to, const Visitor& visit) { skim_over<false>(from, to, visit); }
void Draft::walk_summaries(BytesView from, BytesView to, const Visitor& visit) {
  skim_over<true>(from, to, visit);
}

BytesView Draft::view_chunk(BytesView row_key, size_t& offset) {
  const auto at = rows_.find(row_key);
  if (at == rows_.end()) return is_large_ ? BytesView() : replica_.rows_.view_chunk(row_key, offset);
  offset = 0;
  const std::optional<Bytes>& row = at->second.value;
  return row ? BytesView(*row) : BytesView();
}

void Draft::walk_back(BytesView from, BytesView to, const Visitor& visit) {
  walk_over<true, false>(from, to, visit, std::bind_front(&Rows::walk_back, &replica_.rows_));
}

void Draft::walk_live(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) {
  const auto walk_stored = std::bind_front(&Rows::walk_live, &replica_.rows_, prefix);
  walk_over<false, true>(from, to, visit, [&](BytesView low, BytesView high, const Visitor& each) {
    first_stored_&& prefix == stored_.prefix() ? first_stored_->walk(low, high, each, walk_stored)
                                               : walk_stored(low, high, each);
  });
}

void Draft::walk_live_back(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) {
  walk_over<true, true>(from, to, visit, std::bind_front(&Rows::walk_live_back, &replica_.rows_, prefix));
}

// Adds the item rows that the draft has changed, because the replica's index does not know of them.
std::optional<Rows::SinceClear> Draft::since_clear(BytesView prefix, const Actor& actor) {
  if (is_large_) return std::nullopt;
  std::optional<SinceClear> since = replica_.rows_.since_clear(prefix, actor);
  if (!since) return since;
  std::vector<RowName>& names = since->rows;
  for (const auto& [key, change] : rows_)
    if (const auto row = parse_row_key(key); row && is_item(row->name.tag)) names.push_back(row->name);
  std::ranges::sort(names);
  names.erase(std::unique(names.begin(), names.end()), names.end());
  return since;
}

// -- writes

void Draft::apply(const Delta& delta) {
  ensure(delta.dot() == next_dot(), "a draft's writes take its dots in their order");
  if (is_large_) unspill_rows_of(delta);
  data_->apply(delta);
  if (writes_ == cleared_at_) data_->left_to_clear_.clear();
  if (!delta.parts.empty() && delta.parts.front().name.tag == RowTag::header) note_cleared(delta);
  ++writes_;
  has_added_ = has_added_ || !crdt::only_removes(delta);
  delta.after.each([this](const Dot& earlier) {
    if (!is_own(earlier)) after_.insert(earlier);
    return true;
  });
  for (const Part& part : delta.parts) {
    closes_timers_ = closes_timers_ || part.closes_timer();
    Part& seen = seen_[part.name];
    seen.name = part.name;
    if (part.context != Part::kNoContext) seen.context = 0;  // Context 0 is always the version vector.
    seen.extra.join(part.extra);
    seen.leaves_fence = std::max(seen.leaves_fence, part.leaves_fence);
    seen.baseline = later(seen.baseline, part.baseline);
    join_baselines(seen.baselines, part.baselines);
    if (part.after_add > 0 && part.after_add < dot_.counter) seen.after_add = part.after_add;
    if (!part.after.empty() && !is_own(part.after.front())) seen.after = part.after;
  }
  is_large_ = is_large_ || seen_.size() > data_->origin().packed_from;
  if (is_large_ && seen_.size() > std::min(kUnspilledRowsMax, data_->origin().packed_from)) spill();
}

void Draft::replace(const Delta& delta) {
  if (writes_ == cleared_at_) return apply(delta);
  const Live* value = nullptr;
  for (const Part& part : delta.parts)
    if (part.name.tag == RowTag::string) value = find(part.live, delta.dot());
  // The caller has applied spare_expired() to a `delta` without a header, so `again` needs the same. But an
  // earlier SET or DEL of this draft has already discarded the expired values.
  const bool spares = delta.parts.front().name.tag != RowTag::header && !seen_.contains(header_row());
  const auto earlier = seen_.find(string_row());
  FenceCause leaves_fence = earlier != seen_.end() ? earlier->second.leaves_fence : FenceCause::none;
  for (const Part& part : delta.parts) leaves_fence = std::max(leaves_fence, part.leaves_fence);
  passed_ = passed();
  const Origin origin = data_->origin();
  begin();
  data_->set_origin(origin);
  // With these lists, neither this clear nor the next one reads all fields of a large map.
  data_->named_ = replica_.named_.of_key(stored_.prefix());
  KeyState key(*data_, key_, KeyState::to_write);
  if (value == nullptr && !key.holds_any_value() && leaves_fence == FenceCause::none) return;
  Delta again = key.remove_all(dot_);
  find_part(again, string_row())->leaves_fence = leaves_fence;
  if (value != nullptr)
    insert_sorted(find_part(again, string_row())->live, {.dot = dot_,
                                                         .is_copied_sum = value->is_copied_sum,
                                                         .hlc = value->hlc,
                                                         .value = value->value,
                                                         .since_ms = value->since_ms,
                                                         .basis = value->basis});
  data_->remember(std::move(key));
  if (spares) spare_expired(*data_, again);
  date(*data_, again, value != nullptr ? value->until_ms : kNever, false);
  unmark_beside_longer_timer(*data_, again);
  apply(again);
}

// -- the update

// Returns a baseline for the actor's total as it was before the draft. Other replicas never see increments
// that a later write of the draft has removed, so the update's baselines must not include them.
std::optional<Baseline> Draft::before_own_adds(const Part& seen) const {
  const Row row = stored_.stored(seen.name);
  std::optional<Baseline> out = row.baseline_of(dot_.actor);
  for (const Live& l : row.live)
    if (l.is_total() && l.dot.actor == dot_.actor) out = Baseline{l.dot.counter, l.sum};
  if (!out) return out;
  out->anchors = seen.baseline_of(dot_.actor).value_or(Baseline{}).anchors;
  std::erase_if(out->anchors, [last = out->counter](uint64_t anchor) { return anchor > last; });
  return out;
}

Part Draft::part_for(const Part& seen) const {
  Part part = seen;
  DotSet own;
  own.insert(dot_.actor, dot_.counter, dot_.counter + writes_);
  part.extra.subtract(own);
  if (part.baseline && is_own({actor_of(part.name), part.baseline->counter}))
    part.baseline = before_own_adds(seen);
  const auto of_own_add = [this](const ActorBaseline& b) { return is_own({b.actor, b.baseline.counter}); };
  if (std::erase_if(part.baselines, of_own_add) > 0)
    if (const auto before = before_own_adds(seen)) join_baseline(part.baselines, dot_.actor, *before);

  Row row = data_->hold({key_, stored_.prefix(), 0}, part.name).row;
  if (closes_timers_) drop_newly_closed(stored_, part.name, row);
  const bool has_siblings = part.name.tag == RowTag::string || is_item_with_value(part.name.tag);
  const auto let_stand = [&](const Dot& dot) {
    const bool is_seen = part.extra.contains(dot) || (part.context == 0 && replica_.clock_.contains(dot));
    if (is_seen && has_siblings) crdt::let_stand(part, dot);
  };
  // A stub must not reach a replica before the extents that take the value's place.
  const auto is_old_stub = [&](const Live& l) {
    return l.is_head() && std::ranges::count(stored_.stored(part.name).live, l) > 0;
  };
  for (const Live& l : row.live)
    if (l.superseded && !l.is_field_timer && !is_old_stub(l))
      insert_sorted(part.live, l);
    else if (!is_own(l.dot) && (!l.is_total() || part.context == 0))
      let_stand(l.dot);
  for (const Timer& timer : row.timers) {
    if (is_own(timer.dot))
      part.timers.assign(1, timer);  // Only the draft's last timer survives.
    else
      let_stand(timer.dot);
  }
  for (Live& l : row.live) {
    // Drop a string value that was written with a past expiry time, or a later EXPIRE would revive it.
    if (!is_own(l.dot) || (part.name.tag == RowTag::string && l.until_ms <= data_->time())) continue;
    insert_sorted(part.live, std::move(l));
  }
  if (!part.live.empty()) part.subject = std::move(row.subject);
  return part;
}

bool Draft::prepare_update(size_t rows) {
  if (is_large_ && !std::exchange(is_packing_, true)) spill();
  while (rows > 0 && !spilled_.empty()) rows -= std::min(rows, pack_first_spilled());
  if (!is_large_) prepared_.reserve(rows_changed());
  for (; rows > 0 && !seen_.empty(); --rows) {
    prepared_.push_back(part_for(seen_.begin()->second));
    seen_.erase(seen_.begin());
  }
  return discard(rows);
}

// Building the update of a large draft would take its items out of their blocks.
bool Draft::only_removes() {
  if (is_large_) return !has_added_;
  const std::optional<Delta> whole = update();
  return !whole || crdt::only_removes(*whole);
}

bool Draft::discard(size_t rows) {
  for (; rows > 0 && !seen_.empty(); --rows) seen_.erase(seen_.begin());
  for (; rows > 0 && !rows_.empty(); --rows) rows_.erase(rows_.begin());
  while (rows > 0 && !spilled_.empty()) rows -= std::min(rows, spilled_.take_first().size());
  return seen_.empty() && rows_.empty() && spilled_.empty();
}

// A timer has seen all writes of its update, which share the final dot. It must not claim to have seen later
// dots, although the provisional dots may have been far higher.
void give_final_dot(Delta& delta, const Dot& first, const Dot& dot) {
  const auto is_provisional = [&](const Dot& d) {
    return d.actor == first.actor && d.counter >= first.counter;
  };
  delta.dots = {};
  delta.dots.insert(dot);
  for (Part& part : delta.parts) {
    if (is_delete_mark(part) && actor_of(part.name).node == dot.actor.node &&
        later(part.baseline, delete_mark(first).baseline) == part.baseline)
      part = delete_mark(dot);
    give_values_final_dot(part, first, dot);
    for (Timer& timer : part.timers) {
      if (!is_provisional(timer.dot)) continue;
      timer.dot = dot;
      if (!std::ranges::all_of(timer.names, is_provisional)) std::erase_if(timer.names, is_provisional);
      if (!timer.scope) continue;
      DotSet later;
      later.insert(dot.actor, dot.counter + 1, kDotCounterMax);
      timer.scope->seen.subtract(later);
      timer.scope->seen.insert(dot.actor, 1, dot.counter);
      if (is_provisional(timer.scope->anchor)) timer.scope->anchor = dot;
    }
  }
}

std::optional<Delta> Draft::update(const Dot& dot) {
  if (writes_ == 0) return std::nullopt;
  while (!spilled_.empty())
    for (auto& [key, item] : spilled_.take_first()) unspill(key, std::move(item));
  Delta delta;
  delta.key = key_;
  // Even if no part uses this context, a failover needs it to tell what the update had seen.
  delta.contexts.push_back(replica_.clock_);
  delta.parts = std::exchange(prepared_, {});
  delta.parts.reserve(delta.parts.size() + seen_.size());
  for (const auto& [name, seen] : seen_) delta.parts.push_back(part_for(seen));
  if (is_packing_) {
    sort_parts(delta.parts);
    packer_.move_into(delta);
  }
  const DraftWrites writes{stored_, dot_, sharing_};
  for (Part& part : delta.parts)
    if (type_of(part.name.tag) != Type::none) data_type(part.name.tag).share_dot(writes, part, delta.parts);
  give_final_dot(delta, dot_, dot);
  if (closes_timers_) close_early_timers(stored_, stored_.stored(string_row()), delta);
  unmark_beside_longer_timer(replica_, delta);
  delta.after = after_;
  return delta;
}

}  // namespace atolldb::crdt
