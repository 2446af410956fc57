#pragma once
// Encodes a value as [version, fields...]. Reading refuses other versions, and the error names what was read.

#include <cstdint>
#include <string>
#include <utility>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "crdt/encoding/fields.h"

namespace atolldb::region {

template <typename Value>
Bytes encode_versioned(uint8_t version, const Value& value) {
  Bytes out;
  crdt::encode_typed(version, value, out);
  return out;
}

// `what` begins the error: "a topology file". Errc::corrupt, Errc::version.
template <typename Value>
Result<Value> decode_versioned(uint8_t version, BytesView bytes, const std::string& what) {
  crdt::Reader reader(bytes);
  const size_t elements = reader.array();
  const uint64_t found = reader.uint(255);
  if (reader.ok() && found != version)
    return {Errc::version, what + " has version " + std::to_string(found) + "; this program reads " +
                               std::to_string(version)};
  Value value;
  if (!crdt::decode_typed(reader, elements, value) || !reader.done()) return reader.error(what.c_str());
  return value;
}

}  // namespace atolldb::region
