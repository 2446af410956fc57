#pragma once
// Reads the value of one key, as an RDB file or a reply to DUMP holds it. The reader goes by type codes and
// not by format versions, so it reads a newer format as far as it knows the codes.

#include <cstdint>
#include <optional>

#include "tools/atoll/import/rdb/piece_builder.h"

namespace atolldb::tools::migration {

// Valkey's own format shares the type codes up to 21 with Redis, and gives later codes other meanings.
enum class Dialect : uint8_t { redis, valkey };

bool is_known_type(uint8_t type, Dialect dialect);
// Requires: is_known_type().
void read_value(Input& in, uint8_t type, Dialect dialect, PieceBuilder& builder);

// In Redis' format, this code begins data that modules have attached to a key.
inline constexpr uint8_t kKeyMetadataCode = 243;

// Reads a reply to DUMP. If Atoll cannot hold the key, no piece is visited, and the reason is returned.
// `visit` may be empty.
Result<std::optional<Unfit>> read_dump(BytesView payload, const Entry& entry, const Limits& limits,
                                       const PieceVisitor& visit);

}  // namespace atolldb::tools::migration
