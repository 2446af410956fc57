#include "crdt/base/decimal.h"

#include <algorithm>
#include <charconv>
#include <limits>

namespace atolldb {

namespace {

bool is_decimal_digit(char letter) { return letter >= '0' && letter <= '9'; }

// Removes a sign from the beginning of the text, and returns whether it was a minus.
bool take_sign(BytesView& text) {
  const bool minus = text.starts_with('-');
  if (minus || text.starts_with('+')) text.remove_prefix(1);
  return minus;
}

// An exponent that is out of range for every number comes back as a smaller one that is out of range, too.
std::optional<int> parse_exponent(BytesView text) {
  constexpr int kFarOut = 1'000'000;
  const bool minus = take_sign(text);
  if (text.empty() || !std::ranges::all_of(text, is_decimal_digit)) return std::nullopt;
  int exponent = 0;
  for (const char letter : text) exponent = std::min(10 * exponent + (letter - '0'), kFarOut);
  return minus ? -exponent : exponent;
}

}  // namespace

Decimal::Decimal(Int128 coefficient, int exponent) : exponent_(exponent), negative_(coefficient < 0) {
  auto left = static_cast<Uint128>(coefficient);
  if (negative_) left = -left;
  for (; left > UINT64_MAX; left /= 10)
    digits_.push_back(static_cast<char>('0' + static_cast<int>(left % 10)));
  std::ranges::reverse(digits_);
  digits_.insert(0, std::to_string(static_cast<uint64_t>(left)));
  normalize();
}

std::optional<Decimal> Decimal::parse(BytesView text) {
  if (text.size() > kTextBytesMax) return std::nullopt;
  Decimal out;
  out.negative_ = take_sign(text);
  bool behind_point = false;
  for (; !text.empty() && text.front() != 'e' && text.front() != 'E'; text.remove_prefix(1)) {
    if (is_decimal_digit(text.front())) {
      out.digits_.push_back(text.front());
      out.exponent_ -= behind_point ? 1 : 0;
    } else if (text.front() == '.' && !behind_point) {
      behind_point = true;
    } else {
      return std::nullopt;
    }
  }
  const std::optional<int> exponent = text.empty() ? 0 : parse_exponent(text.substr(1));
  if (out.digits_.empty() || !exponent) return std::nullopt;
  out.exponent_ += *exponent;
  out.normalize();
  if (out.magnitude() > kMagnitudeMax || out.magnitude() < kMagnitudeMin) return std::nullopt;
  return out;
}

void Decimal::normalize() {
  const size_t last = digits_.find_last_not_of('0');
  if (last == std::string::npos) {
    *this = Decimal();
    return;
  }
  exponent_ += static_cast<int>(digits_.size() - last - 1);
  digits_.resize(last + 1);
  digits_.erase(0, digits_.find_first_not_of('0'));
}

int Decimal::digit_at(int power) const {
  if (power < exponent_ || power >= magnitude()) return 0;
  return digits_[static_cast<size_t>(magnitude() - 1 - power)] - '0';
}

Int128 Decimal::coefficient() const {
  Int128 out = 0;
  for (const char digit : digits_) out = 10 * out + (digit - '0');
  return negative_ ? -out : out;
}

Decimal Decimal::rounded(size_t digits) const {
  if (digits_.size() <= digits) return *this;
  const int last = magnitude() - static_cast<int>(digits);
  Decimal out = *this;
  out.digits_.resize(digits);
  out.exponent_ = last;
  out.normalize();
  return digits_[digits] < '5' ? out : out + Decimal(negative_ ? -1 : 1, last);
}

std::string Decimal::text() const {
  std::string out = negative_ ? "-" : "";
  for (int power = std::max(magnitude(), 1) - 1; power >= std::min(exponent_, 0); --power) {
    if (power == -1) out.push_back('.');
    out.push_back(static_cast<char>('0' + digit_at(power)));
  }
  return out;
}

double Decimal::to_double() const {
  if (is_zero()) return 0;
  const std::string scientific = digits_ + 'e' + std::to_string(exponent_);
  // The conversion leaves this value in place if the number is out of range.
  double size = magnitude() > 0 ? std::numeric_limits<double>::infinity() : 0;
  std::from_chars(scientific.data(), scientific.data() + scientific.size(), size);
  return negative_ && size != 0 ? -size : size;
}

// Adds the smaller absolute value to the larger one, or subtracts it, digit by digit.
Decimal operator+(const Decimal& a, const Decimal& b) {
  if (a.is_zero() || b.is_zero()) return a.is_zero() ? b : a;
  const bool a_is_larger =
      a.magnitude() != b.magnitude() ? a.magnitude() > b.magnitude() : a.digits_ > b.digits_;
  const Decimal &larger = a_is_larger ? a : b, &smaller = a_is_larger ? b : a;
  const int direction = a.negative_ == b.negative_ ? 1 : -1;
  Decimal out;
  out.negative_ = larger.negative_;
  out.exponent_ = std::min(a.exponent_, b.exponent_);
  int carry = 0;
  for (int power = out.exponent_; power < larger.magnitude() || carry > 0; ++power) {
    const int digit = larger.digit_at(power) + direction * smaller.digit_at(power) + carry;
    carry = digit < 0 ? -1 : digit / 10;
    out.digits_.push_back(static_cast<char>('0' + digit - 10 * carry));
  }
  std::ranges::reverse(out.digits_);
  out.normalize();
  return out;
}

}  // namespace atolldb
