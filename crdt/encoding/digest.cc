#include "crdt/encoding/digest.h"

#include <xxhash.h>

#include "crdt/base/printable.h"

namespace atolldb::crdt {

Digest& Digest::operator+=(const Digest& other) {
  const uint64_t sum = low + other.low;
  high += other.high + (sum < low ? 1 : 0);
  low = sum;
  return *this;
}

Digest& Digest::operator-=(const Digest& other) {
  high -= other.high + (low < other.low ? 1 : 0);
  low -= other.low;
  return *this;
}

// The key's hash seeds the row's hash, so each is read once and they need not be concatenated.
Digest hash_of(BytesView row_key, BytesView canonical_live_row) {
  const XXH64_hash_t seed = XXH3_64bits(row_key.data(), row_key.size());
  const XXH128_hash_t hash =
      XXH3_128bits_withSeed(canonical_live_row.data(), canonical_live_row.size(), seed);
  return {hash.high64, hash.low64};
}

std::string to_hex(const Digest& digest) { return hex_word(digest.high) + hex_word(digest.low); }

}  // namespace atolldb::crdt
