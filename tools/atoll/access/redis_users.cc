#include "tools/atoll/access/redis_users.h"

#include <algorithm>
#include <set>

#include "crdt/base/edited_line.h"
#include "crdt/base/printable.h"
#include "region/io/security/access_rules.h"
#include "region/resp/commands/acl_rules.h"
#include "region/resp/dispatch/command_rules.h"

namespace atolldb::tools {
namespace {

std::vector<std::string_view> words_of(std::string_view line) {
  std::vector<std::string_view> out;
  for (size_t at = 0; (at = line.find_first_not_of(" \t\r", at)) != std::string_view::npos;) {
    const size_t end = std::min(line.find_first_of(" \t\r", at), line.size());
    out.push_back(line.substr(at, end - at));
    at = end;
  }
  return out;
}

}  // namespace

Result<RedisUsers> read_redis_users(std::string_view text, const std::string& file) {
  if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff") ||
      text.find('\0') != std::string_view::npos)
    return {Errc::invalid, file + ": found a file in UTF-16, expected UTF-8: save it with this encoding"};
  if (text.find('\r') != std::string_view::npos && text.find('\n') == std::string_view::npos)
    return {Errc::invalid, file + ": found lines that end in CR alone, expected LF or CR LF"};
  text = without_mark(text);
  RedisUsers out;
  std::set<std::string> names;
  std::string with_all, with_keyless;
  for (size_t number = 1; !text.empty(); ++number) {
    const size_t end = std::min(text.find('\n'), text.size());
    const std::vector<std::string_view> words = words_of(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
    const auto wrong = [&](const std::string& found, const std::string& expected) {
      return Error{Errc::invalid,
                   file + ":" + std::to_string(number) + ": found " + found + ", expected " + expected};
    };
    if (words.empty() || words[0].starts_with('#')) continue;
    if (words[0] != "user" || words.size() < 2)
      return wrong("a line that is no user", "\"user NAME RULES...\", as ACL SAVE writes it");
    resp::AclRules rules{std::string(words[1])};
    if (rules.name.find(':') != std::string::npos)
      return wrong("the name \"" + printable(rules.name) + "\"",
                   "one without a colon, which separates the name from the password in HTTP and in URLs");
    if (!region::is_user_name(rules.name))
      return wrong("a name that is too long or has control characters", "at most 128 printable characters");
    if (!names.insert(rules.name).second)
      return wrong("a second user \"" + printable(rules.name) + "\"", "each name once");
    for (size_t i = 2; i < words.size(); ++i)
      if (words[i].starts_with('+') && !resp::is_known_command_rule(words[i]))
        out.remarks.push_back(rules.name + ": " + printable(words[i]) +
                              " was left out, because Atoll has no such command");
      else if (const std::string expected = take_acl_rule(rules, words[i], region::password_secret);
               !expected.empty())
        return wrong(resp::shown_acl_rule(words[i], i - 1), expected);
    if (!rules.on) {
      out.remarks.push_back(rules.name + ": is off, and was left out");
      continue;
    }
    derive_rights(rules);
    if (grants_whole_rights(rules)) {
      allow_keyless_commands(rules);
      with_keyless += (with_keyless.empty() ? "" : ", ") + rules.name;
    }
    if (rules.no_password && rules.name != region::kDefaultUser)
      return wrong("\"nopass\"", "a password: only the user \"default\" may be without");
    out.users.push_back(user_of_acl(rules, out.remarks));
    resp::set_server_actions(out.users.back(), rules.server_actions);
    if (rules.all) with_all += (with_all.empty() ? "" : ", ") + rules.name;
  }
  if (names.empty()) return {Errc::invalid, file + ": found no user, expected a Redis ACL file"};
  if (!with_all.empty())
    out.remarks.push_back(with_all +
                          ": +@all allows neither managing users nor changing the cluster; `atoll access add "
                          "NAME --may` grants those permissions");
  if (!with_keyless.empty())
    out.remarks.push_back(with_keyless +
                          ": may also run commands without keys, such as SELECT, unless a rule denies them; "
                          "`atoll access add NAME --commands` sets exact rules");
  return out;
}

}  // namespace atolldb::tools
