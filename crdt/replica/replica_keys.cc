// The operations on a key as a whole, whatever its type.

#include <algorithm>

#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

Type Replica::type(KeyView key) {
  if (!check_key(key)) return Type::none;
  if (dated_) return KeyState(*this, key, KeyState::to_read).type();
  const KeyRows rows(*this, key);
  if (sweep_of(rows.prefix()) != nullptr) return KeyState(*this, key, KeyState::to_read).type();
  Type out = Type::none;
  bool undecided = false;  // there are more rows than were looked at
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowTag tag = name_in(row_key).tag;
    if (holds_live(bytes)) out = type_of(tag);
    undecided = out == Type::none && (is_item(tag) || tag == RowTag::journal);
    return out == Type::none && !undecided;
  };
  rows_.walk(rows.prefix(), key_end(rows.prefix()), std::cref(visit));
  if (!undecided) return out;
  for (const Collection& collection : kCollections)
    if (rows.has_items(collection.tag)) return collection.type;
  return Type::none;
}

// This serves a walk over all keys (SCAN, DBSIZE). One row decides the type of most keys. There may be many
// more expired keys than live ones, so an expired key costs little more than the step past it.
std::optional<Type> Replica::type_by(const RowKeyParts& row, BytesView bytes) {
  const RowTag tag = row.name.tag;
  if (tag == RowTag::header) return Type::none;
  if (tag == RowTag::journal) return std::nullopt;  // there may be any number of them
  const bool timed =
      tag != RowTag::string && BytesView(time_.prefix) == row.prefix && !time_.of_key.timers().empty();
  if (is_item(tag) && (timed || sweep_of(row.prefix) != nullptr)) return std::nullopt;
  if (!timed && !is_dated(bytes)) return holds_live(bytes) ? type_of(tag) : Type::none;
  if (const uint64_t until_ms = timed ? 0 : latest_deadline(bytes); until_ms != 0) {
    if (until_ms > time_.now_ms) return type_of(tag);
    time_.passed = std::max(time_.passed, until_ms);
    return Type::none;
  }
  Row decoded = decode_stored(row.name, bytes);
  if (tag == RowTag::string) enter_key(row.prefix, decoded);
  strip(row.prefix, row.name, decoded);
  return decoded.live.empty() ? Type::none : type_of(tag);
}

void Replica::remember(KeyState&& key) {
  if (key.altered()) return remembered_.reset();
  remembered_ = std::make_unique<Remembered>();
  remembered_->prefix = std::move(key.prefix_);
  remembered_->item_rows = key.has_item_rows();
  remembered_->rows.reserve(4 + key.totals_.size());
  for (HeldRow* held : {&key.header_, &key.string_})
    if (held->present) remembered_->rows.push_back(std::move(*held));
  std::move(key.totals_.begin(), key.totals_.end(), std::back_inserter(remembered_->rows));
}

Result<Mutation> Replica::del(KeyView key, const Dot& dot, Hlc) {
  if (Status checked = check_key(key); !checked) return checked.error();
  KeyState state(*this, key, KeyState::to_write);
  if (state.type() == Type::none) return Mutation{};
  Mutation out{state.remove_all(dot), 1, {}};
  remember(std::move(state));
  return out;
}

Result<Mutation> Replica::clear(KeyView key, const Dot& dot, Hlc) {
  if (Status checked = check_key(key); !checked) return checked.error();
  KeyState state(*this, key, KeyState::to_write);
  if (state.has_value()) return wrong_type();
  if (state.type() == Type::none) return Mutation{};
  Delta delta = state.begin_delta(dot);
  delta.contexts.push_back(clock_);
  state.clear_items(dot, delta);
  sort_parts(delta.parts);
  uint64_t items = 0;
  for (const Collection& collection : kCollections) items += state.count_items(collection.tag);
  remember(std::move(state));
  return Mutation{std::move(delta), static_cast<int64_t>(items), {}};
}

}  // namespace atolldb::crdt
