#pragma once
// Compresses a short value by references into a similar value, the *sample* (Ziv and Lempel, 1977). The items
// of one update share their dot, their timestamp and their framing, which are most of a small item.
//
// A code below 128 is followed by code + 1 literal bytes. Any other code is followed by an offset of one
// byte, and stands for code - 127 bytes of the sample.

#include "crdt/base/bytes.h"

namespace atolldb::crdt {

// References reach only so far into a sample.
inline constexpr size_t kSampleBytesMax = 256;

Bytes compress_like(BytesView sample, BytesView value);
// Replaces `value`. Returns false if `compressed` is malformed.
bool expand_like(BytesView sample, BytesView compressed, Bytes& value);

}  // namespace atolldb::crdt
