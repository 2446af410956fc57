#pragma once
// Reads durations as people type them, for all commands and files (docs/reference/cli.md).

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace atolldb::topology {

// Returns the milliseconds of a text such as "90s", "1.5h", "14 days" or "1d12h". A month has 30 days, and a
// year 365. The units must descend. Returns nothing if the text could mean minutes as well as months.
std::optional<uint64_t> parse_duration(std::string_view text);

// Returns the duration as a number of units, or nothing if that number is not whole.
std::optional<uint64_t> parse_duration_in(uint64_t unit_us, std::string_view text);

// Works like parse_duration_in() for a key of a file whose name ends with its unit, such as idle_s.
std::optional<int64_t> duration_for_key(std::string_view key, std::string_view text);

// Returns a message such as `found "6M", expected ...` for a text that is no duration above zero.
std::string duration_refusal(std::string_view text);

}  // namespace atolldb::topology
