#pragma once
// Reads and replaces small files in one piece.

#include <sys/types.h>

#include <string>

#include "crdt/base/result.h"

namespace atolldb::tools {

// Replaces the file atomically and durably. The file has `mode` from its creation on.
Status replace_file(const std::string& path, const std::string& content, mode_t mode);
// Returns an empty text if the file cannot be read.
std::string read_whole(const std::string& path);

}  // namespace atolldb::tools
