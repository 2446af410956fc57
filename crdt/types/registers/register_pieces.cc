#include "crdt/types/registers/register_pieces.h"

#include <algorithm>
#include <utility>

#include "crdt/deltas/context_codec.h"
#include "crdt/encoding/sizes.h"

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

// Rule 4.
bool goes_beneath_increments(const Row& held, const WantedItem& wanted) {
  if (!wanted.may_go_beneath) return false;
  Register after;
  after.count(wanted.values.front(), std::nullopt);
  for (const Live& l : held.live)
    if (l.is_total())
      after.count(l, later(baseline_of(held.baselines, l.dot.actor), named_baseline(l, wanted.totals)));
  const Register before = register_of(held);
  const bool is_intact = before.siblings == 0 && after.exact_sum() == before.added();
  return after.is_sum() && !is_intact && after.value().has_value();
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
  std::erase_if(row.live, [](const Live& l) { return l.is_total(); });
  std::ranges::sort(row.live, std::greater(), [](const Live& l) { return std::pair(l.hlc, l.dot); });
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

MissingValues missing_values(const Row& held, const WantedItem& wanted) {
  const auto is_foreign = [&](const Live& l) { return !l.is_total() && !has_write(wanted.values, l); };
  if (std::ranges::any_of(held.live, is_foreign)) return {};
  MissingValues out;
  for (size_t i = 0; i < wanted.values.size(); ++i)
    if (!has_write(held.live, wanted.values[i]) && out.count++ == 0) out.first = i;
  const bool meets_increments =
      out.count > 0 && out.first == 0 && std::ranges::any_of(held.live, &Live::is_total);
  return meets_increments && !goes_beneath_increments(held, wanted) ? MissingValues() : out;
}

void add_beside_siblings(const Row& held, Live&& value, Part& part) {
  part.live.push_back(std::move(value));
  for (const Live& l : held.live)
    if (!l.is_total()) let_stand(part, l.dot);
}

}  // namespace atolldb::crdt
