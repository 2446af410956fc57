#include "tools/atoll/transfer/cluster/plan.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/deltas/extent_items.h"
#include "crdt/types/streams/stream_items.h"

namespace atolldb::tools::backup {
namespace {

using Kind = crdt::Piece::Kind;

uint64_t chained_hash(uint64_t before, uint64_t number, BytesView bytes) {
  Bytes head;
  append_big_endian(head, before + number);
  return crdt::hash_of(head, bytes).low;
}

// A string's hash is a sum over its length and its extents without their trailing zeros. This seed keeps the
// two apart.
constexpr uint64_t kSeedOfLength = uint64_t{1} << 62;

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

uint64_t hash_of_plain_string(BytesView value) {
  return chained_hash(kSeedOfLength, value.size(), {}) + hash_of_bytes(0, value);
}

bool is_top_of_lane(const crdt::Piece& piece, const crdt::PieceItem& item) {
  if (piece.kind != Kind::stream || item.values.empty()) return false;
  const auto decoded = crdt::streams::decode_item(item.name, item.values.front().value);
  return decoded && std::holds_alternative<crdt::streams::Top>(*decoded);
}

}  // namespace

// A restored stream may keep the top of a lane for as long as the entries of other lanes.
uint64_t hash_of_value(const crdt::Piece& piece, const crdt::PieceItem& item, size_t index, uint64_t before) {
  const crdt::PieceExpiry expiry =
      is_top_of_lane(piece, item) ? crdt::PieceExpiry() : expiry_of(piece, item, index);
  return chained_hash(chained_hash(before, expiry.key_ms, {}), expiry.field_ms,
                      item.values.empty() ? BytesView() : item.values[index].value);
}

// The order of the siblings decides which of them is read after the winning value has expired.
uint64_t Plan::hash_of_string(const crdt::Piece& piece, const crdt::PieceItem& item) {
  uint64_t sum = 0;
  for (size_t i = 0; i < item.values.size(); ++i) {
    const uint64_t end_ms = expiry_of(piece, item, i).end_ms();
    if (end_ms <= now_ms_) continue;
    if (piece.kind == Kind::string || crdt::is_length_item(item)) ++index_;
    sum += (chained_hash(chained_hash(0, index_, {}), end_ms, {}) | 1) *
           (piece.kind == Kind::extents ? hash_of_extent(item) : hash_of_plain_string(item.values[i].value));
  }
  return sum;
}

// A list that was built again has other positions, and must not get its items a second time.
uint64_t Plan::hash_of_item(const crdt::Piece& piece, const crdt::PieceItem& item) {
  uint64_t hash = piece.kind == Kind::list ? chained_hash(kSeedOfLength, index_++, {})
                                           : chained_hash(0, static_cast<uint8_t>(piece.kind), item.name);
  for (size_t i = 0; i < item.value_count(); ++i)
    if (expiry_of(piece, item, i).end_ms() > now_ms_) hash = hash_of_value(piece, item, i, hash);
  return hash;
}

// The hashes of items are summed, so the hash of a key does not depend on how it was cut into pieces, nor on
// which of its values were hidden before others expired.
std::optional<Plan::Content> Plan::sum_up(const Line& line) {
  const crdt::Piece& piece = line.piece;
  if (!current_ && line.is_restorable()) {
    index_ = 0;
    current_ = Content{.expires = piece.until_ms != 0, .state = State::expired};
  }
  if (current_ && (line.is_restorable() || is_hidden_sibling(piece))) {
    Content& content = *current_;
    for (const crdt::PieceItem& item : piece.items) {
      if (has_expired(piece, item, now_ms_)) continue;
      if (line.is_restorable()) content.state = State::missing;
      content.has_counter |= !item.context.empty();
      content.hash += piece.is_string() ? hash_of_string(piece, item) : hash_of_item(piece, item);
    }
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
