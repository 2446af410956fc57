#pragma once
// Tells how a conflict came about.

#include <string>

#include "region/request/request_conflict.h"
#include "topology/revision.h"

namespace atolldb::tools {

// The value in a word or a few, as it can be pasted into a shell; long ones are cut.
std::string value_text(const region::ConflictEntry& entry);
std::string shown_text(const region::ConflictEntry& entry);
// The key, and the field if there is one.
std::string place_text(const region::ConflictEntry& entry);
// Sentences, and a small drawing of the histories that met.
std::string story_of(const topology::Revision& cluster, const region::ConflictEntry& entry);

}  // namespace atolldb::tools
