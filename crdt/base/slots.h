#pragma once
// Hash tags and slots, exactly as Redis Cluster defines them.

#include <array>
#include <cstdint>

#include "crdt/base/bytes.h"

namespace atolldb {

inline constexpr uint32_t kSlots = 16'384;

// Returns the text between the key's first "{" and the next "}". If there is no such text, the whole key is
// its own tag.
constexpr BytesView tag_of(BytesView key) {
  const size_t open = key.find('{');
  if (open == BytesView::npos) return key;
  const size_t close = key.find('}', open + 1);
  return close == BytesView::npos || close == open + 1 ? key : key.substr(open + 1, close - open - 1);
}

// The CRC-16/XMODEM of each byte.
inline constexpr std::array<uint16_t, 256> kCrc16OfByte = [] {
  std::array<uint16_t, 256> table{};
  for (uint32_t byte = 0; byte < table.size(); ++byte) {
    uint32_t crc = byte << 8;
    for (int bit = 0; bit < 8; ++bit) crc = (crc << 1) ^ ((crc & 0x8000) != 0 ? 0x1021 : 0);
    table[byte] = static_cast<uint16_t>(crc);
  }
  return table;
}();

constexpr uint32_t slot_of(BytesView key) {
  uint16_t crc = 0;
  for (const char byte : tag_of(key))
    crc = static_cast<uint16_t>(crc << 8) ^ kCrc16OfByte[(crc >> 8) ^ static_cast<uint8_t>(byte)];
  return crc % kSlots;
}

}  // namespace atolldb
