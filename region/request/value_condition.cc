#include "region/request/value_condition.h"

#include <xxhash.h>

#include <array>
#include <charconv>

namespace atolldb::region {

namespace {
constexpr size_t kValueDigestDigits = 16;

std::optional<uint64_t> parse_value_digest(BytesView text) {
  uint64_t hash = 0;
  const char* const end = text.data() + text.size();
  if (text.size() != kValueDigestDigits || std::from_chars(text.data(), end, hash, 16).ptr != end)
    return std::nullopt;
  return hash;
}
}  // namespace

Bytes digest_of_value(BytesView value) {
  std::array<char, kValueDigestDigits> text{};
  const Bytes digits(
      text.data(),
      std::to_chars(text.data(), text.data() + text.size(), XXH3_64bits(value.data(), value.size()), 16).ptr);
  return Bytes(text.size() - digits.size(), '0').append(digits);
}

std::optional<ValueCondition> ValueCondition::parse(BytesView option, BytesView word) {
  if (option != "ifeq" && option != "ifne" && option != "ifdeq" && option != "ifdne") return std::nullopt;
  return ValueCondition{option.ends_with("eq"), option.starts_with("ifd"), word};
}

bool ValueCondition::has_valid_operand() const {
  return !is_on_digest || parse_value_digest(operand).has_value();
}

// One byte more than the operand has shows that the string is longer.
Request ValueCondition::read_of(KeyView key) const {
  if (is_on_digest) return {.op = Op::get, .key = Key(key)};
  return {.op = Op::getrange, .key = Key(key), .args = {"0", std::to_string(operand.size())}};
}

bool ValueCondition::holds_for(std::optional<BytesView> value) const {
  if (!value || !is_on_digest) return (value == operand) == wants_equal;
  return (parse_value_digest(operand) == XXH3_64bits(value->data(), value->size())) == wants_equal;
}

}  // namespace atolldb::region
