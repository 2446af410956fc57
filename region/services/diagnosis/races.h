#pragma once
// Sums up the races and the conflicts in the nodes' reports, and hides key names in those reports. Each
// region counts the same races and conflicts, so a cluster's count is the highest count of a region.

#include <functional>
#include <string>
#include <string_view>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

// Returns an object for each kind and key, the most frequent first (docs/internals/formats/reports.md).
Json recent_races(const Reports& nodes);
uint64_t open_conflicts(const Reports& nodes);
// All records in the conflict journal of one key count as one.
uint64_t lost_conflicts(const Reports& nodes);

// Names the keys of recent races, and the remedy.
Lines find_races(const Reports& nodes);
Lines find_open_conflicts(const Reports& nodes);
Lines find_lost_conflicts(const Reports& nodes);

// Removes from a node's encoded status the key names that `may_read` refuses, and all shortened names.
void hide_keys_of_races(std::string& status, const std::function<bool(std::string_view key)>& may_read);

}  // namespace atolldb::diagnosis
