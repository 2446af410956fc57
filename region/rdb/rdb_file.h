#pragma once
// Walks through an RDB file of Redis or Valkey, in memory that does not depend on the file's size
// (docs/internals/import.md).

#include <cstdint>
#include <functional>

#include "region/rdb/entry.h"
#include "region/rdb/input.h"

namespace atolldb::rdb {

struct RdbVisitor {
  // Comes before each key. The walk steps over a key for which this returns false.
  std::function<bool(const Entry&)> wants;
  PieceVisitor piece;
  // Reports a wanted key that Atoll cannot hold, possibly after some of its pieces. For functions and other
  // content that is no key, the entry is nullptr.
  std::function<void(const Entry*, const Unfit&)> unfit;
};

struct RdbFacts {
  bool has_checksum = false;
  bool is_aof_base = false;      // Later writes are in other files of an append-only log.
  bool is_cluster_node = false;  // Only some formats say so.
  bool has_scripts = false;      // Only some snapshots of Redis 6 and older include cached scripts.
};

bool begins_as_rdb(BytesView head);
// If the bytes begin a file that people mistake for an RDB file, says what it is and what to do.
std::optional<std::string> mistaken_for_rdb(BytesView head);

// The checksum is known only at the end, so a caller must walk through the file once before it acts on keys.
// Errc::corrupt, Errc::version, Errc::invalid, and the errors of the input and the visitor.
Result<RdbFacts> walk_rdb(Input& in, const Limits& limits, const RdbVisitor& visitor);

}  // namespace atolldb::rdb
