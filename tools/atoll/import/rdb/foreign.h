#pragma once
// Steps over the values that Atoll has no type for. RDB data does not say how long a value is, so the next
// key can only be found by following the value's structure.

#include <cstdint>
#include <string>

#include "tools/atoll/import/rdb/input.h"

namespace atolldb::tools::migration {

// `layout` is 1 for the streams of Redis 5, and 2 to 5 for their later extensions.
void skip_stream(Input& in, int layout);
void skip_array(Input& in);
// Steps over a module's annotated numbers and strings, and their end marker.
void skip_module_fields(Input& in);
// Steps over a module's id and its fields. Returns the name of the module's type.
std::string skip_module_value(Input& in);

}  // namespace atolldb::tools::migration
