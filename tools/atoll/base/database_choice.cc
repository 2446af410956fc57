#include "tools/atoll/base/database_choice.h"

#include <charconv>
#include <set>

#include "crdt/base/printable.h"
#include "topology/databases.h"

namespace atolldb::tools {

Result<uint8_t> parse_database_number(std::string_view text) {
  uint8_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc{} && end == text.data() + text.size() && number < kDatabases) return number;
  return {Errc::invalid, "found the database \"" + printable(text) + "\", expected a number from 0 to 15"};
}

Result<uint64_t> parse_cache_option(std::string_view size, const Placement& placement, uint8_t database) {
  const auto bytes = topology::parse_cache_size(size, placement, database);
  if (bytes) return *bytes;
  return {Errc::invalid,
          "found the cache size \"" + printable(size) + "\", expected " + bytes.error().message +
              (size == "0" ? ". For no limit, use " + topology::database_command({database}) : "")};
}

Result<std::vector<topology::DatabaseSettings>> DatabaseChoice::settings(const Placement& placement) const {
  std::vector<topology::DatabaseSettings> out;
  for (const std::string& text : deletes_win) {
    const auto number = parse_database_number(text);
    if (!number) return number.error();
    topology::set_database(out, {*number, 0, true});
  }
  std::set<uint8_t> sized;
  for (const std::string_view text : caches) {
    const size_t separator = text.find_first_of("=:");
    const bool is_named = separator != std::string_view::npos;
    const auto number = parse_database_number(is_named ? text.substr(0, separator) : "0");
    if (!number) return number.error();
    if (!sized.insert(*number).second)
      return {Errc::invalid,
              "found --cache twice for database " + std::to_string(*number) +
                  ", expected one size for each database, as in --cache 0=20GiB --cache 1=2GiB"};
    const auto bytes = parse_cache_option(is_named ? text.substr(separator + 1) : text, placement, *number);
    if (!bytes) return bytes.error();
    topology::set_database(out, {*number, *bytes});
  }
  return out;
}

Status DatabaseChoice::check_same(const topology::Topology& existing, const std::string& path) const {
  const auto asked = settings(existing.placement);
  if (!asked) return asked.error();
  for (const topology::DatabaseSettings& one : *asked)
    if (const auto present = topology::settings_of(existing, one.number);
        present.cache_bytes_max != one.cache_bytes_max || present.deletes_win != one.deletes_win)
      return {Errc::refused, path + " holds a cluster whose database " + std::to_string(one.number) +
                                 " has another setting (" + topology::describe_database(present) +
                                 "). Leave out the option, and run " + topology::database_command(one)};
  return ok();
}

}  // namespace atolldb::tools
