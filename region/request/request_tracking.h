#pragma once
// The values that a node exchanges with coordinators for client-side caching (rule 86 of
// docs/internals/replication.md). Each is encoded with encode_versioned(kTrackingVersion).

#include <cstdint>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/key.h"

namespace atolldb::region {

inline constexpr uint8_t kTrackingVersion = 1;
inline constexpr size_t kPolledKeysMax = 256, kPolledPrefixesMax = 32, kPolledPrefixBytesMax = 64;

// A position in a coordinator's log of invalidations. No log has the id 0.
struct TrackingCursor {
  uint64_t log = 0, position = 0;
  void fields(auto& io) { io(log, position); }
};

// The value of Op::track.
struct TrackingPoll {
  TrackingCursor cursor;
  std::vector<Key> keys;        // The sender registers for the next change of these keys.
  std::vector<Bytes> prefixes;  // The sender wants all changes of keys with these prefixes.
  void fields(auto& io) { io(cursor, keys, prefixes); }
};

struct ChangedKey {
  Key key;
  uint64_t writer = 0;  // If one request alone has made the update, its WriteMark has the same number.
  void fields(auto& io) { io(key, writer); }
};

// The reply to Op::track. The poll's keys are registered from `cursor` on.
struct TrackingNews {
  TrackingCursor cursor;
  std::vector<ChangedKey> changed;
  bool has_gap = false;         // Any key may have changed since the poll's cursor.
  bool lacks_expiries = false;  // Keys with the poll's prefixes may have expired without being listed.
  uint32_t next_expiry_ms = 0;  // No registered key expires within this time.
  void fields(auto& io) { io(cursor, changed, has_gap, lacks_expiries, next_expiry_ms); }
};

// A write's Response::token carries this value to the writer's node, if invalidations wait for that node.
// Ports that give tokens to their clients replace the value.
struct WriteMark {
  PartitionId partition{};
  TrackingCursor cursor;  // The node's invalidations end here.
  uint64_t writer = 0;
  void fields(auto& io) { io(partition, cursor, writer); }
};

}  // namespace atolldb::region
