#pragma once
// Finds where the losing value of a conflict differs from the winning value.

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "region/request/request_conflict.h"

namespace atolldb::tools {

// Returns the offset of the character at which the texts begin to differ.
size_t first_difference(BytesView a, BytesView b);

// Returns an array. Two JSON documents or lists have an object for each differing `path`, with the JSON
// values `shown` and `value` where they exist. Other values have one object with the `offset` of the first
// difference.
nlohmann::ordered_json differences_of(const region::ConflictEntry& entry);
// Returns the same as a paragraph, which is empty if the conflict has no two values to compare.
std::string differences_text(const region::ConflictEntry& entry);

}  // namespace atolldb::tools
