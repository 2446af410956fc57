#pragma once
// Builds an update that only clears a key's collections. The product's deletes remove its string, too.

#include "crdt/replica/key_state.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

// Returns Errc::wrong_type if the key has a string or counter.
inline Result<Mutation> clear_collections(Replica& replica, KeyView key, const Dot& dot) {
  if (Status checked = check_key(key); !checked) return checked.error();
  KeyState state(replica, key, KeyState::to_write);
  if (state.has_value()) return wrong_type();
  if (state.type() == Type::none) return Mutation{};
  Delta delta = state.begin_delta(dot);
  delta.contexts.push_back(replica.clock());
  state.clear_items(dot, delta);
  sort_parts(delta.parts);
  uint64_t items = 0;
  for (const Collection& collection : kCollections) items += state.count_items(collection.tag);
  replica.remember(std::move(state));
  return Mutation{std::move(delta), static_cast<int64_t>(items), {}};
}

}  // namespace atolldb::crdt
