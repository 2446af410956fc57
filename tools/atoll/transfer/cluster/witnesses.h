#pragma once
// One key of each partition that a command writes. A read of such a key with a session token returns only
// when its partition has everything that the token covers. Nodes of version 0.3 answer such reads, too.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/transfer/files/line.h"

namespace atolldb::tools::backup {

class Witnesses {
 public:
  explicit Witnesses(const Cluster& cluster)
      : cluster_(cluster), keys_(cluster.topology().placement.partitions) {}

  void add(KeyView key);
  // Adds a key for each partition that can hold selected keys.
  void add_all(const Selection& selection);
  // Waits until the cluster's own region has everything that the token covers, except what the token's
  // region has lost since.
  Status await(const Bytes& token) const;
  // Waits until the cluster's own region has everything that the other region has now.
  Status await_region(RegionId other) const;
  // Waits until the other regions have everything that the own region has now. Returns the names of the
  // regions that have not confirmed this within the time.
  Result<std::vector<std::string>> await_replication(uint32_t limit_ms) const;

 private:
  struct Answers {
    Bytes token;                                 // The join of the tokens in the responses.
    std::vector<std::optional<Error>> failures;  // The first failure of each region that was asked.
  };
  Result<Answers> read_in(const std::vector<RegionId>& regions, const Bytes& token, uint32_t limit_ms) const;

  const Cluster& cluster_;
  std::vector<std::optional<Key>> keys_;
};

}  // namespace atolldb::tools::backup
