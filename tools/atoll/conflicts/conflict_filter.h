#pragma once
// The filter that selects conflicts for every subcommand of `atoll conflicts`.

#include <optional>
#include <string>
#include <vector>

#include "region/request/request_conflict.h"
#include "topology/revision.h"

namespace CLI {
class App;
}

namespace atolldb::tools {

// A member that is empty or false matches every conflict.
struct ConflictFilter {
  bool open = false, lost = false, equal = false;
  std::optional<uint8_t> database;
  std::string prefix, field, from;
  std::vector<std::string> types, between;
  std::optional<uint64_t> since_ms, before_ms;

  bool matches(const topology::Revision& names, const region::ConflictEntry& entry) const;
  // Fails if the filter names an unknown region.
  Status check(const topology::Revision& names) const;
  // Returns whether the filter has a condition on more than the database and the field.
  bool selects_many() const;
};

// Adds the options for all members but `open` and `lost`.
void add_conflict_filter(CLI::App& command, ConflictFilter& filter);
// Fails unless the cluster has or had a region of this name.
Status check_region_name(const topology::Revision& names, const std::string& option, const std::string& name);

}  // namespace atolldb::tools
