#include "crdt/replica/extent_base_writer.h"

#include <algorithm>
#include <utility>

#include "crdt/replica/replica.h"

namespace atolldb::crdt {

BaseWriter::BaseWriter(const KeyState& key, ExtentBase stored, uint64_t layer, Hlc hlc, uint64_t until_ms,
                       Purpose purpose, Delta& delta)
    : key_(key),
      stored_(std::move(stored)),
      layer_(layer),
      until_ms_(until_ms),
      hlc_(hlc),
      line_{hlc.value, raw(key.replica().origin().region)},
      purpose_(purpose),
      delta_(delta),
      length_(stored_.length()) {
  if (stored_.layers().empty() || purpose == Purpose::fold) change(kReachSlot).end = length_;
}

void BaseWriter::start_with(Bytes value) {
  grow(value.size());
  converted_ = std::move(value);
}

BaseWriter::OpenSlot& BaseWriter::open(uint64_t slot) {
  const auto [at, is_added] = open_.try_emplace(slot);
  OpenSlot& opened = at->second;
  if (!is_added) return opened;
  opened.stored = stored_.slot(slot);
  if (!opened.stored.versions.empty()) opened.extent = opened.stored.versions.front().extent;
  if (slot < kFirstExtentSlot) return opened;
  if (offset_of_slot(slot) < converted_.size()) {
    opened.extent.overwrite(BitPlane::of(BytesView(converted_).substr(offset_of_slot(slot))), {});
  } else if (opened.extent.end > stored_.length() || opened.stored.versions.size() > 1) {
    const BitPlane shown = opened.stored.bits(stored_.length());
    if (shown.words != opened.extent.bits().words) opened.extent.overwrite(shown, line_);
  }
  return opened;
}

Extent& BaseWriter::change(uint64_t slot) {
  OpenSlot& opened = open(slot);
  if (std::exchange(opened.is_changed, true)) return opened.extent;
  // The bytes behind the string's end are lost now.
  if (slot == slot_at(stored_.length()) && opened.extent.end > stored_.length() &&
      length_ == stored_.length())
    surplus_of(stored_).journal(delta_, until_ms_);
  return opened.extent;
}

Bytes BaseWriter::read(uint64_t offset, size_t count) {
  Bytes out;
  for (uint64_t at = offset; out.size() < count; at = offset + out.size())
    out += open(slot_at(at)).extent.bits().bytes().substr(at % kExtentBytes, count - out.size());
  return out;
}

// The longer string must not uncover the surplus of a losing APPEND.
void BaseWriter::lengthen(uint64_t length) {
  const uint64_t before = std::exchange(length_, length);
  if (is_new() || before != stored_.length()) return;
  const ExtentLoss surplus = surplus_of(stored_);
  surplus.journal(delta_, until_ms_);
  surplus.remove(delta_);
  LostRuns losers;
  if (!surplus.is_empty())
    stored_.walk(slot_at(before + kExtentBytes - 1), kLastSlot, [&](const ExtentSlot& slot) {
      losers.add(slot);
      // A surplus that exceeds its record stays listed, as far as the string does not reach it.
      if (offset_of_slot(slot.number) < length_)
        for (const auto& [row, dot] : slot.versions.front().values)
          delta_.parts.emplace_back(Part{.name = row}).extra.insert(dot);
      return true;
    });
  losers.journal(delta_, until_ms_);
  for (const ExtentLoss& loser : losers.all()) loser.remove(delta_);
  if (const OpenSlot& last = open(slot_at(before));
      last.extent.end > before || last.stored.versions.size() > 1)
    change(slot_at(before));
}

void BaseWriter::grow(uint64_t length) {
  if (length <= length_) return;
  lengthen(length);
  change(kReachSlot).end = length;
}

void BaseWriter::append(BytesView bytes) {
  lengthen(length_ + bytes.size());
  Extent& tail = change(kTailSlot);
  tail.line = line_;
  tail.end = length_;
  write(length_ - bytes.size(), bytes);
}

void BaseWriter::write(uint64_t offset, BytesView bytes) {
  writes_bytes_ = true;
  while (!bytes.empty()) {
    Extent& extent = change(slot_at(offset));
    BitPlane bits = extent.bits();
    const size_t copied =
        bytes.copy(bits.data() + offset % kExtentBytes, kExtentBytes - offset % kExtentBytes);
    extent.overwrite(bits, line_);
    bytes.remove_prefix(copied);
    offset += copied;
  }
}

// A lane belongs to a layer, too, because a region may have flipped the bit in an earlier life of the key.
uint64_t BaseWriter::lane() const { return layer_ + 2 * uint64_t{line_.region}; }

void BaseWriter::set_bit(uint64_t bit, bool value) {
  change(slot_at(bit / 8)).set_bit(bit % (8 * kExtentBytes), value, lane());
}

// The update repeats the reach, because it may overtake the write that has made room for its bits.
void BaseWriter::set_bits(uint64_t slot, const BitPlane& ones) {
  change(kReachSlot).end = length_;
  change(slot).set_bits(ones, lane());
}

bool BaseWriter::add_original(uint64_t slot, const BitPlane& bits) {
  if (bits.is_zero() || !stored_.slot(slot).versions.empty()) return false;
  Extent original;
  original.overwrite(bits, {});
  add_parts({slot}, original);
  return true;
}

// The value goes to every layer that has the slot. Each layer thus stays whole if a DEL has seen only the
// other heads.
void BaseWriter::add_parts(const ExtentSlot& stored, Extent& extent) {
  if (stored.number >= kFirstExtentSlot) extent.end = std::min(length_, offset_of_slot(stored.number + 1));
  extent.until_ms = purpose_ == Purpose::copy || purpose_ == Purpose::fold ? 0 : until_ms_;
  losers_.add(stored);
  const auto awaits_tail = [this](uint64_t layer) {
    return !key_.clock().covers(key_.stored(extent_row(layer, kTailSlot)).context);
  };
  // A write in flight may still remove extents. The byte 1 in a tail makes readers search for such gaps.
  if (stored.number == kTailSlot)
    extent.overwrite(BitPlane::of(std::ranges::any_of(stored_.layers(), awaits_tail) ? "\1" : ""),
                     extent.line);
  std::map<RowName, DotSet> rows{{extent_row(layer_, stored.number), {}}};
  for (const ExtentSlot::Version& version : stored.versions)
    for (const auto& [row, dot] : version.values) rows[row].insert(dot);
  for (auto& [row, replaced] : rows) {
    Part& part = delta_.parts.emplace_back(
        part_with_value(row, {.dot = delta_.dot(), .hlc = hlc_, .value = extent.encode()}));
    part.extra = std::move(replaced);
    if (stored.number == kTailSlot) continue;  // ExtentBase::measures() relies on this exact context.
    part.context = 0;
    part.extra = key_.seen_item(row, is_new() ? Row() : key_.stored(row)).extra;
  }
}

void BaseWriter::change_tail() {
  const auto is_changed = [this](uint64_t slot) { return open_.contains(slot) && open_.at(slot).is_changed; };
  // Padding follows the earlier tail, and competes with no APPEND.
  if (is_changed(kReachSlot) && !is_changed(kTailSlot) && (writes_bytes_ || stored_.has_tail()))
    change(kTailSlot) = {};
  // A concurrent APPEND changes the last extent, too. Its tail must lose if its bytes lose.
  const uint64_t last = slot_at(length_);
  if (length_ % kExtentBytes != 0 && is_changed(last) && open(last).extent.line.stamp != 0) {
    Extent& tail = change(kTailSlot);
    tail.line = open(last).extent.line;
    tail.end = length_;
  }
}

void BaseWriter::finish() {
  if (purpose_ != Purpose::fold) change_tail();
  std::erase_if(open_, [](const auto& slot) { return !slot.second.is_changed; });
  for (size_t at = 0; at < converted_.size(); at += kExtentBytes)
    if (!open_.contains(slot_at(at)))
      add_original(slot_at(at), BitPlane::of(BytesView(converted_).substr(at)));
  for (; !open_.empty(); open_.erase(open_.begin()))
    add_parts(open_.begin()->second.stored, open_.begin()->second.extent);
  losers_.journal(delta_, until_ms_);
}

}  // namespace atolldb::crdt
