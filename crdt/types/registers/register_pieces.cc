#include "crdt/types/registers/register_pieces.h"

#include <algorithm>
#include <utility>

#include "crdt/deltas/context_codec.h"
#include "crdt/encoding/sizes.h"
#include "crdt/types/registers/folded_totals.h"

namespace atolldb::crdt {

namespace {

// Two regions that restore a key at the same time write the same value under the same timestamp.
bool is_repeated(const std::vector<PieceValue>& before, const Live& l) {
  for (auto at = before.rbegin(); at != before.rend() && at->stamp == l.hlc.value; ++at)
    if (at->value == l.value) return true;
  return false;
}

// All regions together may leave more siblings in a register than one region may write.
void hide_beyond_limits(ItemContent& content) {
  std::vector<PieceValue>& values = content.item.values;
  size_t kept = 1, bytes = values.front().value.size();
  for (; kept < values.size() && kept <= kSiblingsMax; ++kept) {
    bytes += values[kept].value.size();
    if (bytes > kSiblingsBytesMax) break;
  }
  std::move(values.begin() + static_cast<ptrdiff_t>(kept), values.end(), std::back_inserter(content.hidden));
  values.resize(kept);
}

bool has_write(const std::vector<Live>& live, const Live& write) {
  return std::ranges::any_of(
      live, [&](const Live& l) { return !l.is_total() && l.hlc == write.hlc && l.value == write.value; });
}

// A remainder is older than the whole sum, which another region may write at the same time together with
// baselines. Nothing: the value is no sum, or its next sibling leaves no room.
std::optional<Hlc> stamp_of_remainder(const WantedItem& wanted) {
  const Hlc stamp{wanted.values.front().hlc.value - 1};
  const bool has_room = wanted.values.size() == 1 || wanted.values[1].hlc < stamp;
  return has_room && !wanted.totals.dots.empty() ? std::optional(stamp) : std::nullopt;
}

enum class Beneath : uint8_t { written, not_needed, there_already, impossible };

Beneath place_beneath(const Row& held, const Live& value, const NamedContext& totals) {
  Register after;
  after.count(value, std::nullopt);
  for (const Live& l : held.live)
    if (l.is_total())
      after.count(l, later(baseline_of(held.baselines, l.dot.actor), named_baseline(l, totals)));
  const Register before = register_of(held);
  const bool is_intact = before.siblings == 0 && after.exact_sum() == before.added();
  if (is_intact || !after.base()) return Beneath::not_needed;
  return after.totals == 0 || (after.is_sum() && after.value()) ? Beneath::written : Beneath::impossible;
}

// Returns whether a number that includes the saved increments is read after the first value has expired.
bool has_later_sum(const WantedItem& wanted) {
  const auto end_of = [](const Live& l) { return std::min(l.until_ms, l.field_until_ms); };
  return wanted.siblings_have_totals && std::ranges::any_of(wanted.values, [&](const Live& l) {
           return end_of(l) > end_of(wanted.values.front()) && Decimal::parse(l.value);
         });
}

// Without a trusted context, the evidence is that the increments already yield as many values as were saved.
bool counts_saved_increments(const Row& held, const DotSet& clock, const WantedItem& wanted) {
  if (!wanted.may_go_beneath) return register_values(Row(held), {}).values.size() >= wanted.values.size();
  const Overlap overlap = overlap_of(held, wanted.totals, clock);
  return overlap.kind != Overlap::Kind::measured || !overlap.sum.is_zero();
}

// Rule 4. Baselines must not split the totals beneath a floor. Such totals stay as they are, and the value
// becomes the remainder: the part of the saved sum that no longer counts.
Beneath go_beneath_increments(const Row& held, const DotSet& clock, WantedItem& wanted) {
  Live& sum = wanted.values.front();
  if (check_folded_totals(held, wanted.totals, clock)) return place_beneath(held, sum, wanted.totals);
  const Overlap overlap = overlap_of(held, wanted.totals, clock);
  const std::optional<Decimal> saved = Decimal::parse(sum.value);
  if (!saved || overlap.kind == Overlap::Kind::everything) return Beneath::not_needed;
  if (overlap.kind == Overlap::Kind::unknown) return Beneath::impossible;
  const std::optional<Hlc> stamp = stamp_of_remainder(wanted);
  Live remainder = sum;
  remainder.value = (*saved - overlap.sum).text();
  remainder.hlc = stamp.value_or(sum.hlc);
  const Live* winner = register_of(held).winner;
  if (winner != nullptr && winner->hlc == stamp && winner->value == remainder.value)
    return Beneath::there_already;
  const Beneath placed = place_beneath(held, remainder, {});
  if (placed != Beneath::written) return placed;
  if (!stamp || (has_later_sum(wanted) && !overlap.sum.is_zero())) return Beneath::impossible;
  sum = std::move(remainder);
  wanted.totals = {};
  return placed;
}

MissingValues values_from(size_t first, const Row& held, const WantedItem& wanted) {
  MissingValues out;
  for (size_t i = first; i < wanted.values.size(); ++i)
    if (!has_write(held.live, wanted.values[i]) && out.count++ == 0) out.first = i;
  return out;
}

}  // namespace

Status check_register(const PieceItem& item) {
  if (item.values.empty()) return {Errc::invalid, "a string or field needs a value"};
  size_t bytes = 0;
  for (const PieceValue& value : item.values) {
    if (Status checked = check_value(value.value); !checked) return checked;
    bytes += value.value.size();
  }
  if (item.values.size() <= 1 + kSiblingsMax && bytes <= kSiblingsBytesMax) return ok();
  return {Errc::too_large, "found " + std::to_string(item.values.size()) + " siblings with " +
                               std::to_string(bytes) + " bytes together, expected at most " +
                               std::to_string(1 + kSiblingsMax) + " with " +
                               std::to_string(kSiblingsBytesMax)};
}

ItemContent register_content(Row&& row, KeyView key, bool has_own_times) {
  const Register shown = register_of(row);
  const bool is_sum = shown.is_sum();
  const Bytes sum = is_sum ? shown.exact_sum().text() : added_to(shown).value_or(Bytes());
  ItemContent out{.item = {.name = std::move(row.subject)}};
  NamedContext totals;
  for (const Live& l : row.live)
    if (l.is_total()) totals.dots.push_back({l.dot, l.started, l.sum});
  if (row.live.size() > 1 + shown.totals) order_siblings(row);
  std::erase_if(row.live, [](const Live& l) { return l.is_total(); });
  std::vector<PieceValue>& values = out.item.values;
  for (Live& l : row.live) {
    if (is_repeated(values, l)) continue;
    const uint64_t until_ms = has_own_times && !values.empty() ? to_piece_time(l.until_ms) : 0;
    values.push_back({std::move(l.value), l.hlc.value, until_ms});
  }
  if (is_sum) {
    if (values.empty()) values.emplace_back();
    values.front() = {sum};
    out.item.context = encode_context(totals, key);
  } else if (shown.totals > 0) {
    out.hidden.push_back({sum});
  }
  hide_beyond_limits(out);
  return out;
}

MissingValues missing_values(const Row& held, const DotSet& clock, WantedItem& wanted) {
  const std::optional<Hlc> stamp = stamp_of_remainder(wanted);
  const auto is_remainder = [&](const Live& l) { return !l.is_total() && l.hlc == stamp; };
  const auto is_foreign = [&](const Live& l) {
    return !l.is_total() && !has_write(wanted.values, l) && !is_remainder(l);
  };
  if (std::ranges::any_of(held.live, is_foreign)) return {};
  // Only the sum itself brings baselines along.
  const auto without_totals = [&](const MissingValues& siblings) {
    wanted.totals = {};
    return siblings;
  };
  MissingValues out = values_from(0, held, wanted);
  if (out.count == 0) return out;
  // A saved value beside saved increments is the original, which the delete has spared. Sums behind that
  // value would count the increments twice.
  const auto is_saved = [&](const Live& l) { return !l.is_total() && has_write(wanted.values, l); };
  if (wanted.siblings_have_totals && std::ranges::any_of(held.live, is_saved) &&
      std::ranges::none_of(held.live, is_remainder) && counts_saved_increments(held, clock, wanted))
    return {};
  if (out.first > 0) return without_totals(out);
  out.replaces = stamp;
  // A remainder is computed again, because a concurrent delete may have removed further increments.
  if (const auto earlier = std::ranges::find_if(held.live, is_remainder); earlier != held.live.end())
    wanted.values.front().until_ms = earlier->until_ms;
  if (std::ranges::none_of(held.live, &Live::is_total)) return out;
  const Beneath placed =
      wanted.may_go_beneath ? go_beneath_increments(held, clock, wanted) : Beneath::not_needed;
  wanted.lacks_its_number = placed == Beneath::impossible;
  if (placed == Beneath::there_already) return without_totals(values_from(1, held, wanted));
  return placed == Beneath::written ? out : MissingValues();
}

void add_beside_siblings(const Row& held, WantedItem& wanted, const MissingValues& missing, Part& part) {
  part.live.push_back(std::move(wanted.values[missing.first]));
  for (const Live& l : held.live)
    if (!l.is_total() && l.hlc != missing.replaces) let_stand(part, l.dot);
}

}  // namespace atolldb::crdt
