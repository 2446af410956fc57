#include "crdt/replica/item_counts.h"

#include <algorithm>

#include "crdt/encoding/wire.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/field_index.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::crdt {

namespace {

// Work is measured in rows. A seek costs kSeekRows rows, and every kBytesOfRow bytes cost one more row.
constexpr size_t kSeekRows = 16, kBytesOfRow = 1024;
constexpr size_t kCountFields = 5;

BytesView collection_of(BytesView row_key) { return row_key.substr(0, row_key.size() - sizeof(RowId)); }
BytesView prefix_of(BytesView collection) { return collection.substr(0, collection.size() - 1); }
RowTag tag_of(BytesView collection) { return static_cast<RowTag>(collection.back()); }

// A write does not know its collection's size, so the replica starts counting when a *sample* item is added.
// One item in 32 is a sample, and a large collection almost surely has one.
bool is_sample(BytesView row_key) { return sample_bits(row_key) % 32 == 0; }

// Returns the row without the dots that a background clear has yet to erase.
Row without_cleared(const Sweep* sweep, RowTag tag, Row row) {
  if (sweep != nullptr) sweep->strip({tag, {}}, row);
  return row;
}

Row stored_item(const Sweep* sweep, BytesView row_key, BytesView bytes) {
  const std::optional<RowKeyParts> parts = parse_row_key(row_key);
  ensure(parts.has_value(), "the store holds row keys");
  return without_cleared(sweep, parts->name.tag, decode_stored(parts->name, bytes));
}

// Visits at least those item rows from the key `from` on that have a live dot which no clear has excluded.
void walk_uncleared(const Replica& replica, BytesView collection, BytesView from,
                    const Rows::Visitor& visit) {
  const BytesView prefix = prefix_of(collection);
  const Sweep* sweep = replica.sweeps().find(prefix);
  if (sweep == nullptr || !sweep->live)
    return replica.rows().walk_live(prefix, from, tag_end(prefix, tag_of(collection)), visit);
  Bytes bytes;
  for (const RowName& name : *sweep->live) {
    const Bytes key = row_key(prefix, name);
    if (key < from || name.tag != tag_of(collection)) continue;
    if (replica.rows().get(key, bytes) && !visit(key, bytes)) return;
  }
}

bool is_collection_of(PartitionId partition, BytesView collection) {
  const Bytes first_row = Bytes(collection) + Bytes(sizeof(RowId), '\0');
  const std::optional<RowKeyParts> parts = parse_row_key(first_row);
  return parts && parts->place.partition == partition && is_item(parts->name.tag);
}

DotSet seen_by_passed_timers(const Lifetimes& of_key) {
  DotSet seen;
  for (const Timer& timer : of_key.timers())
    if (timer.of_items && timer.scope && !of_key.is_in_force(timer)) seen.join(timer.scope->seen);
  return seen;
}

// Whether a timer in force overrules all passed timers, for every item that was written with `first_deadline`
// or a later expiry time. Concurrent EXPIREs leave such timers.
bool extends_all(const Lifetimes& of_key, uint64_t first_deadline) {
  uint64_t first_end = first_deadline;
  for (const Timer& timer : of_key.timers())
    if (timer.of_items) first_end = std::min(first_end, timer.until_ms);
  return std::ranges::any_of(of_key.timers(), [&](const Timer& timer) {
    return timer.of_items && of_key.is_in_force(timer) && !timer.is_closed() &&
           timer.since.wall_ms() < first_end;
  });
}

bool has_due_fields(const Replica& replica, BytesView prefix) {
  return FieldIndex(replica.rows(), prefix).next_after(0).value_or(0) <= replica.time();
}

}  // namespace

void ItemCounts::Count::add(const Row& row) {
  items += row.live.empty() ? 0 : 1;
  may_have_field_ttls = may_have_field_ttls || any_field_ttl(row.live);
  first_deadline = std::min(first_deadline, row.first_deadline());
  // No timer extends a superseded value, which therefore counts as expired before all timers.
  if (std::ranges::any_of(row.live, [](const Live& l) { return l.superseded && !l.is_field_timer; }))
    first_deadline = 0;
}

// -- reading

std::optional<uint64_t> ItemCounts::count(const Replica& replica, BytesView prefix, RowTag tag) {
  const auto of_key = [&]() -> const Lifetimes& { return replica.read_time().lifetimes(replica, prefix); };
  const bool has_passed_timer = replica.dated() && of_key().items_ended_at() != 0;
  if (has_passed_timer && !extends_all(of_key(), kNever)) {
    const std::shared_ptr<NewLife> life = new_life(replica, prefix, tag);
    if (life == nullptr || !life->is_exact(of_key())) return std::nullopt;
    if (tag == RowTag::field && has_due_fields(replica, prefix)) return std::nullopt;
    replica.read_time().note_passed(life->from_ms());
    return life->size();
  }
  const Bytes collection = tag_begin(prefix, tag);
  const Count count = complete_count(replica, collection);
  if (!none_has_expired(replica, collection, count)) return std::nullopt;
  const auto items = static_cast<uint64_t>(count.items);
  if (!count.may_have_field_ttls || !replica.dated()) return items;
  // A clear that spares a concurrent timer leaves a row without values, which the index does not show yet.
  if (const Sweep* sweep = replica.sweeps().find(prefix))
    return !sweep->live || has_due_fields(replica, prefix) ? std::nullopt : std::optional(items);
  const std::optional<FieldIndex::Absent> absent = FieldIndex(replica.rows(), prefix).absent(replica.time());
  if (!absent || absent->fields > items) return std::nullopt;
  replica.read_time().note_passed(absent->latest_ms);
  return items - absent->fields;
}

std::optional<uint64_t> ItemCounts::first_expiry(const Replica& replica, BytesView prefix, RowTag tag) {
  const Count count = complete_count(replica, tag_begin(prefix, tag));
  const Lifetimes& of_key = replica.read_time().lifetimes(replica, prefix);
  const Live earliest{.dot = {{}, 1}, .until_ms = count.first_deadline};
  uint64_t first_ms = of_key.expiry_of(tag, {}, earliest).until_ms;
  for (const Timer& timer : of_key.timers())
    if (timer.of_items) first_ms = std::min(first_ms, timer.until_ms);
  return of_key.has_passed(first_ms) ? std::nullopt : std::optional(first_ms);
}

std::shared_ptr<NewLife> ItemCounts::new_life(const Replica& replica, BytesView prefix, RowTag tag) {
  if (!replica.dated() || replica.sweeps().find(prefix) != nullptr) return nullptr;
  const Bytes collection = tag_begin(prefix, tag);
  if (base_ != nullptr) return drafted_life(collection);
  return counts_.contains(collection) ? index_life(replica, collection) : nullptr;
}

// Returns the index of the collection in `stored`, which is no draft. A missing or outdated index is built.
std::shared_ptr<NewLife> ItemCounts::index_life(const Replica& stored, BytesView collection) {
  const BytesView prefix = prefix_of(collection);
  const RowTag tag = tag_of(collection);
  const Lifetimes& of_key = stored.read_time().lifetimes(stored, prefix);
  const uint64_t ended_ms = of_key.items_ended_at();
  if (ended_ms == 0 || stored.sweeps().find(prefix) != nullptr) return nullptr;
  const auto visit = [&](BytesView key, BytesView bytes) {
    return lives_.note_row(collection, name_in(key).id, stored_item(nullptr, key, bytes));
  };
  const auto index_rows = [&](std::optional<DotSet> seen) {
    lives_.put(collection, std::make_shared<NewLife>(tag, ended_ms, ItemWrites(), std::move(seen)));
    stored.rows().walk_live(prefix, collection, tag_end(prefix, tag), std::cref(visit));
  };
  if (const auto life = lives_.find(collection); !life || life->from_ms() < ended_ms) {
    const std::shared_ptr<const ItemWrites> writes = stored.counts().writes_of(stored, collection);
    if (base_ == nullptr && !counts_.contains(collection)) return nullptr;
    if (writes->renewed_ms < ended_ms)
      lives_.put(collection, std::make_shared<NewLife>(tag, ended_ms, *writes, std::nullopt));
    else
      index_rows(std::nullopt);
  }
  if (lives_.find(collection)->lacks_survivors(of_key)) index_rows(seen_by_passed_timers(of_key));
  return lives_.find(collection);
}

// Returns a draft's copy of the replica's NewLife index. The copy must be made before the first item changes.
std::shared_ptr<NewLife> ItemCounts::drafted_life(BytesView collection) {
  std::shared_ptr<NewLife> life = lives_.find(collection);
  if (life != nullptr || counts_.contains(collection)) return life;
  if (auto stored = base_->counts().new_life(*base_, prefix_of(collection), tag_of(collection)))
    lives_.put(collection, std::make_shared<NewLife>(std::move(stored)));
  else if (base_->counts().base_ == nullptr && base_->dated())
    index_life(*base_, collection);
  return lives_.find(collection);
}

std::shared_ptr<NewLife> ItemCounts::uncleared(const Replica& replica, BytesView prefix, RowTag tag) {
  const Bytes collection = tag_begin(prefix, tag);
  if (std::shared_ptr<NewLife> index = uncleared_.find(collection)) return index;
  const Sweep* sweep = replica.sweeps().find(prefix);
  // The replica beneath a draft gets an index, too, so that the next draft can copy that index.
  const Sweep* beneath = base_ != nullptr ? base_->sweeps().find(prefix) : nullptr;
  if (beneath != nullptr && beneath->cleared == sweep->cleared)
    base_->counts().uncleared(*base_, prefix, tag);
  uncleared_.put(collection, std::make_shared<NewLife>(tag, 0, ItemWrites(), std::nullopt));
  const auto visit = [&](BytesView key, BytesView bytes) {
    const Row row = stored_item(sweep, key, bytes);
    return row.live.empty() || uncleared_.note_row(collection, name_in(key).id, row);
  };
  walk_uncleared(replica, collection, collection, std::cref(visit));
  return uncleared_.find(collection);
}

void ItemCounts::drop_uncleared(BytesView prefix) {
  for (const Collection& one : kCollections) uncleared_.drop(tag_begin(prefix, one.tag));
}

void ItemCounts::lay_over(const Replica& base, BytesView prefix) {
  base_ = &base;
  versions_.lay_over(base);
  const NewLives& indexes = base.counts().uncleared_;
  if (indexes.empty()) return;
  for (const Collection& one : kCollections) {
    const Bytes collection = tag_begin(prefix, one.tag);
    if (auto index = indexes.find(collection))
      uncleared_.put(collection, std::make_shared<NewLife>(std::move(index)));
  }
}

bool ItemCounts::have_expired(const Replica& replica, BytesView prefix, RowTag tag) {
  const Bytes collection = tag_begin(prefix, tag);
  const auto stored =
      base_ != nullptr ? base_->counts().writes_of(*base_, collection) : writes_of(replica, collection);
  const Lifetimes& of_key = replica.read_time().lifetimes(replica, prefix);
  return of_key.have_expired(*stored) && of_key.have_expired(drafted_);
}

// Returns a summary of the collection's writes. This takes a walk if the collection is small, or was counted
// before the last restart.
std::shared_ptr<const ItemWrites> ItemCounts::writes_of(const Replica& replica, BytesView collection) {
  Count count{.writes = std::make_shared<ItemWrites>()};
  if (const auto at = counts_.find(collection); at != counts_.end() && at->second.writes) count = at->second;
  if (count.stage == Stage::complete) return count.writes;
  advance(replica, collection, count, SIZE_MAX);
  keep(collection, count);
  return count.writes;
}

std::optional<uint64_t> ItemCounts::stored_count(BytesView collection) const {
  const auto at = counts_.find(collection);
  if (at == counts_.end() || at->second.stage != Stage::complete) return std::nullopt;
  return static_cast<uint64_t>(at->second.items);
}

// A count also includes the rows that have only superseded values or the timers of a field.
uint64_t ItemCounts::known_values(const Replica& replica, BytesView collection) const {
  const auto at = counts_.find(collection);
  if (at == counts_.end() || tag_of(collection) == RowTag::extent) return 0;
  const Count& count = at->second;
  const bool are_all_values = count.first_deadline != 0 && !(count.may_have_field_ttls && replica.dated());
  return count.stage == Stage::complete && are_all_values ? static_cast<uint64_t>(count.items) : 0;
}

std::vector<Bytes> ItemCounts::at_least(int64_t items) const {
  std::vector<Bytes> out;
  for (const auto& [collection, count] : counts_)
    if (count.stage != Stage::complete || count.items >= items) out.push_back(collection);
  return out;
}

ItemCounts::Count ItemCounts::complete_count(const Replica& replica, BytesView collection) {
  Count count{base_ != nullptr ? Stage::relative : Stage::counting};
  if (const auto at = counts_.find(collection); at != counts_.end()) count = at->second;
  if (count.stage == Stage::complete) {
    if (!count.deadline_may_be_later || none_has_expired(replica, collection, count)) return count;
    count = {.writes = count.writes};
  }
  if (count.stage == Stage::relative) {
    const Count stored = base_->counts().complete_count(*base_, collection);
    count = {.stage = Stage::complete,
             .items = count.items + stored.items,
             .first_deadline = std::min(count.first_deadline, stored.first_deadline),
             .may_have_field_ttls = count.may_have_field_ttls || stored.may_have_field_ttls};
  } else {
    advance(replica, collection, count, SIZE_MAX);
    // Building the ItemWrites summary takes a second walk, which is worthwhile only for a small collection.
    if (base_ == nullptr && !count.writes && count.items >= counted_from_ &&
        count.items < 4 * counted_from_) {
      count = {.writes = std::make_shared<ItemWrites>()};
      advance(replica, collection, count, SIZE_MAX);
    }
  }
  keep(collection, count);
  return count;
}

// Unless a timer has passed, an item expires no earlier than an item that was written
// with an earlier expiry time, so it suffices to check the earliest time.
bool ItemCounts::none_has_expired(const Replica& replica, BytesView collection, const Count& count) {
  if (!replica.dated() || count.items == 0) return true;
  const Lifetimes& of_key = replica.read_time().lifetimes(replica, prefix_of(collection));
  if (of_key.items_ended_at() != 0) return extends_all(of_key, count.first_deadline);
  if (!of_key.has_passed(count.first_deadline)) return true;
  const Live earliest{.dot = {{}, 1}, .until_ms = count.first_deadline};
  return !of_key.has_passed(of_key.expiry_of(tag_of(collection), {}, earliest).until_ms);
}

// Continues the count for about `rows_max` rows, and returns the work done, in rows.
size_t ItemCounts::advance(const Replica& replica, BytesView collection, Count& count, size_t rows_max) {
  const BytesView prefix = prefix_of(collection);
  const Sweep* sweep = replica.sweeps().find(prefix);
  const Bytes from = count.cursor.empty() ? Bytes(collection) : count.cursor + '\0';
  size_t work = 0;
  bool stopped = false;
  const auto visit = [&](BytesView key, BytesView bytes) {
    const uint64_t until_ms = lone_deadline_of(bytes);
    if (sweep != nullptr || until_ms == 0 || count.writes) {
      const Row row = stored_item(sweep, key, bytes);
      count.add(row);
      if (count.writes) count.writes->add(row);
    } else {
      count.items += holds_live(bytes) ? 1 : 0;
      count.first_deadline = std::min(count.first_deadline, until_ms);
    }
    work += 1 + bytes.size() / kBytesOfRow;
    stopped = work >= rows_max;
    if (stopped) count.cursor = key;
    return !stopped;
  };
  walk_uncleared(replica, collection, from, std::cref(visit));
  if (stopped) return work;
  count.stage = Stage::complete;
  count.cursor.clear();
  return work;
}

// -- keeping the counts up to date

void ItemCounts::note_change(const Replica& replica, const Change& change) {
  const BytesView collection = collection_of(change.row_key);
  if (tag_of(collection) == RowTag::item) versions_.note_change(replica, change.row_key, change.row);
  if (base_ != nullptr && replica.dated()) {
    drafted_.add(change.row);
    drafted_life(collection);
  }
  if (!lives_.empty()) lives_.note_row(collection, name_in(change.row_key).id, change.row);
  if (!uncleared_.empty() && uncleared_.find(collection) != nullptr)
    uncleared_.note_row(
        collection, name_in(change.row_key).id,
        without_cleared(replica.sweeps().find(prefix_of(collection)), tag_of(collection), change.row));
  auto at = counts_.find(collection);
  if (at == counts_.end()) {
    if (base_ == nullptr) {
      if (!change.held_live_dot && !change.row.live.empty() && is_sample(change.row_key))
        begin_count(collection);
      return;
    }
    at = counts_.emplace(collection, Count{Stage::relative}).first;
  }
  Count& count = at->second;
  if (count.stage == Stage::counting && change.row_key > count.cursor) return;
  if (count.writes) count.writes->add(change.row);
  if (change.first_deadline_before != kNever &&
      (change.first_deadline_before <= count.first_deadline || count.first_deadline == 0))
    count.deadline_may_be_later = true;
  if (const Sweep* sweep = replica.sweeps().find(prefix_of(collection))) {
    Bytes before;
    if (change.held_live_dot && replica.rows().get(change.row_key, before))
      count.items -= stored_item(sweep, change.row_key, before).live.empty() ? 0 : 1;
    count.add(without_cleared(sweep, tag_of(collection), change.row));
  } else {
    count.items -= change.held_live_dot ? 1 : 0;
    count.add(change.row);
  }
  if (base_ == nullptr && count.stage == Stage::complete && count.items < counted_from_ / 2)
    forget(collection);
}

void ItemCounts::note_clear(BytesView prefix) {
  drop_uncleared(prefix);
  versions_.forget(prefix);
  for (const Collection& one : kCollections)
    if (const Bytes collection = tag_begin(prefix, one.tag); base_ != nullptr || counts_.contains(collection))
      restart(collection);
}

void ItemCounts::restart_leaf(const Replica& replica, uint32_t leaf) {
  uncleared_ = {};
  versions_.forget({});
  for (auto at = counts_.lower_bound(replica.digests().begin_of(leaf));
       at != counts_.end() && replica.digests().leaf_at(at->first) == leaf; ++at)
    restart(at->first);
}

// -- which collections have a count

void ItemCounts::begin_count(BytesView collection) {
  if (counts_.size() < kCountsMax && !counts_.contains(collection)) restart(collection);
}

void ItemCounts::restart(BytesView collection) {
  lives_.drop(collection);
  counts_.insert_or_assign(Bytes(collection),
                           Count{.writes = base_ == nullptr ? std::make_shared<ItemWrites>() : nullptr});
  unfinished_.emplace(collection);
}

// Requires: the count is complete.
void ItemCounts::keep(BytesView collection, const Count& count) {
  if (base_ == nullptr && count.items < counted_from_) return forget(collection);
  if (const auto at = unfinished_.find(collection); at != unfinished_.end()) unfinished_.erase(at);
  counts_.insert_or_assign(Bytes(collection), count);
  while (counts_.size() - unfinished_.size() >= kCountsMax) {
    counted_from_ *= 2;
    std::erase_if(counts_, [this](const auto& one) {
      const bool is_small = one.second.stage == Stage::complete && one.second.items < counted_from_;
      if (is_small) lives_.drop(one.first);
      return is_small;
    });
  }
}

void ItemCounts::forget(BytesView collection) {
  lives_.drop(collection);
  if (const auto at = counts_.find(collection); at != counts_.end()) counts_.erase(at);
  if (const auto at = unfinished_.find(collection); at != unfinished_.end()) unfinished_.erase(at);
  if (counts_.size() < kCountsMax / 4) counted_from_ = kCountedFrom;
}

// -- counting in the background

std::optional<RowRange> ItemCounts::next_rows(PartitionId partition) const {
  if (unfinished_.empty())
    return RowRange{std::max(survey_from_.value_or(Bytes()), partition_begin(partition)),
                    partition_end(partition)};
  const Bytes& collection = *unfinished_.begin();
  const Bytes& cursor = counts_.at(collection).cursor;
  if (cursor.empty()) return std::nullopt;
  return RowRange{cursor, tag_end(prefix_of(collection), tag_of(collection))};
}

size_t ItemCounts::step(const Replica& replica, size_t rows_max, const std::function<bool()>& met_damage) {
  if (unfinished_.empty()) {
    const size_t work = survey(replica, rows_max);
    met_damage();  // Ignore damage: the survey only finds collections, so a missed row does no harm.
    return kSeekRows + work;
  }
  const Bytes collection = *unfinished_.begin();
  Count& count = counts_.at(collection);
  const size_t work = advance(replica, collection, count, rows_max);
  if (met_damage())
    forget(collection);
  else if (count.stage == Stage::complete)
    keep(collection, Count(count));
  return kSeekRows + work;
}

// Scans the partition up to the next item for which is_sample() is true, and begins to count its collection.
size_t ItemCounts::survey(const Replica& replica, size_t rows_max) {
  const std::optional<Bytes> from = std::exchange(survey_from_, std::nullopt);
  if (!from) return 0;
  size_t work = 0;
  const auto visit = [&](BytesView key, BytesView bytes) {
    work += 1 + bytes.size() / kBytesOfRow;
    const BytesView collection = collection_of(key);
    if (is_item(tag_of(collection)) && is_sample(key)) {
      begin_count(collection);
      survey_from_ = tag_end(prefix_of(collection), tag_of(collection));
    } else if (work >= rows_max) {
      survey_from_ = Bytes(key) + '\0';
    }
    return !survey_from_.has_value();
  };
  replica.rows().walk(std::max(*from, partition_begin(replica.partition())),
                      partition_end(replica.partition()), std::cref(visit));
  return work;
}

// -- checkpoints

// For an unfinished count, only the collection's name is stored, and counting begins again after a restart.
Bytes ItemCounts::encode() const {
  Bytes out;
  Writer writer(out);
  writer.array(2);
  survey_from_ ? writer.bin(*survey_from_) : writer.nil();
  writer.array(kCountFields * counts_.size());
  for (const auto& [collection, count] : counts_) {
    const bool complete = count.stage == Stage::complete;
    writer.bin(collection);
    writer.boolean(complete);
    writer.integer(complete ? count.items : 0);
    writer.uint(complete ? count.first_deadline : kNever);
    writer.boolean(complete && count.deadline_may_be_later);
  }
  return out;
}

Status ItemCounts::restore(const Replica& replica, BytesView bytes) {
  *this = {};
  survey_from_.emplace();
  if (bytes.empty()) return ok();
  ItemCounts read;
  Reader reader(bytes);
  reader.array_of(2);
  if (!reader.try_nil()) read.survey_from_ = reader.bin();
  const size_t fields = reader.array();
  if (fields % kCountFields != 0) reader.fail("a count has 5 fields");
  for (size_t i = 0; i < fields && reader.ok(); i += kCountFields) {
    const BytesView collection = reader.bin();
    if (!is_collection_of(replica.partition(), collection)) reader.fail("a count of no collection here");
    Count count{reader.boolean() ? Stage::complete : Stage::counting,
                static_cast<int64_t>(reader.uint(INT64_MAX)), reader.uint(), reader.boolean()};
    count.may_have_field_ttls = reader.ok() && tag_of(collection) == RowTag::field;
    if (count.stage == Stage::complete)
      read.counts_.emplace(collection, count);
    else
      read.restart(collection);
  }
  if (!reader.done()) return reader.error("counts of collections");
  *this = std::move(read);
  return ok();
}

}  // namespace atolldb::crdt
