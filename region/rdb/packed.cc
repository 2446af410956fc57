#include "region/rdb/packed.h"

#include <charconv>
#include <string>

namespace atolldb::rdb {
namespace {

constexpr uint8_t kPackedEnd = 0xff, kWideLength = 0xfe;
constexpr uint64_t kUncounted = 0xffff;

Bytes raw_element(Input& in, uint64_t size) {
  Bytes element;
  in.raw(size, element);
  return element;
}

Bytes integer_element(Input& in, int bytes) { return std::to_string(in.signed_little_endian(bytes)); }

Bytes unknown_element(Input& in) {
  in.fail({});
  return {};
}

uint64_t short_or_wide_length(Input& in, uint8_t first) {
  return first == kWideLength ? in.little_endian(4) : first;
}

Bytes ziplist_element(Input& in) {
  const uint8_t code = in.byte();
  if (code < 0x40) return raw_element(in, code);
  if (code < 0x80) return raw_element(in, (code & 0x3fU) << 8 | in.byte());
  if (code < 0xc0) return raw_element(in, in.big_endian(4));
  if (code > 0xf0 && code < 0xfe) return std::to_string(code - 0xf1);
  if (code == 0xfe) return integer_element(in, 1);
  if (code == 0xc0) return integer_element(in, 2);
  if (code == 0xf0) return integer_element(in, 3);
  if (code == 0xd0) return integer_element(in, 4);
  return code == 0xe0 ? integer_element(in, 8) : unknown_element(in);
}

Bytes listpack_element(Input& in, uint8_t code) {
  if (code < 0x80) return std::to_string(code);
  if (code < 0xc0) return raw_element(in, code & 0x3fU);
  if (code < 0xe0) {
    const int thirteen_bits = (code & 0x1f) << 8 | in.byte();
    return std::to_string(thirteen_bits < 4096 ? thirteen_bits : thirteen_bits - 8192);
  }
  if (code < 0xf0) return raw_element(in, (code & 0x0fU) << 8 | in.byte());
  if (code == 0xf0) return raw_element(in, in.little_endian(4));
  if (code <= 0xf3) return integer_element(in, code - 0xf1 + 2);
  return code == 0xf4 ? integer_element(in, 8) : unknown_element(in);
}

// Each entry ends with its own size, in groups of seven bits. Some sizes are written with a leading zero.
bool skip_entry_size(Input& in, uint64_t size) {
  uint64_t found = 0;
  for (int bytes = 0; bytes < 5 && found < size; ++bytes) found = found << 7 | (in.byte() & 0x7fU);
  return found == size;
}

}  // namespace

const char* name_of(Packing packing) {
  if (packing == Packing::intset) return "intset";
  if (packing == Packing::zipmap) return "zipmap";
  return packing == Packing::ziplist ? "ziplist" : "listpack";
}

Unpacker::Unpacker(Packing packing, BytesView bytes) : packing_(packing), in_(bytes) {
  if (packing == Packing::intset) {
    size_ = in_.little_endian(4);
    announced_ = in_.little_endian(4);
    expect(size_ == 2 || size_ == 4 || size_ == 8);
  } else if (packing == Packing::zipmap) {
    if (const uint64_t pairs = in_.byte(); pairs < kWideLength) announced_ = 2 * pairs;
  } else {
    expect(in_.little_endian(4) == bytes.size());
    if (packing == Packing::ziplist) in_.skip(4);  // the offset of the last entry
    if (const uint64_t count = in_.little_endian(2); count != kUncounted) announced_ = count;
  }
}

void Unpacker::expect(bool holds) {
  if (!holds) in_.fail({});
}

bool Unpacker::next(Bytes& element) {
  if (has_ended_ || !in_.is_ok()) return false;
  const bool is_intset = packing_ == Packing::intset;
  const uint8_t first = is_intset ? 0 : in_.byte();
  has_ended_ = is_intset ? in_.left() == 0 : first == kPackedEnd;
  if (has_ended_) return false;
  element = is_intset ? integer_element(in_, static_cast<int>(size_)) : element_after(first);
  ++count_;
  return in_.is_ok();
}

Bytes Unpacker::element_after(uint8_t first) {
  const uint64_t begin = in_.offset() - 1;
  Bytes element;
  if (packing_ == Packing::listpack) {
    element = listpack_element(in_, first);
    expect(skip_entry_size(in_, in_.offset() - begin));
  } else if (packing_ == Packing::ziplist) {
    // Each entry begins with the size of the entry before it.
    expect(short_or_wide_length(in_, first) == size_);
    element = ziplist_element(in_);
    size_ = in_.offset() - begin;
  } else {
    // A value of a zipmap is followed by unused bytes, whose number stands before it.
    const uint64_t size = short_or_wide_length(in_, first), unused = count_ % 2 == 1 ? in_.byte() : 0;
    element = raw_element(in_, size);
    in_.skip(unused);
  }
  return element;
}

bool Unpacker::is_whole() const {
  return has_ended_ && in_.is_ok() && in_.left() == 0 && announced_.value_or(count_) == count_;
}

std::optional<int64_t> integer_in(BytesView element) {
  int64_t number = 0;
  const auto [end, error] = std::from_chars(element.data(), element.data() + element.size(), number);
  return error == std::errc() && end == element.data() + element.size() ? std::optional(number)
                                                                        : std::nullopt;
}

}  // namespace atolldb::rdb
