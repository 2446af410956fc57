#include "crdt/replica/extent_base.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "crdt/encoding/sizes.h"
#include "crdt/replica/extent_layers.h"

namespace atolldb::crdt {

bool ExtentSlot::Version::is_unseen_change(const DotSet& deleted) const {
  return extent.until_ms != 0 && !std::ranges::all_of(values, [&deleted](const auto& value) {
           return deleted.contains(value.second);
         });
}

void ExtentSlot::add(const RowName& row, const Live& value) {
  Extent extent = Extent::decode(value.value);
  auto at = std::ranges::find_if(versions,
                                 [&](const Version& one) { return !one.extent.line.wins_over(extent.line); });
  if (at == versions.end() || at->extent.line != extent.line)
    at = versions.insert(at, {std::move(extent), value.dot, value.hlc, {}});
  else
    at->extent.join(extent);
  if (std::tie(at->hlc, at->dot) < std::tie(value.hlc, value.dot))
    std::tie(at->hlc, at->dot) = std::tie(value.hlc, value.dot);
  at->values.emplace_back(row, value.dot);
  // Every other value of the first line includes the original bytes, so a later join does not miss them.
  if (versions.size() < 2 || !versions.back().extent.is_original()) return;
  std::ranges::copy(versions.back().values, std::back_inserter(versions.front().values));
  versions.pop_back();
}

BitPlane ExtentSlot::bits(uint64_t length) const {
  if (versions.empty() || length <= offset_of_slot(number)) return {};
  BitPlane plane = versions.front().extent.bits();
  uint64_t filled = std::max(end(), offset_of_slot(number));
  for (size_t i = 1; i < versions.size() && filled < offset_of_slot(number + 1); ++i) {
    const size_t at = filled - offset_of_slot(number);
    versions[i].extent.bits().bytes().copy(plane.data() + at, kExtentBytes - at, at);
    filled = std::max(filled, versions[i].extent.end);
  }
  std::fill(plane.data() + std::min<uint64_t>(kExtentBytes, length - offset_of_slot(number)),
            plane.data() + kExtentBytes, '\0');
  return plane;
}

// Computes the string's length. The bytes between the reach and the tail were appended, so the string must
// end at the first extent there that is not full. The search for such a gap is skipped if the tail has a
// single writer, that writer has not flagged a possible gap, and no earlier tail is in flight. A tail names
// only the tails that it replaces, so its row retains a context exactly while an earlier tail is in flight.
const ExtentBase::Measures& ExtentBase::measures() const {
  if (measures_) return *measures_;
  ExtentSlot tail{kTailSlot};
  std::set<Dot> writers;
  DotSet missing;
  for (const uint64_t layer : layers_) {
    const Row row = key_->get(extent_row(layer, kTailSlot)).value_or(Row());
    if (!row.context.empty()) missing.join(minus(row.context, key_->clock()));
    for (const Live& value : row.live) {
      tail.add(extent_row(layer, kTailSlot), value);
      writers.insert(value.dot);
    }
  }
  demote_deleted(tail);
  const ExtentSlot padded = slot(kReachSlot);
  const uint64_t reach = std::max(padded.end(), reach_of_heads_);
  uint64_t end = tail.end();
  if (end > reach &&
      (!missing.empty() || writers.size() > 1 || !tail.versions.front().extent.bits().is_zero())) {
    uint64_t from = end - std::min<uint64_t>(end, kValueBytesMax);
    for (const ExtentSlot::Version& version : tail.versions) from = std::min(from, version.extent.end);
    end = first_gap(std::max(from, reach), end);
  }
  const Hlc latest = padded.versions.empty() ? Hlc() : padded.versions.front().hlc;
  return measures_.emplace(Measures{std::max(reach, end), end, latest, !writers.empty(), end < tail.end()});
}

uint64_t ExtentBase::first_gap(uint64_t from, uint64_t to) const {
  walk(slot_at(from), slot_at(to - 1), [&from](const ExtentSlot& one) {
    if (one.number != slot_at(from)) return false;
    from = std::max(from, one.end());
    return true;
  });
  return std::min(from, to);
}

// Before format 16, a concurrent change can keep a deleted string alive. This function moves the versions
// that deletes have seen behind the other versions, so that the surviving change wins.
void ExtentBase::demote_deleted(ExtentSlot& slot) const {
  if (slot.versions.size() < 2) return;
  if (!deletes_) {
    std::vector<DotSet>& all = deletes_.emplace();
    for (const uint64_t layer : layers_)
      std::ranges::move(deletes_of_layer(*key_, layer), std::back_inserter(all));
  }
  std::ranges::stable_sort(slot.versions, {}, [this](const ExtentSlot::Version& version) {
    return std::ranges::count_if(*deletes_, [&](const DotSet& seen) { return seen.contains(version.dot); });
  });
}

ExtentSlot ExtentBase::slot(uint64_t number) const {
  ExtentSlot merged{number};
  for (const uint64_t layer : layers_)
    if (const std::optional<Row> row = key_->get(extent_row(layer, number)))
      for (const Live& value : row->live) merged.add(extent_row(layer, number), value);
  demote_deleted(merged);
  return merged;
}

// The store allows only one walk at a time, so the layers cannot be read side by side. Each round therefore
// reads a few rows of every layer, and then visits the slots that it has read in all layers.
void ExtentBase::walk(uint64_t first, uint64_t last,
                      const std::function<bool(const ExtentSlot&)>& visit) const {
  constexpr size_t kSlotsReadAtOnceMax = 64;
  for (size_t at_once = 2; first <= last; at_once = std::min(2 * at_once, kSlotsReadAtOnceMax)) {
    std::map<uint64_t, ExtentSlot> slots;
    uint64_t complete = last;
    for (const uint64_t layer : layers_) {
      size_t left = at_once;
      const auto add = [&](BytesView row_key, BytesView bytes) {
        const RowName name = name_in(row_key);
        const uint64_t number = slot_in(name.id);
        for (const Row row = decode_stored(name, bytes); const Live& value : row.live)
          slots.try_emplace(number, ExtentSlot{number}).first->second.add(name, value);
        if (--left == 0) complete = number;
        return left > 0;
      };
      key_->walk_items_between(RowTag::extent, extent_row(layer, first).id, extent_row(layer, complete).id,
                               false, std::cref(add));
    }
    for (auto& [number, merged] : slots) {
      demote_deleted(merged);
      if (number <= complete && !visit(merged)) return;
    }
    first = complete + 1;
  }
}

// The last extent can have surplus bytes, too.
void ExtentBase::walk_surplus(const std::function<bool(const ExtentSlot&)>& visit) const {
  walk(slot_at(length()), kLastSlot, [&](const ExtentSlot& one) {
    const bool is_surplus = offset_of_slot(one.number) >= length() ||
                            (one.end() > length() && one.bits(length()).words != one.bits().words);
    return !is_surplus || visit(one);
  });
}

bool ExtentBase::has_surplus() const {
  bool found = false;
  walk_surplus([&found](const ExtentSlot&) { return !(found = true); });
  return found;
}

Bytes ExtentBase::bytes(uint64_t offset, uint64_t count) const {
  if (count == 0 || offset >= length()) return {};
  Bytes out(std::min(count, length() - offset), '\0');
  walk(slot_at(offset), slot_at(offset + out.size() - 1), [&](const ExtentSlot& one) {
    const uint64_t begin = offset_of_slot(one.number), from = std::max(begin, offset);
    one.bits().bytes().copy(&out[from - offset], out.size() - (from - offset), from - begin);
    return true;
  });
  return out;
}

}  // namespace atolldb::crdt
