#include "tools/atoll/transfer/cluster/plan.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"

namespace atolldb::tools::backup {
namespace {

uint64_t chained_hash(uint64_t before, uint64_t number, BytesView bytes) {
  Bytes head;
  append_big_endian(head, before + number);
  return crdt::hash_of(head, bytes).low;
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

// The hashes of items are summed, so the hash of a collection does not depend on how it was cut into pieces.
std::optional<Plan::Content> Plan::sum_up(const Line& line) {
  const crdt::Piece& piece = line.piece;
  if (line.is_shown()) {
    if (!current_) list_index_ = 0;
    if (!current_)
      current_ = Content{chained_hash(0, piece.until_ms << 8 | static_cast<uint8_t>(piece.kind), {}), false,
                         piece.until_ms != 0, State::expired, piece.kind == crdt::Piece::Kind::extents};
    if (!has_expired(piece, now_ms_)) current_->state = State::missing;
    for (const crdt::PieceItem& item : piece.items) {
      if (is_past(item.until_ms, now_ms_)) continue;
      // A list that was built again has other positions, and must not get its items a second time.
      const uint64_t of_name = piece.kind == crdt::Piece::Kind::list ? chained_hash(0, list_index_++, {})
                                                                     : chained_hash(0, 0, item.name);
      current_->hash += hash_of_item(item, of_name, now_ms_);
      current_->has_counter |= !item.context.empty();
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

bool Plan::has_saved_extents(KeyView key) {
  finish_backup();
  const Content* const saved = backup_.find(key);
  return saved != nullptr && saved->has_extents;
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
