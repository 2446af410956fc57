#pragma once
// Resolves all open conflicts, or restores all lost values, that a filter selects.
//
// A run walks over the conflicts twice. The first walk makes the preview, and notes each partition's version
// vector. The second walk sends a settlement for each place (region/request/request_settlement.h), which a
// node refuses if it would take away a write that is newer than that vector. A run keeps no list of
// conflicts, and a resolved conflict is no longer open, so an interrupted run can simply be repeated.

#include <optional>
#include <string>

#include "tools/atoll/base/command.h"
#include "tools/atoll/conflicts/conflict_filter.h"
#include "tools/atoll/connect/cluster.h"

namespace atolldb::tools {

struct BulkChoice {
  std::vector<ConflictFilter> filters;  // A conflict has to match all of these.
  std::optional<Key> key;
  bool restores = false;
  std::string prefer, merge;  // a region or a shell command; if both are empty, the winning values stay
  bool yes = false, dry_run = false;

  bool matches(const topology::Revision& names, const region::ConflictEntry& entry) const;
  Status check(const topology::Revision& names) const;
};

// Returns the command's exit status.
int settle_selected(const Globals& globals, const Cluster& cluster, const BulkChoice& choice);

// Lost increments must be restored in the region that counted them. Any region can restore other values.
client::Target target_of(const Cluster& cluster, const region::ConflictEntry& entry);

}  // namespace atolldb::tools
