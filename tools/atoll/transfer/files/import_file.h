#pragma once
// Reads a file of JSON lines that a person or `atoll export` has written. Byte-order marks, any line ends and
// empty lines are accepted, and an object may span several lines, as jq prints it.

#include <cstdint>
#include <string>

#include "tools/atoll/transfer/files/file.h"
#include "tools/atoll/transfer/files/line.h"

namespace atolldb::tools::backup {

// Visits the file's lines. A collection that is too large for one piece is visited as several lines. Contexts
// are dropped, because only a verified backup may put a number beneath increments. The error for a mistake
// begins with "FILE:LINE: ". A key that appears twice is left for the caller to find. The items of a list
// have no names, because their order in the file counts.
Status walk_import_file(const File& file, const LineVisitor& visit);

Error mistake_in_line(const File& file, uint64_t number, const std::string& mistake);

}  // namespace atolldb::tools::backup
