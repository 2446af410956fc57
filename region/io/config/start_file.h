#pragma once
// Keeps the file of --topology current. A node that has lost its disk has nothing but that file, and would
// take an outdated file for its whole cluster. The node itself may not write to /etc, so the package runs
// this code in a service of its own (`atolld --refresh-topology`).

#include <string>

#include "crdt/base/result.h"

namespace atolldb::region {

// Replaces the file with the topology that the node has stored, but only if the node has used the file's
// present content before. Any other content is an operator's edit. Returns a sentence about the outcome.
Result<std::string> refresh_start_file(const std::string& path, const std::string& node,
                                       const std::string& data_directory);

}  // namespace atolldb::region
