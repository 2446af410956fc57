#pragma once
// A node has more partitions than the processor's cache can hold. Fetching an object's memory all at once
// takes little longer than a single cache miss.

#include <cstddef>

namespace atolldb::region {

// Fetches the members of one object from `first` through `last`.
template <typename First, typename Last>
[[gnu::always_inline]] inline void preload_between(const First& first, const Last& last) {
  constexpr size_t kCacheLineBytes = 64;
  const auto* const begin = static_cast<const char*>(static_cast<const void*>(&first));
  const auto bytes =
      static_cast<size_t>(static_cast<const char*>(static_cast<const void*>(&last + 1)) - begin);
#pragma GCC unroll 32
  for (size_t at = 0; at < bytes; at += kCacheLineBytes) __builtin_prefetch(begin + at, 0, 2);
}

template <typename T>
[[gnu::always_inline]] inline void preload_object(const T& object) {
  preload_between(object, object);
}

}  // namespace atolldb::region
