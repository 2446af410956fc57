#include "region/resp/dispatch/key_specs.h"

#include <algorithm>
#include <array>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {
namespace {

// Returns how many arguments after this option are names that the user chooses, and may look like options.
size_t names_after(BytesView option, size_t remaining) {
  if (equals(option, "streams")) return remaining;
  if (equals(option, "group")) return 2;
  constexpr std::array kWithName{"by", "get", "store", "storedist"};
  return std::ranges::any_of(kWithName, [&](const char* name) { return equals(option, name); }) ? 1 : 0;
}

}  // namespace

bool has_option(std::span<const BytesView> options, const char* name) {
  return std::ranges::any_of(options, [name](BytesView word) { return equals(word, name); });
}

std::optional<size_t> find_option_value(std::span<const BytesView> words, size_t at, const char* name) {
  std::optional<size_t> value;
  for (; at + 1 < words.size(); at += 1 + names_after(words[at], words.size() - at))
    if (equals(words[at], name)) value = at + 1;
  return value;
}

KeyRange find_keys(const KeySpec& spec, std::span<const BytesView> words) {
  using enum KeySpec::Find;
  const size_t size = words.size();
  const size_t at =
      spec.keyword == nullptr ? spec.at : find_option_value(words, spec.at, spec.keyword).value_or(size);
  if (at >= size) return {};
  if (spec.find == half) return {at, at + (size - at) / 2, 1, (size - at) % 2 != 0};
  if (spec.find == range)
    return {at, std::min(size, (spec.last < 0 ? size : at) + static_cast<size_t>(spec.last + 1)), spec.step};
  const int64_t named = parse_number(words[at]).value_or(-1);
  const auto count = std::clamp<int64_t>(named, 0, static_cast<int64_t>((size - at - 1) / spec.step));
  return {at + 1, at + 1 + static_cast<size_t>(count) * spec.step, spec.step, count != named};
}

}  // namespace atolldb::resp
