#include "crdt/encoding/back_references.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>

namespace atolldb::crdt {

namespace {
constexpr size_t kCodedRunMax = 128, kReferencedBytesMin = 4;

// Finds a place in the sample at which kReferencedBytesMin given bytes may stand.
class SamplePlaces {
 public:
  explicit SamplePlaces(BytesView sample) {
    for (size_t end = sample.size(); end >= kReferencedBytesMin; --end)
      places_[slot_of(&sample[end - kReferencedBytesMin])] = static_cast<uint8_t>(end - kReferencedBytesMin);
  }
  size_t find(const char* bytes) const { return places_[slot_of(bytes)]; }

 private:
  static constexpr unsigned kSlotBits = 10;
  static size_t slot_of(const char* bytes) {
    uint32_t word = 0;
    std::memcpy(&word, bytes, sizeof word);
    return word * 0x9e3779b1U >> (32 - kSlotBits);
  }
  std::array<uint8_t, size_t{1} << kSlotBits> places_{};
};

void append_literals(Bytes& out, BytesView literals) {
  for (size_t at = 0; at < literals.size(); at += kCodedRunMax) {
    const BytesView run = literals.substr(at, kCodedRunMax);
    out.push_back(static_cast<char>(run.size() - 1));
    out.append(run);
  }
}
}  // namespace

Bytes compress_like(BytesView sample, BytesView value) {
  sample = sample.substr(0, kSampleBytesMax);
  Bytes out;
  out.reserve(value.size() + value.size() / kCodedRunMax + 1);
  const SamplePlaces places(sample);
  size_t coded = 0;
  for (size_t at = 0; at + kReferencedBytesMin <= std::min(value.size(), kSampleBytesMax);) {
    const size_t offset = places.find(&value[at]);
    const BytesView ahead = value.substr(at, kCodedRunMax);
    const auto length =
        static_cast<size_t>(std::ranges::mismatch(ahead, sample.substr(offset)).in1 - ahead.begin());
    if (length < kReferencedBytesMin) {
      ++at;
      continue;
    }
    append_literals(out, value.substr(coded, at - coded));
    out.push_back(static_cast<char>(kCodedRunMax + length - 1));
    out.push_back(static_cast<char>(offset));
    coded = at += length;
  }
  append_literals(out, value.substr(coded));
  return out;
}

bool expand_like(BytesView sample, BytesView compressed, Bytes& value) {
  value.clear();
  while (compressed.size() >= 2) {
    const size_t code = static_cast<uint8_t>(compressed[0]), length = code % kCodedRunMax + 1;
    const bool is_literal = code < kCodedRunMax;
    const BytesView source = is_literal ? compressed : sample;
    const size_t offset = is_literal ? 1 : static_cast<uint8_t>(compressed[1]);
    if (offset + length > source.size()) return false;
    value.append(source.substr(offset, length));
    compressed.remove_prefix(is_literal ? 1 + length : 2);
  }
  return compressed.empty();
}

}  // namespace atolldb::crdt
