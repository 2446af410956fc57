#include "tests/sim/feed_copy.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "crdt/replica/pieces.h"
#include "region/core/operations/piece_times.h"
#include "region/request/request_own_keys.h"

namespace atolldb::sim {

namespace {

CopiedKey dump_at(crdt::Replica& data, const Key& key, uint64_t time_ms) {
  data.set_time(time_ms);
  CopiedKey out;
  crdt::DumpedKey part;
  do {
    part = *crdt::dump_key(data, key, part.next);
    for (crdt::Piece& piece : part.pieces) region::to_real_times(data, piece);
    for (crdt::Piece& piece : part.pieces)
      if (piece.state == crdt::Piece::State::shown)
        out.apply({region::Change::Kind::items, std::move(piece)});
  } while (!part.next.empty());
  return out;
}

bool have_same_item(const CopiedKey& a, const CopiedKey& b, const crdt::RowId& id) {
  const auto in_a = a.items.find(id), in_b = b.items.find(id);
  if (in_a == a.items.end() || in_b == b.items.end()) return in_a == a.items.end() && in_b == b.items.end();
  return a.kind == b.kind && in_a->second == in_b->second;
}

std::string legible_start(BytesView bytes) {
  std::string out;
  for (const unsigned char c : bytes.substr(0, 48))
    out += std::isgraph(c) != 0 ? std::string(1, static_cast<char>(c)) : "\\" + std::to_string(c);
  return out;
}

std::string until_text(uint64_t until_ms) {
  return until_ms == 0 ? "" : " until " + std::to_string(until_ms);
}

}  // namespace

void CopiedKey::apply(const region::Change& change) {
  if (change.kind != region::Change::Kind::items || change.piece.kind != kind) items.clear();
  kind = change.piece.kind;
  until_ms = change.piece.until_ms;
  for (const crdt::RowId& id : change.removed) items.erase(id);
  for (const crdt::PieceItem& item : change.piece.items) items[region::row_id_of(kind, item.name)] = item;
  if (items.empty()) *this = {};
}

void CopiedKey::expire(uint64_t time_ms) {
  const auto has_expired = [time_ms](const auto& it) { return it.until_ms != 0 && it.until_ms <= time_ms; };
  std::erase_if(items, [&](const auto& item) { return has_expired(item.second); });
  for (auto& [id, item] : items) std::erase_if(item.values, has_expired);
  if (kind == crdt::Piece::Kind::string && has_expired(*this) && items.begin()->second.values.size() > 1) {
    std::vector<crdt::PieceValue>& siblings = items.begin()->second.values;
    siblings.erase(siblings.begin());
    until_ms = std::exchange(siblings.front().until_ms, 0);
  }
  if (items.empty() || has_expired(*this)) *this = {};
}

std::string describe(const CopiedKey& key) {
  if (key.items.empty()) return "nothing";
  std::string out = "type " + std::to_string(static_cast<int>(key.kind)) + until_text(key.until_ms);
  for (const auto& [id, item] : key.items) {
    if (out.size() > 1'000) return out + " and more, " + std::to_string(key.items.size()) + " in all";
    out += " [" + legible_start(item.name) + until_text(item.until_ms);
    for (const crdt::PieceValue& value : item.values)
      out += " = " + legible_start(value.value) + until_text(value.until_ms);
    out += item.context.empty() ? "]" : " of " + legible_start(item.context) + "]";
  }
  return out;
}

bool TrueKey::is_explained_by_expiry(const CopiedKey& copy) const {
  const auto in_any_view = [this](const auto& fits) {
    return fits(present) || std::ranges::any_of(aged, fits);
  };
  const auto is_explained = [&](const auto& item) {
    return in_any_view([&](const CopiedKey& view) { return have_same_item(copy, view, item.first); });
  };
  return in_any_view(
             [&](const CopiedKey& view) { return copy.items.empty() || view.until_ms == copy.until_ms; }) &&
         std::ranges::all_of(copy.items, is_explained) && std::ranges::all_of(present.items, is_explained);
}

TrueKeys read_true_keys(const crdt::Replica& data, uint64_t time_ms) {
  crdt::Replica view(data.partition(), data.placement(), data.rows());
  view.copy_for_reading(data);
  std::vector<Bytes> prefixes;
  data.rows().walk(crdt::partition_begin(data.partition()), crdt::partition_end(data.partition()),
                   [&](BytesView row_key, BytesView) {
                     const BytesView prefix = crdt::parse_row_key(row_key)->prefix;
                     if (prefixes.empty() || BytesView(prefixes.back()) != prefix)
                       prefixes.emplace_back(prefix);
                     return true;
                   });
  TrueKeys out;
  for (const Bytes& prefix : prefixes) {
    const std::optional<Key> key = crdt::find_key(data.rows(), prefix);
    if (!key || region::is_own(*key)) continue;
    TrueKey& truth = out[*key];
    truth.present = dump_at(view, *key, data.lead().to_data(time_ms));
    while (view.passed() > 0 && view.passed() <= view.time())
      truth.aged.emplace_back(dump_at(view, *key, view.passed() - 1)).expire(time_ms);
  }
  return out;
}

}  // namespace atolldb::sim
