#include "tools/atoll/transfer/mirror/census.h"

#include <algorithm>
#include <map>
#include <utility>

namespace atolldb::tools::migration {
namespace {

// A server's count includes keys that have expired and that it has not removed yet. Only the count of the
// keys without a TTL is therefore certain.
uint64_t certain_keys(const Keyspace& keyspace, uint64_t database) {
  const auto found = keyspace.find(database);
  if (found == keyspace.end()) return 0;
  return found->second.keys - std::min(found->second.keys, found->second.with_ttl);
}

std::string shortfall_of(const Keyspace& before, const Keyspace& after, std::map<uint64_t, uint64_t>& names) {
  std::string lines;
  for (const auto& [database, count] : after) {
    const uint64_t listed = names[database];
    if (listed < std::min(certain_keys(before, database), certain_keys(after, database)))
      lines += "\n  database " + std::to_string(database) + ": the source counts " +
               std::to_string(count.keys) + " keys, but SCAN has returned only " + std::to_string(listed);
  }
  return lines;
}

}  // namespace

Result<Census> take_census(const RedisSource& source, const CensusVisitor& visit) {
  auto fresh = source.reopen();
  if (!fresh) return fresh.error();
  if (const auto confirmed = fresh->confirm(); !confirmed) return confirmed.error();
  const auto before = fresh->ask_keyspace();
  if (!before) return before.error();
  std::map<uint64_t, uint64_t> listed;
  const Status scanned = fresh->scan([&](uint64_t database, Names names) {
    listed[database] += names.size();
    return visit(*fresh, database, names);
  });
  if (!scanned) return scanned.error();
  const auto after = fresh->ask_keyspace();
  if (!after) return after.error();
  auto warnings = fresh->confirm();
  if (!warnings) return warnings.error();
  // The servers do not count the keys of a prefix.
  std::string shortfall = source.selection().has_all_names() ? shortfall_of(*before, *after, listed) : "";
  return Census{fresh->layout(), std::move(shortfall), std::move(*warnings)};
}

}  // namespace atolldb::tools::migration
