#include "topology/document.h"

#include <toml++/toml.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <optional>
#include <tuple>

#include "crdt/base/printable.h"
#include "topology/mistakes.h"

namespace atolldb::topology {
namespace {

// A table without a header (the root, or that of a dotted key) has no position, and gets the file's start.
Place place_of(const toml::source_region& source) {
  return {std::max<uint32_t>(source.begin.line, 1), std::max<uint32_t>(source.begin.column, 1)};
}

constexpr size_t kKeyPartsMax = 16;  // per dotted key; toml++ also allows 256 nested inline tables

// Finds a dotted key with more than kKeyPartsMax parts. toml++ nests a table for each part without a limit,
// so visiting or freeing them could overflow the stack. Dots in comments and strings do not count.
std::optional<Place> find_long_key(std::string_view toml) {
  size_t parts = 1, line = 1, line_begin = 0;
  for (size_t at = 0; at < toml.size(); ++at) {
    const char c = toml[at];
    if (c == '#') at = std::min(toml.find('\n', at), toml.size()) - 1;
    if (c == '"' || c == '\'') {
      const std::string three(3, c);
      const bool lines = toml.substr(at).starts_with(three);
      at += lines ? 3 : 1;
      while (at < toml.size() &&
             (lines ? !toml.substr(at).starts_with(three) : toml[at] != c && toml[at] != '\n')) {
        if (toml[at] == '\\' && c == '"') ++at;
        if (at < toml.size() && toml[at] == '\n') ++line, line_begin = at + 1;
        ++at;
      }
      if (lines) at += 2;
      if (!lines && at < toml.size() && toml[at] == '\n') --at;
      continue;
    }
    if (c == '\n') ++line, line_begin = at + 1;
    if (std::string_view("\n=,[]{}").find(c) != std::string_view::npos) parts = 1;
    if (c == '.' && ++parts > kKeyPartsMax)
      return Place{static_cast<uint32_t>(line), static_cast<uint32_t>(at - line_begin + 1)};
  }
  return std::nullopt;
}

Value value_of(const toml::node& node);

void read_table(const toml::table& table, Value& value) {
  value.kind = Value::Kind::table;
  for (auto&& [key, child] : table)
    value.entries.push_back({std::string(key.str()), place_of(key.source()), value_of(child)});
  // toml++ sorts keys by name. The file's order is restored so that errors are reported in that order.
  std::ranges::stable_sort(
      value.entries, {}, [](const Entry& entry) { return std::tuple(entry.place.line, entry.place.column); });
}

Value value_of(const toml::node& node) {
  Value value;
  value.place = place_of(node.source());
  if (const auto* text = node.as_string()) {
    value.kind = Value::Kind::text;
    value.text = text->get();
  } else if (const auto* integer = node.as_integer()) {
    value.kind = Value::Kind::integer;
    value.integer = integer->get();
  } else if (const auto* boolean = node.as_boolean()) {
    value.kind = Value::Kind::boolean;
    value.boolean = boolean->get();
  } else if (const auto* array = node.as_array()) {
    value.kind = Value::Kind::array;
    for (const toml::node& item : *array) value.items.push_back(value_of(item));
  } else if (const auto* table = node.as_table()) {
    read_table(*table, value);
  } else {
    value.text = node.is_floating_point() ? "a floating-point number" : "a date or time";
  }
  return value;
}

// Rewrites toml++'s "Error while parsing X: expected Y, saw Z" as "found Z, expected Y". Any other message of
// toml++ is quoted.
Error syntax_error(std::string_view toml, std::string_view file, const toml::parse_error& error) {
  constexpr std::string_view kExpected = "expected ", kSaw = ", saw ";
  const std::string_view text = error.description();
  const size_t expected = text.find(kExpected), saw = text.find(kSaw);
  const Place place = place_of(error.source());
  if (const auto mistake = find_mistake(toml, place))
    return error_at(file, mistake->place, mistake->found, mistake->expected);
  if (expected == std::string_view::npos || saw == std::string_view::npos || saw < expected)
    return error_at(file, place, "text that is no TOML (" + std::string(text) + ")",
                    "TOML 1.0 (https://toml.io)");
  const size_t from = expected + kExpected.size();
  return error_at(file, place, text.substr(saw + kSaw.size()), text.substr(from, saw - from));
}

}  // namespace

Error error_at(std::string_view file, Place place, std::string_view found, std::string_view expected) {
  return {Errc::invalid, printable(file) + ":" + std::to_string(place.line) + ":" +
                             std::to_string(place.column) + ": found " + std::string(found) + ", expected " +
                             std::string(expected)};
}

Result<Value> read_document(std::string_view toml, std::string_view file) {
  if (const auto place = find_long_key(toml))
    return error_at(file, *place, "a key of more than " + std::to_string(kKeyPartsMax) + " parts",
                    "keys of a few parts: dots separate them");
  try {
    return value_of(toml::parse(toml));
  } catch (const toml::parse_error& error) {
    return syntax_error(toml, file, error);
  }
}

std::optional<std::string> read_limited_file(const std::string& path, size_t bytes_max) {
  std::string text(bytes_max + 1, '\0');
  std::FILE* const file = std::fopen(path.c_str(), "rb");
  if (file == nullptr) return std::nullopt;
  text.resize(std::fread(text.data(), 1, text.size(), file));
  const bool has_failed = std::ferror(file) != 0;
  const int reason = errno;
  std::fclose(file);
  errno = reason;
  return has_failed ? std::nullopt : std::optional(std::move(text));
}

}  // namespace atolldb::topology
