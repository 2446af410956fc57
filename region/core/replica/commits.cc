#include "region/core/replica/commits.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "crdt/base/ensure.h"

namespace atolldb::region {

void KeyUncommitted::add(uint64_t number) {
  ensure(number > (more_.empty() ? first_ : more_.back()), "updates are numbered as they enter");
  if (empty())
    first_ = number;
  else
    more_.push_back(number);
}

bool KeyUncommitted::contains(uint64_t number) const {
  return number == first_ ||
         std::binary_search(more_.begin() + static_cast<ptrdiff_t>(gone_), more_.end(), number);
}

// Updates mostly commit in the order of their numbers, so the erased number is usually the first.
void KeyUncommitted::erase(uint64_t number) {
  const auto begin = more_.begin() + static_cast<ptrdiff_t>(gone_);
  if (number != first_) {
    more_.erase(std::lower_bound(begin, more_.end(), number));
  } else if (begin == more_.end()) {
    first_ = 0;
    more_.clear();
    gone_ = 0;
  } else {
    first_ = *begin;
    if (++gone_ <= more_.size() / 2) return;
    more_.erase(more_.begin(), begin + 1);
    gone_ = 0;
  }
}

const Commits::Uncommitted* Commits::find(const Dot& dot) const {
  if (buffered_.contains(dot)) buffered_.unpack();
  const auto at = uncommitted_.find(dot);
  return at != uncommitted_.end() ? &at->second : nullptr;
}

std::shared_ptr<const KeyUncommitted> Commits::uncommitted_of(KeyView key) const {
  if (buffered_.has(key)) buffered_.unpack();
  if (uncommitted_.empty()) return nullptr;
  const auto at = by_key_.find(key);
  return at == by_key_.end() ? nullptr : at->second;
}

[[gnu::noinline]] void Commits::enter(const Dot& dot, KeyView key, crdt::Hlc stamp,
                                      std::span<const Key> more_keys) {
  // The updates of one key have to be added in the order of their numbers.
  if (buffered_.contains(dot) || buffered_.has(key) || !more_keys.empty()) buffered_.unpack();
  if (!add(dot, key, stamp, last_entered_ + 1)) return;
  ++last_entered_;
  for (const Key& one : more_keys)
    uncommitted_.at(dot).of_more_keys.emplace_back(find_or_add(one))->add(last_entered_);
}

// Returns false if the update is committed or known already.
bool Commits::add(const Dot& dot, KeyView key, crdt::Hlc stamp, uint64_t number) {
  if (committed_.contains(dot)) return false;
  const auto behind = uncommitted_.lower_bound(dot);
  if (behind != uncommitted_.end() && behind->first == dot) return false;
  All::node_type update = spares_->updates.take();
  update.key() = dot;
  update.mapped() = {number, find_or_add(key), stamp};
  update.mapped().of_key->add(number);
  uncommitted_.insert(behind, std::move(update));
  ++node_count_;
  bulk_.erase(dot);
  return true;
}

[[gnu::flatten]] std::shared_ptr<KeyUncommitted> Commits::find_or_add(KeyView key) {
  if (const auto at = by_key_.find(key); at != by_key_.end()) return at->second;
  ByKey::node_type again = spares_->keys.take();
  if (again.mapped())
    again.mapped()->begin(key);
  else
    again.mapped() = std::make_shared<KeyUncommitted>(key);
  again.key() = again.mapped()->key();
  return by_key_.insert(std::move(again)).position->second;
}

Commits::Place Commits::remove(Place at) {
  ensure(at != uncommitted_.end(), "only an uncommitted update can be removed");
  const Place next = std::next(at);
  All::node_type gone = uncommitted_.extract(at);
  const std::shared_ptr<KeyUncommitted> updates = std::move(gone.mapped().of_key);
  updates->erase(gone.mapped().number);
  if (updates->empty()) {
    ByKey::node_type key = by_key_.extract(updates->key());
    const bool held_by_nobody = updates.use_count() == 2;  // Only `updates` and `key` own the object.
    if (held_by_nobody) spares_->keys.keep(std::move(key), updates->key().bytes().capacity());
  }
  for (const auto& of_key : std::exchange(gone.mapped().of_more_keys, {})) {
    of_key->erase(gone.mapped().number);
    if (of_key->empty()) by_key_.erase(of_key->key());
  }
  spares_->updates.keep(std::move(gone), 0);
  --node_count_;
  return next;
}

void Commits::mark_committed(const Dot& dot) {
  if (buffered_.contains(dot)) buffered_.unpack();
  if (!bulk_.empty()) bulk_.erase(dot);
  committed_.insert(dot);
  has_changed = true;
  if (const auto at = uncommitted_.find(dot); at != uncommitted_.end()) remove(at);
}

void Commits::mark_committed(const crdt::DotSet& dots, const crdt::DotSet& clock) {
  crdt::DotSet here = dots;
  here.intersect(clock);
  if (committed_.covers(here)) return;
  buffered_.unpack_if_among(here);
  for (auto at = uncommitted_.begin(); at != uncommitted_.end();)
    at = here.contains(at->first) ? remove(at) : std::next(at);
  bulk_.subtract(here);
  committed_.join(here);
  has_changed = true;
}

void Commits::recount(const crdt::DotSet& clock) {
  ensure(clock.covers(committed_), "only updates that are here can be committed");
  bulk_ = crdt::minus(clock, committed_);
  for (const auto& [dot, entry] : uncommitted()) bulk_.erase(dot);
}

void Commits::clear() {
  buffered_.unpack();
  node_count_ -= uncommitted_.size();
  committed_.clear();
  uncommitted_.clear();
  by_key_.clear();
  bulk_.clear();
  applied_by_quorum_.clear();
}

}  // namespace atolldb::region
