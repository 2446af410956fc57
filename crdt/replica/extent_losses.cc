#include "crdt/replica/extent_losses.h"

#include <algorithm>
#include <charconv>
#include <set>
#include <string>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/base/printable.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

// The runs of one extent take less than twice its size, so a record stays within the size of a value.
constexpr size_t kLostTextBytesMax = kValueBytesMax - 4 * kExtentBytes;
constexpr BytesView kMarkOfMore = "...,";
// Further runs share their records, of which the journal keeps only a thousand.
constexpr size_t kSeparateRunsMax = 64;
// A run ends at each multiple of so many slots, so that it fits into one record.
constexpr size_t kSlotsOfRunMax = 8'000;
// This bound lies above that of the journal, and keeps the update small enough for any key to be deleted.
constexpr size_t kLostBytesOfUpdateMax = 3 * kValueBytesMax;

// Returns the slots that may have several values. The replica may know those of the first layer.
std::set<uint64_t> contested_slots(const KeyRows& key, const ExtentString& string) {
  std::set<uint64_t> slots;
  const auto* named = key.replica().named_items().find(tag_begin(key.prefix(), RowTag::extent));
  if (named != nullptr)
    for (const RowId& id : *named) slots.insert(slot_in(id));
  for (size_t i = named != nullptr ? 1 : 0; i < string.layers().size(); ++i) {
    const auto visit = [&](BytesView row_key, BytesView row) {
      if (i > 0 || !collection_type(RowTag::extent).is_plain(row)) slots.insert(slot_in(name_in(row_key).id));
      return true;
    };
    const uint64_t layer = string.layers()[i];
    key.walk_items_between(RowTag::extent, extent_row(layer, 0).id, extent_row(layer, kLastSlot).id, false,
                           std::cref(visit));
  }
  return slots;
}

LostRuns losers_of(const KeyRows& key, const ExtentString& string) {
  LostRuns runs;
  for (const uint64_t number : contested_slots(key, string))
    if (number <= kLastSlot) runs.add(string.slot(number));
  return runs;
}

LostRuns run_from(const ExtentString& string, uint64_t place) {
  LostRuns run;
  if (place > kFirstExtentSlot && place % kSlotsOfRunMax != 0 && string.slot(place - 1).versions.size() > 1)
    return run;
  string.walk(place, kLastSlot, [&](const ExtentSlot& slot) {
    if (slot.number != place++ || slot.versions.size() < 2) return false;
    run.add(slot);
    return place % kSlotsOfRunMax != 0;
  });
  return run;
}

// The record is too small for the string, so it prefers the latest changes that no delete has seen.
ExtentLoss loss_of_latest(const KeyState& key, const ExtentString& string) {
  DotSet deleted;
  for (const uint64_t layer : string.layers())
    for (const DotSet& seen : deletes_of_layer(key, layer)) deleted.join(seen);
  std::vector<std::tuple<bool, bool, Hlc, uint64_t>> slots;
  string.walk(kReachSlot, kLastSlot, [&](const ExtentSlot& slot) {
    const ExtentSlot::Version& shown = slot.versions.front();
    slots.emplace_back(!deleted.contains(shown.dot), !shown.extent.is_original(), shown.hlc, slot.number);
    return true;
  });
  std::ranges::sort(slots, std::greater());
  ExtentLoss loss;
  for (const auto& [is_unseen, is_changed, stamp, number] : slots)
    if (!loss.add(number, string.slot(number).versions.front())) break;
  return loss;
}

void cut_last_extent(const ExtentString& string, Delta& delta) {
  const ExtentSlot last = string.slot(slot_at(string.length()));
  if (string.length() % kExtentBytes == 0 || last.end() <= string.length()) return;
  Extent extent = last.versions.front().extent;
  extent.overwrite(last.bits(string.length()), {extent.line.stamp + 1, extent.line.region});
  extent.end = string.length();
  const Live value{.dot = delta.dot(), .hlc = last.versions.front().hlc, .value = extent.encode()};
  for (const auto& [row, dot] : last.versions.front().values)
    delta.parts.emplace_back(part_with_value(row, Live(value))).extra.insert(dot);
}

// After its surplus is gone, a string that ends at a gap must not grow when the gap closes.
void confirm_length(const KeyState& key, const ExtentString& string, Delta& delta) {
  Extent tail = string.slot(kTailSlot).versions.front().extent;
  tail.end = string.length();
  for (const uint64_t layer : string.layers()) {
    Part part = part_with_value(extent_row(layer, kTailSlot), {.dot = delta.dot(), .value = tail.encode()});
    for (const Row row = key.stored(part.name); const Live& l : row.live) part.extra.insert(l.dot);
    delta.parts.push_back(std::move(part));
  }
}

}  // namespace

bool ExtentLoss::add(uint64_t slot, const ExtentSlot::Version& version) {
  Bytes& text = record_.value;
  if (text.size() >= kLostTextBytesMax) {
    if (!text.starts_with(kMarkOfMore)) text.insert(0, kMarkOfMore);
    return false;
  }
  std::ranges::copy(version.values, std::back_inserter(values));
  if (is_empty() || record_.hlc < version.hlc)
    std::tie(record_.loser, record_.hlc) = std::tie(version.dot, version.hlc);
  end_ = std::max(end_, version.extent.end);
  if (slot < kFirstExtentSlot) return true;
  const auto add_run = [&](size_t offset, BytesView run) {
    text.append(std::to_string(offset_of_slot(slot) + offset)).append(":");
    text.append(std::to_string(run.size())).append(":").append(run).append(",");
  };
  const BitPlane bits = version.extent.bits();
  bits.is_zero() ? add_run(0, {}) : bits.visit_runs(add_run);
  return true;
}

// Two regions may record different states of a loss, so its field includes a hash of its value.
JournalRecord ExtentLoss::record() const {
  JournalRecord whole = record_;
  whole.value += std::to_string(end_);
  whole.field = hex_digits_of(extent_row(place_, hash_of({}, whole.value).low).id);
  return whole;
}

void ExtentLoss::journal(Delta& delta, uint64_t until_ms) const {
  if (is_empty() || canary("lost_extents_not_journalled")) return;
  JournalRecord expiring = record();
  expiring.until_ms = until_ms;
  size_t bytes = 0;
  for (const Part& part : delta.parts) bytes += part.name.tag == RowTag::journal ? part.subject.size() : 0;
  if (bytes > kLostBytesOfUpdateMax) {
    expiring.value = Bytes(kMarkOfMore) + "0";
    expiring.field = hex_digits_of(extent_row(place_, 0).id);
  }
  delta.parts.push_back(journal_part(delta.dot(), expiring));
}

void ExtentLoss::remove(Delta& delta) const {
  for (const auto& [row, dot] : values) delta.parts.emplace_back(Part{.name = row}).extra.insert(dot);
}

bool is_partial_loss(BytesView record) {
  Reader reader(record);
  reader.array();
  if (reader.uint() != static_cast<uint64_t>(RowTag::extent) || canary("partial_loss_uncounted"))
    return false;
  const Result<JournalRecord> decoded = decode_journal_record(record);
  return decoded && decoded->value.starts_with(kMarkOfMore);
}

void LostRuns::add(const ExtentSlot& slot) {
  if (slot.versions.size() < 2 || slot.number < kFirstExtentSlot) return;
  const bool begins_run =
      std::exchange(last_slot_, slot.number) + 1 != slot.number || slot.number % kSlotsOfRunMax == 0;
  if ((begins_run && losses_.size() < kSeparateRunsMax) || open_slots_ == kSlotsOfRunMax) {
    first_open_ = losses_.size();
    open_slots_ = 0;
  }
  ++open_slots_;
  for (size_t rank = 1; rank < slot.versions.size(); ++rank) {
    if (losses_.size() < first_open_ + rank) losses_.emplace_back(slot.number + 1 - open_slots_);
    losses_[first_open_ + rank - 1].add(slot.number, slot.versions[rank]);
  }
}

void LostRuns::journal(Delta& delta, uint64_t until_ms) const {
  for (const ExtentLoss& loss : losses_) loss.journal(delta, until_ms);
}

ExtentLoss loss_of_whole(const KeyState& key, const ExtentString& string) {
  ExtentLoss loss;
  bool fits = true;
  string.walk(kReachSlot, kLastSlot,
              [&](const ExtentSlot& slot) { return fits = loss.add(slot.number, slot.versions.front()); });
  if (!fits) loss = loss_of_latest(key, string);
  for (const uint64_t layer : string.layers())
    for (const RowName& name : {string_row(), mark_row(layer), root_row(layer), deletes_row(layer)})
      for (const Row row = key.stored(name); const Live& l : row.live)
        if (name != string_row() || names_layer(l, layer)) loss.values.emplace_back(name, l.dot);
  return loss;
}

ExtentLoss surplus_of(const ExtentString& string) {
  ExtentLoss loss;
  string.walk_surplus([&](const ExtentSlot& slot) {
    if (!loss.add(slot.number, slot.versions.front())) return false;
    if (offset_of_slot(slot.number) < string.length()) loss.values.clear();  // The last extent stays.
    return true;
  });
  const ExtentSlot tail = loss.is_empty() || string.is_cut() ? ExtentSlot() : string.slot(kTailSlot);
  for (size_t i = 1; i < tail.versions.size(); ++i)
    std::ranges::copy(tail.versions[i].values, std::back_inserter(loss.values));
  return loss;
}

ExtentLosses::ExtentLosses(const KeyState& key) : key_(key) {
  if (!key.has_item_rows()) return;
  std::vector<uint64_t> orphans = stored_layers(key);
  if (orphans.empty()) return;
  for (const Live* head : leading_heads(key.string())) {
    const ExtentString& string = strings_.emplace_back(key, *head);
    if (head != winning_head(key.string()) && string.length() > kValueBytesMax)
      hidden_.push_back(strings_.size() - 1);
  }
  for (const Row stored = key.stored_string(); const Live& l : stored.live)
    if (find(key.rootless_heads(), l.dot) == nullptr)
      for (const uint64_t layer : layers_of(l)) std::erase(orphans, layer);
  if (orphans.empty() || canary("orphan_extents_ignored")) return;
  for (const LayerMark& mark : marks_of(key))
    if (std::ranges::none_of(key.rootless_heads(),
                             [&mark](const Live& l) { return names_layer(l, mark.layer); }))
      std::erase(orphans, mark.layer);
  for (const uint64_t layer : orphans) {
    hidden_.push_back(strings_.size());
    strings_.emplace_back(key, std::vector{layer});
  }
}

bool ExtentLosses::has_any_at(uint64_t place) const {
  if (place == kReachSlot)
    return !hidden_.empty() || std::ranges::any_of(strings_, &ExtentString::has_surplus);
  return std::ranges::any_of(
      strings_, [place](const ExtentString& one) { return one.slot(place).versions.size() > 1; });
}

std::vector<ExtentLoss> ExtentLosses::at(uint64_t place) const {
  std::vector<ExtentLoss> losses;
  for (size_t i = 0; i < strings_.size(); ++i) {
    if (place != kReachSlot)
      std::ranges::copy(run_from(strings_[i], place).all(), std::back_inserter(losses));
    else
      losses.push_back(std::ranges::binary_search(hidden_, i) ? loss_of_whole(key_, strings_[i])
                                                              : surplus_of(strings_[i]));
  }
  std::erase_if(losses, std::mem_fn(&ExtentLoss::is_empty));
  return losses;
}

std::optional<uint64_t> ExtentLosses::place_after(uint64_t place) const {
  constexpr size_t kSlotsOfStep = 14;  // Three rounds of a walk read so many slots.
  std::optional<uint64_t> next;
  for (const ExtentString& string : strings_) {
    size_t left = kSlotsOfStep;
    string.walk(std::max(place + 1, kFirstExtentSlot), next.value_or(kLastSlot), [&](const ExtentSlot& slot) {
      if (slot.versions.size() < 2 && --left > 0) return true;
      next = slot.number;
      return false;
    });
  }
  return next;
}

void ExtentLosses::journal_all(Delta& delta) const {
  if (strings_.empty()) return;
  // The TTL of an orphan is unknown.
  uint64_t until_ms = hidden_.empty() ? 0 : kNever;
  for (const Live& l : key_.string().live) until_ms = std::max(until_ms, l.until_ms);
  for (const ExtentLoss& loss : at(kReachSlot)) loss.journal(delta, until_ms);
  for (const ExtentString& string : strings_) losers_of(key_, string).journal(delta, until_ms);
  unite_parts(delta);
}

void unite_parts(Delta& delta) {
  std::vector<Part> parts = std::exchange(delta.parts, {});
  sort_parts(parts);
  delta.parts.reserve(parts.size());
  for (Part& part : parts) {
    if (delta.parts.empty() || delta.parts.back().name != part.name) {
      delta.parts.push_back(std::move(part));
      continue;
    }
    if (!part.live.empty() || part.context != Part::kNoContext) std::swap(delta.parts.back(), part);
    delta.parts.back().extra.join(part.extra);
  }
}

void drop_extent_losses(const KeyState& key, const std::vector<Conflict>& conflicts, const Dot& dot,
                        Mutation& write) {
  const ExtentLosses losses(key);
  for (const Conflict& conflict : conflicts) {
    if (conflict.row != RowTag::extent) continue;
    const Bytes digits = conflict.field.value_or(Bytes()).substr(0, sizeof(RowId));
    uint64_t place = 0;
    std::from_chars(digits.data(), digits.data() + digits.size(), place, 16);
    for (const ExtentLoss& loss : losses.at(place)) {
      if (name_of(loss.record()) != record_row(conflict)) continue;
      if (!write.delta) write.delta.emplace(key.begin_delta(dot)).contexts.push_back(key.clock());
      loss.remove(write.update());
      ++write.count;
    }
  }
  if (!write.delta) return;
  // A restore has rewritten the end of the string already.
  const bool only_drops = only_removes(write.update());
  for (const Live* head : leading_heads(key.string())) {
    const ExtentString string(key, *head);
    const ExtentLoss surplus = only_drops ? surplus_of(string) : ExtentLoss();
    if (surplus.is_empty() || std::ranges::count(conflicts, name_of(surplus.record()), record_row) == 0)
      continue;
    cut_last_extent(string, write.update());
    if (string.is_cut()) confirm_length(key, string, write.update());
  }
  unite_parts(write.update());
}

void journal_losses_of(const KeyState& key, const Live& head, Delta& delta) {
  const ExtentString string(key, head);
  const bool is_hidden = &head != winning_head(key.string()) && string.length() > kValueBytesMax;
  (is_hidden ? loss_of_whole(key, string) : surplus_of(string)).journal(delta, head.until_ms);
  losers_of(key, string).journal(delta, head.until_ms);
}

}  // namespace atolldb::crdt
