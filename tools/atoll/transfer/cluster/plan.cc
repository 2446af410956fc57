#include "tools/atoll/transfer/cluster/plan.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/deltas/extent_items.h"

namespace atolldb::tools::backup {
namespace {

using Kind = crdt::Piece::Kind;

uint64_t chained_hash(uint64_t before, uint64_t number, BytesView bytes) {
  Bytes head;
  append_big_endian(head, before + number);
  return crdt::hash_of(head, bytes).low;
}

// A string's hash is a sum over its length, its extents without their trailing zeros, and its siblings. These
// seeds keep the three apart.
constexpr uint64_t kSeedOfLength = uint64_t{1} << 62, kSeedOfSibling = uint64_t{1} << 63;

uint64_t hash_of_bytes(uint64_t offset, BytesView bytes) {
  uint64_t sum = 0;
  for (size_t at = 0; at < bytes.size(); at += crdt::kExtentBytes) {
    const BytesView extent = bytes.substr(at, crdt::kExtentBytes);
    if (const size_t last = extent.find_last_not_of('\0'); last != BytesView::npos)
      sum += chained_hash(0, offset + at, extent.substr(0, last + 1));
  }
  return sum;
}

uint64_t hash_of_extent(const crdt::PieceItem& item) {
  if (crdt::is_length_item(item)) return chained_hash(kSeedOfLength, crdt::length_in(item), {});
  return hash_of_bytes(crdt::offset_of_slot(crdt::slot_of_item(item)), crdt::plane_in(item).bytes());
}

uint64_t hash_of_string(BytesView value) {
  return chained_hash(kSeedOfLength, value.size(), {}) + hash_of_bytes(0, value);
}

}  // namespace

// Siblings are summed, because a restore may order the siblings of a counter differently.
uint64_t hash_of_item(const crdt::PieceItem& item, uint64_t of_name, uint64_t now_ms) {
  if (item.values.empty()) return of_name;
  const uint64_t of_winner = chained_hash(of_name, item.until_ms, item.values.front().value);
  uint64_t sum = of_winner;
  for (auto sibling = item.values.begin() + 1; sibling != item.values.end(); ++sibling)
    if (!is_past(sibling->until_ms, now_ms))
      sum += chained_hash(of_winner, sibling->until_ms, sibling->value);
  return sum;
}

std::optional<crdt::Piece> without_expired_winner(const crdt::Piece& piece, uint64_t now_ms) {
  if (piece.kind != Kind::string || !is_past(piece.until_ms, now_ms) || has_expired(piece, now_ms) ||
      !piece.items.front().context.empty())
    return std::nullopt;
  crdt::Piece rest = piece;
  std::vector<crdt::PieceValue>& values = rest.items.front().values;
  values.erase(values.begin());
  std::erase_if(values, [now_ms](const crdt::PieceValue& value) { return is_past(value.until_ms, now_ms); });
  rest.until_ms = std::exchange(values.front().until_ms, 0);
  return rest;
}

// The order of a string's siblings decides which of them is read after the winning value has expired.
void Plan::add_sibling(BytesView value, uint64_t until_ms) {
  if (is_past(until_ms, now_ms_)) return;
  current_->hash += chained_hash(chained_hash(kSeedOfSibling, index_++, {}), until_ms, value);
}

// The hashes of items are summed, so the hash of a collection does not depend on how it was cut into pieces.
void Plan::add_shown(const crdt::Piece& piece) {
  if (!current_) {
    index_ = 0;
    const Kind kind = piece.kind == Kind::extents ? Kind::string : piece.kind;
    current_ = Content{chained_hash(0, piece.until_ms << 8 | static_cast<uint8_t>(kind), {}), false,
                       piece.until_ms != 0, State::expired, kind == Kind::string};
  }
  if (!has_expired(piece, now_ms_)) current_->state = State::missing;
  for (const crdt::PieceItem& item : piece.items) {
    if (is_past(item.until_ms, now_ms_)) continue;
    current_->has_counter |= !item.context.empty();
    if (current_->is_string) {
      current_->hash +=
          piece.kind == Kind::extents ? hash_of_extent(item) : hash_of_string(item.values.front().value);
      for (size_t i = 1; i < item.values.size(); ++i)
        add_sibling(item.values[i].value, item.values[i].until_ms);
      continue;
    }
    // A list that was built again has other positions, and must not get its items a second time.
    const uint64_t of_name =
        piece.kind == Kind::list ? chained_hash(0, index_++, {}) : chained_hash(0, 0, item.name);
    current_->hash += hash_of_item(item, of_name, now_ms_);
  }
}

std::optional<Plan::Content> Plan::sum_up(const Line& line) {
  const crdt::Piece& piece = line.piece;
  if (line.is_shown()) {
    const std::optional<crdt::Piece> rest = without_expired_winner(piece, now_ms_);
    add_shown(rest ? *rest : piece);
  } else if (current_ && current_->is_string && is_hidden_sibling(piece)) {
    add_sibling(piece.items.front().values.front().value, piece.until_ms);
  }
  return line.more ? std::nullopt : std::exchange(current_, std::nullopt);
}

void Plan::add_of_backup(const Line& line) {
  const std::optional<Content> content = sum_up(line);
  if (!content) return;
  ++(content->state == State::expired ? counts_.expired : counts_.missing);
  backup_.add(line.piece.key, *content);
}

void Plan::finish_backup() {
  if (!std::exchange(is_sorted_, true)) backup_.sort();
}

Status Plan::add_of_cluster(const Line& line) {
  finish_backup();
  const std::optional<Content> content = sum_up(line);
  if (!content) return ok();
  const Key& key = line.piece.key;
  Content* const saved = backup_.find(key);
  if (saved == nullptr) {
    ++counts_.extra;
    return keeps_extra_keys_ ? extra_keys_.add_key(key) : ok();
  }
  --(saved->state == State::expired ? counts_.expired : counts_.missing);
  saved->state = saved->hash == content->hash ? State::equal : State::different;
  saved->has_counter |= content->has_counter;
  saved->expires = content->expires;
  ++(saved->state == State::equal ? counts_.equal : counts_.different);
  return ok();
}

bool Plan::must_send(KeyView key, bool replaces) {
  finish_backup();
  const Content* const saved = backup_.find(key);
  return saved == nullptr || saved->state != State::equal || (saved->has_counter && !replaces);
}

Plan::Found Plan::found(KeyView key) {
  finish_backup();
  const Content* const saved = backup_.find(key);
  if (saved == nullptr || saved->state == State::missing || saved->state == State::expired)
    return Found::nothing;
  return saved->expires ? Found::expiring_key : Found::key;
}

Status Plan::visit_extra_keys(const std::function<Status(KeyView)>& visit) {
  return extra_keys_.drain_keys(visit);
}

}  // namespace atolldb::tools::backup
