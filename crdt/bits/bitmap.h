#pragma once
// Treats a string as an array of bits, in which bit 0 is the highest bit of the first byte. The bits beyond
// the string's end read as zero.

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"

namespace atolldb::crdt {

// One access to an integer that consists of `width` bits.
struct BitField {
  // These numbers are sent over the network.
  enum class Action : uint8_t { get = 0, set = 1, add = 2 };
  enum class Overflow : uint8_t { wrap = 0, saturate = 1, fail = 2 };

  Action action = Action::get;
  Overflow overflow = Overflow::wrap;
  bool is_signed = false;
  uint8_t width = 1;
  uint32_t offset = 0;
  int64_t operand = 0;

  bool has_valid_width() const { return width >= 1 && width <= (is_signed ? 64 : 63); }
  size_t bytes_needed() const { return (size_t{offset} + width + 7) / 8; }
  int64_t read(BytesView bitmap) const;
  // Returns the field's value after the action, or nothing if the action fails by an overflow.
  std::optional<int64_t> next_value(int64_t before) const;
  // Requires: the bitmap has bytes_needed() bytes.
  void write(Bytes& bitmap, int64_t value) const;

  void append_to(Bytes& fields) const;
  static std::optional<std::vector<BitField>> decode_all(BytesView fields);
};

// Returns the offset and size of the bytes that GETRANGE selects. Negative indexes count from the string's
// end.
std::pair<size_t, size_t> byte_range(size_t length, int64_t first, int64_t last);

// These take the bits from `first` up to, but not including, `end`. Requires: the bitmap has these bits.
uint64_t count_ones(BytesView bitmap, uint64_t first, uint64_t end);
std::optional<uint64_t> find_bit(BytesView bitmap, bool wanted, uint64_t first, uint64_t end);

}  // namespace atolldb::crdt
