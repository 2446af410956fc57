#include "region/rdb/input.h"

#include <lzf.h>

#include <algorithm>
#include <array>
#include <utility>

namespace atolldb::rdb {
namespace {

constexpr size_t kWindowBytes = 256u << 10;
// The longest back-reference of LZF takes 3 bytes and yields 264. The shortest literal takes 2 and yields 1.
constexpr uint64_t kLzfGrowthMax = 88, kLzfShrinkageMax = 2;

// The first byte of a number or string.
constexpr uint8_t kFourteenBits = 0x40, kFourBytes = 0x80, kEightBytes = 0x81;
constexpr uint8_t kInteger8 = 0xc0, kInteger32 = 0xc2, kCompressed = 0xc3;

constexpr std::array<uint64_t, 256> make_crc_table() {
  constexpr uint64_t kReflectedJonesPolynomial = 0x95ac9329ac4bc9b5;
  std::array<uint64_t, 256> table{};
  for (uint64_t i = 0; i < table.size(); ++i) {
    table[i] = i;
    for (int bit = 0; bit < 8; ++bit) table[i] = table[i] >> 1 ^ (table[i] & 1) * kReflectedJonesPolynomial;
  }
  return table;
}

}  // namespace

uint64_t extend_crc64(uint64_t crc, BytesView bytes) {
  static constexpr std::array<uint64_t, 256> kTable = make_crc_table();
  for (const char next : bytes) crc = kTable[(crc ^ static_cast<uint8_t>(next)) & 0xff] ^ crc >> 8;
  return crc;
}

Steps extend_crc64_in_steps(uint64_t& crc, BytesView bytes) {
  while (!bytes.empty()) {
    const BytesView part = bytes.substr(0, kWindowBytes);
    bytes.remove_prefix(part.size());
    crc = extend_crc64(crc, part);
    co_yield part.size();
  }
}

void Input::fail(Error error) {
  if (!error_) error_ = std::move(error);
}

void Input::fail_as_damaged(const std::string& found) {
  fail({Errc::corrupt, "the data is damaged before byte " + std::to_string(offset()) + ": " + found});
}

void Input::refill() {
  crc_ = checksum();
  window_offset_ += std::exchange(used_, 0);
  const Status read = read_(window_offset_, std::min<uint64_t>(left(), kWindowBytes), buffer_);
  if (!read) fail(read.error());
  window_ = buffer_;
}

void Input::advance(uint64_t bytes, Bytes* out) {
  if (is_ok() && bytes > left())
    fail({Errc::corrupt, "the data is truncated or damaged: found its end at byte " + std::to_string(size_) +
                             ", expected " + std::to_string(bytes - left()) + " or more further bytes"});
  while (bytes > 0 && is_ok()) {
    if (used_ == window_.size()) refill();
    const BytesView part = window_.substr(used_, bytes);
    if (out != nullptr) out->append(part);
    used_ += part.size();
    bytes -= part.size();
  }
}

void Input::raw(uint64_t bytes, Bytes& out) {
  out.clear();
  advance(bytes, &out);
}

uint8_t Input::byte() {
  if (is_ok() && used_ < window_.size()) return static_cast<uint8_t>(window_[used_++]);
  Bytes one;
  advance(1, &one);
  return is_ok() ? static_cast<uint8_t>(one[0]) : 0;
}

uint64_t Input::little_endian(int bytes) {
  uint64_t value = 0;
  for (int i = 0; i < bytes; ++i) value |= uint64_t{byte()} << 8 * i;
  return value;
}

int64_t Input::signed_little_endian(int bytes) {
  const int unused_bits = 64 - 8 * bytes;
  return static_cast<int64_t>(little_endian(bytes) << unused_bits) >> unused_bits;
}

uint64_t Input::big_endian(int bytes) {
  uint64_t value = 0;
  for (int i = 0; i < bytes; ++i) value = value << 8 | byte();
  return value;
}

uint64_t Input::number() { return number_after(byte()); }

uint64_t Input::number_after(uint8_t first) {
  if (first < kFourteenBits) return first;
  if (first < kFourBytes) return (uint64_t{first} - kFourteenBits) << 8 | byte();
  if (first <= kEightBytes) return big_endian(first == kFourBytes ? 4 : 8);
  fail_as_damaged("found the code " + std::to_string(first) + ", expected a length");
  return 0;
}

uint64_t Input::string(Bytes& out, uint64_t bytes_max, LargeString* large) {
  out.clear();
  const uint8_t first = byte();
  if (first == kCompressed) return compressed_string(out, bytes_max, large);
  if (first >= kInteger8 && first <= kInteger32) {
    out = std::to_string(signed_little_endian(1 << (first - kInteger8)));
    return out.size();
  }
  const uint64_t size = number_after(first);
  if (size > bytes_max && large != nullptr)
    *large = {size, size, false};
  else
    advance(size, size <= bytes_max ? &out : nullptr);
  return size;
}

uint64_t Input::compressed_string(Bytes& out, uint64_t bytes_max, LargeString* large) {
  const uint64_t stored = number(), size = number();
  const bool is_possible = stored > 0 && stored / kLzfShrinkageMax <= size && size / kLzfGrowthMax <= stored;
  if (is_possible && size > bytes_max) {
    if (large != nullptr)
      *large = {size, stored, true};
    else
      skip(stored);
    return size;
  }
  if (is_possible) raw(stored, compressed_);
  if (is_possible && is_ok()) {
    out.resize(size);
    expanded_bytes_ += size;
    const auto room = static_cast<unsigned>(size);
    if (room > 0 &&
        lzf_decompress(compressed_.data(), static_cast<unsigned>(stored), out.data(), room) == room)
      return size;
  }
  fail_as_damaged("found a compressed string that does not expand to its " + std::to_string(size) + " bytes");
  out.clear();
  return 0;
}

// Appends one literal or back-reference of LZF. The library can only expand a whole string at once.
void Input::expand_next(Bytes& out) {
  const size_t control = byte();
  if (control < 32) return advance(control + 1, &out);
  size_t count = 2 + (control >> 5) + (control >> 5 == 7 ? byte() : 0);
  const size_t distance = 1 + ((control & 31) << 8 | byte());
  if (distance > out.size())
    return fail_as_damaged("found a compressed string that refers to bytes before its beginning");
  // The copied bytes repeat, so each round can copy all bytes of the earlier rounds.
  for (const size_t from = out.size() - distance; count > 0;) {
    const size_t copied = std::min(count, out.size() - from);
    out.append(out, from, copied);
    count -= copied;
  }
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): a coroutine outlives the arguments of its call.
Steps Input::large_string(LargeString large, std::function<void(uint64_t, BytesView)> visit) {
  constexpr size_t kPartBytes = 64U << 10, kLzfDistanceMax = 8U << 10;
  const uint64_t end = offset() + large.stored;
  Bytes recent;
  for (uint64_t done = 0; done < large.size && is_ok(); done += kPartBytes) {
    if (!large.is_compressed) raw(std::min<uint64_t>(kPartBytes, large.size - done), recent);
    while (large.is_compressed && is_ok() && offset() < end && recent.size() < kPartBytes + kLzfDistanceMax)
      expand_next(recent);
    if (offset() > end ||
        (offset() == end ? done + recent.size() != large.size : done + recent.size() >= large.size))
      fail_as_damaged("found a compressed string that does not expand to its " + std::to_string(large.size) +
                      " bytes");
    if (is_ok()) visit(done, BytesView(recent).substr(0, kPartBytes));
    recent.erase(0, kPartBytes);
    co_yield kPartBytes / sizeof(uint64_t);
  }
}

void Input::skip_string() {
  Bytes nothing;
  string(nothing, 0);
}

}  // namespace atolldb::rdb
