#pragma once
// Conflicts in words, for the commands that list them and act on them.

#include <nlohmann/json_fwd.hpp>
#include <set>
#include <string>
#include <vector>

#include "region/request/request_conflict.h"
#include "topology/revision.h"

namespace atolldb::tools {

// The regions whose updates met.
std::set<std::string> regions_of(const topology::Revision& cluster, const region::ConflictEntry& entry);
// Whether the region has written the losing value, or some of the losing increments.
bool is_from_region(const topology::Revision& cluster, const region::ConflictEntry& entry,
                    const std::string& region);
// Whether the losing value is a list that has lost to another list.
inline bool is_whole_list(const region::ConflictEntry& entry) {
  return entry.what == crdt::Hidden::list && entry.value_bytes > 0;
}
// The value of a list consists of netstrings, such as "1:a,2:bc,". A truncated item is left out.
std::vector<BytesView> items_of_list(BytesView value);
inline bool has_whole_values(const region::ConflictEntry& entry) {
  return entry.value.size() == entry.value_bytes && entry.shown.size() == entry.shown_bytes;
}
// A conflict as --json prints it.
nlohmann::ordered_json conflict_json(const topology::Revision& cluster, const region::ConflictEntry& entry);
std::string names_text(const std::set<std::string>& names);

}  // namespace atolldb::tools
