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

// Table n holds the CRC-16/XMODEM of each byte followed by n zero bytes, so that one step can take four
// bytes.
inline constexpr auto kCrc16Tables = [] {
  std::array<std::array<uint16_t, 256>, 4> tables{};
  for (uint32_t byte = 0; byte < 256; ++byte) {
    uint32_t crc = byte << 8;
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit) crc = (crc << 1) ^ ((crc & 0x8000) != 0 ? 0x1021 : 0);
      table[byte] = static_cast<uint16_t>(crc);
    }
  }
  return tables;
}();

constexpr uint32_t slot_of(BytesView key) {
  const BytesView tag = tag_of(key);
  const char *at = tag.data(), *const end = at + tag.size();
  const auto look_up = [](size_t zeros, uint32_t crc_byte, char byte) -> uint32_t {
    return kCrc16Tables[zeros][static_cast<uint8_t>(crc_byte ^ static_cast<uint8_t>(byte))];
  };
  uint32_t crc = 0;  // Only the lower 16 bits count.
  for (; end - at >= 4; at += 4)
    crc = look_up(3, crc >> 8, at[0]) ^ look_up(2, crc, at[1]) ^ look_up(1, 0, at[2]) ^ look_up(0, 0, at[3]);
  for (; at != end; ++at) crc = (crc << 8) ^ look_up(0, crc >> 8, *at);
  return crc % kSlots;
}

}  // namespace atolldb
