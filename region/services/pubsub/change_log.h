#pragma once
// The number of subscribers that each name has on this node, in the order in which the numbers last changed.
// Other nodes copy the table by asking for everything after the version that they have (rule 45 of
// docs/internals/replication.md).
//
// Invariants:
// - Every change raises the version by one. Each name has one entry, under the version of its last change.
// - A name without subscribers stays as a tombstone. Only the oldest tombstones are dropped, and floor() is
//   the version of the last one that was dropped.

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "region/services/pubsub/topics.h"

namespace atolldb::pubsub {

struct Interest {
  Kind kind = Kind::channel;
  BytesView name;
  uint32_t subscribers = 0;
  void fields(auto& io) { io(kind, name, subscribers); }
};

class ChangeLog {
 public:
  static constexpr uint64_t kUnchanged = 1;  // The version 0 means that a node has no copy.

  explicit ChangeLog(size_t tombstone_bytes_max) : tombstone_bytes_max_(tombstone_bytes_max) {}

  void set(Kind kind, BytesView name, uint32_t subscribers);
  uint64_t version() const { return version_; }
  uint64_t floor() const { return floor_; }

  struct Chunk {
    std::vector<Interest> interests;  // The names are valid until the next change.
    uint64_t to = 0;                  // The chunk has all entries up to this version.
  };
  // Returns the entries after the version `from`, until they have `bytes_max` together.
  Chunk after(uint64_t from, size_t bytes_max) const;

 private:
  void drop_oldest_tombstone();

  const size_t tombstone_bytes_max_;
  Topics<uint64_t> versions_;
  std::map<uint64_t, Interest> entries_;  // by version; the names are the keys of versions_
  std::set<uint64_t> tombstones_;         // their versions
  size_t tombstone_bytes_ = 0;
  uint64_t version_ = kUnchanged, floor_ = 0;
};

}  // namespace atolldb::pubsub
