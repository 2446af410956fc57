#include "region/core/replica/change_entries.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/encoding/fields.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/extent_string.h"
#include "crdt/replica/key_state.h"
#include "crdt/replica/list_versions.h"

namespace atolldb::region {

namespace {

// Returns whether the part changes a string or counter, clears a collection, or only removes or closes
// timers.
bool changes_whole_key(const crdt::Part& part) {
  if (crdt::is_item(part.name.tag) || part.name.tag == crdt::RowTag::journal) return false;
  return part.timers.empty() || part.closes_timer() ||
         !std::ranges::all_of(part.timers, &crdt::Timer::of_items) ||
         std::ranges::any_of(part.live, &crdt::Live::is_added);
}

// Returns the time from which the part can make other items appear or vanish. A timer that continues an
// earlier timer reaches the same items until one of the two passes. Any other timer may revive items at once.
uint64_t reaches_other_items_from(const crdt::Part& part, const std::vector<crdt::Timer>& held) {
  uint64_t from_ms = crdt::kNever;
  for (const crdt::Timer& timer : held)
    if (timer.scope && timer.scope->anchor_row == part.name) from_ms = std::min(from_ms, timer.until_ms);
  for (const crdt::Timer& added : part.timers) {
    if (std::ranges::find(held, added.since, &crdt::Timer::since) == held.end()) return 0;
    from_ms = std::min({from_ms, added.until_ms, crdt::kNever - 1});
    for (const crdt::Timer& timer : held)
      if (timer.until_ms >= added.since.wall_ms()) from_ms = std::min(from_ms, timer.until_ms);
  }
  return from_ms;
}

// Returns whether the part changes only extents, the head or the TTL of a string.
bool changes_string_in_place(const crdt::Part& part) {
  if (!part.key_fences.empty()) return false;
  if (part.name.tag != crdt::RowTag::string)
    return part.name.tag == crdt::RowTag::extent || part.name.tag == crdt::RowTag::journal ||
           (part.name.tag == crdt::RowTag::total && part.live.empty());
  if (part.context != crdt::Part::kNoContext) return false;
  if (std::ranges::any_of(part.live, &crdt::Live::is_head)) return true;
  return !part.timers.empty() && std::ranges::none_of(part.timers, &crdt::Timer::of_items) &&
         std::ranges::none_of(part.live, &crdt::Live::is_added);
}

// Returns whether the key shows the same layers with the new head, and whether its expired values stay
// expired.
bool continues_string(const crdt::KeyState& key, const crdt::Live& head) {
  const auto is_alike = [&head](const crdt::Live& l) { return crdt::layers_of(l) == crdt::layers_of(head); };
  const uint64_t since_ms = head.keeps_ttl() ? std::min(head.since_ms, head.renewed_ms) : head.renewed_ms;
  return std::ranges::all_of(key.string().live, is_alike) &&
         (!key.expired() || key.lifetimes().passed() <= since_ms);
}

// Returns whether the write may make bits appear or vanish that it does not write. An older reader has the
// string as one value until the string grows too long.
bool disturbs_other_bits(const crdt::ExtentString& string, const crdt::Patch& write) {
  const crdt::Overlay& overlay = string.overlay();
  if (write.first != write.from) return false;
  if (string.length() <= crdt::kValueBytesMax && write.to > 8 * crdt::kValueBytesMax) return true;
  if (write.kind == crdt::Patch::Kind::cut || overlay.has_unequal_rival(write)) return true;
  const auto meets_it = [&write](const crdt::Overlay::Run& run) { return run.end > write.from; };
  const auto is_before = [](crdt::Patch&&) { return false; };
  return write.is_append() && (std::ranges::any_of(overlay.runs(), meets_it) ||
                               !overlay.visit_ranges_between(write.from, write.to, is_before));
}

// A reader has a small string whole, and lacks the surplus that a longer string would show.
uint64_t string_whole_from_ms(const crdt::KeyState& key, const crdt::SectionView& section) {
  const auto string = crdt::ExtentString::shown_by(key);
  if (!string || string->length() <= crdt::kWholeStringBytesMax) return 0;
  // An update without a head drops or journals losses, which can let other writes count.
  const auto has_patch = [](const crdt::Part& part) { return crdt::is_patch_row(part.name); };
  if (section.parts.front().name != crdt::string_row() && std::ranges::any_of(section.parts, has_patch))
    return 0;
  uint64_t from_ms = key.deadline();
  for (const crdt::Part& part : section.parts) {
    if (part.name.tag == crdt::RowTag::extent && crdt::slot_in(part.name.id) < crdt::kFirstExtentSlot &&
        (string->base().is_cut() || string->has_surplus()))
      return 0;
    if (crdt::describes_layer(part.name) && !crdt::is_mark_row(part.name)) return 0;
    for (const crdt::Live& head : part.live) {
      if (crdt::is_patch_row(part.name) && disturbs_other_bits(*string, crdt::Patch::decode(part.name, head)))
        return 0;
      if (!head.is_head()) continue;
      const auto has_reach = [](const crdt::Part& other) {
        return other.name.tag == crdt::RowTag::extent && crdt::slot_in(other.name.id) == crdt::kReachSlot;
      };
      const bool overtakes_growth =
          crdt::reach_of(head) > string->length() && std::ranges::none_of(section.parts, has_reach);
      if (overtakes_growth || !continues_string(key, head)) return 0;
      from_ms = std::min(from_ms, head.until_ms);
    }
    // A timer that has begun after an expiry cannot bring the expired values back.
    for (const crdt::Timer& timer : part.timers) {
      if (key.expired() &&
          !(timer.scope && timer.scope->renews && key.lifetimes().passed() <= timer.since.wall_ms()))
        return 0;
      from_ms = std::min({from_ms, timer.until_ms, crdt::kNever - 1});
    }
  }
  return from_ms;
}

uint64_t whole_from_ms(const crdt::Replica& data, const crdt::SectionView& section, uint64_t now_ms) {
  const auto is_record = [](const crdt::Part& part) { return part.name.tag == crdt::RowTag::journal; };
  if (std::ranges::all_of(section.parts, changes_string_in_place) &&
      !std::ranges::all_of(section.parts, is_record)) {
    const crdt::ReadTime::Rewound at_entry(data.read_time(), std::max(now_ms, data.time()));
    return string_whole_from_ms({data, section.key, crdt::KeyState::to_read}, section);
  }
  if (std::ranges::any_of(section.parts, changes_whole_key) && !canary("feed_clear_as_items")) return 0;
  if (crdt::may_switch_versions(data, section)) return 0;
  if (canary("feed_extension_as_items")) return crdt::kNever;
  const auto has_timer = [](const crdt::Part& part) { return !part.timers.empty(); };
  if (!data.dated()) return std::ranges::any_of(section.parts, has_timer) ? 0 : crdt::kNever;
  const crdt::ReadTime::Rewound now(data.read_time(), std::max(now_ms, data.time()));
  const crdt::KeyState key(data, section.key, crdt::KeyState::to_read);
  if (key.type() == crdt::Type::none && key.has_item_rows()) return 0;
  uint64_t from_ms = key.deadline();
  for (const crdt::Part& part : section.parts)
    from_ms = std::min(from_ms, reaches_other_items_from(part, key.lifetimes().timers()));
  return from_ms;
}

}  // namespace

void append_packed(Bytes& out, const crdt::RowName& row) {
  out.push_back(static_cast<char>(row.tag));
  out.append(row.id.data(), row.id.size());
}

crdt::RowName unpack_row(BytesView bytes) {
  crdt::RowName row{.tag = static_cast<crdt::RowTag>(bytes.front())};
  bytes.copy(row.id.data(), row.id.size(), 1);
  return row;
}

std::vector<crdt::RowName> KeyOfChange::rows() const {
  std::vector<crdt::RowName> out;
  for (BytesView rest = packed_rows; rest.size() >= kPackedRowBytes; rest.remove_prefix(kPackedRowBytes))
    out.push_back(unpack_row(rest));
  return out;
}

void append_entry_head(Bytes& block, const Dot& dot, bool names_actor, size_t keys) {
  crdt::FieldsOut out(block);
  if (names_actor) out(dot.actor);
  out(dot.counter, keys);
}

void append_fold(Bytes& block, const crdt::Fold& fold) {
  crdt::FieldsOut(block, crdt::DotForm::packed)(fold.floors, fold.issued);
}

void append_whole_key(Bytes& block, KeyView key) { crdt::FieldsOut{block}(key, uint64_t{0}); }

void append_section(Bytes& block, const crdt::Replica& data, const crdt::SectionView& section,
                    uint64_t now_ms) {
  const bool is_change = !crdt::only_tidies_layers(section.parts);
  const uint64_t from_ms = is_change ? whole_from_ms(data, section, now_ms) : crdt::kNever;
  if (from_ms == 0) return append_whole_key(block, section.key);
  crdt::FieldsOut{block}(section.key, from_ms);
  const auto is_item = [is_change](const crdt::Part& part) {
    return is_change && crdt::is_item(part.name.tag) && !crdt::is_mark_row(part.name);
  };
  const auto items = static_cast<size_t>(std::ranges::count_if(section.parts, is_item));
  crdt::Writer(block).bin_header(items * kPackedRowBytes);
  for (const crdt::Part& part : section.parts)
    if (is_item(part))
      append_packed(block,
                    part.name.tag == crdt::RowTag::extent ? crdt::without_layer(part.name) : part.name);
}

const ChangeEntry* ChangeEntries::next() {
  if (reader_.at_end()) return nullptr;
  crdt::FieldsIn in(reader_, 0);
  if (reader_.is_array()) in(entry_.dot.actor);
  entry_.dot.counter = reader_.uint(kDotCounterMax);
  entry_.keys.assign(reader_.uint(reader_.rest().size()), {});
  for (KeyOfChange& changed : entry_.keys) {
    in(changed.key, changed.whole_from_ms);
    if (changed.whole_from_ms != 0) in(changed.packed_rows);
  }
  entry_.fold.reset();
  if (entry_.keys.empty()) {
    crdt::Fold& fold = entry_.fold.emplace();
    in(fold.floors, fold.issued);
  }
  return reader_.ok() ? &entry_ : nullptr;
}

}  // namespace atolldb::region
