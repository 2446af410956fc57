#include "storage/interface/outbox.h"

#include <algorithm>

#include "crdt/base/ensure.h"

namespace atolldb::storage {

void Outbox::add(Entry entry) {
  entry.before = total_;
  total_ += entry.bytes;
  if (entry.conditional && (dots_.contains(entry.dot) || again_.contains(entry.dot)))
    again_[entry.dot] = entry.at;
  dots_.insert(entry.dot);
  recent_.push_back(entry);
  if (recent_.size() == 2 * kBlockEntries) pack();
}

// What has not been packed yet is what a stream that keeps up reads.
void Outbox::pack() {
  if (blocks_.empty()) blocks_first_ = recent_first_;
  Block block{recent_.front().at, recent_.front().before, {}};
  EntryPacker packer(block.packed);
  if (spans_.empty() || spans_.back().end - spans_.back().first == kSpanEntries)
    spans_.push_back({recent_first_, recent_first_, {}});
  for (uint64_t i = 0; i < kBlockEntries; ++i) {
    packer.add(recent_[i]);
    spans_.back().dots.insert(recent_[i].dot);
  }
  spans_.back().end += kBlockEntries;
  block.packed.shrink_to_fit();
  blocks_.push_back(std::move(block));
  recent_.erase(recent_.begin(), recent_.begin() + kBlockEntries);
  recent_first_ += kBlockEntries;
}

const Outbox::Entry& Outbox::unpacked(uint64_t sequence) const {
  const uint64_t number = (sequence - blocks_first_) / kBlockEntries;
  const uint64_t first = blocks_first_ + number * kBlockEntries;
  for (const Unpacked& there : unpacked_)
    if (there.first == first) return there.entries[sequence - first];
  Unpacked& into = unpacked_[unpack_next_];
  unpack_next_ = (unpack_next_ + 1) % unpacked_.size();
  into.first = first;
  into.entries.clear();
  uint64_t before = blocks_[number].before;
  const bool whole = unpack_entries(blocks_[number].packed, [&](Entry entry) {
    entry.before = before;
    before += entry.bytes;
    into.entries.push_back(entry);
  });
  ensure(whole && into.entries.size() == kBlockEntries, "a block holds what was packed");
  return into.entries[sequence - first];
}

uint64_t Outbox::first_from(LogPosition position) const {
  const auto behind = std::upper_bound(blocks_.begin(), blocks_.end(), position,
                                       [](LogPosition p, const Block& block) { return p < block.at; });
  const auto blocks_before = static_cast<uint64_t>(behind - blocks_.begin());
  uint64_t sequence = first_;
  if (blocks_before > 0) sequence = std::max(sequence, blocks_first_ + (blocks_before - 1) * kBlockEntries);
  while (sequence < end() && at(sequence).at < position) ++sequence;
  return sequence;
}

uint64_t Outbox::first_outside(const crdt::DotSet& dots) const {
  uint64_t found = end();
  visit_needed(
      begin(), [&](const crdt::DotSet& span) { return dots.covers(span); },
      [&](const Entry& entry, uint64_t sequence) {
        if (!dots.contains(entry.dot)) found = sequence;
        return found == end();
      });
  return found;
}

uint64_t Outbox::bytes_between(uint64_t first, uint64_t last) const {
  const auto offset = [this](uint64_t sequence) { return sequence == end() ? total_ : at(sequence).before; };
  return first < last ? offset(last) - offset(first) : 0;
}

void Outbox::pop() {
  const Entry front = at(first_);
  if (newest(front.dot, front.at) == front.at) {
    dots_.erase(front.dot);
    if (!again_.empty()) again_.erase(front.dot);
  }
  ++first_;
  if (blocks_.empty()) {
    recent_.pop_front();
    recent_first_ = first_;
    return;
  }
  if (first_ - blocks_first_ < kBlockEntries) return;
  blocks_.pop_front();
  if (spans_.front().end == first_) spans_.pop_front();
  blocks_first_ = first_;
  if (blocks_.empty()) unpacked_ = {};
}

void Outbox::lose(const Entry& entry) {
  dots_.erase(entry.dot);
  if (entry.conditional) again_.emplace(entry.dot, entry.at);
}

bool Outbox::can_deliver(const crdt::DotSet& lacks) const {
  if (folds_.empty()) return dots_.covers(lacks);
  crdt::DotSet rest = lacks;
  for (const auto& [dot, fillers] : folds_)
    if (lacks.contains(dot)) rest.subtract(fillers);
  return dots_.covers(rest);
}

void Outbox::confirm(const crdt::DotSet& confirmed, uint64_t kept_from) {
  std::erase_if(folds_, [&](const auto& fold) { return confirmed.contains(fold.first); });
  while (first_ < std::min(end(), kept_from) && confirmed.contains(at(first_).dot)) pop();
}

void Outbox::drop_before(LogPosition begin) {
  while (!empty() && at(first_).at < begin) pop();
}

void Outbox::clear() {
  while (!empty()) pop();
}

}  // namespace atolldb::storage
