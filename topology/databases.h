#pragma once
// Reads, checks and describes the settings of databases (docs/reference/topology.md, [[database]]).

#include <string>
#include <string_view>

#include "topology/topology.h"

namespace atolldb::topology {

inline constexpr uint64_t kCacheShareMin = uint64_t{64} << 10, kCacheBytesMax = uint64_t{1} << 50;

// Parses a size such as "20GiB", "1.5 GB" or "4096". As in redis.conf, case does not matter, and only units
// of one letter are powers of 1000. An error's message continues the word "expected".
Result<uint64_t> parse_cache_size(std::string_view text, const Placement& placement, uint8_t database);
// Returns a text such as "20GiB", from which parse_cache_size() gets exactly the same number.
std::string exact_size(uint64_t bytes);

// Parses "allkeys" or "volatile", also with Redis' suffix "-lru", and returns whether it is the latter. An
// error's message continues the word "expected".
Result<bool> parse_eviction_policy(std::string_view text);
// Returns Redis' name of the database's maxmemory-policy.
const char* redis_policy_of(const DatabaseSettings& settings);
bool has_volatile_cache(const Topology& topology);

DatabaseSettings settings_of(const Topology& topology, uint8_t database);
// Replaces the settings of one database, and keeps the list in its canonical form.
void set_database(std::vector<DatabaseSettings>& databases, DatabaseSettings settings);
// Returns "cache of 20GiB", "volatile cache of 20GiB", "deletes win" or "plain".
std::string describe_database(const DatabaseSettings& settings);
// Returns the command that makes these settings out of the `present` settings, in backticks.
std::string database_command(const DatabaseSettings& settings, const DatabaseSettings& present = {});
// Returns the [[database]] sections of a topology file.
std::string format_databases(const std::vector<DatabaseSettings>& databases);

}  // namespace atolldb::topology
