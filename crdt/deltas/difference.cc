#include "crdt/deltas/difference.h"

#include <xxhash.h>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/codec.h"

namespace atolldb::crdt {

Bytes to_bytes(const Leaves& leaves) {
  Bytes out(kTreeLeaves / 8, '\0');
  for (size_t leaf = 0; leaf < kTreeLeaves; ++leaf)
    if (leaves[leaf]) out[leaf / 8] = static_cast<char>(out[leaf / 8] | 0x80 >> leaf % 8);
  return out;
}

Leaves leaves_of(BytesView bytes) {
  Leaves out;
  if (bytes.size() != kTreeLeaves / 8) return out;
  for (size_t leaf = 0; leaf < kTreeLeaves; ++leaf) out[leaf] = (bytes[leaf / 8] & 0x80 >> leaf % 8) != 0;
  return out;
}

Bytes to_bytes(const LeafSums& sums) {
  Bytes out;
  out.reserve(sums.size() * sizeof(uint64_t));
  for (const uint64_t sum : sums) append_big_endian(out, sum);
  return out;
}

LeafSums sums_of(BytesView bytes) {
  LeafSums out;
  if (bytes.size() != kTreeLeaves * sizeof(uint64_t)) return out;
  out.reserve(kTreeLeaves);
  for (size_t at = 0; at < bytes.size(); at += sizeof(uint64_t))
    out.push_back(read_big_endian(bytes.substr(at, sizeof(uint64_t))));
  return out;
}

uint64_t hash_of_clock(const DotSet& clock) {
  Bytes bytes;
  Writer writer(bytes);
  write(writer, clock);
  return XXH3_64bits(bytes.data(), bytes.size());
}

}  // namespace atolldb::crdt
