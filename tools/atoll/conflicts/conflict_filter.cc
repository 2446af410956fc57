#include "tools/atoll/conflicts/conflict_filter.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>

#include "tools/atoll/conflicts/conflict_text.h"
#include "tools/atoll/connect/connect.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

constexpr std::array<std::string_view, 13> kConflictTypes{
    "string",  "field",  "score", "item", "sum",  "field sum", "score sum",
    "element", "pieces", "set",   "map",  "zset", "list"};

std::string check_conflict_type(const std::string& type) {
  if (std::ranges::contains(kConflictTypes, type) || type == "stream") return "";
  return "found \"" + type + "\", expected " + joined(kConflictTypes) + " or stream" +
         (type == "hash" ? "; the conflicts inside a hash have the type field" : "");
}

bool has_equal_values(const region::ConflictEntry& entry) {
  return entry.what == crdt::Hidden::value && entry.shown_dot.counter > 0 && entry.value == entry.shown &&
         has_whole_values(entry);
}

}  // namespace

bool ConflictFilter::matches(const topology::Revision& names, const region::ConflictEntry& entry) const {
  if (open != lost && lost != entry.lost) return false;
  if (database.value_or(entry.key.database()) != entry.key.database()) return false;
  if (!entry.key.starts_with(prefix)) return false;
  if (!field.empty() && (!entry.in_field || entry.field != field)) return false;
  if (!types.empty() && !std::ranges::contains(types, std::string_view(kind_of(entry)))) return false;
  if (equal && !has_equal_values(entry)) return false;
  // Increments and the members of sets record no time, so an open conflict takes that of its winning value.
  const uint64_t written_ms = entry.wall_ms == 0 && !entry.lost ? entry.shown_ms : entry.wall_ms;
  if (written_ms > 0 && written_ms < since_ms.value_or(0)) return false;
  if (before_ms && (written_ms == 0 || written_ms >= *before_ms)) return false;
  if (!from.empty() && !is_from_region(names, entry, from)) return false;
  if (between.empty()) return true;
  const std::set<std::string> regions = regions_of(names, entry);
  if (between.front() == between.back() && regions.size() > 1) return false;
  return std::ranges::all_of(between, [&](const std::string& name) { return regions.contains(name); });
}

Status ConflictFilter::check(const topology::Revision& names) const {
  const std::vector<topology::Region>& regions = names.file.regions;
  for (const std::string& name : between)
    if (!check_region_name(names, "--between", name))
      return {Errc::invalid, "--between: found \"" + name + "\", expected two of " +
                                 joined(regions, &topology::Region::name)};
  return from.empty() ? ok() : check_region_name(names, "--from", from);
}

bool ConflictFilter::selects_many() const {
  return equal || !prefix.empty() || !from.empty() || !types.empty() || !between.empty() || since_ms ||
         before_ms;
}

void add_conflict_filter(CLI::App& command, ConflictFilter& filter) {
  command.add_option("--prefix", filter.prefix, "Only keys with this prefix");
  add_database_filter(command, filter.database);
  command.add_option("--type", filter.types, "Only conflicts of these types, such as string,field,list")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->check(check_conflict_type);
  command.add_option("--field", filter.field,
                     "Only this field of a hash, member of a sorted set, or position in a list");
  command.add_option("--between", filter.between, "Only conflicts between writes of these two regions")
      ->expected(2)
      ->type_name("REGION");
  command.add_option("--from", filter.from, "Only losing values that this region has written")
      ->type_name("REGION");
  add_time_option(command, "--since", filter.since_ms,
                  "Only values written since this age or time, or at an unknown time");
  add_time_option(command, "--older", filter.before_ms,
                  "Only values written before this age or time, such as 7d");
  command.add_flag("--equal", filter.equal, "Only losing values that equal the winning value");
}

Status check_region_name(const topology::Revision& names, const std::string& option,
                         const std::string& name) {
  const std::vector<topology::Region>& regions = names.file.regions;  // This includes removed regions.
  if (std::ranges::contains(regions, name, &topology::Region::name)) return ok();
  return {Errc::invalid,
          option + ": found \"" + name + "\", expected one of " + joined(regions, &topology::Region::name)};
}

}  // namespace atolldb::tools
