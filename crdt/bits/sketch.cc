#include "crdt/bits/sketch.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <numbers>

#include "crdt/base/big_endian.h"
#include "crdt/base/causes.h"

namespace atolldb::crdt {

namespace hll {
namespace {

constexpr size_t kRegisters = Sketch::kRegisters, kIndexBits = 14, kRankBits = 6;
constexpr unsigned kRankMask = 63, kRankMax = 64 - kIndexBits + 1;
// This header says that the sketch is dense, and that its cached count is outdated.
constexpr BytesView kHeader("HYLL\0\0\0\0\0\0\0\0\0\0\0\x80", 16);
constexpr size_t kEncodingAt = 4, kDenseBytes = kHeader.size() + kRegisters * kRankBits / 8;
constexpr size_t kSparseBytesMax = 3'000, kSparseRankMax = 32, kRunMax = 4, kShortGapMax = 64;
constexpr unsigned kRunBit = 0x80, kLongGapBit = 0x40;

bool is_dense(BytesView value) { return value[kEncodingAt] == 0; }

bool has_header(BytesView value) {
  return value.size() >= kHeader.size() && value.starts_with("HYLL") &&
         (is_dense(value) ? value.size() == kDenseBytes : value[kEncodingAt] == 1);
}

// Visits the runs of equal ranks above zero. Returns whether the sparse sketch has each register exactly
// once.
template <typename Visit>
bool walk_runs(BytesView value, const Visit& visit) {
  size_t index = 0;
  for (size_t at = kHeader.size(); at < value.size() && index <= kRegisters; ++at) {
    const auto code = static_cast<uint8_t>(value[at]);
    size_t length = code % kShortGapMax + 1;
    if ((code & kRunBit) != 0) {
      length = code % kRunMax + 1;
      visit(index, length, static_cast<uint8_t>(code / kRunMax % kSparseRankMax + 1));
    } else if ((code & kLongGapBit) != 0) {
      if (++at == value.size()) return false;
      length = (length - 1) * 256 + static_cast<uint8_t>(value[at]) + 1;
    }
    index += length;
  }
  return index == kRegisters;
}

// A dense sketch packs four registers into three bytes, beginning with the lowest bits.
uint32_t read_quad(const char* sketch, size_t index) {
  const auto* at = reinterpret_cast<const uint8_t*>(sketch) + kHeader.size() + index / 4 * 3;
  return uint32_t{at[0]} | uint32_t{at[1]} << 8 | uint32_t{at[2]} << 16;
}

bool raise_dense(char* sketch, size_t index, unsigned rank) {
  const size_t shift = index % 4 * kRankBits;
  uint32_t quad = read_quad(sketch, index);
  if ((quad >> shift & kRankMask) >= rank) return false;
  quad = (quad & ~(kRankMask << shift)) | rank << shift;
  std::memcpy(sketch + kHeader.size() + index / 4 * 3, &quad, 3);
  return true;
}

// This is Appleby's MurmurHash64A, with the seed that the format prescribes.
uint64_t hash_element(BytesView rest) {
  static_assert(std::endian::native == std::endian::little);
  constexpr uint64_t kFactor = 0xc6a4a7935bd1e995, kSeed = 0xadc83b19;
  const auto fold = [](uint64_t bits) { return bits ^ bits >> 47; };
  uint64_t hash = kSeed ^ rest.size() * kFactor;
  while (!rest.empty()) {
    uint64_t word = 0;
    const size_t taken = rest.copy(reinterpret_cast<char*>(&word), sizeof word);
    hash = (hash ^ (taken == sizeof word ? fold(word * kFactor) * kFactor : word)) * kFactor;
    rest.remove_prefix(taken);
  }
  return fold(fold(hash) * kFactor);
}

// Ertl's two series correct the estimate for the share `x` of empty registers, and of unsaturated registers.
// Both converge to the last digit within kTerms terms.
constexpr int kTerms = 64;

double sigma(double x) {
  double sum = x;
  for (int k = 0; k < kTerms; ++k) {
    x *= x;
    sum += std::ldexp(x, k);
  }
  return sum;
}

double tau(double x) {
  double sum = 1 - x;
  for (int k = 1; k <= kTerms; ++k) {
    x = std::sqrt(x);
    sum -= std::ldexp((1 - x) * (1 - x), -k);
  }
  return sum / 3;
}

}  // namespace
}  // namespace hll

bool is_sketch(BytesView value) {
  return hll::has_header(value) &&
         (hll::is_dense(value) || hll::walk_runs(value, [](size_t, size_t, uint8_t) {}));
}

Status check_sketch(BytesView value) {
  if (is_sketch(value)) return ok();
  if (hll::has_header(value)) return {cause::kInvalidObject, "INVALIDOBJ Corrupted HLL object detected"};
  return {Errc::wrong_type, "Key is not a valid HyperLogLog string value."};
}

void Sketch::append_mark(Bytes& marks, BytesView element) {
  const uint64_t hash = hll::hash_element(element);
  const auto zeros = static_cast<unsigned>(std::countr_zero(hash >> hll::kIndexBits));
  append_big_endian(marks, hash % kRegisters << 8 | std::min(zeros + 1, hll::kRankMax), kMarkBytes);
}

bool Sketch::add_marks(Bytes& value, BytesView marks) {
  const auto raises_any = [&](const auto& raise) {
    bool has_raised = false;
    for (; marks.size() >= kMarkBytes; marks.remove_prefix(kMarkBytes)) {
      const uint64_t mark = read_big_endian(marks.substr(0, kMarkBytes));
      has_raised |= raise((mark >> 8) % kRegisters, static_cast<uint8_t>(mark & hll::kRankMask));
    }
    return has_raised;
  };
  if (hll::is_dense(value)) {
    if (!raises_any([&](size_t index, uint8_t rank) { return hll::raise_dense(value.data(), index, rank); }))
      return false;
    value.replace(0, hll::kHeader.size(), hll::kHeader);
    return true;
  }
  Sketch sketch;
  sketch.merge(value);
  const bool has_changed = raises_any([&](size_t index, uint8_t rank) {
    if (sketch.ranks_[index] >= rank) return false;
    sketch.ranks_[index] = rank;
    return true;
  });
  if (has_changed) value = sketch.encode();
  return has_changed;
}

void Sketch::merge(BytesView value) {
  uint8_t* const ranks = ranks_.data();
  if (!hll::is_dense(value)) {
    hll::walk_runs(value, [ranks](size_t first, size_t length, uint8_t rank) {
      for (size_t i = first; i < first + length; ++i) ranks[i] = std::max(ranks[i], rank);
    });
    return;
  }
  is_dense_ = true;
  for (size_t first = 0; first < kRegisters; first += 4) {
    uint32_t quad = hll::read_quad(value.data(), first);
    for (size_t i = first; i < first + 4; ++i, quad >>= hll::kRankBits)
      ranks[i] = std::max(ranks[i], static_cast<uint8_t>(quad & hll::kRankMask));
  }
}

int64_t Sketch::estimate() const {
  uint32_t with_rank[hll::kRankMask + 1] = {};
  for (const uint8_t rank : ranks_) ++with_rank[rank];
  if (with_rank[0] == kRegisters) return 0;
  constexpr double kAll = kRegisters;
  double sum = kAll * hll::tau(1 - with_rank[hll::kRankMax] / kAll);
  for (size_t rank = hll::kRankMax - 1; rank > 0; --rank) sum = (sum + with_rank[rank]) / 2;
  sum += kAll * hll::sigma(with_rank[0] / kAll);
  constexpr double kScale = std::numbers::log2e / 2 * kAll * kAll;
  return sum > kScale / 0x1p63 ? std::llround(kScale / sum) : INT64_MAX;
}

// Returns false if the sketch needs the dense encoding.
bool Sketch::append_sparse(Bytes& out) const {
  const uint8_t* const ranks = ranks_.data();
  for (size_t first = 0, end = 0; first < kRegisters; first = end) {
    const size_t rank = ranks[first],
                 limit = rank == 0 ? kRegisters : std::min(first + hll::kRunMax, kRegisters);
    while (end < limit && ranks[end] == rank) ++end;
    const size_t more = end - first - 1;
    if (rank > 0)
      append_big_endian(out, hll::kRunBit | ((rank - 1) * hll::kRunMax + more), 1);
    else if (more < hll::kShortGapMax)
      append_big_endian(out, more, 1);
    else
      append_big_endian(out, hll::kLongGapBit << 8 | more, 2);
    if (rank > hll::kSparseRankMax || out.size() > hll::kSparseBytesMax) return false;
  }
  return true;
}

Bytes Sketch::encode() const {
  Bytes out(hll::kHeader);
  out[hll::kEncodingAt] = 1;
  if (!is_dense_ && append_sparse(out)) return out;
  out.assign(hll::kHeader).resize(hll::kDenseBytes);
  for (size_t i = 0; i < kRegisters; ++i) hll::raise_dense(out.data(), i, ranks_[i]);
  return out;
}

}  // namespace atolldb::crdt
