#include "tools/atoll/base/placement_choice.h"

#include <CLI/CLI.hpp>
#include <bit>
#include <charconv>
#include <optional>

#include "topology/format.h"

namespace atolldb::tools {
namespace {

// Parses "none", or a list such as "0,2-5", into one bit for each database.
std::optional<uint16_t> parse_database_list(std::string_view text) {
  if (text == "none") return 0;
  const auto take_number = [&](uint32_t& number) {
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    text.remove_prefix(static_cast<size_t>(end - text.data()));
    return error == std::errc{} && number < kDatabases;
  };
  const auto take = [&](char separator) {
    const bool found = text.starts_with(separator);
    if (found) text.remove_prefix(1);
    return found;
  };
  uint32_t bits = 0;
  do {
    uint32_t first = 0;
    if (!take_number(first)) return std::nullopt;
    uint32_t last = first;
    if (take('-') && (!take_number(last) || last < first)) return std::nullopt;
    bits |= (2U << last) - (1U << first);
  } while (take(','));
  if (!text.empty()) return std::nullopt;
  return static_cast<uint16_t>(bits);
}

}  // namespace

std::string advice_on_databases(const Placement& placement, const std::string& address, bool has_tls) {
  if (placement.whole_databases == 0)
    return "  A program written for one Redis server may need a cluster that was created with --whole.\n";
  std::string text = std::string("  URL for a program written for one Redis server: ") +
                     (has_tls ? "rediss://" : "redis://") + address + "/" +
                     std::to_string(std::countr_zero(placement.whole_databases)) + "\n";
  if (placement.is_whole(0)) return text;
  return text +
         "    Database 0 is spread over all nodes, so its scripts need hash tags. If a program can use\n"
         "    only database 0, create the cluster with --whole 0-15.\n";
}

void PlacementChoice::add_options(CLI::App& command) {
  command.add_option("--placement", placement,
                     "How keys are placed, which cannot change: slots (default), or hash, which programs of "
                     "versions 0.3 and 0.4 can use");
  command.add_option("--whole", whole,
                     "All databases whose keys change together as in one Redis, such as 0-15, 0,3 or none; "
                     "this cannot change (default: 1-15, or 0-15 if stretched)");
  command
      .add_option("--partitions", partitions,
                  "The number of partitions, which cannot change (default: " +
                      std::to_string(kPlacementOfNewClusters.partitions) + ", or " +
                      std::to_string(kPlacementOfStretchedClusters.partitions) + " if stretched)")
      ->check(CLI::Range(uint32_t{1}, kSlots));
}

Result<Placement> PlacementChoice::applied_to(Placement usual) const {
  if (partitions != 0) usual.partitions = partitions;
  if (placement == "hash") {
    if (!whole.empty())
      return {Errc::invalid, "found --whole with --placement hash, expected it only with --placement slots"};
    return Placement{usual.seed, usual.partitions};
  }
  if (!placement.empty() && placement != "slots")
    return {Errc::invalid, "found --placement " + placement + ", expected slots or hash"};
  usual.by_slots = usual.by_slots || !placement.empty() || !whole.empty();
  if (whole.empty()) return usual;
  const auto databases = parse_database_list(whole);
  if (!databases)
    return {Errc::invalid, "found --whole " + whole +
                               ", expected database numbers from 0 to 15, such as 0-15 or 0,3, or none"};
  usual.whole_databases = *databases;
  return usual;
}

Status PlacementChoice::check_same(const Placement& existing, const std::string& path) const {
  const auto asked = applied_to(existing);
  if (!asked) return asked.error();
  if (*asked == existing) return ok();
  return {Errc::refused,
          path + " holds a cluster with " + topology::describe_placement(existing) +
              ", which cannot change. Leave out --placement, --whole and --partitions, or copy the data into "
              "a new cluster (docs/operations/backup.md#changing-the-placement)"};
}

}  // namespace atolldb::tools
