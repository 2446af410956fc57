#pragma once
// An exact decimal number of any length. Sums of such numbers do not depend on their order, which sums of
// floating-point numbers do.
//
// Invariant: `digits_` has no leading or trailing zero. Zero has no digits, no sign and the exponent 0.

#include <cstdint>
#include <optional>
#include <string>

#include "crdt/base/bytes.h"
#include "crdt/base/int128.h"

namespace atolldb {

class Decimal {
 public:
  // The limits of parse(). They are those of Redis, which computes with `long double`.
  static constexpr size_t kTextBytesMax = 5 << 10;
  static constexpr int kMagnitudeMax = 4932, kMagnitudeMin = -4950;

  Decimal() = default;
  // The number `coefficient` times 10 to the power of `exponent`.
  explicit Decimal(Int128 coefficient, int exponent = 0);
  // Accepts an optional sign, digits with an optional point, and an optional exponent, such as "-1.5e3".
  static std::optional<Decimal> parse(BytesView text);

  bool is_zero() const { return digits_.empty(); }
  // The power of ten of the last digit.
  int exponent() const { return exponent_; }
  // The lowest power of ten that exceeds the absolute value. It is 1 for 9.5, and -1 for 0.05.
  int magnitude() const { return exponent_ + static_cast<int>(digits_.size()); }
  // The digits as an integer. Requires: there are at most 38.
  Int128 coefficient() const;

  // Rounds to at most so many significant digits; a half rounds away from zero.
  Decimal rounded(size_t digits) const;
  // Has no exponent and no trailing zeros behind the point.
  std::string text() const;
  // The nearest double, which is infinite if the number is too large.
  double to_double() const;

  friend Decimal operator+(const Decimal& a, const Decimal& b);
  friend Decimal operator-(const Decimal& a, Decimal b) {
    b.negative_ = !b.negative_ && !b.is_zero();
    return a + b;
  }
  friend bool operator==(const Decimal&, const Decimal&) = default;

 private:
  void normalize();
  int digit_at(int power) const;

  std::string digits_;  // the most significant comes first
  int exponent_ = 0;
  bool negative_ = false;
};

}  // namespace atolldb
