#pragma once
// Numbers in keys and tokens: big-endian, so that they are ordered as their bytes are.

#include <bit>
#include <cstdint>
#include <cstring>

#include "crdt/base/bytes.h"

namespace atolldb {

// Appends the lowest 1 to 8 bytes of `value`.
inline void append_big_endian(Bytes& out, uint64_t value, int bytes = 8) {
  const uint64_t swapped = std::byteswap(value);
  out.append(reinterpret_cast<const char*>(&swapped) + sizeof swapped - bytes, static_cast<size_t>(bytes));
}

// Reads a number of at most 8 bytes.
inline uint64_t read_big_endian(BytesView bytes) {
  uint64_t value = 0;
  if (bytes.size() == sizeof value) {
    std::memcpy(&value, bytes.data(), sizeof value);
    return std::byteswap(value);
  }
  for (const char byte : bytes) value = value << 8 | static_cast<unsigned char>(byte);
  return value;
}

}  // namespace atolldb
