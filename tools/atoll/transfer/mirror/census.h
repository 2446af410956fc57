#pragma once
// The last check of an import from a server: does the cluster have every key that the source has? The census
// relies on nothing that the import has learnt before. It discovers the source's servers again, opens
// connections of its own, and holds the keys that it finds against the servers' own counts.

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "tools/atoll/transfer/mirror/comparison.h"

namespace atolldb::tools::migration {

struct Census {
  Layout layout;
  Compared compared;
  // The databases in which the servers count more keys than the comparison has met, in one line each.
  std::string shortfall;
  std::vector<std::string> warnings;
};

// The visitor receives the keys that differ. `source` is not used for any key.
Result<Census> take_census(const Cluster& cluster, const RedisSource& source, Purpose purpose,
                           const ComparisonVisitor& visitor);

}  // namespace atolldb::tools::migration
