#pragma once
// How far partitions are on their way to where a topology file has them, and who keeps the others waiting:
// for `atoll topology apply` and `atoll status`.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools {

class Arrivals {
 public:
  // Takes in what the nodes of `now` say; those that do not answer are absent from `statuses`.
  void note(const topology::Revision& now, const Statuses& statuses);

  size_t arrived() const { return arrived_.size(); }
  bool complete() const { return all_ > 0 && arrived_.size() == all_ && !awaits_handoff_; }
  size_t all() const { return all_; }
  uint64_t bytes_sent() const;
  // Nodes without which partitions cannot arrive, each with its reason: "eu-4 has no room on its disk (12 MiB
  // free)". Empty: all do their work.
  const std::string& waits() const { return waits_; }
  // The highest file number that any node has said.
  uint64_t newest_file() const { return newest_file_; }

 private:
  // Counts the partitions of regions where nothing moves as arrived: such a region may be down. While a
  // removed node of the region answers, only the coordinators' reports count, which wait for its drain.
  void note_unmoved(const topology::Revision& now, const Statuses& statuses);

  std::optional<uint64_t> noted_;  // the number of the file for which that is known
  std::vector<RegionId> unmoved_;  // Nothing moves in these regions, and they are not counted yet.
  uint32_t change_ = 0;            // the change in which the partitions of `arrived_` have arrived
  std::set<std::pair<uint32_t, uint64_t>> arrived_;  // by region
  std::map<NodeNumber, uint64_t> bytes_sent_;
  size_t all_ = 0;
  bool awaits_handoff_ = false;  // a node that is to leave still has weak writes or hints
  std::string waits_;
  uint64_t newest_file_ = 0;
};

}  // namespace atolldb::tools
