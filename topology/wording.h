#pragma once
// Text formatting helpers for the messages of the daemon, the client library and the `atoll` command.

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

namespace atolldb {

// Returns "a, b, c". `text_of` is a function or a member that gives the text of an item.
template <typename Items, typename TextOf = std::identity>
std::string joined(const Items& items, TextOf text_of = {}, std::string_view separator = ", ") {
  std::string out;
  for (const auto& item : items) {
    if (!out.empty()) out += separator;
    out += std::invoke(text_of, item);
  }
  return out;
}

// Returns "1 key" or "2 keys".
inline std::string counted(uint64_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

// Returns "90 s", "30 min" or "2 h", rounded down to the largest unit of which there are at least two.
inline std::string rounded_duration(int64_t ms) {
  const int64_t seconds = ms / 1000;
  if (seconds < 120) return std::to_string(seconds) + " s";
  return seconds < 7200 ? std::to_string(seconds / 60) + " min" : std::to_string(seconds / 3600) + " h";
}

// Only ASCII letters change, whatever the locale is.
inline std::string lowercase(std::string_view text) {
  std::string out(text);
  for (char& c : out)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  return out;
}

}  // namespace atolldb
