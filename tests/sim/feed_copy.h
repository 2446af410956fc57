#pragma once
// Represents a feed reader's copy of a partition, and the content that the copy should have (feed_story.h).

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "crdt/replica/replica.h"
#include "region/services/feed/changes.h"

namespace atolldb::sim {

// A key without items is absent, and equals a default object.
struct CopiedKey {
  crdt::Piece::Kind kind = crdt::Piece::Kind::string;
  uint64_t until_ms = 0;
  std::map<crdt::RowId, crdt::PieceItem> items;

  void apply(const region::Change& change);
  void expire(uint64_t time_ms);
  friend bool operator==(const CopiedKey&, const CopiedKey&) = default;
};
std::string describe(const CopiedKey& key);

struct TrueKey {
  CopiedKey present;
  // A piece has one expiry time, but concurrent writes can give the parts of a key different ones. Such a key
  // changes without an update, and is reported when the coordinator's clock gets there. Until then, each item
  // may be as in one of these copies, which were read before those parts expired and have aged since.
  std::vector<CopiedKey> aged;

  bool is_explained_by_expiry(const CopiedKey& copy) const;
};
using TrueKeys = std::map<Key, TrueKey>;

// Reads all keys with the code of dumps, and leaves the replica's time alone.
TrueKeys read_true_keys(const crdt::Replica& data, uint64_t time_ms);

}  // namespace atolldb::sim
