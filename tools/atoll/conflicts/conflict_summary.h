#pragma once
// Counts conflicts in groups. The memory depends on the number of groups, and not on the number of conflicts.

#include <array>
#include <map>
#include <nlohmann/json_fwd.hpp>
#include <ostream>
#include <string>
#include <vector>

#include "region/request/request_conflict.h"
#include "topology/revision.h"

namespace atolldb::tools {

class ConflictSummary {
 public:
  // A prefix ends at the key's first ':' or '/'. An outage is a period in which the same regions have written
  // conflicting values without a pause of more than kOutagePauseMs.
  static constexpr std::array<const char*, 6> kColumns{"database", "prefix",  "type",
                                                       "field",    "regions", "outage"};
  static constexpr uint64_t kOutagePauseMs = 10'000;

  // Requires: `columns` are among kColumns.
  explicit ConflictSummary(const std::vector<std::string>& columns);

  void add(const topology::Revision& names, const region::ConflictEntry& entry);
  size_t open() const { return open_; }
  size_t lost() const { return lost_; }
  // Prints nothing if there are no conflicts.
  void print_table(std::ostream& out) const;
  nlohmann::ordered_json json() const;

 private:
  struct Period {
    uint64_t first_ms = 0, last_ms = 0;  // Both are 0 if the time is unknown.
    friend auto operator<=>(const Period&, const Period&) = default;
  };
  struct Group {
    std::vector<std::string> cells;  // The cell of the outage holds the regions.
    Period period;
    friend auto operator<=>(const Group&, const Group&) = default;
  };
  struct Counts {
    size_t open = 0, lost = 0;
  };
  struct Slice : Counts {
    Period period;
  };

  std::map<Group, Counts> groups() const;

  std::vector<std::string> columns_;
  size_t outage_at_;  // the index of the outage in `columns_`, or the number of columns
  // Each slice has the conflicts of one group whose periods begin within the same kOutagePauseMs.
  std::map<std::pair<std::vector<std::string>, uint64_t>, Slice> slices_;
  size_t open_ = 0, lost_ = 0;
};

}  // namespace atolldb::tools
