#pragma once
// A key of Redis, and the reasons why Atoll may be unable to hold it.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "crdt/base/result.h"
#include "crdt/deltas/piece.h"
#include "crdt/encoding/sizes.h"

namespace atolldb::rdb {

struct Entry {
  uint64_t database = 0;
  Bytes name;
  uint64_t until_ms = 0;  // 0: The key has no TTL.

  bool has_expired(uint64_t now_ms) const { return until_ms != 0 && until_ms <= now_ms; }
  // Returns the key in Atoll, or nothing if no client of Atoll can use such a key.
  std::optional<Key> key() const;
  // Names the key in a message.
  std::string text() const;
};

enum class Obstacle : uint8_t {
  stream,
  array,
  module_type,
  unknown_type,
  database,
  long_key,
  reserved_key,
  long_name,
  large_value,
  late_expiry,
  moving_slot,
  // The following are no keys.
  functions,
  module_data,
};

// Describes all content that has the obstacle, such as "values of modules".
std::string heading_of(Obstacle obstacle);

struct Unfit {
  Obstacle obstacle = Obstacle::unknown_type;
  std::string detail;  // such as a size, or the name of a module
};

// Returns what keeps Atoll from holding the key, whatever its value is.
std::optional<Unfit> unfit_of(const Entry& entry);

struct Limits {
  uint64_t now_ms = 0;  // Hash fields that have expired by then are left out.
  size_t value_bytes_max = crdt::kValueBytesMax;
  // A packed string is held in memory whole. Redis packs a few kilobytes, unless its settings are extreme.
  size_t packed_bytes_max = 256U << 20;
};

// `more` says that further pieces of the key follow. The items of a list come in their order, without names.
using PieceVisitor = std::function<Status(crdt::Piece&& piece, bool more)>;

}  // namespace atolldb::rdb
