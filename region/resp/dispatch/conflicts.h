#pragma once
// ATOLL.CONFLICTS: what concurrent writes left behind, for Redis clients.

#include <optional>
#include <span>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

Task<> conflicts(Conversation& conversation, const Node& node);

// Returns whether these words of a flush command are valid, and end with the option JOURNAL.
bool is_flush_with_journals(std::span<const Bytes> words);
// Drops the journal records of all keys of a database, or of all databases. Returns false after replying with
// an error. Requires: the flush has deleted the keys.
Task<bool> drop_flushed_journals(Conversation& c, std::optional<uint8_t> database);

}  // namespace atolldb::resp
