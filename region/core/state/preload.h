#pragma once
// A node has more partitions than the processor's cache can hold. Fetching an object's memory all at once
// takes little longer than a single cache miss.

#include <cstddef>

namespace atolldb::region {

// The address need not be valid.
[[gnu::always_inline]] inline void preload_bytes(const void* begin, size_t bytes) {
  constexpr size_t kCacheLineBytes = 64;
  if (begin == nullptr) return;
#pragma GCC unroll 32
  for (size_t at = 0; at < bytes; at += kCacheLineBytes) {
    __builtin_prefetch(static_cast<const char*>(begin) + at, 0, 2);
    asm volatile("");  // GCC removes the calls of a function that does nothing but prefetch.
  }
}

// Fetches the members of one object from `first` through `last`.
template <typename First, typename Last>
[[gnu::always_inline]] inline void preload_between(const First& first, const Last& last) {
  const void *begin = &first, *end = &last + 1;
  preload_bytes(begin, static_cast<size_t>(static_cast<const char*>(end) - static_cast<const char*>(begin)));
}

template <typename T>
[[gnu::always_inline]] inline void preload_object(const T& object) {
  preload_between(object, object);
}

}  // namespace atolldb::region
