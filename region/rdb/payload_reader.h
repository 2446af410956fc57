#pragma once
// Reads a payload, which is a reply to DUMP: a type code, a value, a format version and a checksum.

#include <optional>

#include "region/rdb/entry.h"
#include "region/rdb/steps.h"

namespace atolldb::rdb {

// Reads the payload of an import's source, whatever its checksum is. If Atoll cannot hold the
// key, no piece is visited, and the reason is returned. `visit` may be empty.
Result<std::optional<Unfit>> read_dump(BytesView payload, const Entry& entry, const Limits& limits,
                                       const PieceVisitor& visit);

// Reads the payload of a client, and bounds what it may expand to. The pieces have no key, and include
// expired fields. They count only if `status` is still ok after the last step. `seed` must be unknown to the
// client. Errc::version: the checksum is wrong. Errc::corrupt, Errc::too_large, Errc::refused.
Steps read_untrusted(BytesView payload, uint64_t seed, const PieceVisitor& visit, Status& status);

}  // namespace atolldb::rdb
