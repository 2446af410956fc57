#pragma once
// The compact encodings in which Redis stores a small collection, or a node of a list, as one string.

#include <cstdint>
#include <functional>

#include "crdt/base/bytes.h"

namespace atolldb::tools::migration {

enum class Packing : uint8_t { intset, zipmap, ziplist, listpack };

const char* name_of(Packing packing);

// Visits the elements in their order. Numbers are visited as decimal text. Returns false if the bytes are
// malformed, which may show only after some elements have been visited.
bool unpack(Packing packing, BytesView bytes, const std::function<void(Bytes&&)>& visit);

}  // namespace atolldb::tools::migration
