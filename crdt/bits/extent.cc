#include "crdt/bits/extent.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <tuple>

#include "crdt/base/big_endian.h"

namespace atolldb::crdt {
namespace {

constexpr size_t kWordBytes = sizeof(uint64_t), kPlaneWords = kExtentBytes / kWordBytes, kWordsOfMask = 64;

uint64_t take_number(BytesView& bytes, size_t width) {
  const BytesView digits = bytes.substr(0, width);
  bytes.remove_prefix(digits.size());
  return read_big_endian(digits);
}

bool has_bit(const BitPlane& plane, size_t bit) { return (plane.bytes()[bit / 8] & 0x80 >> bit % 8) != 0; }

void count_flip(std::vector<BitPlane>& counts, size_t bit) {
  for (size_t digit = 0;; ++digit) {
    if (digit == counts.size()) counts.emplace_back();
    char& byte = counts[digit].data()[bit / 8];
    byte = static_cast<char>(byte ^ 0x80 >> bit % 8);
    if (has_bit(counts[digit], bit)) return;
  }
}

// Compares 64 counts at a time, from their highest digits down.
void raise_counts(std::vector<BitPlane>& counts, const std::vector<BitPlane>& other) {
  counts.resize(std::max(counts.size(), other.size()));
  for (size_t word = 0; word < kPlaneWords; ++word) {
    uint64_t higher = 0, lower = 0;
    for (size_t digit = counts.size(); digit-- > 0;) {
      uint64_t& own = counts[digit].words[word];
      const uint64_t theirs = digit < other.size() ? other[digit].words[word] : 0;
      higher |= own & ~theirs & ~lower;
      lower |= theirs & ~own & ~higher;
      own = (own & ~lower) | (theirs & lower);
    }
  }
}

}  // namespace

BitPlane BitPlane::of(BytesView bytes) {
  BitPlane plane;
  bytes.copy(plane.data(), kExtentBytes);
  return plane;
}

BitPlane BitPlane::without(BitPlane other) const {
  for (size_t word = 0; word < kPlaneWords; ++word) other.words[word] = words[word] & ~other.words[word];
  return other;
}

void BitPlane::visit_runs(const std::function<void(size_t, BytesView)>& visit) const {
  for (size_t word = 0; word < kPlaneWords; ++word) {
    if (words[word] == 0) continue;
    const size_t first = bytes().find_first_not_of('\0', word * kWordBytes);
    while (word < kPlaneWords && words[word] != 0) ++word;
    visit(first, bytes().substr(first, bytes().find_last_not_of('\0', word * kWordBytes - 1) + 1 - first));
  }
}

Bytes BitPlane::pack() const {
  std::array<uint64_t, kPlaneWords / kWordsOfMask> masks{};
  BitPlane kept;
  size_t count = 0;
  for (size_t word = 0; word < kPlaneWords; ++word) {
    if (words[word] == 0) continue;
    masks[word / kWordsOfMask] |= uint64_t{1} << word % kWordsOfMask;
    kept.words[count++] = words[word];
  }
  Bytes out;
  out.reserve(sizeof masks + count * kWordBytes);
  for (const uint64_t mask : masks) append_big_endian(out, mask);
  out.append(kept.data(), count * kWordBytes);
  return out;
}

BitPlane BitPlane::take(BytesView& bytes) {
  BitPlane plane;
  std::array<uint64_t, kPlaneWords / kWordsOfMask> masks{};
  for (uint64_t& mask : masks) mask = take_number(bytes, kWordBytes);
  for (size_t i = 0; i < masks.size(); ++i)
    for (uint64_t mask = masks[i]; mask != 0 && bytes.size() >= kWordBytes; mask &= mask - 1) {
      std::memcpy(&plane.words[i * kWordsOfMask + static_cast<size_t>(std::countr_zero(mask))], bytes.data(),
                  kWordBytes);
      bytes.remove_prefix(kWordBytes);
    }
  return plane;
}

bool Extent::Line::wins_over(const Line& other) const {
  return std::tuple(stamp != 0, other.region, stamp) > std::tuple(other.stamp != 0, region, other.stamp);
}

BitPlane Extent::bits() const {
  BitPlane all;
  for (const auto& [lane, counts] : lanes_)
    std::ranges::transform(all.words, counts.front().words, all.words.begin(), std::bit_or());
  return all;
}

bool Extent::is_original() const {
  return line.stamp == 0 && std::ranges::all_of(lanes_, [](const auto& lane) {
           return lane.first == 0 && lane.second.size() == 1;
         });
}

void Extent::set_bit(size_t bit, bool value, uint64_t lane) {
  for (auto& [any_lane, counts] : lanes_) {
    if (!has_bit(counts.front(), bit)) continue;
    if (value) return;
    count_flip(counts, bit);
  }
  if (value) count_flip(lanes_[lane], bit);
}

void Extent::set_bits(BitPlane ones, uint64_t lane) {
  ones = ones.without(bits());
  if (ones.is_zero()) return;
  BitPlane& lowest = lanes_.try_emplace(lane, 1).first->second.front();
  std::ranges::transform(lowest.words, ones.words, lowest.words.begin(), std::bit_or());
}

void Extent::overwrite(const BitPlane& bytes, Line new_line) {
  line = new_line;
  lanes_.clear();
  if (!bytes.is_zero()) lanes_[0].push_back(bytes);
}

void Extent::join(const Extent& other) {
  end = std::max(end, other.end);
  until_ms = std::max(until_ms, other.until_ms);
  for (const auto& [lane, counts] : other.lanes_) raise_counts(lanes_[lane], counts);
}

Bytes Extent::encode() const {
  Bytes out;
  append_big_endian(out, line.stamp);
  append_big_endian(out, line.region, sizeof line.region);
  append_big_endian(out, end, sizeof(uint32_t));
  append_big_endian(out, until_ms);
  for (const auto& [lane, counts] : lanes_) {
    append_big_endian(out, lane);
    append_big_endian(out, counts.size(), 1);
    for (const BitPlane& digit : counts) out += digit.pack();
  }
  return out;
}

Extent Extent::decode(BytesView bytes) {
  Extent out;
  out.line.stamp = take_number(bytes, sizeof out.line.stamp);
  out.line.region = static_cast<uint16_t>(take_number(bytes, sizeof out.line.region));
  out.end = std::min(take_number(bytes, sizeof(uint32_t)), kBitmapBytesMax);
  out.until_ms = take_number(bytes, sizeof out.until_ms);
  while (!bytes.empty()) {
    const uint64_t lane = take_number(bytes, sizeof lane);
    for (uint64_t digits = take_number(bytes, 1); digits > 0 && !bytes.empty(); --digits)
      out.lanes_[lane].push_back(BitPlane::take(bytes));
  }
  return out;
}

}  // namespace atolldb::crdt
