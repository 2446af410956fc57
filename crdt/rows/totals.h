#pragma once
// The sum of a running total, which has 128 bits and is an integer or a decimal number
// (docs/internals/formats/row.md).
//
// An actor makes fewer than 2^48 increments of 64 bits, so an integer sum lies below 2^111. The values from
// 2^111 on are free, and stand for decimal sums. A total becomes decimal with its first decimal increment,
// and stays so until it starts again.

#include "crdt/base/decimal.h"
#include "crdt/base/ensure.h"

namespace atolldb::crdt {

inline constexpr size_t kDecimalSumDigits = 33;
inline constexpr int kCoefficientBits = 112, kExponentBias = 16'384;
inline constexpr Int128 kFirstDecimalSum = Int128{1} << (kCoefficientBits - 1);

constexpr bool is_decimal_sum(Int128 sum) { return sum >= kFirstDecimalSum; }

// Requires: the number has at most kDecimalSumDigits digits, and an exponent of at most kExponentBias - 1.
inline Int128 pack_decimal_sum(const Decimal& number) {
  ensure(number.magnitude() - number.exponent() <= static_cast<int>(kDecimalSumDigits) &&
             number.exponent() > -kExponentBias && number.exponent() < kExponentBias,
         "a decimal sum is rounded and checked before it is stored");
  return (Int128{number.exponent() + kExponentBias} << kCoefficientBits) + number.coefficient();
}

// Accepts sums of both kinds.
inline Decimal unpack_sum(Int128 sum) {
  if (!is_decimal_sum(sum)) return Decimal(sum);
  constexpr Int128 kMask = (Int128{1} << kCoefficientBits) - 1;
  const Int128 shifted = sum - kFirstDecimalSum;
  return Decimal((shifted & kMask) - kFirstDecimalSum,
                 static_cast<int>(shifted >> kCoefficientBits) + 1 - kExponentBias);
}

}  // namespace atolldb::crdt
