#include "tools/atoll/base/checked_options.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <filesystem>
#include <iostream>

#include "crdt/base/printable.h"
#include "tools/atoll/base/remote_path.h"
#include "topology/durations.h"

namespace atolldb::tools {
namespace {

// Values are any bytes, and nodes refuse empty keys. --region "" is the nearest region, as without it.
constexpr std::array kMayBeEmpty{"--value", "--region", "KEY",    "KEYS",  "VALUE", "ELEMENTS", "FIELDS",
                                 "FIELD",   "MEMBERS",  "MEMBER", "ITEMS", "ITEM",  "ARGUMENTS"};

// An option takes a path if it has one of these names or types.
constexpr std::array kTakesPath{
    "FILE",   "[FILE]",  "DIR",   "BACKUP",    "LOCATION",          "--topology", "--data",      "--dir",
    "--file", "--input", "--out", "--session", "--tls-certificate", "--tls-key",  "--token-file"};

// These options take a plain number in their own unit, or a duration.
struct TimedOption {
  std::string_view name, unit;
  uint64_t unit_us;
};
constexpr TimedOption in_seconds(std::string_view name) { return {name, "seconds", 1'000'000}; }
constexpr std::array kTimedOptions{in_seconds("--retry-limit"),
                                   in_seconds("--wait"),
                                   in_seconds("--seconds"),
                                   in_seconds("--warm-up"),
                                   in_seconds("--rest"),
                                   in_seconds("--outage"),
                                   in_seconds("--converge-limit"),
                                   in_seconds("--last-comparison"),
                                   TimedOption{"--deadline", "milliseconds", 1'000},
                                   TimedOption{"--interval-ms", "milliseconds", 1'000},
                                   TimedOption{"--feed-hours", "hours", 3'600'000'000},
                                   TimedOption{"HOURS", "hours", 3'600'000'000}};

void accept_durations(CLI::Option& option, const std::string& name) {
  const auto* const timed = std::ranges::find(kTimedOptions, name, &TimedOption::name);
  if (timed == kTimedOptions.end()) return;
  option.transform(
      [timed](const std::string& word) {
        if (!topology::parse_duration(word)) return word;
        if (const auto number = topology::parse_duration_in(timed->unit_us, word))
          return std::to_string(*number);
        throw CLI::ValidationError("found \"" + word + "\", expected whole " + std::string(timed->unit));
      },
      "");
}

// No command may take a remote place for the name of a local file.
void check_if_path(const CLI::App& command, CLI::Option& option, const std::string& name) {
  const std::string described = option.get_type_name(), type = described.substr(0, described.find(':'));
  if (std::ranges::count(kTakesPath, name) + std::ranges::count(kTakesPath, type) == 0) return;
  const CLI::App* const parent = command.get_parent();
  const bool reads_backup = parent != nullptr && parent->get_name() == "backup" && option.get_positional() &&
                            command.get_name() != "keygen";
  const bool takes_bucket = reads_backup || name == "BACKUP" || type == "BACKUP" ||
                            (command.get_name() == "backup" && name == "--to");
  option.each([takes_bucket](const std::string& path) {
    if (const Status valid = check_path_spelling(path, takes_bucket); !valid)
      throw CLI::ValidationError(valid.error().message);
    // A released script may have been using such a folder or file.
    const Status meant = check_path_is_meant(path);
    std::error_code ignored;
    if (!meant && !std::filesystem::exists(path, ignored)) throw CLI::ValidationError(meant.error().message);
    if (!meant) std::cerr << "atoll: warning: " << meant.error().message << "\n";
  });
}

std::string not_empty(const std::string& word) {
  if (!word.empty()) return word;
  throw CLI::ValidationError("found an empty value, expected one, or to leave it out");
}

// CLI11 reads 010 as eight and 0x10 as sixteen.
std::string decimal(const std::string& word) {
  const size_t sign = word.starts_with('-') || word.starts_with('+') ? 1 : 0;
  const bool has_digit = word.find_first_of("0123456789") != std::string::npos;
  if (!has_digit || word.find_first_not_of("0123456789.eE+-", sign) != std::string::npos)
    throw CLI::ValidationError("found \"" + word + "\", expected a decimal number");
  const size_t zeros = word.find_first_not_of('0', sign);
  if (zeros == std::string::npos) return "0";
  const bool has_whole = word[zeros] >= '1' && word[zeros] <= '9';
  return word.substr(0, sign) + (has_whole ? "" : "0") + word.substr(zeros);
}

// Keys may contain these characters, so such a prefix cannot be refused.
void warn_of_pattern(const std::string& prefix) {
  const size_t at = prefix.find_first_of("*?[");
  if (at == std::string::npos) return;
  std::cerr
      << "atoll: warning: --prefix is not a pattern, so it selects only keys that contain the character "
      << prefix[at] << " itself; "
      << (at == 0 ? "leave the option out to select all keys"
                  : "did you mean --prefix '" + printable(prefix.substr(0, at)) + "'?")
      << "\n";
}

bool is_number(const CLI::Option& option) {
  const std::string type = option.get_type_name();
  return type.starts_with("INT") || type.starts_with("UINT") || type.starts_with("FLOAT");
}

bool is_flag(const CLI::Option& option) { return option.get_items_expected_max() == 0; }

}  // namespace

std::vector<std::string> with_empty_values(const std::vector<std::string>& words) {
  std::vector<std::string> out;
  const auto end_of_options = std::find(words.begin(), words.end(), "--");
  for (auto word = words.begin(); word != words.end(); ++word) {
    const bool is_empty = word < end_of_options && word->size() > 3 && word->starts_with("--") &&
                          word->find('=') == word->size() - 1;
    out.push_back(is_empty ? word->substr(0, word->size() - 1) : *word);
    if (is_empty) out.emplace_back();
  }
  return out;
}

void check_options(CLI::App& app) {
  for (CLI::Option* option : app.get_options()) {
    if (is_flag(*option)) continue;
    const std::string name = option->get_name();
    if (name == "--prefix") option->each(warn_of_pattern);
    check_if_path(app, *option, name);
    if (is_number(*option)) {
      option->transform(decimal, "");
      accept_durations(*option, name);  // The last transformation runs first.
    }
    if (std::ranges::count(kMayBeEmpty, name) == 0) option->transform(not_empty, "");
  }
  for (CLI::App* sub : app.get_subcommands([](const CLI::App*) { return true; })) check_options(*sub);
}

}  // namespace atolldb::tools
