#pragma once
// Joins the lines of a string in pieces into the one line that a node sends for a plain string. A dump has
// the siblings of a string in pieces as hidden lines behind the pieces, and the joined line has them as
// siblings.

#include <cstddef>
#include <cstdint>

#include "tools/atoll/transfer/files/line.h"

namespace atolldb::tools::backup {

// Both functions return a visitor that passes all other lines on to `visit` unchanged. The visitor holds
// lines back only within a key.

// Joins each string that fits into one value.
LineVisitor join_strings(LineVisitor visit);
// Joins only the strings whose siblings are from a format before 4, and need a plain string in front. A
// string and its siblings may have `bytes_max` together. Further siblings stay hidden, and so do those of a
// large sparse string. Values that have expired by `now_ms` are dropped, so that time must not be ahead of
// the cluster.
LineVisitor join_strings_with_siblings(LineVisitor visit, size_t bytes_max, uint64_t now_ms);

}  // namespace atolldb::tools::backup
