#pragma once
// Recognizes an LTRIM that clears its list, and so begins a replacement as DEL does (rule 68).

#include <cstdint>
#include <optional>

namespace atolldb::region {

// Returns whether the range of indexes is empty at every length of the list.
constexpr bool is_always_empty(std::optional<int64_t> first, std::optional<int64_t> last) {
  return first && last && *first > *last && (*first < 0) == (*last < 0);
}

}  // namespace atolldb::region
