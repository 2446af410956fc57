#include "crdt/bits/bitmap.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "crdt/base/big_endian.h"
#include "crdt/base/int128.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kBitFieldBytes = 16;

unsigned mask_of_bit(uint64_t at) { return 0x80U >> at % 8; }

bool bit_at(BytesView bitmap, uint64_t at) {
  return at / 8 < bitmap.size() && (static_cast<uint8_t>(bitmap[at / 8]) & mask_of_bit(at)) != 0;
}

bool begins_word(uint64_t at, uint64_t end) { return at % 8 == 0 && at + 64 <= end; }

uint64_t word_at(BytesView bitmap, uint64_t at) {
  uint64_t word = 0;
  std::memcpy(&word, bitmap.data() + at / 8, sizeof word);
  return word;
}

int64_t cut_to_width(const BitField& field, uint64_t bits) {
  const int unused = 64 - field.width;
  return field.is_signed ? static_cast<int64_t>(bits << unused) >> unused
                         : static_cast<int64_t>(bits << unused >> unused);
}

}  // namespace

int64_t BitField::read(BytesView bitmap) const {
  uint64_t bits = 0;
  for (uint64_t i = 0; i < width; ++i) bits = bits << 1 | (bit_at(bitmap, offset + i) ? 1 : 0);
  return cut_to_width(*this, bits);
}

// As in Redis, setting an unsigned field to a negative number overflows upwards.
std::optional<int64_t> BitField::next_value(int64_t before) const {
  if (action == Action::get) return before;
  const Int128 exact = action == Action::add ? Int128{before} + operand
                       : is_signed           ? Int128{operand}
                                             : Int128{static_cast<uint64_t>(operand)};
  const int64_t wrapped = cut_to_width(*this, static_cast<uint64_t>(exact));
  if (wrapped == exact || overflow == Overflow::wrap) return wrapped;
  if (overflow == Overflow::fail) return std::nullopt;
  const Int128 limit = Int128{1} << (is_signed ? width - 1 : width);
  return static_cast<int64_t>(std::clamp<Int128>(exact, is_signed ? -limit : 0, limit - 1));
}

void BitField::write(Bytes& bitmap, int64_t value) const {
  for (uint64_t at = uint64_t{offset} + width; at-- > offset; value >>= 1) {
    const unsigned others = static_cast<uint8_t>(bitmap[at / 8]) & ~mask_of_bit(at);
    bitmap[at / 8] = static_cast<char>((value & 1) != 0 ? others | mask_of_bit(at) : others);
  }
}

void BitField::append_to(Bytes& fields) const {
  fields += {static_cast<char>(action), static_cast<char>(overflow), static_cast<char>(is_signed),
             static_cast<char>(width)};
  append_big_endian(fields, offset, sizeof offset);
  append_big_endian(fields, static_cast<uint64_t>(operand));
}

std::optional<std::vector<BitField>> BitField::decode_all(BytesView fields) {
  if (fields.size() % kBitFieldBytes != 0) return std::nullopt;
  std::vector<BitField> out;
  for (; !fields.empty(); fields.remove_prefix(kBitFieldBytes)) {
    const BitField field{static_cast<Action>(fields[0]),
                         static_cast<Overflow>(fields[1]),
                         fields[2] != 0,
                         static_cast<uint8_t>(fields[3]),
                         static_cast<uint32_t>(read_big_endian(fields.substr(4, 4))),
                         static_cast<int64_t>(read_big_endian(fields.substr(8, 8)))};
    if (field.action > Action::add || field.overflow > Overflow::fail || !field.has_valid_width())
      return std::nullopt;
    out.push_back(field);
  }
  return out;
}

std::pair<size_t, size_t> byte_range(size_t length, int64_t first, int64_t last) {
  const auto size = static_cast<int64_t>(length);
  if (first < 0 && last < 0 && first > last) return {};
  if (first < 0) first = std::max<int64_t>(0, first + size);
  if (last < 0) last = std::max<int64_t>(0, last + size);
  last = std::min(last, size - 1);
  if (first > last) return {};
  return {static_cast<size_t>(first), static_cast<size_t>(last - first + 1)};
}

uint64_t count_ones(BytesView bitmap, uint64_t first, uint64_t end) {
  uint64_t ones = 0;
  for (uint64_t at = first; at < end; ++at) {
    for (; begins_word(at, end); at += 64) ones += static_cast<uint64_t>(std::popcount(word_at(bitmap, at)));
    if (at < end && bit_at(bitmap, at)) ++ones;
  }
  return ones;
}

std::optional<uint64_t> find_bit(BytesView bitmap, bool wanted, uint64_t first, uint64_t end) {
  for (uint64_t at = first; at < end; ++at) {
    while (begins_word(at, end) && word_at(bitmap, at) == (wanted ? 0 : UINT64_MAX)) at += 64;
    if (at < end && bit_at(bitmap, at) == wanted) return at;
  }
  return std::nullopt;
}

}  // namespace atolldb::crdt
