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
// A record's field begins with two numbers of so many hexadecimal digits: the winner's node and the place.
constexpr size_t kDigitsOfLossNumber = 8;

uint64_t number_in_field(const Conflict& conflict, size_t index) {
  Bytes digits = conflict.field.value_or(Bytes());
  digits.resize((index + 1) * kDigitsOfLossNumber);
  uint64_t number = 0;
  std::from_chars(digits.data() + index * kDigitsOfLossNumber, digits.data() + digits.size(), number, 16);
  return number;
}

// Returns the slots that may have several values. The replica may know those of the first layer.
std::set<uint64_t> contested_slots(const KeyRows& key, const ExtentBase& string) {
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

LostRuns losers_of(const KeyRows& key, const ExtentBase& string) {
  LostRuns runs;
  for (const uint64_t number : contested_slots(key, string))
    if (number <= kLastSlot) runs.add(string.slot(number));
  return runs;
}

LostRuns run_from(const ExtentBase& string, uint64_t place) {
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
  for (const uint64_t layer : string.base().layers()) deleted.join(deleted_in_layer(key, layer));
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

void cut_last_extent(const ExtentBase& string, Delta& delta) {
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
void confirm_length(const KeyState& key, const ExtentBase& string, Delta& delta) {
  Extent tail = string.slot(kTailSlot).versions.front().extent;
  tail.end = string.length();
  for (const uint64_t layer : string.layers()) {
    Part part = part_with_value(extent_row(layer, kTailSlot), {.dot = delta.dot(), .value = tail.encode()});
    for (const Row row = key.stored(part.name); const Live& l : row.live) part.extra.insert(l.dot);
    delta.parts.push_back(std::move(part));
  }
}

// Returns false if the visitor has returned false.
bool visit_lost_ranges(const Overlay& overlay, uint64_t from, uint64_t to, const PatchVisitor& visit) {
  return !overlay.may_lose_ranges() || overlay.visit_ranges_between(from, to, [&](Patch&& patch) {
    return overlay.fate(patch) != Fate::lost || visit(std::move(patch));
  });
}

// Returns the end of the lost ranges that begin in the slot, or 0.
uint64_t end_of_lost_ranges(const Overlay& overlay, uint64_t slot) {
  if (slot < kFirstExtentSlot || slot > kLastSlot) return 0;
  uint64_t end = 0;
  visit_lost_ranges(overlay, 8 * offset_of_slot(slot), 8 * offset_of_slot(slot + 1), [&end](Patch&& patch) {
    if (patch.first == patch.from) end = std::max(end, patch.to);
    return true;
  });
  return end;
}

void append_losses(std::vector<ExtentLoss>& all, std::vector<ExtentLoss> more) {
  std::erase_if(more, std::mem_fn(&ExtentLoss::is_empty));
  std::ranges::move(more, std::back_inserter(all));
}

// Returns the first patch of each write that the delta removes from the string.
std::vector<Patch> removed_writes(const KeyRows& key, const ExtentString& string, const Delta& delta) {
  std::vector<Patch> writes;
  for (const Part& part : delta.parts) {
    if (!is_patch_row(part.name) || std::ranges::count(string.base().layers(), layer_in(part.name.id)) == 0)
      continue;
    for (const Row row = key.stored(part.name); const Live& l : row.live)
      if (Patch patch = Patch::decode(part.name, l); part.extra.contains(l.dot) && patch.first == patch.from)
        writes.push_back(std::move(patch));
  }
  return writes;
}

// A lost write displaces earlier writes, too, which would show after its removal. Such ranges therefore move
// to the journal, and the losing runs are cut.
void keep_losers_lost(const KeyState& key, const Live& head, Delta& delta) {
  const ExtentString string(key, head);
  const Overlay& overlay = string.overlay();
  std::vector<Patch> pending = removed_writes(key, string, delta);
  if (pending.empty() || canary("drop_uncovers_loser")) return;
  for (const Overlay::Run& run : overlay.runs())
    if (run.shown < std::min(run.end, run.cut()) && !run.is_waiting)
      delta.parts.push_back(run.new_cut(delta.dot()));
  std::erase_if(pending, [](const Patch& write) { return write.kind >= Patch::Kind::append; });
  std::set<decltype(Patch().order())> removed;
  for (const Patch& write : pending) removed.insert(write.order());
  LostPatches lost;
  const auto remove_write = [&](const Patch& write) {
    overlay.visit_ranges_between(write.from, write.to, [&](Patch&& patch) {
      if (patch.order() != write.order()) return true;
      delta.parts.push_back(patch.removal());
      if (overlay.fate(patch) == Fate::lost) lost.add(overlay, std::move(patch));
      return true;
    });
  };
  while (!pending.empty()) {
    const Patch write = std::move(pending.back());
    pending.pop_back();
    overlay.visit_ranges_between(write.from, write.to, [&](Patch&& other) {
      if (other.order() < write.order() && !removed.contains(other.order()) &&
          other.is_concurrent_with(write) && overlay.fate(other) != Fate::shown &&
          !overlay.repeats_start(other)) {
        removed.insert(other.order());
        remove_write(pending.emplace_back(std::move(other)));
      }
      return true;
    });
  }
  lost.journal(delta, head.until_ms);
}

}  // namespace

NodeNumber winner_of_loss(const Conflict& conflict) {
  return static_cast<NodeNumber>(number_in_field(conflict, 0));
}

void ExtentLoss::mark_as_partial() {
  if (!record_.value.starts_with(kMarkOfMore)) record_.value.insert(0, kMarkOfMore);
}

bool ExtentLoss::add(const Patch& write) {
  Bytes& text = record_.value;
  if (text.size() + write.bytes.size() > kLostTextBytesMax) return false;
  if (is_empty() || record_.hlc < write.stamp)
    std::tie(record_.loser, record_.hlc) = std::tie(write.dot, write.stamp);
  if (winner_ == NodeNumber{}) winner_ = write.winner;
  end_ = std::max(end_, bytes_for_bits(write.to));
  if (write.first % 8 == 0 && write.to % 8 == 0) {
    text.append(write.is_append() ? "+" : "@").append(std::to_string(write.first / 8)).append(":");
    text.append(std::to_string(write.bytes.size())).append(":").append(write.bytes);
  } else {
    text.append("b").append(std::to_string(write.first)).append(":");
    text.append(std::to_string(write.to - write.first)).append(":");
    for (uint64_t bit = write.first; bit < write.to; ++bit)
      text += (write.bytes[bit / 8 - write.first / 8] & 0x80 >> bit % 8) != 0 ? '1' : '0';
  }
  text += ',';
  return true;
}

bool LostPatches::add(Patch&& patch) {
  bytes_ += sizeof patch + patch.bytes.size();
  if (bytes_ > kLostBytesOfUpdateMax) return false;
  patches_.push_back(std::move(patch));
  return true;
}

bool LostPatches::add(const Overlay& overlay, Patch&& patch) {
  if (patch.is_append() || patch.first == patch.from) patch.winner = overlay.winner_over(patch);
  return add(std::move(patch));
}

bool LostPatches::add_orphan(const KeyState& key, Patch&& patch) {
  using enum Patch::Kind;
  is_orphan_ = true;
  if (patch.kind == clear_bit && std::ranges::all_of(key.string().live, &Live::is_head)) return true;
  return patch.is_copy() || patch.kind == growth || patch.kind == cut || add(std::move(patch));
}

std::vector<ExtentLoss> LostPatches::take() {
  const auto group_of = [this](const Patch& patch) -> std::pair<uint64_t, uint64_t> {
    if (is_orphan_ || patch.is_append()) return {kReachSlot, is_orphan_ ? 0 : patch.run};
    return {slot_at(patch.from / 8), patch.region};
  };
  std::ranges::sort(patches_, {},
                    [&](const Patch& one) { return std::tuple(group_of(one), one.order(), one.first); });
  std::vector<ExtentLoss> losses;
  for (auto next = patches_.begin(); next != patches_.end();) {
    const auto first = next++;
    Patch write = *first;
    write.to = first->end();
    const auto continues = [&](const Patch& patch) {
      return patch.first == write.to && write.bytes.size() < kLostTextBytesMax / 2 &&
             (write.is_append() ? patch.run == write.run : patch.order() == first->order());
    };
    for (; next != patches_.end() && continues(*next); ++next) {
      write.bytes += next->bytes;
      write.to = next->end();
    }
    const bool shares =
        !losses.empty() && (group_of(*(first - 1)) == group_of(*first) || losses.size() > kSeparateRunsMax);
    if (!shares || !losses.back().add(write)) losses.emplace_back(group_of(*first).first).add(write);
    for (auto one = first; one != next; ++one) losses.back().values.emplace_back(one->row, one->dot);
  }
  if (std::exchange(bytes_, 0) > kLostBytesOfUpdateMax) losses.back().mark_as_partial();
  patches_.clear();
  return losses;
}

void LostPatches::journal(Delta& delta, uint64_t until_ms) {
  for (const ExtentLoss& loss : take()) loss.journal(delta, until_ms);
}

bool ExtentLoss::add(uint64_t slot, const ExtentSlot::Version& version) {
  Bytes& text = record_.value;
  if (text.size() >= kLostTextBytesMax) {
    mark_as_partial();
    return false;
  }
  std::ranges::copy(version.values, std::back_inserter(values));
  if (is_empty() || record_.hlc < version.hlc)
    std::tie(record_.loser, record_.hlc) = std::tie(version.dot, version.hlc);
  end_ = std::max(end_, version.extent.end);
  if (slot < kFirstExtentSlot) return true;
  const auto add_run = [&](size_t offset, BytesView bytes) {
    text.append(std::to_string(offset_of_slot(slot) + offset)).append(":");
    text.append(std::to_string(bytes.size())).append(":").append(bytes).append(",");
  };
  const BitPlane bits = version.extent.bits();
  bits.is_zero() ? add_run(0, {}) : bits.visit_runs(add_run);
  return true;
}

// Two regions may record different states of a loss, so its field includes a hash of its value.
JournalRecord ExtentLoss::record() const {
  JournalRecord whole = record_;
  whole.value += std::to_string(end_);
  const uint64_t numbers = uint64_t{raw(winner_)} << 4 * kDigitsOfLossNumber | place_;
  whole.field = hex_digits_of(extent_row(numbers, hash_of({}, whole.value).low).id);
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
  if (run) delta.parts.push_back(run->new_cut(delta.dot()));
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
  for (const uint64_t layer : string.base().layers())
    for (const RowName& name : {string_row(), root_row(layer), deletes_row(layer)})
      for (const Row row = key.stored(name); const Live& l : row.live)
        if (name != string_row() || names_layer(l, layer)) loss.values.emplace_back(name, l.dot);
  return loss;
}

ExtentLoss surplus_of(const ExtentBase& string) {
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
  orphans_ = stored_layers(key);
  if (orphans_.empty()) return;
  for (const Live* head : leading_heads(key.string())) {
    Family& family = families_.emplace_back(Family{ExtentString(key, *head), false, head->until_ms});
    family.is_hidden = head != winning_head(key.string()) && family.string.length() > kValueBytesMax;
    for (const uint64_t layer : family.string.base().layers()) std::erase(orphans_, layer);
  }
  if (canary("orphan_extents_ignored")) orphans_.clear();
  if (orphans_.empty()) return;
  for (const Live& head : expired_heads(key))
    std::erase_if(orphans_,
                  [&](uint64_t layer) { return names_layer(head, layer) && is_rooted(key, layer); });
  // Each change brings a head, and marks its patches. A layer without a head or a mark has only replaced
  // rows.
  for (const LayerMark& mark : marks_of(key))
    if (mark.state != LayerMark::State::patched &&
        std::ranges::count(key.rootless_layers(), mark.layer) == 0 &&
        (mark.state != LayerMark::State::dropped || mark.dots.is_one_dot()))
      std::erase(orphans_, mark.layer);
}

// Unless the caller wants all losses, the search ends with the first lost row.
std::vector<ExtentLoss> ExtentLosses::of_orphan(uint64_t layer, bool wants_all) const {
  const DotSet deleted = deleted_in_layer(key_, layer);
  const bool has_bits =
      any_head_names(key_.string().live, layer) || any_head_names(expired_heads(key_), layer);
  LostPatches patches;
  scan_patches(key_, layer, has_bits ? kLastSetBitSlot + 1 : kFirstPatchSlot, kLastPatchSlot,
               [&](Patch&& patch) {
                 return deleted.contains(patch.dot) ||
                        (patches.add_orphan(key_, std::move(patch)) && (wants_all || patches.empty()));
               });
  std::vector<ExtentLoss> losses = patches.take();
  if (!wants_all && !losses.empty()) return losses;
  ExtentLoss changes;
  ExtentBase(key_, {layer}).walk(kFirstExtentSlot, kLastSlot, [&](const ExtentSlot& slot) {
    const ExtentSlot::Version& version = slot.versions.front();
    return !version.is_unseen_change(deleted) || (changes.add(slot.number, version) && wants_all);
  });
  if (const std::optional<Live> root = root_of_layer(key_, layer))
    changes.values.emplace_back(root_row(layer), root->dot);
  append_losses(losses, {std::move(changes)});
  return losses;
}

// Returns the family's losses of the place kReachSlot.
std::vector<ExtentLoss> ExtentLosses::of_family(const Family& family) const {
  const ExtentString& string = family.string;
  std::vector<ExtentLoss> losses;
  append_losses(losses, {family.is_hidden ? loss_of_whole(key_, string) : surplus_of(string.base())});
  for (const Overlay::Run& run : string.overlay().runs()) {
    LostPatches appends;
    string.overlay().visit_run(run, run.shown,
                               [&](Patch&& one) { return appends.add(string.overlay(), std::move(one)); });
    for (ExtentLoss& loss : appends.take()) losses.emplace_back(std::move(loss)).run = run;
  }
  return losses;
}

bool ExtentLosses::has_any_at(uint64_t place) const {
  const auto has_loss = [place](const Family& family) {
    const ExtentString& string = family.string;
    if (place != kReachSlot)
      return string.base().slot(place).versions.size() > 1 || end_of_lost_ranges(string.overlay(), place) > 0;
    return family.is_hidden || string.has_surplus() ||
           std::ranges::any_of(string.overlay().runs(),
                               [](const Overlay::Run& run) { return run.shown < run.end; });
  };
  const auto has_changes = [this](uint64_t layer) { return !of_orphan(layer, false).empty(); };
  return std::ranges::any_of(families_, has_loss) ||
         (place == kReachSlot && std::ranges::any_of(orphans_, has_changes));
}

std::vector<ExtentLoss> ExtentLosses::at(uint64_t place) const {
  std::vector<ExtentLoss> losses;
  if (place == kReachSlot) {
    for (const Family& family : families_) append_losses(losses, of_family(family));
    for (const uint64_t layer : orphans_) append_losses(losses, of_orphan(layer, true));
    return losses;
  }
  for (const Family& family : families_) {
    append_losses(losses, run_from(family.string.base(), place).all());
    const Overlay& overlay = family.string.overlay();
    LostPatches ranges;
    visit_lost_ranges(overlay, 8 * offset_of_slot(place), end_of_lost_ranges(overlay, place),
                      [&](Patch&& patch) {
                        return slot_at(patch.from / 8) != place || ranges.add(overlay, std::move(patch));
                      });
    append_losses(losses, ranges.take());
  }
  return losses;
}

std::optional<uint64_t> ExtentLosses::place_after(uint64_t place) const {
  constexpr size_t kSlotsOfStep = 14;  // Three rounds of a walk read so many slots.
  const uint64_t first = std::max(place + 1, kFirstExtentSlot);
  uint64_t next = kLastSlot + 1;
  for (const Family& family : families_) {
    const Overlay& overlay = family.string.overlay();
    if (overlay.may_lose_ranges()) next = std::min(next, overlay.next_slot(first));
    size_t left = kSlotsOfStep;
    family.string.base().walk(first, next - 1, [&](const ExtentSlot& slot) {
      if (slot.versions.size() < 2 && --left > 0) return true;
      next = slot.number;
      return false;
    });
  }
  return next <= kLastSlot ? std::optional(next) : std::nullopt;
}

void ExtentLosses::add_places_near(const Patch& write, std::set<uint64_t>& places) const {
  for (const Family& family : families_)
    visit_lost_ranges(family.string.overlay(), write.first, write.end(), [&places](Patch&& lost) {
      places.insert(slot_at(lost.from / 8));
      return true;
    });
}

void ExtentLosses::journal_all(Delta& delta, const std::set<uint64_t>* layers) const {
  if (families_.empty() && orphans_.empty()) return;
  const auto goes = [layers](uint64_t layer) { return layers == nullptr || layers->contains(layer); };
  for (const Family& family : families_) {
    const ExtentString& string = family.string;
    if (std::ranges::none_of(string.base().layers(), goes)) continue;
    for (const ExtentLoss& loss : of_family(family)) loss.journal(delta, family.until_ms);
    losers_of(key_, string.base()).journal(delta, family.until_ms);
    LostPatches ranges;
    visit_lost_ranges(string.overlay(), 0, 8 * kBitmapBytesMax,
                      [&](Patch&& one) { return ranges.add(string.overlay(), std::move(one)); });
    ranges.journal(delta, family.until_ms);
  }
  for (const uint64_t layer : orphans_) {  // The TTL of an orphan is unknown.
    if (!goes(layer)) continue;
    for (const ExtentLoss& loss : of_orphan(layer, true)) loss.journal(delta, kNever);
    losers_of(key_, ExtentBase(key_, {layer})).journal(delta, kNever);
  }
  unite_parts(delta);
}

uint64_t renewal_of_heads(const KeyRows& key) {
  uint64_t latest = 0;
  for (const Row string = key.replica().dated() ? key.stored(string_row()) : Row();
       const Live& l : string.live)
    latest = std::max(latest, l.renewed_ms);
  return latest;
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
    for (const ExtentLoss& loss : losses.at(number_in_field(conflict, 1))) {
      if (name_of(loss.record()) != record_row(conflict)) continue;
      if (!write.delta) write.delta.emplace(key.begin_delta(dot)).contexts.push_back(key.clock());
      loss.remove(write.update());
      ++write.count;
    }
  }
  if (!write.delta) return;
  // A restore that changes extents directly has rewritten the end of the string already.
  const bool only_drops = std::ranges::all_of(write.update().parts, [](const Part& part) {
    return part.name.tag != RowTag::extent || part.live.empty() || slot_in(part.name.id) > kLastSlot;
  });
  for (const Live* head : leading_heads(key.string())) {
    keep_losers_lost(key, *head, write.update());
    const ExtentBase string = ExtentString(key, *head).base();
    const ExtentLoss surplus = only_drops ? surplus_of(string) : ExtentLoss();
    if (surplus.is_empty() || std::ranges::count(conflicts, name_of(surplus.record()), record_row) == 0)
      continue;
    cut_last_extent(string, write.update());
    if (string.is_cut()) confirm_length(key, string, write.update());
  }
  unite_parts(write.update());
}

}  // namespace atolldb::crdt
