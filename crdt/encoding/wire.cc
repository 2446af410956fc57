#include "crdt/encoding/wire.h"

#include <bit>
#include <cstring>
#include <msgpack/pack.hpp>

namespace atolldb::crdt {

namespace {

// msgpack-c accepts any object with a write() method as its output.
struct Sink {
  Bytes& out;
  void write(const char* data, size_t size) {
    if (size > 2)
      out.append(data, size);
    else  // Most headers are too short to be worth a call of memcpy.
      for (size_t i = 0; i < size; ++i) out.push_back(data[i]);
  }
};

class Packer : Sink, public msgpack::packer<Sink> {
 public:
  explicit Packer(Bytes& appended_to) : Sink{appended_to}, packer(static_cast<Sink&>(*this)) {}
};

uint32_t checked(size_t size) {
  ensure(size <= UINT32_MAX, "MessagePack bytes, texts and arrays have sizes below 2^32");
  return static_cast<uint32_t>(size);
}

}  // namespace

[[gnu::flatten]] void Writer::wide_uint(uint64_t value) { Packer(out_).pack_uint64(value); }

void Writer::integer(int64_t value) { Packer(out_).pack_int64(value); }

void Writer::int128(Int128 value) {
  if (value >= INT64_MIN && value <= INT64_MAX) return integer(static_cast<int64_t>(value));
  const auto bits = static_cast<Uint128>(value);
  char bytes[16];
  for (int i = 0; i < 16; ++i) bytes[i] = static_cast<char>(bits >> (8 * (15 - i)));
  bin({bytes, sizeof bytes});
}

void Writer::bin_header(size_t size) { Packer(out_).pack_bin(checked(size)); }

[[gnu::flatten]] void Writer::bin(BytesView bytes) {
  bin_header(bytes.size());
  out_.append(bytes);
}

void Writer::str(std::string_view text) {
  Packer(out_).pack_str(checked(text.size()));
  out_.append(text);
}

void Writer::wide_array(size_t count) { Packer(out_).pack_array(checked(count)); }

void Reader::fail(const char* why) {
  if (why_ != nullptr) return;
  why_ = why;
  failed_at_ = offset();
  at_ = end_;  // This makes the inline fast paths fail too.
}

Error Reader::error(std::string_view what) const {
  const bool left_over = why_ == nullptr;
  return {Errc::corrupt, std::string(what) + ": " + (left_over ? "bytes are left over" : why_) + " at byte " +
                             std::to_string(left_over ? offset() : failed_at_)};
}

bool Reader::take(uint8_t& byte) {
  if (!ok()) return false;
  if (at_ == end_) {
    fail("the bytes end too early");
    return false;
  }
  byte = byte_at(at_++);
  return true;
}

uint64_t Reader::big_endian(int width) {
  if (end_ - at_ < width) {
    fail("the bytes end too early");
    return 0;
  }
  uint64_t value = 0;
  if (end_ - at_ >= 8)  // This is one load, and the shift below drops the surplus bytes.
    std::memcpy(&value, at_, sizeof value);
  else
    std::memcpy(&value, at_, static_cast<size_t>(width));
  at_ += width;
  return std::byteswap(value) >> (64 - 8 * width);
}

// Reads a number of `width` bytes. Fails if it is below `least`, because a shorter encoding then exists.
uint64_t Reader::length(int width, uint64_t least) {
  const uint64_t value = big_endian(width);
  if (ok() && value < least) fail("not the shortest encoding");
  return ok() ? value : 0;
}

// Timestamps, log positions and counters take this path, so the calls are inlined for each width.
[[gnu::flatten]] uint64_t Reader::wide_uint() {
  uint8_t head = 0;
  if (!take(head)) return 0;
  switch (head) {
    case 0xcc:
      return length(1, 0x80);
    case 0xcd:
      return length(2, 0x100);
    case 0xce:
      return length(4, 0x10000);
    case 0xcf:
      return length(8, 0x100000000);
    default:
      fail("expected an unsigned integer");
      return 0;
  }
}

[[gnu::flatten]] uint64_t Reader::uint(uint64_t max) {
  const uint64_t value = uint();
  if (value <= max) return value;
  fail("a number is over its limit");
  return 0;
}

int64_t Reader::integer() {
  if (at_ == end_ || byte_at(at_) < 0xd0) {
    const uint64_t value = uint();
    if (value <= static_cast<uint64_t>(INT64_MAX)) return static_cast<int64_t>(value);
    fail("expected a signed 64-bit integer");
    return 0;
  }
  const uint8_t head = byte_at(at_++);
  if (head >= 0xe0) return static_cast<int8_t>(head);
  if (head > 0xd3) {
    fail("expected an integer");
    return 0;
  }
  const int width = 1 << (head - 0xd0), unused_bits = 64 - 8 * width;
  const int64_t value = static_cast<int64_t>(big_endian(width) << unused_bits) >> unused_bits;
  // Each encoding is valid only for numbers that are too low for the next shorter encoding.
  const int64_t limit = width == 1 ? -32 : -(int64_t{1} << (4 * width - 1));
  if (ok() && value >= limit) fail("not the shortest encoding");
  return ok() ? value : 0;
}

Int128 Reader::int128() {
  if (!next_is(0xc4)) return integer();
  const BytesView bytes = bin();
  if (bytes.size() != 16) {
    fail("a 128-bit integer has 16 bytes");
    return 0;
  }
  Uint128 bits = 0;
  for (const char c : bytes) bits = bits << 8 | static_cast<uint8_t>(c);
  const auto value = static_cast<Int128>(bits);
  if (value < INT64_MIN || value > INT64_MAX) return value;
  fail("not the shortest encoding");
  return 0;
}

bool Reader::boolean() {
  uint8_t head = 0;
  if (!take(head)) return false;
  if (head != 0xc2 && head != 0xc3) fail("expected a boolean");
  return head == 0xc3;
}

void Reader::nil() {
  if (!try_nil()) fail(at_end() ? "the bytes end too early" : "expected nil");
}

BytesView Reader::sized(uint64_t size) {
  if (!ok()) return {};
  if (size > static_cast<uint64_t>(end_ - at_)) {
    fail("a length is larger than the bytes at hand");
    return {};
  }
  const BytesView out(at_, size);
  at_ += size;
  return out;
}

BytesView Reader::wide_bin() {
  uint8_t head = 0;
  if (!take(head)) return {};
  switch (head) {
    case 0xc4:
      return sized(length(1, 0));
    case 0xc5:
      return sized(length(2, 0x100));
    case 0xc6:
      return sized(length(4, 0x10000));
    default:
      fail("expected bytes");
      return {};
  }
}

[[gnu::flatten]] BytesView Reader::bin(size_t size_max) {
  const BytesView bytes = bin();
  if (bytes.size() <= size_max) return bytes;
  fail("bytes are longer than their limit");
  return {};
}

std::string_view Reader::str() {
  uint8_t head = 0;
  if (!take(head)) return {};
  if ((head & 0xe0) == 0xa0) return sized(head & 0x1f);
  switch (head) {
    case 0xd9:
      return sized(length(1, 32));
    case 0xda:
      return sized(length(2, 0x100));
    case 0xdb:
      return sized(length(4, 0x10000));
    default:
      fail("expected text");
      return {};
  }
}

size_t Reader::wide_array() {
  uint8_t head = 0;
  if (!take(head)) return 0;
  uint64_t count = 0;
  if ((head & 0xf0) == 0x90)
    count = head & 0x0f;
  else if (head == 0xdc)
    count = length(2, 16);
  else if (head == 0xdd)
    count = length(4, 0x10000);
  else
    fail("expected an array");
  if (ok() && count > static_cast<uint64_t>(end_ - at_)) fail("an array has more elements than bytes follow");
  return ok() ? count : 0;
}

[[gnu::flatten]] void Reader::array_of(size_t count) {
  if (array() != count) fail("an array has another number of elements than expected");
}

// Passes over one value's head and scalar bytes; `open` is how many values it contains.
bool Reader::skip_one(uint64_t& open) {
  uint8_t head = 0;
  open = 0;
  if (!take(head)) return false;
  if (head < 0x80 || head >= 0xe0 || head == 0xc0 || head == 0xc2 || head == 0xc3) return true;
  if (head < 0x90) return open = 2ull * (head & 0x0f), true;
  if (head < 0xa0) return open = head & 0x0f, true;
  if (head < 0xc0) return sized(head & 0x1f), ok();
  // Within a family of heads, each head has twice the width of the head before it.
  const auto width = [head](int first_of_family) { return 1 << (head - first_of_family); };
  if (head == 0xc1)
    fail("a byte that begins no value");
  else if (head <= 0xc6)  // bin
    sized(big_endian(width(0xc4)));
  else if (head <= 0xc9)  // ext, which has a type byte
    sized(big_endian(width(0xc7)) + 1);
  else if (head <= 0xd3)  // float, uint and int, whose two lowest bits give the width
    sized(uint64_t{1} << (head & 3));
  else if (head <= 0xd8)  // fixext, which has a type byte
    sized(static_cast<uint64_t>(width(0xd4)) + 1);
  else if (head <= 0xdb)  // str
    sized(big_endian(width(0xd9)));
  else if (head <= 0xdd)  // array
    open = big_endian(2 * width(0xdc));
  else  // map
    open = 2 * big_endian(2 * width(0xde));
  return ok();
}

[[gnu::flatten]] void Reader::skip() {
  uint64_t left[kDepthMax + 1];  // the number of values left to skip at each nesting level up to `depth`
  left[0] = 1;
  int depth = 0;
  while (depth >= 0) {
    if (left[depth] == 0) {
      --depth;
      continue;
    }
    --left[depth];
    uint64_t open = 0;
    if (!skip_one(open)) return;
    if (open == 0) continue;
    if (open > static_cast<uint64_t>(end_ - at_))
      return fail("a collection has more elements than bytes follow");
    if (depth == kDepthMax) return fail("values are nested too deeply");
    left[++depth] = open;
  }
}

BytesView Reader::value() {
  const char* from = at_;
  skip();
  return ok() ? BytesView(from, static_cast<size_t>(at_ - from)) : BytesView();
}

}  // namespace atolldb::crdt
