#pragma once
// Times and durations as people write and read them.

#include <cstdint>
#include <optional>
#include <string>

#include "tools/atoll/base/clock.h"

namespace atolldb::tools {

// Returns a time such as "2026-11-21T10:50:23Z", or "-" for 0.
std::string time_of(uint64_t wall_ms);
// Returns a time with milliseconds, such as "2026-11-21T10:50:23.040Z".
std::string precise_time_of(uint64_t wall_ms);
// Parses every form in which Atoll prints a time: ISO 8601 with or without separators and seconds, with "UTC"
// as a zone, and Unix time in seconds or milliseconds. A date without a zone is ambiguous, and is refused.
std::optional<uint64_t> parse_time(const std::string& text);
// Also takes a duration, which means that long ago.
std::optional<uint64_t> parse_time_or_age(const std::string& text);

// Returns the milliseconds of topology::parse_duration(), or 0 for any other text.
uint64_t span_ms(const std::string& text);
// Returns a duration such as "30m", rounded down to the largest unit of which it has at least two.
std::string span_text(uint64_t ms);
// Works like span_text(), but returns a text such as "30 minutes".
std::string span_in_words(uint64_t ms);

}  // namespace atolldb::tools
