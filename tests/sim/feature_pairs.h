#pragma once
// The features and the groups of faults that really occurred in a run, and how often each pair of them met in
// a set of runs. A feature counts only if the run has evidence of it, such as an acknowledged request or a
// line in a node's log. A feature that was merely planned does not count.

#include <array>
#include <bitset>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

struct RunResult;

enum class Feature : uint8_t {
  strings,
  counters,
  sets,
  hashes,
  sorted_sets,
  lists,
  streams,
  ttls,  // of seconds or minutes, so that they pass while the run lasts
  conditional_writes,
  moving_sessions,
  weak_writes,
  scripts,
  transactions,
  commits_across_groups,
  resolved_conflicts,
  restores,
  feed,
  fences,
  evictions,
  changed_users,
  folds,
  syncs,
  backlog_syncs,
  detours,
  stewards,
  joins,
  changed_nodes,
  added_regions,
  removed_regions,
  crashes,
  stalls,
  cuts,
  bad_links,
  wrong_clocks,
  jumping_clocks,
  bad_disks,
  lost_disks,
  lost_regions,  // for good, whether an operator gives them up or not
  count_
};
inline constexpr size_t kFeatures = static_cast<size_t>(Feature::count_);
using Features = std::bitset<kFeatures>;

std::string_view name_of(Feature feature);
Features features_of(const RunResult& result);

class FeaturePairs {
 public:
  void add(const Features& of_run);
  // Returns the number of runs that had both features.
  uint64_t runs_with(Feature a, Feature b) const {
    return runs_[static_cast<size_t>(a)][static_cast<size_t>(b)];
  }
  // Returns a sentence for each pair that no run had.
  std::vector<std::string> missed() const;
  // Returns a table with a row and a column for each feature.
  std::string text() const;

 private:
  std::array<std::array<uint64_t, kFeatures>, kFeatures> runs_{};
};

}  // namespace atolldb::sim
