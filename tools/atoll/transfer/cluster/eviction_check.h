#pragma once
// Decides whether evictions can explain that a key is absent. A verification must still fail if a key is
// missing from a cache that has plenty of room.

#include <bitset>
#include <optional>

#include "tools/atoll/connect/cluster.h"

namespace atolldb::tools::backup {

class EvictionCheck {
 public:
  explicit EvictionCheck(const Cluster& cluster) : cluster_(cluster) {}

  // Returns whether the database is a cache that may have evicted keys. Asks the nodes at most once a second.
  bool ask(uint8_t database);

 private:
  const Cluster& cluster_;
  std::optional<topology::Topology> file_;
  std::bitset<kDatabases> evicting_;
  Instant next_question_{INT64_MIN};
};

}  // namespace atolldb::tools::backup
