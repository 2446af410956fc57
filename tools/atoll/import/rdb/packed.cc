#include "tools/atoll/import/rdb/packed.h"

#include <string>
#include <utility>

#include "tools/atoll/import/rdb/input.h"

namespace atolldb::tools::migration {
namespace {

using ElementVisitor = std::function<void(Bytes&&)>;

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

bool unpack_intset(Input& in, const ElementVisitor& visit) {
  const uint64_t width = in.little_endian(4), count = in.little_endian(4);
  if ((width != 2 && width != 4 && width != 8) || count * width != in.left()) return false;
  while (in.is_ok() && in.left() > 0) visit(integer_element(in, static_cast<int>(width)));
  return true;
}

// A value is followed by unused bytes, whose number stands before it.
bool unpack_zipmap(Input& in, const ElementVisitor& visit) {
  const uint8_t announced = in.byte();
  uint64_t count = 0;
  for (uint8_t first = in.byte(); first != kPackedEnd && in.is_ok(); first = in.byte(), ++count) {
    visit(raw_element(in, short_or_wide_length(in, first)));
    const uint64_t size = short_or_wide_length(in, in.byte()), unused = in.byte();
    visit(raw_element(in, size));
    in.skip(unused);
  }
  return announced >= kWideLength || announced == count;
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

// Each entry begins with the size of the entry before it.
bool unpack_ziplist(Input& in, const ElementVisitor& visit) {
  if (const uint64_t size = in.left(); in.little_endian(4) != size) return false;
  in.skip(4);  // the offset of the last entry
  const uint64_t announced = in.little_endian(2);
  uint64_t count = 0, previous_size = 0;
  for (uint8_t first = in.byte(); first != kPackedEnd && in.is_ok(); first = in.byte(), ++count) {
    const uint64_t begin = in.offset() - 1;
    if (short_or_wide_length(in, first) != previous_size) return false;
    visit(ziplist_element(in));
    previous_size = in.offset() - begin;
  }
  return announced == kUncounted || announced == count;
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

bool unpack_listpack(Input& in, const ElementVisitor& visit) {
  if (const uint64_t size = in.left(); in.little_endian(4) != size) return false;
  const uint64_t announced = in.little_endian(2);
  uint64_t count = 0;
  for (uint8_t code = in.byte(); code != kPackedEnd && in.is_ok(); code = in.byte(), ++count) {
    const uint64_t begin = in.offset() - 1;
    visit(listpack_element(in, code));
    if (!skip_entry_size(in, in.offset() - begin)) return false;
  }
  return announced == kUncounted || announced == count;
}

}  // namespace

const char* name_of(Packing packing) {
  if (packing == Packing::intset) return "intset";
  if (packing == Packing::zipmap) return "zipmap";
  return packing == Packing::ziplist ? "ziplist" : "listpack";
}

bool unpack(Packing packing, BytesView bytes, const std::function<void(Bytes&&)>& visit) {
  Input in(bytes);
  const ElementVisitor visit_whole = [&](Bytes&& element) {
    if (in.is_ok()) visit(std::move(element));
  };
  const auto read = packing == Packing::intset    ? unpack_intset
                    : packing == Packing::zipmap  ? unpack_zipmap
                    : packing == Packing::ziplist ? unpack_ziplist
                                                  : unpack_listpack;
  return read(in, visit_whole) && in.is_ok() && in.left() == 0;
}

}  // namespace atolldb::tools::migration
