#include "topology/section.h"

#include <algorithm>

#include "crdt/base/printable.h"
#include "topology/durations.h"
#include "topology/mistakes.h"
#include "topology/names.h"

namespace atolldb::topology {
namespace {

constexpr size_t kShownBytesMax = 48;

std::string quoted_text(std::string_view text) {
  // Cut between characters, never inside one: UTF-8 continuation bytes are 10xxxxxx.
  const size_t shown = utf8_beginning(text, kShownBytesMax).size();
  std::string out = "\"";
  for (std::string_view rest = text.substr(0, shown); !rest.empty();) {
    const size_t length = std::max<size_t>(1, utf8_length(rest));
    const bool plain = !alters_display(rest, length) && rest[0] != '"' && rest[0] != '\\';
    out += plain ? rest.substr(0, length) : "?";
    rest.remove_prefix(length);
  }
  return out + (text.size() > shown ? "...\"" : "\"");
}

std::string listed(std::initializer_list<std::string_view> keys) {
  std::string out;
  size_t left = keys.size();
  for (const std::string_view key : keys) {
    out += key;
    --left;
    if (left > 0) out += left == 1 ? " or " : ", ";
  }
  return out;
}

std::string number_between(Range range) {
  if (range.max == INT64_MAX) return "an integer of at least " + std::to_string(range.min);
  return "an integer from " + std::to_string(range.min) + " to " + std::to_string(range.max);
}

}  // namespace

std::string describe(const Value& value) {
  switch (value.kind) {
    case Value::Kind::text:
      return quoted_text(value.text);
    case Value::Kind::integer:
      return std::to_string(value.integer);
    case Value::Kind::boolean:
      return value.boolean ? "true" : "false";
    case Value::Kind::array:
      return "an array";
    case Value::Kind::table:
      return "a table";
    case Value::Kind::other:
      break;
  }
  return value.text;
}

const Value* Section::find(std::string_view key) const {
  const auto it = std::ranges::find(table_.entries, key, &Entry::key);
  return it == table_.entries.end() ? nullptr : &it->value;
}

void Section::fail(Place at, std::string_view found, std::string_view expected) const {
  throw Invalid{error_at(file_, at, found, expected)};
}

void Section::fail_value(std::string_view key, std::string_view expected) const {
  const Value* node = find(key);
  ensure(node != nullptr, "only a value that is there is refused");
  fail(node->place, std::string(key) + " = " + describe(*node) + " in " + title_, expected);
}

void Section::fail_missing(std::string_view key, std::string_view expected) const {
  fail(at(), "no " + std::string(key) + " in " + title_,
       "the key " + std::string(key) + " with " + std::string(expected));
}

Place Section::at(std::string_view key) const {
  const Value* node = find(key);
  return node == nullptr ? at() : node->place;
}

void Section::allow(std::initializer_list<std::string_view> keys) const {
  for (const Entry& entry : table_.entries) {
    if (std::ranges::find(keys, entry.key) != keys.end()) continue;
    std::string expected = listed(keys);
    if (const auto meant = nearest(entry.key, std::span(keys.begin(), keys.size())))
      expected += "; did you mean \"" + std::string(*meant) + "\"?";
    fail(entry.place, "unknown key " + quoted_text(entry.key) + " in " + title_, expected);
  }
}

std::optional<std::string> Section::text(std::string_view key, std::string_view expected) const {
  const Value* node = find(key);
  if (node == nullptr) return std::nullopt;
  if (node->kind != Value::Kind::text) fail_value(key, expected);
  return node->text;
}

std::optional<uint64_t> Section::number(std::string_view key, Range range) const {
  const Value* node = find(key);
  if (node == nullptr) return std::nullopt;
  const auto duration = node->kind == Value::Kind::text ? duration_for_key(key, node->text) : std::nullopt;
  if (node->kind != Value::Kind::integer && !duration) {
    const auto meant = node->kind == Value::Kind::text ? number_with_unit(key, node->text) : std::nullopt;
    const bool fits = meant && *meant >= range.min && *meant <= range.max;
    fail_value(key, number_between(range) + (fits ? ": " + std::to_string(*meant) + ", without quotes" : ""));
  }
  const int64_t value = duration.value_or(node->integer);
  if (value < range.min || value > range.max) fail_value(key, number_between(range));
  return static_cast<uint64_t>(value);
}

std::optional<bool> Section::flag(std::string_view key) const {
  const Value* node = find(key);
  if (node == nullptr) return std::nullopt;
  if (node->kind != Value::Kind::boolean) fail_value(key, "true or false");
  return node->boolean;
}

std::vector<std::string> Section::texts(std::string_view key, std::string_view expected) const {
  const Value* node = find(key);
  if (node == nullptr) return {};
  if (node->kind == Value::Kind::text) return {node->text};
  const auto is_text = [](const Value& item) { return item.kind == Value::Kind::text; };
  if (node->items.empty() || !std::ranges::all_of(node->items, is_text)) fail_value(key, expected);
  std::vector<std::string> out;
  for (const Value& item : node->items) out.push_back(item.text);
  return out;
}

std::string Section::required_text(std::string_view key, std::string_view expected) const {
  auto value = text(key, expected);
  if (!value) fail_missing(key, expected);
  return *std::move(value);
}

uint64_t Section::required_number(std::string_view key, Range range) const {
  const auto value = number(key, range);
  if (!value) fail_missing(key, number_between(range));
  return *value;
}

std::vector<Section> Section::tables(std::string_view key) const {
  const Value* node = find(key);
  if (node == nullptr) return {};
  const std::string header = "[[" + std::string(key) + "]]";
  const bool all_tables =
      node->kind == Value::Kind::array &&
      std::ranges::all_of(node->items, [](const Value& item) { return item.kind == Value::Kind::table; });
  if (node->kind == Value::Kind::table)
    fail(node->place, "[" + std::string(key) + "]", expected_section(key));
  if (!all_tables)
    fail(node->place, std::string(key) + " as " + describe(*node), "one " + header + " section for each");
  std::vector<Section> sections;
  for (const Value& item : node->items) sections.emplace_back(file_, item, header);
  return sections;
}

std::optional<Section> Section::table(std::string_view key, std::string_view expected) const {
  const Value* node = find(key);
  if (node == nullptr) return std::nullopt;
  if (node->kind != Value::Kind::table) fail_value(key, expected);
  return Section(file_, *node, std::string(key));
}

std::optional<Section> Section::section(std::string_view key) const {
  const std::string header = "[" + std::string(key) + "]";
  auto out = table(key, "a section " + header);
  if (out) out->rename(header);
  return out;
}

}  // namespace atolldb::topology
