#include "topology/databases.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>

#include "topology/wording.h"

namespace atolldb::topology {
namespace {

std::string_view without_outer_blanks(std::string_view text) {
  while (text.starts_with(' ')) text.remove_prefix(1);
  while (text.ends_with(' ')) text.remove_suffix(1);
  return text;
}

std::optional<double> bytes_of_unit(std::string_view unit) {
  if (unit.empty() || unit == "b" || unit == "bytes") return 1;
  const size_t index = std::string_view("kmgt").find(unit.front());
  unit.remove_prefix(1);
  if (index == std::string_view::npos || !(unit.empty() || unit == "b" || unit == "i" || unit == "ib"))
    return std::nullopt;
  return std::pow(unit.empty() ? 1000.0 : 1024.0, static_cast<double>(index + 1));
}

}  // namespace

Result<uint64_t> parse_cache_size(std::string_view text, const Placement& placement, uint8_t database) {
  text = without_outer_blanks(text);
  const size_t digits = std::min(text.find_first_not_of("0123456789.,"), text.size());
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + digits, number);
  if (error != std::errc{} || end != text.data() + digits)
    return {Errc::invalid, "a size such as 20GiB, 512mb or 1.5GB"};
  const auto unit = bytes_of_unit(lowercase(without_outer_blanks(text.substr(digits))));
  if (!unit)
    return {Errc::invalid, "one of the units KiB, MiB, GiB and TiB, or a short form such as gb or g"};
  const double bytes = std::round(number * *unit);
  if (bytes > static_cast<double>(kCacheBytesMax))
    return {Errc::invalid, "at most " + exact_size(kCacheBytesMax)};
  const uint64_t shares = placement.is_whole(database) ? 1 : placement.partitions;
  if (static_cast<uint64_t>(bytes) >= shares * kCacheShareMin) return static_cast<uint64_t>(bytes);
  const std::string reason = shares == 1
                                 ? "a smaller cache holds too few keys"
                                 : "database " + std::to_string(database) + " is spread over " +
                                       counted(shares, "partition") +
                                       ", and each partition needs a share of " + exact_size(kCacheShareMin);
  return {Errc::invalid, "at least " + exact_size(shares * kCacheShareMin) + ", because " + reason +
                             (digits == text.size() ? "; a number without a unit counts bytes" : "")};
}

std::string exact_size(uint64_t bytes) {
  constexpr std::array kBinary{"B", "KiB", "MiB", "GiB", "TiB"}, kDecimal{"B", "k", "m", "g", "t"};
  const auto reduce = [bytes](uint64_t base, const auto& units) {
    uint64_t number = bytes;
    size_t unit = 0;
    for (; number > 0 && number % base == 0 && unit + 1 < units.size(); ++unit) number /= base;
    return std::pair(number, std::string(units[unit]));
  };
  const auto [number, unit] = std::min({reduce(1024, kBinary), reduce(1000, kDecimal)});
  return std::to_string(number) + unit;
}

Result<bool> parse_eviction_policy(std::string_view text) {
  if (text.ends_with("-lru")) text.remove_suffix(std::string_view("-lru").size());
  if (text == "allkeys" || text == "volatile") return text == "volatile";
  return {Errc::invalid, R"("allkeys", or "volatile" to evict only keys with a TTL)"};
}

const char* redis_policy_of(const DatabaseSettings& settings) {
  if (settings.cache_bytes_max == 0) return "noeviction";
  return settings.evicts_volatile ? "volatile-lru" : "allkeys-lru";
}

bool has_volatile_cache(const Topology& topology) {
  return std::ranges::any_of(topology.databases, &DatabaseSettings::evicts_volatile);
}

DatabaseSettings settings_of(const Topology& topology, uint8_t database) {
  const auto found = std::ranges::find(topology.databases, database, &DatabaseSettings::number);
  return found == topology.databases.end() ? DatabaseSettings{database} : *found;
}

void set_database(std::vector<DatabaseSettings>& databases, DatabaseSettings settings) {
  std::erase_if(databases, [&](const DatabaseSettings& one) { return one.number == settings.number; });
  if (settings.cache_bytes_max > 0) settings.deletes_win = true;
  if (settings.deletes_win) databases.push_back(settings);
  std::ranges::sort(databases, {}, &DatabaseSettings::number);
}

std::string describe_database(const DatabaseSettings& settings) {
  if (settings.cache_bytes_max > 0)
    return (settings.evicts_volatile ? "volatile cache of " : "cache of ") +
           exact_size(settings.cache_bytes_max);
  return settings.deletes_win ? "deletes win" : "plain";
}

std::string database_command(const DatabaseSettings& settings, const DatabaseSettings& present) {
  const std::string command = "`atoll topology database " + std::to_string(settings.number);
  const char* policy = settings.evicts_volatile  ? " --evict volatile"
                       : present.evicts_volatile ? " --evict allkeys"
                                                 : "";
  if (settings.cache_bytes_max > 0)
    return command + " --cache " + exact_size(settings.cache_bytes_max) + policy + "`";
  return command + (settings.deletes_win ? " --deletes-win`" : " --plain`");
}

std::string format_databases(const std::vector<DatabaseSettings>& databases) {
  std::string text;
  for (const DatabaseSettings& one : databases) {
    text += "\n[[database]]\nnumber = " + std::to_string(one.number) + "\n";
    if (one.cache_bytes_max > 0)
      text += "cache_bytes_max = " + std::to_string(one.cache_bytes_max) + "\n";
    else
      text += one.deletes_win ? "deletes_win = true\n" : "deletes_win = false\n";
    if (one.evicts_volatile) text += "evict = \"volatile\"\n";
  }
  return text;
}

}  // namespace atolldb::topology
