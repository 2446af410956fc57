#pragma once
// The *outline* of a string row with one long value is that row with an empty value. It decides the key's
// type and TTL. The store keeps the outline of a large row in the row's *summary*, which has its own checksum
// (docs/internals/formats/lmdb.md). An outline must never be stored or replicated as a row.

#include <optional>

#include "crdt/base/bytes.h"
#include "crdt/encoding/digest.h"

namespace atolldb::crdt {

// Locates a value in the bytes of its stored row.
struct ValueSpan {
  size_t offset = 0, length = 0;
};

struct Outline {
  ValueSpan value;
  Digest digest;  // Only the summary of a lone string has the digest of the whole row.
  BytesView row;
};

// MessagePack never uses this byte, so no row begins with it.
inline constexpr char kSummaryMark = '\xc1';
inline bool is_summary(BytesView stored) { return stored.starts_with(kSummaryMark); }

// `stored` is a string row or its summary. The result points into `stored` or `buffer`. Returns nothing for
// siblings, heads, fences, short values and sketches with timers, and for a summary with another layout.
std::optional<Outline> outline_of(BytesView stored, Bytes& buffer);
Bytes encode_summary(const Outline& outline);

}  // namespace atolldb::crdt
