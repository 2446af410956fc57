#pragma once
// Conflicts in words, for the commands that list them and act on them.

#include <nlohmann/json_fwd.hpp>
#include <set>
#include <string>

#include "region/request/request_conflict.h"
#include "topology/revision.h"

namespace atolldb::tools {

// The regions whose updates met.
std::set<std::string> regions_of(const topology::Revision& cluster, const region::ConflictEntry& entry);
// A conflict as --json prints it.
nlohmann::ordered_json conflict_json(const topology::Revision& cluster, const region::ConflictEntry& entry);
std::string names_text(const std::set<std::string>& names);

}  // namespace atolldb::tools
