#pragma once
// The score of a member of a sorted set, and its text. Rows, requests and backups hold scores as text.

#include <array>
#include <charconv>
#include <cmath>
#include <optional>

#include "crdt/base/bytes.h"

namespace atolldb {

// Returns the shortest text from which parse_score() gets the score back, such as "1.5", "1e+30" or "-inf".
// Requires: the score is not NaN.
inline Bytes score_text(double score) {
  if (score == 0) return "0";
  const double size = std::abs(score);
  const auto format = size >= 1e-6 && size < 1e21 ? std::chars_format::fixed : std::chars_format::scientific;
  std::array<char, 32> text{};
  return {text.data(), std::to_chars(text.data(), text.data() + text.size(), score, format).ptr};
}

// Accepts a decimal number within the range of a double, "inf" and "-inf". Negative zero becomes zero.
inline std::optional<double> parse_score(BytesView text) {
  double score = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), score);
  if (error != std::errc() || end != text.data() + text.size() || std::isnan(score)) return std::nullopt;
  return score == 0 ? 0.0 : score;
}

}  // namespace atolldb
