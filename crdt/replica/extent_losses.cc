#include "crdt/replica/extent_losses.h"

#include <algorithm>
#include <charconv>
#include <set>
#include <string>

#include "crdt/base/canary.h"
#include "crdt/base/printable.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

// The runs of one extent take less than twice its size, so a record stays within the size of a value.
constexpr size_t kLostTextBytesMax = kValueBytesMax - 4 * kExtentBytes;
constexpr BytesView kMarkOfMore = "...,";
// If a string has more losing extents, they share their records, of which the journal keeps only a thousand.
constexpr size_t kSeparateLosersMax = 64;

using ExtentValues = std::vector<std::pair<RowName, Dot>>;

void remove_extent_values(const ExtentValues& values, Delta& delta) {
  for (const auto& [row, dot] : values) delta.parts.emplace_back(Part{.name = row}).extra.insert(dot);
}

void remove_slot(const ExtentSlot& slot, Delta& delta) {
  for (const ExtentSlot::Version& version : slot.versions) remove_extent_values(version.values, delta);
}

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

std::vector<ExtentLoss> losers_of(const KeyRows& key, const ExtentString& string) {
  std::vector<ExtentLoss> separate, shared;
  for (const uint64_t number : contested_slots(key, string)) {
    const ExtentSlot slot = string.slot(number);
    if (separate.size() <= kSeparateLosersMax)
      std::ranges::move(losers_in(slot), std::back_inserter(separate));
    for (size_t rank = 1; rank < slot.versions.size() && number >= kFirstExtentSlot; ++rank) {
      if (shared.size() < rank) shared.emplace_back(number);
      shared[rank - 1].add(number, slot.versions[rank]);
    }
  }
  return separate.size() <= kSeparateLosersMax ? std::move(separate) : std::move(shared);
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
  delta.parts.push_back(journal_part(delta.dot(), expiring));
}

void ExtentLoss::remove(Delta& delta) const { remove_extent_values(values, delta); }

std::vector<ExtentLoss> losers_in(const ExtentSlot& slot) {
  std::vector<ExtentLoss> losers;
  for (size_t i = 1; i < slot.versions.size() && slot.number >= kFirstExtentSlot; ++i)
    losers.emplace_back(slot.number).add(slot.number, slot.versions[i]);
  return losers;
}

ExtentLoss loss_of_whole(const KeyState& key, const ExtentString& string) {
  ExtentLoss loss;
  string.walk(kReachSlot, kLastSlot,
              [&loss](const ExtentSlot& slot) { return loss.add(slot.number, slot.versions.front()); });
  for (const Live& l : key.string().live)
    if (l.is_head() && std::ranges::count(string.layers(), layer_of(l)) > 0)
      loss.values.emplace_back(string_row(), l.dot);
  return loss;
}

ExtentLoss surplus_of(const ExtentString& string) {
  ExtentLoss loss;
  string.walk_surplus([&](const ExtentSlot& slot) {
    if (!loss.add(slot.number, slot.versions.front())) return false;
    if (offset_of_slot(slot.number) < string.length()) loss.values.clear();  // The last extent stays.
    return true;
  });
  const ExtentSlot tail = loss.is_empty() ? ExtentSlot() : string.slot(kTailSlot);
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
    if (l.is_head()) std::erase(orphans, layer_of(l));
  if (canary("orphan_extents_ignored")) return;
  for (const uint64_t layer : orphans) {
    hidden_.push_back(strings_.size());
    strings_.emplace_back(key, std::vector{layer});
  }
}

bool ExtentLosses::has_any_at(uint64_t place) const {
  if (place == kReachSlot)
    return has_hidden_layers() || std::ranges::any_of(strings_, &ExtentString::has_surplus);
  return std::ranges::any_of(
      strings_, [place](const ExtentString& one) { return one.slot(place).versions.size() > 1; });
}

std::vector<ExtentLoss> ExtentLosses::at(uint64_t place) const {
  std::vector<ExtentLoss> losses;
  for (size_t i = 0; i < strings_.size(); ++i) {
    if (place != kReachSlot)
      std::ranges::move(losers_in(strings_[i].slot(place)), std::back_inserter(losses));
    else
      losses.push_back(std::ranges::binary_search(hidden_, i) ? loss_of_whole(key_, strings_[i])
                                                              : surplus_of(strings_[i]));
  }
  std::erase_if(losses, std::mem_fn(&ExtentLoss::is_empty));
  return losses;
}

// The bound lies above that of the journal, and keeps the update small enough for any key to be deleted.
void ExtentLosses::journal_all(Delta& delta) const {
  // The TTL of an orphan is unknown.
  uint64_t until_ms = has_hidden_layers() ? kNever : 0;
  for (const Live& l : key_.string().live) until_ms = std::max(until_ms, l.until_ms);
  size_t bytes = 0;
  std::set<RowName> written;
  const auto journal = [&](const std::vector<ExtentLoss>& losses) {
    for (const ExtentLoss& loss : losses) {
      const JournalRecord record = loss.record();
      if (bytes < 3 * kValueBytesMax && written.insert(name_of(record)).second) loss.journal(delta, until_ms);
      bytes += record.value.size() + kExtentBytes;
    }
  };
  journal(at(kReachSlot));
  for (const ExtentString& string : strings_) journal(losers_of(key_, string));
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
  if (write.delta) unite_parts(write.update());
}

void remove_layers_of_heads(const KeyState& key, const Row& string, Delta& delta) {
  if (std::ranges::none_of(string.live, &Live::is_head)) return;
  const Part* part = find_part(delta, string_row());
  if (part == nullptr || part->context == Part::kNoContext || find_part(delta, header_row()) != nullptr)
    return;
  std::vector<uint64_t> layers;
  for (const Live& l : string.live)
    if (l.is_head() && find(part->live, l.dot) == nullptr) layers.push_back(layer_of(l));
  for (const Live* head : leading_heads(key.string())) {
    if (std::ranges::count(layers, layer_of(*head)) == 0) continue;
    const ExtentString removed(key, *head);
    const bool is_hidden = head != winning_head(key.string()) && removed.length() > kValueBytesMax;
    (is_hidden ? loss_of_whole(key, removed) : surplus_of(removed)).journal(delta, head->until_ms);
    for (const ExtentLoss& loser : losers_of(key, removed)) loser.journal(delta, head->until_ms);
  }
  ExtentString(key, std::move(layers)).walk(kReachSlot, kLastSlot, [&delta](const ExtentSlot& slot) {
    remove_slot(slot, delta);
    return true;
  });
  unite_parts(delta);
}

void take_expired_layer(const KeyState& key, const Live& head, std::optional<size_t> parts_max,
                        Delta& delta) {
  const uint64_t now_ms = key.replica().time();
  DotSet seen;
  for (const Timer& timer : key.lifetimes().timers())
    if (timer.scope && std::ranges::binary_search(timer.names, head.dot)) seen.join(timer.scope->seen);
  const auto is_unseen = [&seen](const auto& value) { return !seen.contains(value.second); };
  ExtentLoss loss;
  ExtentString(key, std::vector{layer_of(head)}).walk(kReachSlot, kLastSlot, [&](const ExtentSlot& slot) {
    const ExtentSlot::Version& shown = slot.versions.front();
    if (shown.extent.until_ms > now_ms && std::ranges::any_of(shown.values, is_unseen))
      loss.add(slot.number, shown);
    if (parts_max) remove_slot(slot, delta);
    return delta.parts.size() < parts_max.value_or(SIZE_MAX);
  });
  if (!canary("expired_extents_not_journalled")) loss.journal(delta, now_ms + kExpiryRecordMs);
  unite_parts(delta);
}

}  // namespace atolldb::crdt
