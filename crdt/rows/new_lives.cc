#include "crdt/rows/new_lives.h"

#include <algorithm>

namespace atolldb::crdt {

std::shared_ptr<NewLife> NewLives::find(BytesView collection) const {
  const auto at = lives_.find(collection);
  return at == lives_.end() ? nullptr : at->second;
}

void NewLives::put(BytesView collection, std::shared_ptr<NewLife> life) {
  drop(collection);
  bytes_ += life->bytes();
  lives_.emplace(collection, std::move(life));
}

void NewLives::give_up(BytesView collection, uint64_t from_ms) {
  const auto tag = static_cast<RowTag>(collection.back());
  put(collection, std::make_shared<NewLife>(tag, from_ms, ItemWrites{.is_complete = false}, std::nullopt));
}

void NewLives::drop(BytesView collection) {
  const auto at = lives_.find(collection);
  if (at == lives_.end()) return;
  bytes_ -= at->second->bytes();
  lives_.erase(at);
}

bool NewLives::note_row(BytesView collection, const RowId& id, const Row& row) {
  const auto at = lives_.find(collection);
  if (at == lives_.end()) return false;
  NewLife& life = *at->second;
  bytes_ -= life.bytes();
  life.note_row(id, row);
  bytes_ += life.bytes();
  if (bytes_ <= kBytesMax) return true;
  give_up(collection, life.from_ms());
  return false;
}

void NewLives::note_timers(BytesView prefix, const Row& string) {
  for (const Collection& one : kCollections) {
    const Bytes collection = tag_begin(prefix, one.tag);
    const std::shared_ptr<NewLife> life = find(collection);
    if (life && std::ranges::find(string.timers, life->from_ms(), &Timer::until_ms) == string.timers.end())
      drop(collection);
  }
}

}  // namespace atolldb::crdt
