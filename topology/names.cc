#include "topology/names.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "topology/wording.h"

namespace atolldb::topology {
namespace {

bool is_letter_or_digit(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

constexpr std::string_view kZ85 =
    "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#";
static_assert(kZ85.size() == 85);

// Counts the insertions, removals and replacements that turn `a` into `b` (Wagner and Fischer, JACM 1974).
size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<size_t> row(b.size() + 1);
  for (size_t j = 0; j <= b.size(); ++j) row[j] = j;
  for (size_t i = 1; i <= a.size(); ++i) {
    size_t diagonal = row[0];
    row[0] = i;
    for (size_t j = 1; j <= b.size(); ++j) {
      const size_t replaced = diagonal + (a[i - 1] == b[j - 1] ? 0 : 1);
      diagonal = row[j];
      row[j] = std::min({row[j] + 1, row[j - 1] + 1, replaced});
    }
  }
  return row[b.size()];
}

// A word that is a substring of the candidate ("delay" for "delay_ms") counts as one edit.
size_t distance_to(std::string_view word, std::string_view candidate) {
  if (word.size() >= 3 && candidate.find(word) != std::string_view::npos) return 1;
  return edit_distance(word, candidate);
}

// An IPv4 address must have no leading zeros, because some programs read them as octal.
bool is_ip_address(int family, std::string_view text) {
  in6_addr ignored{};
  return text.size() < INET6_ADDRSTRLEN && inet_pton(family, std::string(text).c_str(), &ignored) == 1;
}

}  // namespace

bool is_name(std::string_view text) {
  if (text.empty() || text.size() > kNameBytesMax || !is_letter_or_digit(text.front())) return false;
  return std::ranges::all_of(
      text, [](char c) { return is_letter_or_digit(c) || c == '-' || c == '_' || c == '.'; });
}

bool is_host(std::string_view text) {
  if (text.find(':') != std::string_view::npos) return is_ip_address(AF_INET6, text);
  if (text.empty() || text.size() > kHostBytesMax || !is_letter_or_digit(text.front())) return false;
  if (text.find_first_not_of("0123456789.") == std::string_view::npos) return is_ip_address(AF_INET, text);
  return std::ranges::all_of(
      text, [](char c) { return is_letter_or_digit(c) || c == '-' || c == '.' || c == '_'; });
}

bool is_public_key(std::string_view text) {
  if (text.size() != kPublicKeyBytes) return false;
  // In Z85, five characters encode four bytes, so the value of each group must be below 2^32.
  for (size_t group = 0; group < text.size(); group += 5) {
    uint64_t value = 0;
    for (size_t i = group; i < group + 5; ++i) {
      const size_t digit = kZ85.find(text[i]);
      if (digit == std::string_view::npos) return false;
      value = value * 85 + digit;
    }
    if (value > UINT32_MAX) return false;
  }
  return true;
}

std::optional<std::string_view> nearest(std::string_view word, std::span<const std::string_view> candidates) {
  if (word.size() > kNameBytesMax) return std::nullopt;
  std::optional<std::string_view> best;
  size_t best_distance = std::max<size_t>(2, word.size() / 3) + 1;
  for (const std::string_view candidate : candidates) {
    const size_t distance = distance_to(lowercase(word), candidate);
    if (distance >= best_distance || distance >= candidate.size()) continue;
    best = candidate;
    best_distance = distance;
  }
  return best;
}

}  // namespace atolldb::topology
