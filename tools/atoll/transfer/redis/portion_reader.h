#pragma once
// Reads one key whose DUMP would exceed the server's ReplyLimits. The reader fetches the key in portions with
// GETRANGE, LRANGE or a SCAN command, and joins them into what DUMP would have returned. Unlike a DUMP, the
// result shows no single state of a key that changes meanwhile. A follower gets a notice of that change.

#include <cstdint>

#include "tools/atoll/transfer/redis/server.h"

namespace atolldb::tools::migration {

// `bytes` is the memory that the key takes at the server. The result is empty if the key does not exist.
// Errc::refused says why portions do not help: the user lacks a command, the type has no such commands, or
// one item may be too large by itself.
Result<Bytes> read_in_portions(Server& server, uint64_t database, BytesView name, uint64_t bytes);

}  // namespace atolldb::tools::migration
