#include "tools/atoll/access/access_text.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <map>
#include <optional>
#include <utility>

#include "crdt/base/edited_line.h"
#include "crdt/base/printable.h"
#include "topology/document.h"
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
    out.push_back(
        {user.name, user.channels ? "channels" : "", user.disabled ? "disabled" : "", user.commands});
    for (const std::string_view key : kLists) {
      const auto values = values_of(user, key);
      out.push_back(values);
    }
    for (const uint64_t limit : user.limits.values) out.push_back({std::to_string(limit)});
    out.push_back({std::to_string(user.regions)});
  }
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

std::string list_of(const std::vector<std::string>& values) { return "[" + joined(values, toml_text) + "]"; }

// Strips "FILE:LINE:COLUMN: " from an error, because the position refers to edited text that was never saved.
std::string without_place(const std::string& message, const std::string& file) {
  const size_t found = message.find(": ", printable(file).size());
  return found == kEnd ? message : message.substr(found + 2);
}

std::string table_of(const User& user, const std::string& feed) {
  std::string table = feed + "[[user]]" + feed + "name = " + toml_text(user.name) + feed;
  for (const std::string_view key : kLists)
    if (const auto values = values_of(user, key);
        is_of_channels(key) ? user.channels.has_value() : !values.empty())
      table += std::string(key) + " = " + list_of(values) + feed;
  if (!user.commands.empty()) table += "commands = " + toml_text(user.commands) + feed;
  return user.disabled ? table + "disabled = true" + feed : table;
}

// Edits one user's table. Each edit moves the later text, so the text is parsed before each edit. If an edit
// has broken the text, the later edits do nothing, and the caller's final check fails.
class UserTable {
 public:
  UserTable(std::string& text, const User& user) : text_(text), user_(user) {}

  void remove() {
    if (const Value* table = parse()) text_ = without_table(text_, *table);
  }

  void change_to(const User& wanted) {
    for (const std::string_view key : kLists)
      if (!is_of_channels(key) || user_.channels)
        change_list(key, values_of(wanted, key));
      else if (const Value* table = wanted.channels ? parse() : nullptr)
        text_ = with_entry(text_, *table, key, list_of(values_of(wanted, key)));
    for (const region::LimitInfo& info : region::kUserLimits)
      if (user_.limits[info.limit] != wanted.limits[info.limit])
        set_number(info.key, wanted.limits[info.limit]);
    if (user_.regions != wanted.regions) set_number("regions", wanted.regions);
    if (user_.commands != wanted.commands)
      set_entry("commands", wanted.commands.empty() ? "" : toml_text(wanted.commands));
  }

 private:
  const Value* parse() {
    auto document = topology::read_document(text_, "");
    document_ = document ? *std::move(document) : Value();
    return find_table(document_, user_.name);
  }

  void change_list(std::string_view key, const std::vector<std::string>& wanted) {
    std::vector<std::string> has = values_of(user_, key);
    if (has == wanted) return;
    for (const std::string& value : values_of(user_, key))
      if (std::ranges::count(has, value) > std::ranges::count(wanted, value)) {
        has.erase(std::ranges::find(has, value));
        remove_item(key, value);
      }
    for (const std::string& value : wanted)
      if (std::ranges::count(has, value) == 0) add_item(key, toml_text(value));
  }

  void add_item(std::string_view key, const std::string& item) {
    const Value* table = parse();
    if (table == nullptr) return;
    const Value* list = find_value(*table, key);
    text_ =
        list == nullptr ? with_entry(text_, *table, key, "[" + item + "]") : with_item(text_, *list, item);
  }

  void remove_item(std::string_view key, const std::string& value) {
    const Value* table = parse();
    const Value* list = table != nullptr ? find_value(*table, key) : nullptr;
    if (list == nullptr) return;
    const auto item = std::ranges::find(list->items, value, &Value::text);  // A bare string has no items.
    if (item != list->items.end() || list->kind != Value::Kind::array)
      text_ = without_item(text_, *list, static_cast<size_t>(item - list->items.begin()));
  }

  // The value 0 removes the entry.
  void set_number(std::string_view key, uint64_t value) {
    set_entry(key, value == 0 ? "" : std::to_string(value));
  }

  // An empty value removes the entry.
  void set_entry(std::string_view key, const std::string& value) {
    const Value* table = parse();
    if (table == nullptr) return;
    const Value* before = find_value(*table, key);
    if (before == nullptr) {
      text_ = with_entry(text_, *table, key, value);
      return;
    }
    const size_t at = offset_of(text_, before->place), line = line_begin(text_, at);
    if (value.empty())
      text_.erase(line, next_line(text_, at) - line);
    else
      text_.replace(at, end_of_value(text_, at) - at, value);
  }

  std::string& text_;
  const User& user_;
  Value document_;
};

// Requires: `text` is a valid users file.
std::string with_far_plain(std::string text, bool is_allowed) {
  const auto document = topology::read_document(text, "");
  // The search for the quote makes up for a byte-order mark in the same line.
  const size_t at = text.find_first_of("\"'", offset_of(text, find_value(*document, "plain")->place));
  return text.replace(at, end_of_value(text, at) - at, toml_text(is_allowed ? "any" : "local"));
}

Status check_meaning(const std::string& text, const std::string& file, const region::AccessRules& wanted) {
  if (text.size() > region::kAccessBytesMax)
    return {Errc::too_large, file + ": the file would have " + std::to_string(text.size()) +
                                 " bytes, and nodes read at most " + std::to_string(region::kAccessBytesMax)};
  const auto found = region::parse_access(text, file);
  if (!found) return {Errc::invalid, without_place(found.error().message, file)};
  if (found->far_plain == wanted.far_plain && meaning_of(found->users) == meaning_of(wanted.users))
    return ok();
  return {Errc::invalid,
          file + ": this user is written in a form that this command cannot change: edit the file by hand"};
}

}  // namespace

Result<std::string> text_with_users(const std::string& text, const std::string& file,
                                    const region::AccessRules& wanted) {
  const auto before = region::parse_access(text, file);
  if (!before) return before.error();
  std::string changed = before->far_plain == wanted.far_plain ? text : with_far_plain(text, wanted.far_plain);
  std::map<std::string_view, const User*> unmatched;
  for (const User& user : before->users) unmatched.emplace(user.name, &user);
  const std::string feed = feed_of(text);
  for (const User& user : wanted.users)
    if (const auto old = unmatched.extract(user.name))
      UserTable(changed, *old.mapped()).change_to(user);
    else
      changed += (changed.ends_with('\n') ? "" : feed) + table_of(user, feed);
  for (const auto& [name, user] : unmatched) UserTable(changed, *user).remove();
  if (Status same = check_meaning(changed, file, wanted); !same) return same.error();
  return changed;
}

std::string text_with_comment(const std::string& text, std::string_view line) {
  return text + feed_of(text) + std::string(line) + feed_of(text);
}

}  // namespace atolldb::tools
