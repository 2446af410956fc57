#include "crdt/rows/new_life.h"

#include <algorithm>

#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kMapNodeBytes = 128;

size_t memory_of(const RowChange& node) { return kMapNodeBytes + (node.value ? node.value->capacity() : 0); }

RowId id_in(BytesView entry) {
  RowId id{};
  entry.copy(id.data(), id.size());
  return id;
}

}  // namespace

NewLife::NewLife(RowTag tag, uint64_t from_ms, ItemWrites earlier, std::optional<DotSet> seen)
    : tag_(tag),
      from_ms_(from_ms),
      earlier_(std::move(earlier)),
      seen_(std::move(seen)),
      first_renewed_ms_(from_ms) {}

NewLife::NewLife(std::shared_ptr<NewLife> base)
    : tag_(base->tag_),
      from_ms_(base->from_ms_),
      earlier_(base->earlier_),
      seen_(base->seen_),
      base_(std::move(base)),
      first_dots_(base_->first_dots_),
      first_deadline_(base_->first_deadline_),
      first_renewed_ms_(base_->first_renewed_ms_),
      is_described_(base_->is_described_) {}

// -- Writing

bool NewLife::is_new(const Live& l) const {
  if (l.is_field_timer) return false;
  return l.renewed_ms >= from_ms_ || (seen_ && l.until_ms > from_ms_ && !seen_->contains(l.dot));
}

// Returns the row as it counts once everything but the new values has expired.
Row NewLife::without_earlier_lives(Row row) const {
  if (from_ms_ == 0) return row;
  for (const Live& l : row.live) {
    if (l.is_total() && !is_new(l))
      join_baseline(row.baselines, l.dot.actor, {l.dot.counter, l.sum});
    else if (!l.earlier.empty())
      join_baseline(row.baselines, l.dot.actor, {l.earlier.back().counter, l.earlier.back().sum});
  }
  std::erase_if(row.live, [this](const Live& l) { return !is_new(l); });
  return row;
}

void NewLife::note_row(const RowId& id, const Row& row) {
  if (!earlier_.is_complete) return;
  for (const Live& l : row.live) is_new(l) ? note_new(l, row) : earlier_.add(l);
  const BytesView name(id.data(), id.size());
  const std::optional<Bytes> before = stored_entry(name), after = new_entry(name, row);
  if (before == after) return;
  bool is_whole = (!before || entries().erase(*before)) && (!after || entries().insert(*after));
  if (is_sorted_item(tag_)) {
    if (before) is_whole = is_whole && order().erase(BytesView(*before).substr(id.size()));
    if (after) is_whole = is_whole && order().insert(BytesView(*after).substr(id.size()));
  }
  earlier_.is_complete = earlier_.is_complete && is_whole;
}

void NewLife::note_new(const Live& l, const Row& row) {
  first_deadline_ = std::min(first_deadline_, l.until_ms);
  first_renewed_ms_ = std::min(first_renewed_ms_, l.renewed_ms);
  if (l.superseded) is_described_ = false;
  const std::optional<Baseline> removed = row.baseline_of(l.dot.actor);
  for (const EarlierSum& sum : l.earlier)
    if (sum.until_ms > from_ms_ && !(removed && sum.counter <= removed->counter)) is_described_ = false;
  if (const auto first = std::ranges::find(first_dots_, l.dot.actor, &Dot::actor); first != first_dots_.end())
    first->counter = std::min(first->counter, l.dot.counter);
  else if (first_dots_.size() < ItemWrites::kBoundsMax)
    first_dots_.push_back(l.dot);
  else
    is_described_ = false;
}

std::optional<Bytes> NewLife::stored_entry(BytesView id) {
  std::optional<Bytes> found;
  const auto take = [&](BytesView entry) {
    if (entry.starts_with(id)) found = entry;
    return false;
  };
  entries().walk(entries().rank(id).value_or(0), false, std::cref(take));
  return found;
}

std::optional<Bytes> NewLife::new_entry(BytesView id, const Row& row) {
  if (std::ranges::none_of(row.live, [this](const Live& l) { return is_new(l); })) return std::nullopt;
  if (!is_sorted_item(tag_)) return Bytes(id);
  return Bytes(id) + row_type(tag_).sort_key(without_earlier_lives(row));
}

// -- Reading

// A passed timer ends a new value only if its writer had seen the value, which takes clocks that disagree.
bool NewLife::is_exact(const Lifetimes& of_key) const {
  if (!is_described_ || of_key.items_ended_at() != from_ms_ || !lists_all(of_key)) return false;
  for (const Timer& timer : of_key.timers()) {
    if (!timer.of_items || !timer.scope || of_key.is_in_force(timer)) continue;
    for (const Dot& first : first_dots_) {
      const DotSet::Entry* seen = timer.scope->seen.find(first.actor);
      if (seen != nullptr && seen->last() >= first.counter) return false;
    }
  }
  const Live earliest{.dot = {{}, 1}, .until_ms = first_deadline_, .renewed_ms = first_renewed_ms_};
  return !of_key.has_passed(of_key.expiry_of(tag_, {}, earliest).until_ms);
}

// No index helps while a timer in force may extend the earlier values, which an empty summary reveals.
bool NewLife::lacks_survivors(const Lifetimes& of_key) const {
  return !seen_ && earlier_.is_complete && of_key.items_ended_at() == from_ms_ && !lists_all(of_key) &&
         of_key.have_expired({});
}

uint64_t NewLife::size() { return entries().size().value_or(0); }

void NewLife::walk_ids(BytesView after, const std::function<bool(const RowId&)>& visit) {
  const auto visit_entry = [&](BytesView entry) {
    return (!after.empty() && entry.starts_with(after)) || visit(id_in(entry));
  };
  entries().walk(after.empty() ? 0 : entries().rank(after).value_or(0), false, std::cref(visit_entry));
}

void NewLife::walk_ids_back(BytesView last, const std::function<bool(const RowId&)>& visit) {
  const auto visit_entry = [&](BytesView entry) { return visit(id_in(entry)); };
  const uint64_t not_before = last.empty() ? 0 : size() - entries().rank(last).value_or(0);
  entries().walk(not_before > 0 ? not_before - 1 : 0, true, std::cref(visit_entry));
}

// -- The nodes

bool NewLife::get(BytesView node_key, Bytes& node) {
  const auto at = nodes_.find(node_key);
  if (at == nodes_.end()) return base_ != nullptr && base_->get(node_key, node);
  const std::optional<Bytes>& stored = at->second.value;
  if (stored) node = *stored;
  return stored.has_value();
}

void NewLife::put(BytesView node_key, Bytes&& node, bool) {
  const auto [at, is_added] = nodes_.try_emplace(Bytes(node_key));
  if (!is_added) bytes_ -= memory_of(at->second);
  node.shrink_to_fit();
  at->second.value.emplace(std::move(node));
  bytes_ += memory_of(at->second);
}

void NewLife::erase(BytesView node_key) {
  if (const auto at = nodes_.find(node_key); at != nodes_.end()) {
    bytes_ -= memory_of(at->second);
    nodes_.erase(at);
  }
  if (base_ != nullptr) bytes_ += memory_of(nodes_[Bytes(node_key)]);
}

}  // namespace atolldb::crdt
