#include "tools/atoll/transfer/files/aws_profile.h"

#include <fcntl.h>
#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdlib>
#include <sstream>

#include "crdt/base/printable.h"
#include "crdt/base/retry.h"
#include "tools/atoll/transfer/files/file.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kAwsFileBytesMax = 4U << 20;

using AwsSections = std::map<std::string, AwsProfile::Values>;

std::string stripped_of(const std::string& text, const char* characters = " \t\r\n") {
  const size_t first = text.find_first_not_of(characters);
  return first == std::string::npos ? "" : text.substr(first, text.find_last_not_of(characters) + 1 - first);
}

std::string aws_file_path(const char* variable, const char* usual) {
  std::string path = variable_text(variable), home = variable_text("HOME");
  if (path.empty()) path = usual;
  if (!path.starts_with("~/")) return path;
  if (const passwd* const user = home.empty() ? ::getpwuid(::geteuid()) : nullptr) home = user->pw_dir;
  return home + path.substr(1);
}

// `[ profile  "my name" ]` has the title `profile my name`.
std::string aws_section_title(const std::string& line) {
  std::string title = stripped_of(line.substr(1, line.find(']') - 1));
  const size_t blank = title.find_first_of(" \t");
  if (blank == std::string::npos) return title;
  return title.substr(0, blank) + " " + stripped_of(title.substr(blank), " \t\"'");
}

// A comment may follow a value after a blank. A command keeps such text, which may lie within quotes.
std::string aws_setting_value(const std::string& key, const std::string& text) {
  size_t end = std::string::npos;
  if (key != "credential_process")
    for (const char* comment : {" #", " ;", "\t#", "\t;"}) end = std::min(end, text.find(comment));
  return stripped_of(text.substr(0, end));
}

Result<AwsSections> read_aws_sections(const std::string& path) {
  AwsSections sections;
  if (::access(path.c_str(), F_OK) != 0) return sections;
  const auto text = read_aws_file(path);
  if (!text) return text.error();
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  std::istringstream lines(text->substr(text->starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0));
  std::string title, parent;
  size_t parent_indent = std::string::npos, number = 0;
  for (std::string raw; std::getline(lines, raw);) {
    ++number;
    const std::string line = stripped_of(raw);
    if (line.empty() || line.starts_with('#') || line.starts_with(';')) continue;
    if (line.starts_with('[') && line.contains(']')) {
      sections.try_emplace(title = aws_section_title(line));
      parent_indent = std::string::npos;
      continue;
    }
    const size_t indent = raw.find_first_not_of(" \t"), equals = line.find_first_of("=:");
    if (equals == std::string::npos && indent > 0 && !title.empty()) continue;  // A long value continues.
    if (equals == std::string::npos || title.empty())
      return {Errc::invalid, "found another form in line " + std::to_string(number) + " of " +
                                 printable(path) + ", expected " +
                                 (title.empty() ? "[PROFILE]" : "[PROFILE] or NAME = VALUE")};
    std::string key = stripped_of(line.substr(0, equals));
    for (char& c : key) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
    const std::string value = aws_setting_value(key, line.substr(equals + 1));
    const bool is_nested = indent > parent_indent;
    if (!value.empty()) sections[title][is_nested ? parent + "." + key : key] = value;
    if (is_nested) continue;
    parent = key;
    parent_indent = value.empty() ? indent : std::string::npos;
  }
  return sections;
}

}  // namespace

std::string variable_text(const char* name) {
  const char* const text = std::getenv(name);
  return text == nullptr ? "" : text;
}

Result<std::string> read_aws_file(const std::string& path) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  const auto failure = [&] { return Error{Errc::invalid, system_error("read", printable(path)).message}; };
  if (!file.valid()) return failure();
  std::array<char, 4096> buffer{};
  for (std::string text; text.size() <= kAwsFileBytesMax;) {
    const ssize_t got = retry([&] { return ::read(file.get(), buffer.data(), buffer.size()); });
    if (got < 0) return failure();
    if (got == 0) return text.erase(text.find_last_not_of(" \t\r\n") + 1);
    text.append(buffer.data(), static_cast<size_t>(got));
  }
  return {Errc::invalid, "found more than 4 MiB in " + printable(path) + ", expected a few lines"};
}

Result<AwsProfile> AwsProfile::read() {
  const std::string keys_path = aws_file_path("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials"),
                    config_path = aws_file_path("AWS_CONFIG_FILE", "~/.aws/config");
  auto secrets = read_aws_sections(keys_path);
  auto config = secrets ? read_aws_sections(config_path) : secrets.error();
  if (!config) return config.error();
  AwsProfile profile{.files = printable(keys_path + " or " + config_path)};
  for (const char* variable : {"AWS_DEFAULT_PROFILE", "AWS_PROFILE"})
    if (!variable_text(variable).empty()) profile.name = variable_text(variable);
  std::string title = "profile " + profile.name;
  if (profile.name == "default" && !config->contains(title)) title = profile.name;
  if (profile.name != "default" && !secrets->contains(profile.name) && !config->contains(title))
    return {Errc::invalid, "found no profile " + printable(profile.name) + " in " + profile.files +
                               "; check AWS_PROFILE, and that the second file calls it [" + printable(title) +
                               "]"};
  profile.values = (*secrets)[profile.name];
  profile.keys_precede_process = profile.values.contains("aws_access_key_id");
  profile.keys = profile.keys_precede_process ? profile.values : (*config)[title];
  profile.values.merge((*config)[title]);
  profile.values.merge((*config)["services " + profile.value("services")]);
  return profile;
}

std::string AwsProfile::value(const char* variable, const std::string& key) const {
  const std::string set = variable_text(variable);
  return set.empty() ? value(key) : set;
}

std::string AwsProfile::text() const { return "the profile " + printable(name); }

}  // namespace atolldb::tools::backup
