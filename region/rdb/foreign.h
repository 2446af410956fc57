#pragma once
// Steps over the values that Atoll has no type for. RDB data does not say how long a value is, so the next
// key can only be found by following the value's structure.

#include <cstdint>
#include <string>

#include "region/rdb/input.h"

namespace atolldb::rdb {

void skip_array(Input& in);
// Steps over a module's annotated numbers and strings, and their end marker.
void skip_module_fields(Input& in);
// Reads a module's id, and returns the name of the module's type.
std::string read_module_name(Input& in);
// Steps over a module's id and its fields. Returns the name of the module's type.
std::string skip_module_value(Input& in);

}  // namespace atolldb::rdb
