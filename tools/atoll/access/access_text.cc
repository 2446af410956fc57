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

using region::KeyPattern;
using region::User;
using topology::Entry;
using topology::Place;
using topology::Value;

constexpr auto kEnd = std::string::npos;
constexpr std::string_view kBlanks = " \t";
constexpr std::array<std::string_view, 6> kLists{"write", "read", "publish", "subscribe", "may", "secrets"};

bool is_of_channels(std::string_view key) { return key == "publish" || key == "subscribe"; }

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
    out.push_back({user.name, user.channels ? "channels" : ""});
    for (const std::string_view key : kLists) {
      const auto values = values_of(user, key);
      out.push_back(values);
    }
    for (const uint64_t limit : user.limits.values) out.push_back({std::to_string(limit)});
    out.push_back({std::to_string(user.regions)});
  }
  return out;
}

void set_values(User& user, std::string_view key, const std::vector<std::string>& values) {
  if (key == "secrets") user.secrets = values;
  if (key == "may") {
    user.status = std::ranges::count(values, "status") > 0;
    user.operate = std::ranges::count(values, "operate") > 0;
  }
  if (key == "secrets" || key == "may") return;
  region::ChannelRights channels = user.channel_rights();
  auto& patterns = key == "write"     ? user.write
                   : key == "read"    ? user.read
                   : key == "publish" ? channels.publish
                                      : channels.subscribe;
  patterns.clear();
  for (std::string value : values) {
    const bool open = value.ends_with('*');
    if (open) value.pop_back();
    patterns.push_back({std::move(value), open});
  }
  if (is_of_channels(key)) user.channels = std::move(channels);
}

std::string list_of(const std::vector<std::string>& values) { return "[" + joined(values, toml_text) + "]"; }

// Strips "FILE:LINE:COLUMN: " from an error, because the position refers to edited text that was never saved.
std::string without_place(const std::string& message) {
  const size_t found = message.find(": found ");
  return found == kEnd ? message : message.substr(found + 2);
}

}  // namespace

std::vector<std::string> values_of(const User& user, std::string_view key) {
  if (key == "secrets") return user.secrets;
  std::vector<std::string> out;
  if (key == "may") {
    if (user.status) out.emplace_back("status");
    if (user.operate) out.emplace_back("operate");
    return out;
  }
  const region::ChannelRights channels = user.channel_rights();
  for (const KeyPattern& pattern : key == "write"     ? user.write
                                   : key == "read"    ? user.read
                                   : key == "publish" ? channels.publish
                                                      : channels.subscribe)
    out.push_back(pattern.text + (pattern.all_that_begin_so ? "*" : ""));
  return out;
}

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
  AccessText out(std::move(text), std::move(file));
  auto rules = region::parse_access(out.text_, out.file_);
  if (!rules) return rules.error();
  auto document = topology::read_document(out.text_, out.file_);
  if (!document) return document.error();
  out.rules_ = std::move(*rules);
  out.document_ = std::move(*document);
  return out;
}

const User* AccessText::find(std::string_view name) const {
  const auto found = std::ranges::find(rules_.users, name, &User::name);
  return found == rules_.users.end() ? nullptr : &*found;
}

Status AccessText::accept(const std::string& changed, const std::vector<User>& expected) {
  if (changed.size() > region::kAccessBytesMax)
    return {Errc::too_large, file_ + ": the file would have " + std::to_string(changed.size()) +
                                 " bytes, and nodes read at most " + std::to_string(region::kAccessBytesMax)};
  auto next = read(changed, file_);
  if (!next) return {Errc::invalid, without_place(next.error().message)};
  if (next->rules_.far_plain != rules_.far_plain || meaning_of(next->rules_.users) != meaning_of(expected))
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
  std::vector<User> expected = rules_.users;
  for (const User& user : users) {
    added += feed + "[[user]]" + feed + "name = " + toml_text(user.name) + feed;
    for (const std::string_view key : kLists)
      if (const auto values = values_of(user, key);
          is_of_channels(key) ? user.channels.has_value() : !values.empty())
        added += std::string(key) + " = " + list_of(values) + feed;
    expected.push_back(user);
  }
  return accept(added, expected);
}

Status AccessText::remove_user(const std::string& name) {
  const Value* table = find_table(document_, name);
  if (table == nullptr) return {Errc::not_found, file_ + ": found no user \"" + name + "\""};
  std::vector<User> expected = rules_.users;
  std::erase_if(expected, [&](const User& user) { return user.name == name; });
  return accept(without_table(text_, *table), expected);
}

Status AccessText::name_channels(const std::string& name) {
  const Value* table = find_table(document_, name);
  if (table == nullptr) return {Errc::not_found, file_ + ": found no user \"" + name + "\""};
  std::vector<User> expected = rules_.users;
  User& user = *std::ranges::find(expected, name, &User::name);
  if (user.channels) return ok();
  user.channels = user.channel_rights();
  // Both entries are inserted at the same offset, so "publish" ends up before "subscribe".
  const std::string with_one = with_entry(text_, *table, "subscribe", list_of(values_of(user, "subscribe")));
  return accept(with_entry(with_one, *table, "publish", list_of(values_of(user, "publish"))), expected);
}

Status AccessText::add_value(const std::string& name, std::string_view key, const std::string& value) {
  if (is_of_channels(key))
    if (Status named = name_channels(name); !named) return named;
  const Value* table = find_table(document_, name);
  if (table == nullptr) return {Errc::not_found, file_ + ": found no user \"" + name + "\""};
  std::vector<User> expected = rules_.users;
  User& user = *std::ranges::find(expected, name, &User::name);
  auto values = values_of(user, key);
  values.push_back(value);
  set_values(user, key, values);
  const Value* list = find_value(*table, key);
  const std::string item = toml_text(value);
  return accept(
      list == nullptr ? with_entry(text_, *table, key, "[" + item + "]") : with_item(text_, *list, item),
      expected);
}

Status AccessText::remove_value(const std::string& name, std::string_view key, const std::string& value) {
  if (is_of_channels(key))
    if (Status named = name_channels(name); !named) return named;
  std::vector<User> expected = rules_.users;
  const auto user = std::ranges::find(expected, name, &User::name);
  auto values = user == expected.end() ? std::vector<std::string>() : values_of(*user, key);
  const auto found = std::ranges::find(values, value);
  if (found == values.end()) return {Errc::not_found, file_ + ": found no such entry of \"" + name + "\""};
  values.erase(found);
  set_values(*user, key, values);
  const Value& list = *find_value(*find_table(document_, name), key);
  const auto item = std::ranges::find(list.items, value, &Value::text);  // A bare string has no items.
  return accept(without_item(text_, list, static_cast<size_t>(item - list.items.begin())), expected);
}

Status AccessText::set_limit(const std::string& name, const region::LimitInfo& limit, uint64_t value) {
  if (find(name) == nullptr) return {Errc::not_found, file_ + ": found no user \"" + name + "\""};
  std::vector<User> expected = rules_.users;
  if (std::exchange(std::ranges::find(expected, name, &User::name)->limits[limit.limit], value) == value)
    return ok();
  return set_number(name, limit.key, value, expected);
}

Status AccessText::set_regions(const std::string& name, uint8_t regions) {
  if (find(name) == nullptr) return {Errc::not_found, file_ + ": found no user \"" + name + "\""};
  std::vector<User> expected = rules_.users;
  const uint8_t value = regions == 1 ? uint8_t{0} : regions;
  if (std::exchange(std::ranges::find(expected, name, &User::name)->regions, value) == value) return ok();
  return set_number(name, "regions", value, expected);
}

Status AccessText::set_number(const std::string& name, const char* key, uint64_t value,
                              const std::vector<User>& expected) {
  const Value& table = *find_table(document_, name);
  const Value* before = find_value(table, key);
  if (before == nullptr) return accept(with_entry(text_, table, key, std::to_string(value)), expected);
  std::string changed = text_;
  const size_t at = offset_of(text_, before->place), line = line_begin(text_, at);
  if (value == 0) return accept(changed.erase(line, next_line(text_, at) - line), expected);
  return accept(changed.replace(at, end_of_value(text_, at) - at, std::to_string(value)), expected);
}

}  // namespace atolldb::tools
