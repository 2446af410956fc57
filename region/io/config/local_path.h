#pragma once
// Tells local paths from the spellings of remote places, for nodes and for the command. No error quotes a
// part that could hold a password.

#include <string>
#include <string_view>

#include "crdt/base/result.h"

namespace atolldb::region {

// Refuses URLs, and the spellings of scp, rclone and Windows, such as HOST:PATH. The error expects "a local
// path", followed by `alternative`.
Status check_local_spelling(const std::string& path, std::string_view alternative = {});

// Also accepts a path that exists or whose folder exists, because a node of an earlier version may have been
// using that path.
Status check_node_path(const std::string& path);

}  // namespace atolldb::region
