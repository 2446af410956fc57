#pragma once
// Reads the value of one key, as an RDB file or a reply to DUMP holds it. The reader goes by type codes and
// not by format versions, so it reads a newer format as far as it knows the codes.

#include <cstdint>

#include "region/rdb/piece_builder.h"

namespace atolldb::rdb {

// Valkey's own format shares the type codes up to 21 with Redis, and gives later codes other meanings.
enum class Dialect : uint8_t { redis, valkey };

bool is_known_type(uint8_t type, Dialect dialect);
// Requires: is_known_type().
Steps read_value(Input& in, uint8_t type, Dialect dialect, PieceBuilder& builder);

// In Redis' format, this code begins data that modules have attached to a key.
inline constexpr uint8_t kKeyMetadataCode = 243;

}  // namespace atolldb::rdb
