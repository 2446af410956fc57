#include "region/rdb/output.h"

#include <algorithm>

#include "crdt/base/big_endian.h"

namespace atolldb::rdb {

void append_little_endian(Bytes& out, uint64_t value, int bytes) {
  for (; bytes > 0; --bytes, value >>= 8) out += static_cast<char>(value);
}

void append_number(Bytes& out, uint64_t number) {
  if (number < 0x40) return append_big_endian(out, number, 1);
  if (number < 0x4000) return append_big_endian(out, 0x4000 | number, 2);
  out += number <= UINT32_MAX ? '\x80' : '\x81';
  append_big_endian(out, number, number <= UINT32_MAX ? 4 : 8);
}

void append_string(Bytes& out, BytesView text) {
  append_number(out, text.size());
  out += text;
}

void Listpack::add_integer(uint64_t twos_complement) {
  const size_t begin = bytes();
  const int width = twos_complement <= INT8_MAX ? 1 : twos_complement <= INT16_MAX ? 2 : 8;
  if (width > 1) elements_ += width == 2 ? '\xf1' : '\xf4';
  append_little_endian(elements_, twos_complement, width);
  end_element(begin);
}

void Listpack::add_text(BytesView text) {
  const size_t begin = bytes();
  if (text.size() < 0x40)
    append_big_endian(elements_, 0x80 | text.size(), 1);
  else if (text.size() < 0x1000)
    append_big_endian(elements_, 0xe000 | text.size(), 2);
  else
    append_little_endian(elements_, 0xf0 | text.size() << 8, 5);
  elements_ += text;
  end_element(begin);
}

void Listpack::add_all(const Listpack& other) {
  elements_ += other.elements_;
  count_ += other.count_;
}

// An element ends with its size in groups of seven bits.
void Listpack::end_element(size_t begin) {
  const uint64_t size = bytes() - begin,
                 decisive = size <= INT8_MAX || form_ == SizeForm::shortest ? size : size + 1;
  int shift = 0;
  while (decisive >> shift > INT8_MAX) shift += 7;
  elements_ += static_cast<char>(size >> shift);
  while ((shift -= 7) >= 0) elements_ += static_cast<char>(size >> shift | 0x80);
  ++count_;
}

void Listpack::append_to(Bytes& out) const {
  constexpr size_t kFrameBytes = 7;
  append_number(out, bytes() + kFrameBytes);
  append_little_endian(out, bytes() + kFrameBytes, 4);
  append_little_endian(out, std::min<uint64_t>(count_, UINT16_MAX), 2);
  out.append(elements_) += '\xff';
}

}  // namespace atolldb::rdb
