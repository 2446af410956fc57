#pragma once
// When the updates entered that other regions have not confirmed. The log knows that only as long as it holds
// them, and it drops them when a region is away for long. Owned by Partition, and kept in its checkpoints.
//
// Updates are grouped by the second in which they were first noted. Beyond kGroupsMax, the two neighbouring
// groups that are closest in relation to their age become one. The time of the oldest group stays exact; a
// younger update may count as older than it is, but never as younger.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/causality/dot_set.h"

namespace atolldb::region {

class UpdateAges {
 public:
  static constexpr size_t kGroupsMax = 32;
  using Groups = std::vector<std::pair<uint64_t, crdt::DotSet>>;  // wall time in ms; the oldest first

  // `waiting` are all unconfirmed updates; those that are new entered at `now_ms`. Returns whether any is
  // new.
  bool note(const crdt::DotSet& waiting, uint64_t now_ms) {
    auto first = groups_.begin();
    while (first != groups_.end() && !first->second.intersects(waiting)) ++first;
    groups_.erase(groups_.begin(), first);
    crdt::DotSet fresh = crdt::minus(waiting, noted_);
    noted_ = waiting;
    if (fresh.empty()) return false;
    groups_.emplace_back(groups_.empty() ? now_ms : std::max(now_ms, groups_.back().first), std::move(fresh));
    if (groups_.size() > kGroupsMax) merge_closest();
    return true;
  }
  // When the oldest of `dots` entered, if any of them was noted.
  std::optional<uint64_t> oldest_ms(const crdt::DotSet& dots) const {
    for (const auto& [ms, group] : groups_)
      if (group.intersects(dots)) return ms;
    return std::nullopt;
  }

  const Groups& groups() const { return groups_; }
  void restore(Groups&& groups) {
    groups_ = std::move(groups);
    noted_.clear();
    for (const auto& group : groups_) noted_.join(group.second);
  }

 private:
  void merge_closest() {
    const uint64_t now_ms = groups_.back().first;
    // The factor by which the age of the next group would be overstated.
    const auto error = [&](Groups::const_iterator group) {
      return static_cast<double>(now_ms - group->first + 1) /
             static_cast<double>(now_ms - (group + 1)->first + 1);
    };
    auto best = groups_.begin();
    for (auto group = groups_.begin(); group + 1 != groups_.end(); ++group)
      if (error(group) < error(best)) best = group;
    best->second.join((best + 1)->second);
    groups_.erase(best + 1);
  }

  Groups groups_;
  crdt::DotSet noted_;  // the updates that were waiting at the last call
};

}  // namespace atolldb::region
