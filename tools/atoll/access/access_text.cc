#include "tools/atoll/access/access_text.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <optional>
#include <utility>

#include "crdt/base/edited_line.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

using region::User;
using topology::Entry;
using topology::Place;
using topology::Value;

constexpr auto kEnd = std::string::npos;
constexpr std::string_view kBlanks = " \t";
constexpr std::array<std::string_view, 6> kLists{"write", "read", "publish", "subscribe", "may", "secrets"};

// Converts a line and a column in characters to a byte offset. A byte-order mark is harmless here, because it
// shifts only line 1, which defines no user.
size_t offset_of(std::string_view text, Place place) {
  size_t at = 0;
  for (uint32_t line = 1; line < place.line && at < text.size(); ++line)
    at = std::min(text.find('\n', at), text.size() - 1) + 1;
  for (uint32_t column = 1; column < place.column && at < text.size(); ++column) do
      ++at;
    while (at < text.size() && (text[at] & 0xc0) == 0x80);
  return at;
}

size_t end_of_string(std::string_view text, size_t at) {
  const char quote = text[at];
  const std::string three(3, quote);
  const bool lines = text.substr(at).starts_with(three);
  at += lines ? 3 : 1;
  while (at < text.size() && (lines ? !text.substr(at).starts_with(three) : text[at] != quote))
    at += text[at] == '\\' && quote == '"' ? 2 : 1;
  at += lines ? 3 : 1;
  while (lines && at < text.size() && text[at] == quote) ++at;  // A string may end in extra quotes.
  return std::min(at, text.size());
}

// Returns the offset just past the value that begins at `at`. The value must be valid TOML.
size_t end_of_value(std::string_view text, size_t at) {
  if (text.find_first_of("\"'[{", at) != at)
    return std::min(text.find_first_of(" \t\r\n#,}", at), text.size());
  size_t depth = 0;
  while (at < text.size()) {
    const char c = text[at];
    if (c == '"' || c == '\'') {
      at = end_of_string(text, at);
      if (depth == 0) return at;
      continue;
    }
    if (c == '#' && depth > 0) {
      at = std::min(text.find('\n', at), text.size());
      continue;
    }
    if (c == '[' || c == '{') ++depth;
    ++at;
    if ((c == ']' || c == '}') && --depth == 0) return at;
  }
  return at;
}

size_t line_begin(std::string_view text, size_t at) {
  const size_t feed = at == 0 ? kEnd : text.rfind('\n', at - 1);
  return feed == kEnd ? 0 : feed + 1;
}

// Returns the offset of the LF or CR LF that ends the line, or the end of the text.
size_t line_end(std::string_view text, size_t at) {
  const size_t feed = text.find('\n', at);
  if (feed == kEnd) return text.size();
  return feed > at && text[feed - 1] == '\r' ? feed - 1 : feed;
}

size_t next_line(std::string_view text, size_t at) {
  const size_t feed = text.find('\n', at);
  return feed == kEnd ? text.size() : feed + 1;
}

size_t skip_blanks(std::string_view text, size_t at) {
  return std::min(text.find_first_not_of(kBlanks, at), text.size());
}

std::string_view line_at(std::string_view text, size_t at) {
  return without_blanks(text.substr(at, line_end(text, at) - at));
}

const char* feed_of(std::string_view text) { return text.find("\r\n") == kEnd ? "\n" : "\r\n"; }

const Value* find_value(const Value& table, std::string_view key) {
  const auto found =
      std::ranges::find_if(table.entries, [&](const Entry& entry) { return entry.key == key; });
  return found == table.entries.end() ? nullptr : &found->value;
}

const Value* find_table(const Value& document, const std::string& name) {
  const Value* users = find_value(document, "user");
  if (users == nullptr) return nullptr;
  for (const Value& user : users->items)
    if (const Value* found = find_value(user, "name"); found != nullptr && found->text == name) return &user;
  return nullptr;
}

std::string with_item(const std::string& text, const Value& list, const std::string& item) {
  const size_t begin = offset_of(text, list.place), end = end_of_value(text, begin);
  std::string out = text;
  if (list.kind != Value::Kind::array)  // A single string may be written without brackets.
    return out.replace(begin, end - begin, "[" + text.substr(begin, end - begin) + ", " + item + "]");
  if (list.items.empty()) return out.insert(begin + 1, item);
  const size_t last = offset_of(text, list.items.back().place), behind = end_of_value(text, last);
  const size_t stop = line_end(text, behind), line = line_begin(text, last);
  if (end <= stop) return out.insert(behind, ", " + item);
  // The list continues below. The item gets a new line, so that a trailing comment stays with the last item.
  const bool has_comma = text[skip_blanks(text, behind)] == ',';
  const std::string indent = text.substr(line, skip_blanks(text, line) - line);
  out.insert(stop, feed_of(text) + (indent.empty() ? "  " : indent) + item + (has_comma ? "," : ""));
  return has_comma ? out : out.insert(behind, ",");
}

// Adds the line "key = value" after the table's last entry.
std::string with_entry(const std::string& text, const Value& table, std::string_view key,
                       const std::string& value) {
  size_t begin = 0, behind = 0;
  for (const Entry& entry : table.entries) {
    const size_t at = offset_of(text, entry.value.place);
    if (at < behind) continue;
    begin = offset_of(text, entry.place), behind = end_of_value(text, at);
  }
  const size_t line = line_begin(text, begin);
  std::string out = text;
  return out.insert(
      line_end(text, behind),
      feed_of(text) + text.substr(line, skip_blanks(text, line) - line) + std::string(key) + " = " + value);
}

std::string without_item(const std::string& text, const Value& list, size_t index) {
  std::string out = text;
  const size_t whole = offset_of(text, list.place);
  if (list.kind != Value::Kind::array) return out.replace(whole, end_of_value(text, whole) - whole, "[]");
  const size_t begin = offset_of(text, list.items[index].place), end = end_of_value(text, begin);
  const size_t line = line_begin(text, begin), stop = line_end(text, end);
  size_t behind = skip_blanks(text, end);
  const bool has_comma = behind < text.size() && text[behind] == ',';
  if (has_comma) behind = skip_blanks(text, behind + 1);
  if (skip_blanks(text, line) == begin && (behind >= stop || text[behind] == '#'))
    return out.erase(line, next_line(text, end) - line);  // This also erases the item's comment.
  if (index + 1 == list.items.size() && index > 0) {
    const size_t before = end_of_value(text, offset_of(text, list.items[index - 1].place));
    if (before >= line) return out.erase(before, end - before);
  }
  return out.erase(begin, (has_comma ? behind : end) - begin);
}

// Removes a user's table. Comments directly above a table, without an empty line, belong to that table.
std::string without_table(const std::string& text, const Value& table) {
  size_t begin = line_begin(text, offset_of(text, table.place)), end = begin;
  for (const Entry& entry : table.entries)
    end = std::max(end, end_of_value(text, offset_of(text, entry.value.place)));
  end = next_line(text, end);
  const auto is_comment = [&](size_t at) { return line_at(text, at).starts_with('#'); };
  while (begin > 0 && line_begin(text, begin - 1) < begin && is_comment(line_begin(text, begin - 1)))
    begin = line_begin(text, begin - 1);
  size_t comments = end;
  while (comments < text.size() && is_comment(comments)) comments = next_line(text, comments);
  if (comments == text.size() || line_at(text, comments).empty()) end = comments;
  while (end < text.size() && line_at(text, end).empty()) end = next_line(text, end);
  std::string out = text;
  return out.erase(begin, end - begin);
}

std::vector<std::vector<std::string>> meaning_of(const std::vector<User>& users) {
  std::vector<std::vector<std::string>> out;
  for (const User& user : users) {
    out.push_back({user.name, user.channels ? "channels" : "", user.disabled ? "disabled" : ""});
    for (const std::string_view key : kLists) {
      const auto values = values_of(user, key);
      out.push_back(values);
    }
    for (const uint64_t limit : user.limits.values) out.push_back({std::to_string(limit)});
    out.push_back({std::to_string(user.regions)});
  }
  return out;
}

std::string list_of(const std::vector<std::string>& values) { return "[" + joined(values, toml_text) + "]"; }

// Strips "FILE:LINE:COLUMN: " from an error, because the position refers to edited text that was never saved.
std::string without_place(const std::string& message) {
  const size_t found = message.find(": found ");
  return found == kEnd ? message : message.substr(found + 2);
}

}  // namespace

std::string toml_text(std::string_view text) {
  std::string out = "\"";
  for (const char c : text) {
    const auto byte = static_cast<uint8_t>(c);
    if (byte < 0x20 || byte == 0x7f) {
      std::array<char, 8> escaped{};
      std::snprintf(escaped.data(), escaped.size(), "\\u%04X", byte);
      out += escaped.data();
      continue;
    }
    if (c == '"' || c == '\\') out += '\\';
    out += c;
  }
  return out + "\"";
}

Result<AccessText> AccessText::read(std::string text, std::string file) {
  auto rules = region::parse_access(text, file);
  if (!rules) return rules.error();
  auto document = topology::read_document(text, file);
  if (!document) return document.error();
  AccessText out(std::move(*rules), std::move(text), std::move(file));
  out.document_ = std::move(*document);
  return out;
}

Status AccessText::accept(const std::string& changed, const UserEdits& expected) {
  if (changed.size() > region::kAccessBytesMax)
    return {Errc::too_large, file_ + ": the file would have " + std::to_string(changed.size()) +
                                 " bytes, and nodes read at most " + std::to_string(region::kAccessBytesMax)};
  auto next = read(changed, file_);
  if (!next) return {Errc::invalid, without_place(next.error().message)};
  if (next->rules().far_plain != expected.rules().far_plain ||
      meaning_of(next->rules().users) != meaning_of(expected.rules().users))
    return {
        Errc::invalid,
        file_ + ": this user is written in a form that this command cannot change: edit the file by hand"};
  *this = std::move(*next);
  return ok();
}

Status AccessText::add_users(const std::vector<User>& users) {
  const std::string feed = feed_of(text_);
  std::string added = text_;
  if (!added.empty() && !added.ends_with('\n')) added += feed;
  UserEdits expected(rules());
  if (Status made = expected.add_users(users); !made) return made;
  for (const User& user : users) {
    added += feed + "[[user]]" + feed + "name = " + toml_text(user.name) + feed;
    for (const std::string_view key : kLists)
      if (const auto values = values_of(user, key);
          is_of_channels(key) ? user.channels.has_value() : !values.empty())
        added += std::string(key) + " = " + list_of(values) + feed;
    if (user.disabled) added += "disabled = true" + feed;
  }
  return accept(added, expected);
}

Status AccessText::remove_user(const std::string& name) {
  UserEdits expected(rules());
  if (Status made = expected.remove_user(name); !made) return made;
  return accept(without_table(text_, *find_table(document_, name)), expected);
}

Status AccessText::name_channels(const std::string& name) {
  const Value* table = find_table(document_, name);
  if (table == nullptr) return {Errc::not_found, file_ + ": found no user \"" + name + "\""};
  region::AccessRules expected = rules();
  User& user = *std::ranges::find(expected.users, name, &User::name);
  if (user.channels) return ok();
  user.channels = user.channel_rights();
  // Both entries are inserted at the same offset, so "publish" ends up before "subscribe".
  const std::string with_one = with_entry(text_, *table, "subscribe", list_of(values_of(user, "subscribe")));
  return accept(with_entry(with_one, *table, "publish", list_of(values_of(user, "publish"))),
                UserEdits(expected));
}

Status AccessText::add_value(const std::string& name, std::string_view key, const std::string& value) {
  if (is_of_channels(key))
    if (Status named = name_channels(name); !named) return named;
  UserEdits expected(rules());
  if (Status made = expected.add_value(name, key, value); !made) return made;
  const Value* table = find_table(document_, name);
  const Value* list = find_value(*table, key);
  const std::string item = toml_text(value);
  return accept(
      list == nullptr ? with_entry(text_, *table, key, "[" + item + "]") : with_item(text_, *list, item),
      expected);
}

Status AccessText::remove_value(const std::string& name, std::string_view key, const std::string& value) {
  if (is_of_channels(key))
    if (Status named = name_channels(name); !named) return named;
  UserEdits expected(rules());
  if (Status made = expected.remove_value(name, key, value); !made) return made;
  const Value& list = *find_value(*find_table(document_, name), key);
  const auto item = std::ranges::find(list.items, value, &Value::text);  // A bare string has no items.
  return accept(without_item(text_, list, static_cast<size_t>(item - list.items.begin())), expected);
}

Status AccessText::set_limit(const std::string& name, const region::LimitInfo& limit, uint64_t value) {
  UserEdits expected(rules());
  if (Status made = expected.set_limit(name, limit, value); !made) return made;
  if (find(name)->limits[limit.limit] == value) return ok();
  return set_number(name, limit.key, value, expected);
}

Status AccessText::set_regions(const std::string& name, uint8_t regions) {
  UserEdits expected(rules());
  if (Status made = expected.set_regions(name, regions); !made) return made;
  const uint8_t value = expected.find(name)->regions;
  if (find(name)->regions == value) return ok();
  return set_number(name, "regions", value, expected);
}

Status AccessText::set_far_plain(bool is_allowed) {
  UserEdits expected(rules());
  if (Status made = expected.set_far_plain(is_allowed); !made) return made;
  // The search for the quote makes up for a byte-order mark in the same line.
  const size_t at = text_.find_first_of("\"'", offset_of(text_, find_value(document_, "plain")->place));
  std::string changed = text_;
  return accept(changed.replace(at, end_of_value(text_, at) - at, toml_text(is_allowed ? "any" : "local")),
                expected);
}

Status AccessText::add_comment(std::string_view line) {
  return accept(text_ + feed_of(text_) + std::string(line) + feed_of(text_), UserEdits(rules()));
}

Status AccessText::set_number(const std::string& name, const char* key, uint64_t value,
                              const UserEdits& expected) {
  const Value& table = *find_table(document_, name);
  const Value* before = find_value(table, key);
  if (before == nullptr) return accept(with_entry(text_, table, key, std::to_string(value)), expected);
  std::string changed = text_;
  const size_t at = offset_of(text_, before->place), line = line_begin(text_, at);
  if (value == 0) return accept(changed.erase(line, next_line(text_, at) - line), expected);
  return accept(changed.replace(at, end_of_value(text_, at) - at, std::to_string(value)), expected);
}

}  // namespace atolldb::tools
