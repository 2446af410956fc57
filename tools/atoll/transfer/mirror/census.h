#pragma once
// The last check of an import from a server: does the cluster have every key that the source has? The census
// relies on nothing that the import has learnt before. It discovers the source's servers again, opens
// connections of its own, and holds the keys that it finds against the servers' own counts.

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "tools/atoll/transfer/redis/redis_source.h"

namespace atolldb::tools::migration {

struct Census {
  Layout layout;
  // The databases in which the servers count more keys than the scan has met, in one line each.
  std::string shortfall;
  std::vector<std::string> warnings;
};

using CensusVisitor = std::function<Status(RedisSource& fresh, uint64_t database, Names names)>;

// Visits the names of all keys, with the census's own view of the source. `source` is not used for any key.
Result<Census> take_census(const RedisSource& source, const CensusVisitor& visit);

}  // namespace atolldb::tools::migration
