#pragma once
// Parses the JSON of one line. The parser is strict about meaning: an unknown or repeated name is a mistake,
// because ignoring it would silently drop a TTL or a value.

#include <cstdint>
#include <string_view>

#include "tools/atoll/transfer/files/line.h"

namespace atolldb::tools::backup {

// The beginning of a backup's line that is long enough for parse_head().
inline constexpr size_t kHeadBytesMax = 2 * kKeyBytesMax + 4096;

// `text` is one JSON object, which may span several lines of a file; `number` is the first of those lines.
// Errc::invalid: the message says what was found and what was expected, and names neither file nor line.
Result<Line> parse_line(std::string_view text, uint64_t number = 0);

// Parses only the hash, key, database, `deleted` and `patch` with which a backup's line begins. The rest of
// the line may be missing.
Result<Line> parse_head(std::string_view text);

}  // namespace atolldb::tools::backup
