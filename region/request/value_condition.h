#pragma once
// The conditions IFEQ, IFNE, IFDEQ and IFDNE, with which SET and DELEX test a stored string.

#include <optional>

#include "crdt/base/bytes.h"
#include "region/request/request.h"

namespace atolldb::region {

// Returns the reply of DIGEST: the value's 64-bit XXH3 hash as 16 hexadecimal digits in lower case.
Bytes digest_of_value(BytesView value);

struct ValueCondition {
  static constexpr const char* kBadDigest = "must be exactly 16 hexadecimal characters";

  // Returns nothing unless `option` is the name of a condition in lower case. The result refers to `word`.
  static std::optional<ValueCondition> parse(BytesView option, BytesView word);

  bool has_valid_operand() const;
  // Returns a read of as much of the key's string as holds_for() needs.
  Request read_of(KeyView key) const;
  // A missing value differs from every operand.
  bool holds_for(std::optional<BytesView> value) const;

  bool wants_equal = true, is_on_digest = false;
  BytesView operand;
};

}  // namespace atolldb::region
