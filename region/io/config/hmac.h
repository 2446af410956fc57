#pragma once
// HMAC-SHA-256 (RFC 2104).

#include <array>

#include "crdt/base/bytes.h"

namespace atolldb::region {

std::array<unsigned char, 32> hmac(BytesView key, BytesView message);

}  // namespace atolldb::region
