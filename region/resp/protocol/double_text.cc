#include "region/resp/protocol/double_text.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <string>

namespace atolldb::resp {

namespace {
constexpr double kWholeDoubleMax = 0x1p62;  // Whole numbers up to this size are shown with all their digits.
constexpr int kPaddedZerosMax = 7, kPlainDecimalsMax = 6, kPlainExponentMax = 3;

Bytes shortest_text(double number, std::chars_format format) {
  std::array<char, 32> text{};
  return {text.data(), std::to_chars(text.data(), text.data() + text.size(), number, format).ptr};
}
}  // namespace

Bytes double_text(double number) {
  if (std::abs(number) <= kWholeDoubleMax && number == std::trunc(number))
    return std::to_string(static_cast<int64_t>(number));
  Bytes text = shortest_text(number, std::chars_format::scientific);
  if (!std::isfinite(number)) return text;
  const size_t mark = text.find('e');
  const int exponent = std::stoi(text.substr(mark + 1));
  text.resize(mark);
  const auto decimals = std::ranges::count_if(text, [](char c) { return c >= '0'; }) - 1 - exponent;
  if (decimals <= 0 && -decimals <= kPaddedZerosMax) {
    std::erase(text, '.');
    return text.append(static_cast<size_t>(-decimals), '0');
  }
  if (decimals > 0 && (decimals <= kPlainDecimalsMax || std::abs(exponent) <= kPlainExponentMax))
    return shortest_text(number, std::chars_format::fixed);
  return text.append(exponent < 0 ? "e" : "e+").append(std::to_string(exponent));
}

}  // namespace atolldb::resp
